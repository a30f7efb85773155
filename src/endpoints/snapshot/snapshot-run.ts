/**
 * A snapshot operation in progress: its spool file, its concurrency slot and its idle timeout.
 */
import type { Clock } from '#base'
import type { SpoolFile } from '#snapshot'

/** A transfer is aborted after this long without progress. */
export const SNAPSHOT_IDLE_TIMEOUT_MS = 60_000

/** A snapshot that is being saved or restored. `end()` must always be called. */
export class SnapshotJob {
  readonly spool: SpoolFile
  readonly #onEnd: () => void
  #ended = false

  constructor(spool: SpoolFile, onEnd: () => void) {
    this.spool = spool
    this.#onEnd = onEnd
  }

  /** Releases the slot and the disk space. It is idempotent. */
  readonly end = (): void => {
    if (this.#ended) return
    this.#ended = true
    this.#onEnd()
    // Ignoring the error loses nothing: the file is unlinked, and its data were read or abandoned.
    this.spool.close().catch(() => {})
  }
}

/** Passes chunks through, and calls `onIdle` if the producer or the consumer stalls. */
export async function* withIdleTimeout<T>(
  clock: Clock,
  chunks: AsyncIterable<T>,
  onIdle: () => void,
): AsyncGenerator<T> {
  let timer = clock.after(SNAPSHOT_IDLE_TIMEOUT_MS, onIdle)
  try {
    for await (const chunk of chunks) {
      timer.cancel()
      timer = clock.after(SNAPSHOT_IDLE_TIMEOUT_MS, onIdle)
      yield chunk
    }
  } finally {
    timer.cancel()
  }
}
