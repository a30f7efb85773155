/**
 * The time of the simulated Envoys, which a benchmark can replace with a model.
 */

/** The clock of an Envoy's backoff, connect timeout and traffic reports. */
export interface EnvoyClock {
  nowMs(): number
  /** @returns a function that cancels the timer */
  after(ms: number, run: () => void): () => void
}

/** Real time. */
export const REAL_TIME: EnvoyClock = {
  nowMs: () => performance.now(),
  after(ms, run) {
    const timer = setTimeout(run, ms)
    return () => clearTimeout(timer)
  },
}
