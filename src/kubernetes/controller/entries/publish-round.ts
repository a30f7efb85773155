/**
 * One run of the publish task: writes a cluster's resources of one kind to the primary, and releases the federation's
 * entries that they no longer define. For a resource without a local entry, it also owns the finalizer and `Synced`.
 */
import { errorMessageOf, foldCase, HanseError } from '#base'
import { type ConfigEntry, configEntryName as nameOf } from '#codec'
import { contentDigest, copiesOf } from '#mesh'
import { throwMostUrgent } from '../../api/rejections.ts'
import { clusterScopeSettingOf } from '../../definitions/custom-resources.ts'
import { ownerNameOf } from '../../definitions/entry-owners.ts'
import { type ConfigEntryClaim, hasFinalizer, isMarkedForDeletion } from './entry-claims.ts'
import { hasPartIn, isBarred, isForfeited, isSilent, ownerOfEntry } from './entry-copies.ts'
import { classified, publishEntry, releaseEntry } from './entry-ownership.ts'
import { type EntriesByName, entryKeyOf, readEntriesIn } from './federation-entries.ts'
import type { PublishFeedback } from './local-sync.ts'
import { type Primary, type PublishInputs, reportVerdict } from './publish-inputs.ts'
import { isUnqualifiedEntryOf, keptEntryNote, reasonToRetainUnqualifiedEntry } from './replaced-entries.ts'
import { failed, isOutdatedObject, NotSyncedError, succeeded, wasPublished } from './resource-status.ts'

export class PublishRound {
  readonly #inputs: PublishInputs
  readonly #primary: Primary
  readonly #released = new Map<string, number>()
  readonly #flatNames = new Map<string, string>()
  /** The errors to retry, each of which is also in its resource's status. */
  readonly failures: unknown[] = []
  /** Whether the run must be repeated soon, because no event signals what it waits for. */
  isWaiting = false

  constructor(inputs: PublishInputs, primary: Primary) {
    this.#inputs = inputs
    this.#primary = primary
  }

