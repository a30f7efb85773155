/**
 * Tracks when a server's trust, keys or settings last changed, so that each change gets a backup.
 *
 * It compares a digest instead of watching each source, because files can change unnoticed. The digest is kept in a
 * file, so that a restart neither forgets a change nor counts as one.
 */
import { readFile, writeFile } from 'node:fs/promises'
import type { Clock } from '#base'

/** The digest, and the file that remembers it. */
export interface TrustSource {
  readonly digest: () => Promise<string>
  readonly path: string
}

export class TrustChanges {
  /** When this server first saw the current digest; 0 before the first poll. */
  changedWallMs = 0
  readonly #source: TrustSource
  readonly #clock: Clock
  #digest: string | undefined
  #isPolling = false

  constructor(source: TrustSource, clock: Clock) {
    this.#source = source
    this.#clock = clock
  }

  /** @returns whether `changedWallMs` has changed */
  async poll(): Promise<boolean> {
    if (this.#isPolling) return false
    this.#isPolling = true
    const before = this.changedWallMs
    await this.#compare().finally(() => (this.#isPolling = false))
    return this.changedWallMs !== before
  }

  async #compare(): Promise<void> {
    const { path } = this.#source
    const digest = await this.#source.digest()
    if (this.#digest === undefined) {
      const [wallMs, saved] = (await readFile(path, 'utf8').catch(() => '')).split(' ')
      this.#digest = saved
      this.changedWallMs = Number(wallMs) || 0
    }
    // After the clock has been set back, no backup would count as newer than the change.
    if (digest === this.#digest && this.changedWallMs <= this.#clock.wallMs()) return
    this.#digest = digest
    this.changedWallMs = this.#clock.wallMs()
    // Without the file, a restart only causes one more backup.
    await writeFile(path, `${this.changedWallMs} ${digest}`, { mode: 0o600 }).catch(() => {})
  }
}
