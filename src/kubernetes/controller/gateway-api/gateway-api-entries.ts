/**
 * Writes the config entries of Gateways and routes, and detects gateway and route config entries that an operator or
 * another cluster owns.
 */
import { isDeepStrictEqual } from 'node:util'
import { HanseError } from '#base'
import { clientError, type HttpClient } from '#client'
import { type ConfigEntry, configEntryName as nameOf } from '#codec'
import { entryHash } from '#mesh'
import { throwMostUrgent } from '../../api/rejections.ts'
import { kubernetesError } from '../../errors.ts'
import { configEntryKey, GATEWAY_API_META_KEY } from '../../gateway-api/entries.ts'
import { type HeldEntries, heldEntry } from '../../gateway-api/held-plan.ts'
import { isManagedByThisCluster, type LocalAndPrimaryDatacenters } from '../entries/entry-copies.ts'
import { deleteConfigEntry, readStoredConfigEntries, writeConfigEntry } from '../entries/federation-entries.ts'
import { type ControllerSettings, hasExternalServers } from '../settings.ts'

/**
 * Config entry kinds in the order in which they are written, so that an entry is written after the entries that it
 * references.
 */
const ENTRY_KINDS = ['file-system-certificate', 'api-gateway', 'http-route', 'tcp-route'] as const

const keyOf = (entry: ConfigEntry): string => configEntryKey(entry.Kind, nameOf(entry))
const isMadeHere = (entry: ConfigEntry, place: LocalAndPrimaryDatacenters): boolean =>
  isManagedByThisCluster(entry, place) && entry.Meta?.[GATEWAY_API_META_KEY] !== undefined

/** Syncs the config entries of Gateways and routes. All sets in this class identify entries by `configEntryKey()`. */
export class GatewayApiConfigEntrySync {
  readonly #onChange: () => void
  #wanted: readonly ConfigEntry[] = []
  #held: HeldEntries = { kinds: [], listeners: new Map() }
  #own: ReadonlySet<string> = new Set()
  #foreignInPrimary: ReadonlySet<string> = new Set()
  /** `api-gateway` entries with another owner, read from the local replica, which works even if the primary is down. */
  #foreignHere: ReadonlySet<string> = new Set()
  #ownHere: ReadonlySet<string> = new Set()
  #plannedForeign: ReadonlySet<string> | undefined

  /** Starts with no known entries. @param onChange - called when `own` or `foreign` has changed */
  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  /** The entries that this controller wrote, as last read from the servers. */
  get own(): ReadonlySet<string> {
    return this.#own
  }

  /** Whether this datacenter had the controller's own `api-gateway` entry for a gateway at the last readGateways(). */
  readonly hasOwnGateway = (name: string): boolean => this.#ownHere.has(configEntryKey('api-gateway', name))

  /** The entries that an operator or another cluster wrote, as last read from the servers. */
  get foreign(): ReadonlySet<string> {
    return new Set([...this.#foreignInPrimary, ...this.#foreignHere])
  }

  /** Whether the plan was computed with the current value of `foreign`. */
  get #isCurrent(): boolean {
    return isDeepStrictEqual(this.foreign, this.#plannedForeign)
  }

  /**
   * Sets the entries to write.
   * @param foreign - the value of `foreign` that the plan was computed with
   * @returns whether write() has new work
   */
  plan(entries: readonly ConfigEntry[], held: HeldEntries, foreign: ReadonlySet<string>): boolean {
    const isSame = isDeepStrictEqual([entries, held, foreign], [this.#wanted, this.#held, this.#plannedForeign])
    this.#wanted = entries
    this.#held = held
    this.#plannedForeign = foreign
    return !isSame
  }

  /** Reads who owns the `api-gateway` entries in this datacenter. */
  async readGateways(client: HttpClient, settings: Pick<ControllerSettings, 'datacenter' | 'cluster'>): Promise<void> {
    const { datacenter } = settings
    const place = { datacenter, primaryDatacenter: datacenter }
    const found = await readStoredConfigEntries({ entryKind: 'api-gateway' }, place, client)
    if (found instanceof HanseError) throw found
    this.#foreignHere = new Set([...found.values()].filter((entry) => !isMadeHere(entry, place)).map(keyOf))
    const before = this.#ownHere
    // With external servers, the remaining entries are those of the servers' cluster, and configure only its gateways.
    if (!hasExternalServers(settings))
      this.#ownHere = new Set([...found.values()].map(keyOf).filter((key) => !this.#foreignHere.has(key)))
    if (!this.#isCurrent || !isDeepStrictEqual(before, this.#ownHere)) this.#onChange()
  }

  /**
   * Writes the planned config entries and deletes obsolete ones. An entry that the servers reject does not stop the
   * others.
   *
   * @throws the first error, after trying all entries; ENTRY_TAKEN if an entry has another owner
   */
  async write(client: HttpClient, place: LocalAndPrimaryDatacenters): Promise<void> {
    const stored = new Map<string, ConfigEntry>()
    for (const entryKind of ENTRY_KINDS) {
      const found = await readStoredConfigEntries({ entryKind }, place, client)
      if (found instanceof HanseError) throw found
      for (const entry of found.values()) stored.set(keyOf(entry), entry)
    }
    const foreign = new Set([...stored].flatMap(([key, entry]) => (isMadeHere(entry, place) ? [] : [key])))
    this.#foreignInPrimary = foreign
    // The set of config entries with other owners has changed, so recompute the plan first. A stale plan could bind
    // routes to another owner's gateway.
    if (!this.#isCurrent) return this.#onChange()
    const own = new Set([...stored.keys()].filter((key) => !foreign.has(key)))
    const wanted = new Map(this.#wanted.map((entry) => [keyOf(entry), entry]))
    for (const [key, entry] of stored) {
      const kept = own.has(key) && !wanted.has(key) && heldEntry(key, entry, this.#held)
      if (kept) wanted.set(key, kept)
    }
    const failures: unknown[] = []
    const note = (error: unknown) => {
      if (error instanceof HanseError && !clientError.is(error, 'API_STATUS')) throw error
      failures.push(error)
    }
    for (const [key, entry] of wanted) {
      const there = stored.get(key)
      if (foreign.has(key)) failures.push(kubernetesError('ENTRY_TAKEN', { entry: key }))
      else if (there === undefined || entryHash(there) !== entryHash(entry)) {
        await writeConfigEntry(entry, there, place, client).then(() => own.add(key), note)
      }
    }
    if (!isDeepStrictEqual(own, this.#own)) this.#onChange()
    this.#own = own
    // Delete in reverse order, so that an entry outlives the entries that reference it.
    for (const [key, entry] of [...stored].reverse()) {
      if (!foreign.has(key) && !wanted.has(key))
        await deleteConfigEntry(entry, place, client).then(() => own.delete(key), note)
    }
    throwMostUrgent(failures)
  }
}
