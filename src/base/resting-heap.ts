/**
 * Collects the garbage of a process at rest.
 *
 * What heartbeats leave behind outlives the young generation, a megabyte in a minute, and V8 does not look at it before the heap has
 * grown by many. A busy process gets there soon; one at rest would hold that memory nearly all the time.
 */
import type { Clock, Timer } from './clock.ts'
import { busyShare } from './process-use.ts'

export const LOOK_MS = 30_000
/** Up to this share of the time a process counts as resting. */
const REST_SHARE = 0.03
/** Growth that is worth a collection. */
export const GARBAGE_BYTES = 2_097_152
/**
 * Room for the code of a federated server that Envoys follow, and a small catalog. A collection stops the thread for a tenth of a
 * second or more, so larger heaps are left to V8, which collects in steps.
 */
export const MAX_HEAP_BYTES = 41_943_040

/** The heap of this thread, and how busy that is. */
export interface Heap {
  usedBytes(): number
  /** Since the last call. */
  busyShare(): number
  collect(): void
}

/** Undefined where Node was started without `--expose-gc`, which bin/hanse gives to servers. */
export function ownHeap(): Heap | undefined {
  const { gc } = globalThis
  if (gc === undefined) return undefined
  // Only this flavor gives memory back to the system, and makes the young generation small again.
  const collect = () => void gc({ type: 'major', execution: 'sync', flavor: 'last-resort' })
  return { usedBytes: () => process.memoryUsage().heapUsed, busyShare: busyShare(), collect }
}

/**
 * Returns a counter of short-lived buffers that collects the young generation after every `limitBytes`. V8 by itself lets tens of
 * megabytes of them pile up in each thread. Does nothing without `--expose-gc`.
 */
export function youngCollector(limitBytes: number): (bytes: number) => void {
  let counted = 0
  return (bytes) => {
    counted += bytes
    if (counted < limitBytes) return
    counted = 0
    globalThis.gc?.({ type: 'minor', execution: 'sync' })
  }
}

/** Collects whenever a small heap has grown and the thread has been at rest, until the timer is cancelled. */
export function collectAtRest(heap: Heap, clock: Clock): Timer {
  let leastBytes = 0
  return clock.every(LOOK_MS, () => {
    const isResting = heap.busyShare() <= REST_SHARE
    const usedBytes = heap.usedBytes()
    leastBytes = Math.min(leastBytes, usedBytes)
    if (!isResting || usedBytes > MAX_HEAP_BYTES || usedBytes - leastBytes < GARBAGE_BYTES) return
    heap.collect()
    leastBytes = heap.usedBytes()
  })
}
