/**
 * Caches the datacenter's service-resolver and service-splitter entries. They affect only route status.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import type { HttpClient } from '#client'
import type { ConfigEntry } from '#codec'
import { ConfigEntrySet, REROUTING_ENTRY_KINDS } from '#mesh'
import { readStoredConfigEntries } from '../entries/config-entries.ts'

export class ReroutingEntryCache {
  #entries: ConfigEntrySet | undefined
  #isNeeded = false

  /** Returns the entries; undefined until the next read() if no route has needed them before. */
  readonly get = (): ConfigEntrySet | undefined => {
    this.#isNeeded = true
    return this.#entries
  }

  /** Reads the entries from the servers. @returns whether they are new or have changed */
  async read(client: HttpClient, datacenter: string): Promise<boolean> {
    if (!this.#isNeeded) return false
    const all: ConfigEntry[][] = []
    for (const entryKind of REROUTING_ENTRY_KINDS) {
      const found = await readStoredConfigEntries({ entryKind }, { datacenter, primaryDatacenter: datacenter }, client)
      if (found instanceof HanseError) throw found
      all.push([...found.values()])
    }
    const before = this.#entries
    this.#entries = new ConfigEntrySet(all.flat())
    return !isDeepStrictEqual(before?.entries(), this.#entries.entries())
  }
}
