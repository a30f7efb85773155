/**
 * The local task: stores a cluster's resources of one kind in its own servers, and needs no other datacenter. It is the
 * only writer of the cluster's records, so the publish task tells it which ones may go.
 *
 * All resources are stored, with or without a grant, so that they still apply when a grant or the primary comes or goes.
 */
import { foldCase } from '#base'
import type { HttpClient } from '#client'
import { type ConfigEntry, configEntryName } from '#codec'
import { API_WRITER, failClosedVersion, LOCAL_KINDS } from '#mesh'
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
}

export interface LocalSyncInputs {
  readonly kind: CustomResourceKind
  readonly claims: ConfigEntryOwnership
  readonly place: LocalPlace
  readonly isInvited: boolean
  readonly client: HttpClient
  readonly status: ResourceStatusWriter
  readonly feedback: PublishFeedback
}

/** The result of one run. The publish task works from it, and so never gets ahead of the local records. */
export interface LocalRound {
  readonly claims: ConfigEntryOwnership
  /** Whether the kind has local entries. The local task then also owns the finalizers and `Synced`. */
  readonly isLocal: boolean
  /** The records, without tombstones. */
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

/** Whether the resources of a kind become local entries. */
export const hasLocalEntries = ({ entryKind }: CustomResourceKind): boolean => LOCAL_KINDS.includes(entryKind)

const NONE: LocalRecords = new Map()

const filtered = (records: LocalRecords, test: (record: LocalRecord) => boolean): LocalRecords =>
  new Map([...records].filter(([, record]) => test(record)))

/** Each write displaces the record of a cluster whose lease has expired, so it is repeated while another one applies. */
const isContested = ({ hiddenBy }: LocalRecord): boolean => hiddenBy !== undefined && hiddenBy !== API_WRITER

/** Makes the records match the resources. @throws if the records cannot be read, or a replaced overlay cannot be deleted */
export async function syncLocalRecords(inputs: LocalSyncInputs): Promise<LocalRound> {
  const { kind, place, client, isInvited } = inputs
  const entries = localEntryStore(kind, place, client)
  const run = new LocalRun(inputs)
  if (!hasLocalEntries(kind)) return await run.finish(entries, NONE)
  const stored = await entries.list()
  const overlaid = isInvited && kind.entryKind === 'service-intentions' ? await overlayStore(client).list() : []
  return await run.finish(entries, await run.store(entries, stored, overlaid))
}

class LocalRun {
  readonly #inputs: LocalSyncInputs
  readonly #errors = new Map<string, unknown>()
  readonly #failures = new Map<ConfigEntryClaim, unknown>()
  readonly #flatNames = new Map<string, ConfigEntryClaim>()
  readonly #withdrawn = new Set<string>()
  #replicas: Promise<EntriesByName> | undefined
  #hasWritten = false
  #isWaiting = false

  constructor(inputs: LocalSyncInputs) {
    this.#inputs = inputs
  }

  /**
   * Writes the resources to a store, and withdraws what they no longer define.
   *
   * @param overlaid - the stored overlays. Each stays until a record replaces it or its resource is gone, so no deny lapses
   * @returns the store's records afterwards
   */
  async store(store: LocalStore, stored: LocalRecords, overlaid: readonly ConfigEntry[]): Promise<LocalRecords> {
    const { claims, client, status } = this.#inputs
    for (const claim of claims.all) await this.#attempt(claim, () => this.#put(claim, store, stored))
    const live = [...stored.values()].flatMap(({ entry, isWithdrawn }) => (isWithdrawn ? [] : entry))
    await this.#withdrawAbandoned(store, [...live, ...(await this.#publishedWithoutRecord(stored))])
    for (const { entry } of filtered(stored, (each) => each.isWithdrawn && isContested(each)).values()) {
      if (claims.ownerOf(entryKeyOf(entry))) continue
      this.#isWaiting = true
      await store.withdraw(entry)
    }
    const records = this.#hasWritten ? await store.list() : stored
    const overlays = overlayStore(client)
    const isReplaced = (entry: ConfigEntry) => {
      const record = records.get(entryKeyOf(entry))
      // The tombstone of an earlier resource does not have the denies of the present one.
      return record !== undefined && !(record.isWithdrawn && claims.ownerOf(entryKeyOf(entry)))
    }
    for (const entry of overlaid.filter(isReplaced)) await overlays.withdraw(entry)
    await this.#withdrawAbandoned(
      overlays,
      overlaid.filter((entry) => !isReplaced(entry)),
    )
    for (const claim of claims.all) {
      if (isMarkedForDeletion(claim.object) && !this.#failures.has(claim))
        await this.#attempt(claim, () => status.removeFinalizer(claim.object))
    }
    return records
  }

  /** Deletes the released tombstones, and returns the result. */
  async finish(entries: LocalStore, all: LocalRecords): Promise<LocalRound> {
    const { kind, claims, feedback } = this.#inputs
    const tombstones = filtered(all, ({ isWithdrawn }) => isWithdrawn)
    const remaining = new Map(tombstones)
    for (const [key, { entry, index }] of tombstones) {
      if (feedback.released.get(key) !== index) continue
      // One tombstone must not stop the other resources.
      if (await entries.delete(entry).catch(() => false)) remaining.delete(key)
      else this.#isWaiting = true
    }
    const records = filtered(all, ({ isWithdrawn }) => !isWithdrawn)
    const isDisplacing = [...records.values(), ...remaining.values()].some(isContested)
    return {
      claims,
      isLocal: hasLocalEntries(kind),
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
      if (claim) this.#failures.set(claim, error)
      // Other entries may still depend on an entry whose resource has vanished.
      else this.#isWaiting = true
    }
  }

  async #put(claim: ConfigEntryClaim, store: LocalStore, stored: LocalRecords): Promise<void> {
    const { claims, status } = this.#inputs
    const { object } = claim
    const owned = claims.entriesOf(claim)
    const strict = await this.#failClosedEntries(claim, stored)
    if (owned.length + strict.length > 0) await status.addFinalizer(object)
    // An invalid resource owns its entries only once it is seen with the finalizer.
    for (const entry of [...owned, ...(hasFinalizer(object) ? strict : [])]) {
      const key = entryKeyOf(entry)
      const there = stored.get(key)
      const keepsScope = there && !owned.includes(entry)
      const isPublished = keepsScope ? there.isPublished : !claims.isClusterScoped(claim)
      const write = { entry, isPublished, takesOver: takesOver(object) }
      if (there && store.isCurrent(there, write) && !isContested(there)) continue
      this.#hasWritten = true
      await store.put(write, there).catch((error: unknown) => this.#errors.set(key, error))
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
    if (deleted.length === 0) return []
    const replicas = [...(await this.#readReplicas()).values()]
    const abandoned = claims.abandoned(
      replicas.filter((each) => hasPartIn(each, place) && !stored.has(entryKeyOf(each))),
    )
    return deleted.flatMap((claim) => abandoned.get(claim) ?? [])
  }

  async #withdrawAbandoned(store: Pick<LocalStore, 'withdraw'>, entries: readonly ConfigEntry[]): Promise<void> {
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