  get feedback(): PublishFeedback {
    return { released: this.#released, flatNames: this.#flatNames }
  }

  async run(): Promise<void> {
    const { local, onProgress, keepsOrphans, withdrawnHere } = this.#inputs
    const { held, place } = this.#primary
    const { claims } = local
    // An entry with a local record is released through its tombstone.
    const hasRecord = (key: string) => local.tombstones.has(key) || (local.isLocal && local.records.has(key))
    const stored = [...held].flatMap(([key, entry]) => (hasRecord(key) ? [] : entry))
    const abandoned = claims.abandoned(stored.filter((entry) => hasPartIn(entry, place)))
    for (const claim of claims.all) {
      await this.#syncResource(claim, abandoned.get(claim) ?? []).catch((error: unknown) => this.failures.push(error))
      onProgress()
    }
    const isListed = (entry: ConfigEntry) => copiesOf(entry).includes(ownerNameOf(place))
    // Any other entry without a resource stays: in a rebuilt cluster, its resource may have yet to return.
    const leftovers = [
      ...(abandoned.get(undefined) ?? []).filter((entry) => isListed(entry) || withdrawnHere.has(entryKeyOf(entry))),
      ...stored.filter((entry) => isForfeited(entry, place) && !isListed(entry) && !claims.ownerOf(nameOf(entry))),
    ]
    // No resource is affected, and other entries may still depend on this one, so leave a failure to the next resync.
    for (const entry of leftovers) await releaseEntry(entry, this.#primary).catch((error) => this.#warn(entry, error))
    if (local.tombstones.size > 0) await this.#releaseTombstones(keepsOrphans)
    for (const [name, claim] of local.flatNames) await this.#reasonToRetain(name, claim)
  }

  /** @param abandoned - stored entries that this resource wrote earlier but that no resource defines any longer */
  async #syncResource(claim: ConfigEntryClaim, abandoned: readonly ConfigEntry[]): Promise<void> {
    const { local, status, isCurrent } = this.#inputs
    const { object } = claim
    const isDeleted = isMarkedForDeletion(object)
    if (isDeleted && (local.isLocal || !hasFinalizer(object))) return
    if (!claim.entries.every(({ name }) => isCurrent(foldCase(name))) || isOutdatedObject(local.failures.get(claim)))
      return
    try {
      if (!isDeleted) return await reportVerdict(claim, succeeded(await this.#publish(claim, abandoned)), this.#inputs)
      for (const entry of abandoned) await releaseEntry(entry, this.#primary)
      await status.removeFinalizer(object)
    } catch (thrown) {
      const error = classified(thrown)
      if (!isOutdatedObject(error)) await reportVerdict(claim, failed(error), this.#inputs)
      if (!(error instanceof NotSyncedError)) throw error
    }
  }

  /** Writes a resource's entries. If one write fails, the remaining entries are still written. @returns notes for the status */
  async #publish(claim: ConfigEntryClaim, abandoned: readonly ConfigEntry[]): Promise<readonly string[]> {
    const { local, status } = this.#inputs
    const { object, rejection } = claim
    // A rejected resource keeps the entries that it wrote earlier, because traffic may depend on them.
    if (rejection !== undefined) throw new NotSyncedError('InvalidSpecError', rejection)
    const entries = local.claims.entriesOf(claim)
    if (!local.isLocal && entries.length > 0) await status.addFinalizer(object)
    if (local.claims.isClusterScoped(claim))
      throw await this.#unpublish(entries, abandoned, clusterScopeSettingOf(object))
    const wasSynced = wasPublished(object) && abandoned.length === 0
    const [notes, failures] = [new Set<string>(), [] as unknown[]]
    for (const entry of entries) {
      const note = await this.#syncEntry(entry, claim, wasSynced).catch((error: unknown) => void failures.push(error))
      if (note !== undefined) notes.add(note)
    }
    const duplicate = local.claims.findDuplicate(claim)
    if (duplicate !== undefined) failures.push(new NotSyncedError('DuplicateError', duplicate))
    // The caller does not retry a NotSyncedError.
    throwMostUrgent(failures.filter((error) => !(error instanceof NotSyncedError)))
    if (failures.length > 0) throw failures[0]
    // Delete the old entries only after their replacements have been stored.
    const kept: string[] = []
    for (const entry of abandoned) kept.push(...(await this.#removeReplacedEntry(entry, claim)))
    return [...notes, ...(local.isLocal ? [] : claim.warnings), ...kept]
  }

  /** Releases the entries of a resource with cluster scope. @returns the error for its status */
  async #unpublish(
    entries: readonly ConfigEntry[],
    abandoned: readonly ConfigEntry[],
    setting: string,
  ): Promise<NotSyncedError> {
    const { held, place } = this.#primary
    const published = entries.flatMap((entry) => held.get(entryKeyOf(entry)) ?? [])
    for (const entry of [...published, ...abandoned].filter((each) => hasPartIn(each, place)))
      await releaseEntry(entry, this.#primary)
    return new NotSyncedError('ClusterScope', `${setting} keeps the resource in this cluster`)
  }

  /** Publishes one entry. @returns a note for the status */
  async #syncEntry(entry: ConfigEntry, claim: ConfigEntryClaim, wasSynced: boolean): Promise<string | undefined> {
    const { isLocal, records, errors, failures } = this.#inputs.local
    const key = entryKeyOf(entry)
    const { held } = this.#primary
    const [{ object }, found, record] = [claim, held.get(key), records.get(key)]
    const onPublished = (version: ConfigEntry) => this.#inputs.overwrites.published(version, { object, found, record })
    // The local servers would take a version that they have never stored for another cluster's.
    if (isLocal && (!record || errors.has(key) || failures.has(claim)))
      throw new NotSyncedError('NotSynced', "this version is published once the cluster's own servers have stored it")
    return await publishEntry(entry, found, { object, wasSynced, onPublished }, this.#primary)
  }

  /**
   * Deletes a custom resource's old config entry after the entry's name has changed. The servers reject the deletion
   * while other entries depend on the entry, so retrying eventually deletes all old entries in dependency order.
   *
   * @returns why the entry is kept for now; empty if it is deleted
   */
  async #removeReplacedEntry(entry: ConfigEntry, claim: ConfigEntryClaim): Promise<readonly string[]> {
    const name = nameOf(entry)
    const isFlat = isUnqualifiedEntryOf(name, this.#inputs.kind, claim.object)
    const reason =
      (isFlat && (await this.#reasonToRetain(name, claim))) ||
      (await releaseEntry(entry, this.#primary).then(() => '', reasonOf))
    if (reason) this.isWaiting = true
    return reason ? [keptEntryNote(name, reason)] : []
  }

  /** @returns an empty string if no datacenter needs the entry with a flat name */
  async #reasonToRetain(name: string, { entries }: ConfigEntryClaim): Promise<string> {
    const replacements = entries.map((each) => each.name)
    const reason =
      this.#flatNames.get(foldCase(name)) ??
      (await reasonToRetainUnqualifiedEntry(name, replacements, this.#primary.client).catch(reasonOf)) ??
      ''
    this.#flatNames.set(foldCase(name), reason)
    if (reason) this.isWaiting = true
    return reason
  }

  async #releaseTombstones(keepsOrphans: boolean): Promise<void> {
    const { kind, local, localClient, isCurrent, withdrawnHere, onProgress } = this.#inputs
    const { held, place } = this.#primary
    const replicas = await readEntriesIn(place.datacenter, kind, localClient)
    for (const [key, { entry, index }] of local.tombstones) {
      const stored = held.get(key)
      // A restored tombstone may be older than the primary's entry, whose resource has yet to return.
      const mayBeStale =
        keepsOrphans && stored && !withdrawnHere.has(key) && contentDigest(stored) !== contentDigest(entry)
      if (mayBeStale || local.claims.ownerOf(key) || !isCurrent(key)) continue
      try {
        if (await this.#releaseTombstone(key, replicas)) this.#released.set(key, index)
      } catch (error) {
        this.#warn(entry, error)
        // Other entries may still depend on this one.
        if (!(classified(error) instanceof NotSyncedError)) this.isWaiting = true
      }
      onProgress()
    }
  }

  /** @returns whether the tombstone may go */
  async #releaseTombstone(key: string, replicas: EntriesByName): Promise<boolean> {
    const { held, place, undecided } = this.#primary
    const [stored, replica] = [held.get(key), replicas.get(key)]
    const owner = stored && ownerOfEntry(stored, place)
    if (stored && (hasPartIn(stored, place) || isSilent(owner, place))) {
      if (hasPartIn(stored, place) && isBarred(place.datacenter, stored, place))
        throw new NotSyncedError('NotGrantedError', 'this datacenter may no longer change it')
      await releaseEntry(stored, this.#primary)
    }
    // A cluster that has fallen silent may still expire, and must then lose what it has inherited.
    const mayExpire = stored && [owner ?? '', ...copiesOf(stored)].some((each) => undecided.includes(each))
    const isBehind = place.datacenter !== place.primaryDatacenter && replica && hasPartIn(replica, place)
    if (mayExpire || isBehind) this.isWaiting = true
    return !mayExpire && !isBehind
  }

  #warn(entry: ConfigEntry, error: unknown): void {
    const { log, repeatFilter } = this.#inputs.dependencies
    const facts = { kind: entry.Kind, name: nameOf(entry), reason: errorMessageOf(error) }
    if (repeatFilter.isDue(`${facts.name}: ${facts.reason}`)) log.warn('failed to release a config entry', facts)
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof HanseError)) throw error
  return errorMessageOf(error)
}
