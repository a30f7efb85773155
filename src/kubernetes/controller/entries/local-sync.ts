/**
 * The local task: stores a cluster's resources of one kind in its own servers, and needs no other datacenter. It is the
 * only writer of the cluster's records, so the publish task tells it which ones may go.
 *
 * All resources are stored, with or without a grant, so that they still apply when a grant or the primary comes or goes.
 */
import { type Defaults, foldCase } from '#base'
import type { HttpClient } from '#client'
import { type ConfigEntry, configEntryName } from '#codec'
import { API_WRITER, contentDigest, failClosedVersion, LOCAL_KINDS } from '#mesh'
import { isEntryRejection } from '../../api/rejections.ts'
import type { CustomResourceKind } from '../../definitions/custom-resources.ts'
import {
  type ConfigEntryClaim,
  type ConfigEntryOwnership,
  hasFinalizer,
  isMarkedForDeletion,
  takesOver,
} from './entry-claims.ts'
import { hasPartIn } from './entry-copies.ts'
import { type EntriesByName, entryKeyOf, readEntriesIn } from './federation-entries.ts'
import {
  areServersTooOld,
  type LocalPlace,
  type LocalRecord,
  type LocalRecords,
  type LocalStore,
  localEntryStore,
  overlayStore,
} from './local-stores.ts'
import { isUnqualifiedEntryOf } from './replaced-entries.ts'
import type { ResourceStatusWriter } from './resource-status.ts'

/** What the publish task has found out, by case-folded name. */
export interface PublishFeedback {
  /** The indexes of the tombstones on which the federation's entry no longer depends. */
  readonly released: ReadonlyMap<string, number>
  /** Why each replaced entry with a flat name must stay; empty if it may go. */
  readonly flatNames: ReadonlyMap<string, string>
  /** The digests of the entries that the primary has accepted, although their overlay was rejected. */
  readonly superseded: ReadonlyMap<string, string>
}

export interface LocalSyncInputs {
  readonly kind: CustomResourceKind
  readonly claims: ConfigEntryOwnership
  readonly place: LocalPlace
  readonly defaults: Defaults
  readonly isInvited: boolean
  readonly client: HttpClient
  readonly status: ResourceStatusWriter
  readonly feedback: PublishFeedback
}

/** The result of one run. The publish task works from it, and so never gets ahead of the local records. */
export interface LocalRound {
  readonly claims: ConfigEntryOwnership
  /** Where the resources are stored. With `entries`, the local task also owns the finalizers and `Synced`. */
  readonly mode: 'entries' | 'overlays' | 'none'
  /** The records of that mode, without tombstones. */
  readonly records: LocalRecords
  readonly tombstones: LocalRecords
  /** The failed writes, by case-folded name. */
  readonly errors: ReadonlyMap<string, unknown>
  /** The failures that concern a whole resource. */
  readonly failures: ReadonlyMap<ConfigEntryClaim, unknown>
  /** The replaced entries with flat names that stay until the publish task has asked all datacenters. */
  readonly flatNames: ReadonlyMap<string, ConfigEntryClaim>
  /** The entries that this run has withdrawn. */
  readonly withdrawn: ReadonlySet<string>
  /** Whether the run must be repeated soon, because no event signals what it waits for. */
  readonly isWaiting: boolean
}

/** Whether a release's resources of a kind are meant to be local entries. */
export const wantsLocalEntries = ({ entryKind }: CustomResourceKind, defaults: Defaults): boolean =>
  defaults.localEntries && LOCAL_KINDS.includes(entryKind)

const NONE: LocalRecords = new Map()

const filtered = (records: LocalRecords, test: (record: LocalRecord) => boolean): LocalRecords =>
  new Map([...records].filter(([, record]) => test(record)))

/** Each write displaces the record of a cluster whose lease has expired, so it is repeated while another one applies. */
const isContested = ({ hiddenBy }: LocalRecord): boolean => hiddenBy !== undefined && hiddenBy !== API_WRITER

