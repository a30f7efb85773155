/**
 * Garbage collection for an idle process.
 *
 * Heartbeats promote about a megabyte per minute to the old generation, and V8 does not collect it until the heap has
 * grown by many megabytes. A busy process reaches that threshold soon, but an idle process would hold the garbage
 * almost all the time.
 */
import type { Clock, Timer } from './clock.ts'
import { createEventLoopUsageSampler } from './resource-usage.ts'

export const IDLE_GC_CHECK_INTERVAL_MS = 30_000
/** A process counts as idle if its event-loop utilization is at most this value. */
const IDLE_UTILIZATION = 0.03
/** Minimum heap growth that justifies a collection. */
export const IDLE_GC_MIN_HEAP_GROWTH_BYTES = 2_097_152
/**
 * Maximum heap size at which a collection is forced. It is enough for the code of a federated server that serves
 * Envoys, plus a small catalog. A forced collection blocks the thread for 100 ms or more, so larger heaps are left to
 * V8's incremental collector.
 */
export const IDLE_GC_MAX_HEAP_BYTES = 41_943_040

/** Measures this thread's heap size and event-loop utilization, and forces garbage collections. */
export interface HeapController {
  usedBytes(): number
  /** Returns the event-loop utilization since the previous call. */
  busyShare(): number
  collect(): void
}

/**
 * Returns a controller for this thread's heap, or undefined if Node.js was started without `--expose-gc`. bin/hanse
 * passes that flag for servers.
 */
export function currentThreadHeap(): HeapController | undefined {
  const { gc } = globalThis
  if (gc === undefined) return undefined
  // Only the `last-resort` kind of garbage collection returns memory to the operating system and shrinks the young
  // generation.
  const collect = () => void gc({ type: 'major', execution: 'sync', flavor: 'last-resort' })
  return { usedBytes: () => process.memoryUsage().heapUsed, busyShare: createEventLoopUsageSampler(), collect }
}

/** A forced collection of a larger heap would block the thread for a second or more. */
const FORCED_GC_MAX_HEAP_BYTES = 268_435_456

/** Collects garbage now, unless the heap is large. Unlike an idle collection, it keeps compiled code. */
export function collectSmallHeap(): void {
  if (process.memoryUsage().heapUsed <= FORCED_GC_MAX_HEAP_BYTES) globalThis.gc?.({ type: 'major', execution: 'sync' })
}

/**
 * Returns a byte counter for short-lived buffers. The counter triggers a minor garbage collection after every
 * `limitBytes`; otherwise V8 lets tens of megabytes of such buffers pile up in each thread. Does nothing without
 * `--expose-gc`.
 */
export function createMinorGcTrigger(limitBytes: number): (bytes: number) => void {
  let counted = 0
  return (bytes) => {
    counted += bytes
    if (counted < limitBytes) return
    counted = 0
    globalThis.gc?.({ type: 'minor', execution: 'sync' })
  }
}

/**
 * Starts a timer that forces a garbage collection when the thread is idle and its heap has grown. Heaps larger than
 * `IDLE_GC_MAX_HEAP_BYTES` are left to V8.
 */
export function collectGarbageWhenIdle(heap: HeapController, clock: Clock): Timer {
  let leastBytes = 0
  return clock.every(IDLE_GC_CHECK_INTERVAL_MS, () => {
    const isIdle = heap.busyShare() <= IDLE_UTILIZATION
    const usedBytes = heap.usedBytes()
    leastBytes = Math.min(leastBytes, usedBytes)
    if (!isIdle || usedBytes > IDLE_GC_MAX_HEAP_BYTES || usedBytes - leastBytes < IDLE_GC_MIN_HEAP_GROWTH_BYTES) return
    heap.collect()
    leastBytes = heap.usedBytes()
  })
}
