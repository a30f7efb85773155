/**
 * The running informers of a controller: how current they are, and a barrier over all of them.
 */
import type { FailingWatch } from '#codec'

/** Concurrent list requests of a barrier. */
const MAX_CONCURRENCY = 4

/** What the set needs of an informer. */
export interface TrackedWatch {
  readonly kind: string
  /** The time since the API server last sent a list, an event or a bookmark, or accepted the watch. */
  readonly ageMs: number
  readonly failure: FailingWatch | undefined
  catchUp(signal: AbortSignal): Promise<void>
}

export class WatchSet extends Set<TrackedWatch> {
  get ageMs(): number {
    return Math.ceil([...this].reduce((oldest, { ageMs }) => Math.max(oldest, ageMs), 0))
  }

  /** The oldest failure of each kind, oldest first. */
  get failures(): readonly FailingWatch[] {
    const all = [...this].flatMap(({ failure }) => failure ?? []).sort((one, other) => other.AgeMs - one.AgeMs)
    return [...Map.groupBy(all, ({ Kind }) => Kind).values()].flatMap((same) => same.slice(0, 1))
  }

  /** Runs `work` on each informer that is running now. Later ones start with a list, and so miss nothing. */
  async forEachRunning(work: (watch: TrackedWatch) => Promise<void>): Promise<void> {
    const left = [...this].values()
    const worker = async () => {
      for (const watch of left) await work(watch)
    }
    await Promise.all(Array.from({ length: MAX_CONCURRENCY }, worker))
  }
}