/** Makes the records match the resources. @throws if the records cannot be read, or those of another mode cannot be deleted */
export async function syncLocalRecords(inputs: LocalSyncInputs): Promise<LocalRound> {
  const { kind, place, client, defaults, isInvited } = inputs
  const entries = localEntryStore(kind, place, client)
  const overlays = overlayStore(client)
  const stored = LOCAL_KINDS.includes(kind.entryKind) ? await entries.list() : undefined
  const overlaid = isInvited && kind.entryKind === 'service-intentions' ? await overlays.list() : undefined
  if (stored && wantsLocalEntries(kind, defaults)) {
    try {
      const run = new LocalRun(inputs, 'entries')
      const records = await run.store(entries, stored, overlaid ?? NONE)
      return await run.finish(entries, records)
    } catch (error) {
      // Stored records show that the servers have supported them, and would hide whatever else is written.
      if (!areServersTooOld(error) || stored.size > 0) throw error
    }
  }
  const mode = overlaid && defaults.localIntentions ? 'overlays' : 'none'
  const run = new LocalRun(inputs, mode)
  let records = mode === 'overlays' ? await run.store(overlays, overlaid ?? NONE, NONE) : NONE
  if (mode === 'none') for (const { entry } of overlaid?.values() ?? []) await overlays.delete(entry)
  // After the defaults were lowered. The overlays come first, so that no deny lapses.
  const obsolete = filtered(
    stored ?? NONE,
    (each) => !each.isWithdrawn || !!inputs.claims.ownerOf(entryKeyOf(each.entry)),
  )
  for (const { entry } of obsolete.values()) await entries.delete(entry)
  if (mode === 'overlays' && obsolete.size > 0) records = (await overlays.list()) ?? NONE
  const tombstones = filtered(stored ?? NONE, ({ entry }) => !obsolete.has(entryKeyOf(entry)))
  return await run.finish(entries, records, tombstones)
}

class LocalRun {
  readonly #inputs: LocalSyncInputs
  readonly #mode: LocalRound['mode']
  readonly #errors = new Map<string, unknown>()
  readonly #failures = new Map<ConfigEntryClaim, unknown>()
  readonly #flatNames = new Map<string, ConfigEntryClaim>()
  readonly #withdrawn = new Set<string>()
  #replicas: Promise<EntriesByName> | undefined
  #hasWritten = false
  #isWaiting = false

  constructor(inputs: LocalSyncInputs, mode: LocalRound['mode']) {
    this.#inputs = inputs
    this.#mode = mode
  }

  /**
   * Writes the resources to a store, and withdraws what they no longer define.
   *
   * @param overlaid - the overlays that remain from lower defaults
   * @returns the store's records afterwards
   */
  async store(store: LocalStore, stored: LocalRecords, overlaid: LocalRecords): Promise<LocalRecords> {
    const { claims, client, status } = this.#inputs
    for (const claim of claims.all) await this.#attempt(claim, () => this.#put(claim, store, stored))
    const live = [...stored.values()].flatMap(({ entry, isWithdrawn }) => (isWithdrawn ? [] : entry))
    await this.#withdrawAbandoned(store, [...live, ...(await this.#publishedWithoutRecord(stored))])
    for (const { entry } of filtered(stored, (each) => each.isWithdrawn && isContested(each)).values()) {
      if (claims.ownerOf(entryKeyOf(entry))) continue
      this.#isWaiting = true
      await store.withdraw(entry)
    }
    const records = this.#hasWritten ? ((await store.list()) ?? stored) : stored
    const overlays = overlayStore(client)
    const [replaced, others] = [true, false].map((isReplaced) =>
      [...overlaid].flatMap(([key, { entry }]) => (records.has(key) === isReplaced ? entry : [])),
    )
    for (const entry of replaced ?? []) await overlays.delete(entry)
    await this.#withdrawAbandoned(overlays, others ?? [])
    for (const claim of this.#mode === 'entries' ? claims.all : []) {
      if (isMarkedForDeletion(claim.object) && !this.#failures.has(claim))
        await this.#attempt(claim, () => status.removeFinalizer(claim.object))
    }
    return records
  }

  /** Deletes the released tombstones, and returns the result. */
  async finish(
    entries: LocalStore,
    all: LocalRecords,
    tombstones = filtered(all, ({ isWithdrawn }) => isWithdrawn),
  ): Promise<LocalRound> {
    const { claims, feedback } = this.#inputs
    const remaining = new Map(tombstones)
    for (const [key, { entry, index }] of tombstones) {
      if (feedback.released.get(key) !== index) continue
      // One tombstone must not stop the other resources.
      if (await entries.delete(entry).catch(() => false)) remaining.delete(key)
      else this.#isWaiting = true
    }
    const records = filtered(all, ({ isWithdrawn }) => !isWithdrawn)
    const isDisplacing = this.#mode === 'entries' && [...records.values(), ...remaining.values()].some(isContested)
    return {
      claims,
      mode: this.#mode,
      records,
      tombstones: remaining,
      errors: this.#errors,
      failures: this.#failures,
      flatNames: this.#flatNames,
      withdrawn: this.#withdrawn,
      isWaiting: this.#isWaiting || isDisplacing,
    }
  }

  /** One resource's failure must not stop the others. */
  async #attempt(claim: ConfigEntryClaim | undefined, step: () => Promise<void>): Promise<void> {
    try {
      await step()
    } catch (error) {
      if (areServersTooOld(error)) throw error
      if (claim) this.#failures.set(claim, error)
      // Other entries may still depend on an entry whose resource has vanished.
      else this.#isWaiting = true
    }
  }

