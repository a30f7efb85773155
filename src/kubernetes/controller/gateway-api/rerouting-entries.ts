/**
 * Caches the datacenter's service-resolver and service-splitter entries. They affect only route status.
 */
import { isDeepStrictEqual } from 'node:util'
import { type HttpClient, readEffectiveEntries } from '#client'
import type { ConfigEntry } from '#codec'
import { ConfigEntrySet, normalizeEntry, REROUTING_ENTRY_KINDS } from '#mesh'

export class ReroutingEntryCache {
  #entries: ConfigEntrySet | undefined
  #isNeeded = false

  /** Returns the entries; undefined until the next read() if no route has needed them before. */
  readonly get = (): ConfigEntrySet | undefined => {
    this.#isNeeded = true
    return this.#entries
  }

  /** Reads the entries from the servers. @returns whether they are new or have changed */
  async read(client: HttpClient): Promise<boolean> {
    if (!this.#isNeeded) return false
    const all: ConfigEntry[][] = []
    for (const kind of REROUTING_ENTRY_KINDS)
      all.push((await readEffectiveEntries(client, kind)).map(({ Entry }) => normalizeEntry(Entry)))
    const before = this.#entries
    this.#entries = new ConfigEntrySet(all.flat())
    return !isDeepStrictEqual(before?.entries(), this.#entries.entries())
  }
}
