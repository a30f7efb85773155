/**
 * Runs the renders that adopting streams have deferred, once the server has recovered from their reconnects. Until then
 * such a stream reports no full lane budget and removes no abandoned lane, and an inbound change costs it two renders.
 */
import { type Clock, MINUTE_MS, SECOND_MS, type Timer } from '#base'

/** Counted for each stream, so that proxies that keep reconnecting cannot postpone the others forever. */
export const BACKGROUND_DELAY_MS = 2 * MINUTE_MS
/** The pause after a render, relative to its duration. The renders take a tenth of a core. */
const PAUSE_FACTOR = 9
/** A render can seem long because the process was suspended. */
const MAX_PAUSE_MS = 5 * SECOND_MS

/** The queue of one server, with at most one entry for each stream. */
export class BackgroundRenders {
  readonly #clock: Clock
  readonly #due = new Set<() => void>()
  #isPausing = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  schedule(render: () => void): Timer {
    const delay = this.#clock.after(BACKGROUND_DELAY_MS, () => {
      this.#due.add(render)
      if (!this.#isPausing) this.#runNext()
    })
    return {
      cancel: () => {
        delay.cancel()
        this.#due.delete(render)
      },
    }
  }

  #runNext(): void {
    const [render] = this.#due
    this.#isPausing = render !== undefined
    if (!render) return
    this.#due.delete(render)
    const startMs = this.#clock.nowMs()
    try {
      render()
    } finally {
      const pauseMs = PAUSE_FACTOR * (this.#clock.nowMs() - startMs)
      this.#clock.after(Math.min(pauseMs, MAX_PAUSE_MS), () => this.#runNext())
    }
  }
}
