/**
 * Deduplicates log messages and Events: a persistent failure is reported every two minutes instead of on every attempt,
 * even if its message alternates or contains a changing duration.
 */
import { BoundedMap, type Clock, MINUTE_MS } from '#base'

/** A persistent failure is reported again after this time, because Kubernetes Events expire. */
export const MESSAGE_DEDUP_WINDOW_MS = 2 * MINUTE_MS
/** Maximum number of remembered messages. The oldest is evicted, and may then be reported again. */
const MAX_TEXTS = 1_024
const DURATION_PATTERN = /\b\d+(?:\.\d+)? ?m?s\b/g

/** Remembers which messages were reported, and when. */
export class MessageDeduplicator {
  readonly #clock: Clock
  readonly #atMs = new BoundedMap<string, number>({ maxEntries: MAX_TEXTS })

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns whether to report a message now: it is new, or was last reported long ago. */
  isDue(text: string): boolean {
    const key = text.replaceAll(DURATION_PATTERN, '')
    const nowMs = this.#clock.nowMs()
    if (nowMs - (this.#atMs.get(key) ?? Number.NEGATIVE_INFINITY) < MESSAGE_DEDUP_WINDOW_MS) return false
    this.#atMs.set(key, nowMs)
    return true
  }

  /** Clears the history, so that the next message is reported. */
  reset(): void {
    this.#atMs.clear()
  }
}
