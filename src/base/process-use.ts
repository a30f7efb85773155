/**
 * What this process uses of its machine: memory, the time that it stands still for garbage collection, and that for which a thread
 * is busy.
 */
import { readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { PerformanceObserver, performance } from 'node:perf_hooks'

const NS_PER_MS = 1e6

/** How many threads can work at one time, as far as this process may use the machine. */
export const CORES = availableParallelism()

/** Resident memory of the whole process; undefined while it has no file descriptor left to find out. */
export function residentBytes(): number | undefined {
  try {
    return process.memoryUsage.rss()
  } catch {
    return undefined
  }
}

/** The process's limit of open files; infinite where the system does not report one. */
export function openFileLimit(): number {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1]
    return Number(limit ?? Number.POSITIVE_INFINITY)
  } catch {
    return Number.POSITIVE_INFINITY
  }
}

/** Returns a function that tells for which share of the time since its last call this thread was busy. */
export function busyShare(): () => number {
  let before = performance.eventLoopUtilization()
  return () => {
    const now = performance.eventLoopUtilization()
    const { utilization } = performance.eventLoopUtilization(now, before)
    before = now
    return utilization
  }
}

/** Measures this process, pauses from the construction of this object on. */
export class ProcessUse {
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

  /** Returns the memory in use, and how long and how often garbage was collected since the construction. */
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