  async #put(claim: ConfigEntryClaim, store: LocalStore, stored: LocalRecords): Promise<void> {
    const { claims, status, feedback } = this.#inputs
    const { object } = claim
    const owned = claims.entriesOf(claim)
    const strict = this.#mode === 'entries' ? await this.#failClosedEntries(claim, stored) : []
    if (this.#mode === 'entries' && owned.length + strict.length > 0) await status.addFinalizer(object)
    // An invalid resource owns its entries only once it is seen with the finalizer.
    for (const entry of [...owned, ...(hasFinalizer(object) ? strict : [])]) {
      const key = entryKeyOf(entry)
      const there = stored.get(key)
      const keepsScope = there && !owned.includes(entry)
      const isPublished = keepsScope ? there.isPublished : !claims.isClusterScoped(claim)
      const write = { entry, isPublished, takesOver: takesOver(object) }
      if (there && store.isCurrent(there, write) && !(this.#mode === 'entries' && isContested(there))) continue
      this.#hasWritten = true
      try {
        await store.put(write, there)
      } catch (error) {
        if (this.#mode === 'entries' && areServersTooOld(error)) throw error
        this.#errors.set(key, error)
        if (this.#mode === 'entries') continue
        // The primary has the current version, which an outdated overlay must not widen.
        if (feedback.superseded.get(key) === contentDigest(entry)) await store.delete(entry)
        else if (!isEntryRejection(error)) this.#isWaiting = true
      }
    }
  }

  /** Returns what must be stored in place of a resource's invalid entries. The servers do the same for those that they reject. */
  async #failClosedEntries(claim: ConfigEntryClaim, stored: LocalRecords): Promise<readonly ConfigEntry[]> {
    const entries: ConfigEntry[] = []
    for (const { name } of claim.entries.filter(({ entry }) => entry === undefined)) {
      const record = stored.get(foldCase(name))
      const own = record?.isWithdrawn ? undefined : record?.entry
      // During a migration, a valid resource may lack one of its two forms on purpose.
      const restrictions = (own || claim.rejection !== undefined) && this.#inputs.claims.restrictionsOf(claim, name)
      if (!restrictions) continue
      const strict = failClosedVersion(restrictions, own ?? (await this.#readReplicas()).get(foldCase(name)))
      if (strict) entries.push(strict)
    }
    return entries
  }

  #readReplicas(): Promise<EntriesByName> {
    const { kind, place, client } = this.#inputs
    this.#replicas ??= readEntriesIn(place.datacenter, kind, client)
    return this.#replicas
  }

  /** Returns the entries that deleted resources have published before they had a local entry. These need a tombstone too. */
  async #publishedWithoutRecord(stored: LocalRecords): Promise<readonly ConfigEntry[]> {
    const { claims, place } = this.#inputs
    const deleted = claims.all.filter(({ object }) => isMarkedForDeletion(object) && hasFinalizer(object))
    if (this.#mode !== 'entries' || deleted.length === 0) return []
    const replicas = [...(await this.#readReplicas()).values()]
    const abandoned = claims.abandoned(
      replicas.filter((each) => hasPartIn(each, place) && !stored.has(entryKeyOf(each))),
    )
    return deleted.flatMap((claim) => abandoned.get(claim) ?? [])
  }

  async #withdrawAbandoned(store: LocalStore, entries: readonly ConfigEntry[]): Promise<void> {
    for (const [claim, abandoned] of this.#inputs.claims.abandoned(entries)) {
      for (const entry of abandoned) {
        if (claim && this.#isStillNeeded(entry, claim)) continue
        await this.#attempt(claim, async () => {
          await store.withdraw(entry)
          this.#hasWritten = true
          this.#withdrawn.add(entryKeyOf(entry))
        })
      }
    }
  }

  /** A live resource's old entry stays until its replacements are stored, and no instance has its flat name. */
  #isStillNeeded(entry: ConfigEntry, claim: ConfigEntryClaim): boolean {
    const { kind, feedback } = this.#inputs
    if (isMarkedForDeletion(claim.object)) return false
    if (claim.rejection !== undefined || this.#failures.has(claim)) return true
    if (claim.entries.some(({ name }) => this.#errors.has(foldCase(name)))) return true
    const name = configEntryName(entry)
    if (!isUnqualifiedEntryOf(name, kind, claim.object) || feedback.flatNames.get(foldCase(name)) === '') return false
    this.#flatNames.set(name, claim)
    return true
  }
}
