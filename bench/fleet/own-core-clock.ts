/**
 * A model of the time that would pass if each server's main thread had a core of its own, and the simulated Envoys cost
 * nothing. It follows those threads' CPU time, and real time only while they and this process are idle.
 */
import type { EnvoyClock } from '../../test/support/fleet/envoy-clock.ts'
import type { MainThread } from '../support/process-use.ts'

type Thread = Pick<MainThread, 'pid' | 'cpuMs' | 'isRunnable'>

const TICK_MS = 5
/** How far one thread may run ahead of the clock while another waits for a CPU. */
const MAX_LEAD_MS = 50

/** Stands still except in tick(). */
export class OwnCoreClock implements EnvoyClock {
  readonly #threads: () => readonly Thread[]
  readonly #timers = new Set<{ readonly atMs: number; readonly run: () => void }>()
  /** By pid: each thread's CPU time at the last tick, and the time that it had reached on its own core. */
  readonly #progress = new Map<number, { readonly cpuMs: number; readonly atMs: number }>()
  #nowMs = Math.floor(performance.now())
  #wasIdle = true
  #ticker: NodeJS.Timeout | undefined

  /** @param threads - reads the main threads of the servers that are running */
  constructor(threads: () => readonly Thread[]) {
    this.#threads = threads
  }

  nowMs(): number {
    return this.#nowMs
  }

  after(ms: number, run: () => void): () => void {
    const timer = { atMs: this.#nowMs + ms, run }
    this.#timers.add(timer)
    return () => void this.#timers.delete(timer)
  }

  /** Ticks until stop(). */
  start(): void {
    let idleMs = performance.eventLoopUtilization().idle
    this.tick(0)
    this.#ticker = setInterval(() => {
      const beforeMs = idleMs
      idleMs = performance.eventLoopUtilization().idle
      this.tick(idleMs - beforeMs)
    }, TICK_MS)
  }

  /** Runs the remaining timers early, because an Envoy would otherwise wait for them forever. */
  stop(): void {
    clearInterval(this.#ticker)
    this.#runTimers(Number.POSITIVE_INFINITY)
  }

  /** Advances the clock. @param idleMs - how long this process has been idle since the last tick */
  tick(idleMs: number): void {
    const threads = this.#threads().map(({ pid, cpuMs, isRunnable }) => {
      const before = this.#progress.get(pid) ?? { cpuMs, atMs: 0 }
      const atMs = Math.max(before.atMs, this.#nowMs) + cpuMs - before.cpuMs
      this.#progress.set(pid, { cpuMs, atMs })
      return { atMs, isRunnable }
    })
    const latestMs = Math.max(this.#nowMs, ...threads.map(({ atMs }) => atMs))
    const runnable = threads.filter(({ isRunnable }) => isRunnable).map(({ atMs }) => atMs)
    this.#nowMs =
      runnable.length === 0
        ? Math.max(latestMs, this.#nowMs + (this.#wasIdle ? idleMs : 0))
        : Math.max(Math.min(...runnable), latestMs - MAX_LEAD_MS)
    this.#wasIdle = runnable.length === 0
    this.#runTimers(this.#nowMs)
  }

  #runTimers(untilMs: number): void {
    for (const timer of [...this.#timers]) if (timer.atMs <= untilMs && this.#timers.delete(timer)) timer.run()
  }
}
