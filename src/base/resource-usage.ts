/**
 * Resource usage of this process: memory, garbage collection pauses and event-loop utilization.
 */
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { PerformanceObserver, performance } from 'node:perf_hooks'

const NS_PER_MS = 1e6

/** The number of CPU cores available to this process. */
export const CPU_CORE_COUNT = availableParallelism()

/** Returns the process's resident memory, or undefined if there is no free file descriptor to read it with. */
export function residentMemoryBytes(): number | undefined {
  try {
    return process.memoryUsage.rss()
  } catch {
    return undefined
  }
}

/** Returns the process's open file limit, or infinity if the system does not report one. */
export function openFileLimit(): number {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]
    return Number(limit ?? Number.POSITIVE_INFINITY)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** Returns a function that reports this thread's event-loop utilization since its previous call. */
export function createEventLoopUsageSampler(): () => number {
  let before = performance.eventLoopUtilization()
  return () => {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, before)
    before = now
    return utilization
  }
}

/** Measures memory use, and garbage collection pauses since this object was created. */
export class ProcessUsage {
  #pauseMs = 0
  #runs = 0
  readonly #observer = new PerformanceObserver((seen) => {
    for (const { duration } of seen.getEntries()) {
      this.#pauseMs += duration
      this.#runs++
    }
  })

  constructor() {
    this.#observer.observe({ entryTypes: ['gc'] })
  }

  /** Returns the current memory use, and the total duration and count of garbage collections so far. */
  now(): { allocatedBytes: number; residentBytes: number; pauseNs: number; collections: number } {
    const { heapUsed, external, rss } = process.memoryUsage()
    return {
      allocatedBytes: heapUsed + external,
      residentBytes: rss,
      pauseNs: Math.round(this.#pauseMs * NS_PER_MS),
      collections: this.#runs,
    }
  }

  stop(): void {
    this.#observer.disconnect()
  }
}
