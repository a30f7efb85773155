/**
 * Syncs the custom resources of one kind, in two steps that run as separate tasks: local-sync.ts stores them in the
 * cluster's own servers, and publish-round.ts writes them to the primary. This file passes the results between the two.
 */
import { isDeepStrictEqual } from 'node:util'
import { BoundedMap } from '#base'
import type { HttpClient } from '#client'
import { throwMostUrgent } from '../../api/rejections.ts'
import type { CustomResourceKind, CustomResourceObject } from '../../definitions/custom-resources.ts'
import { ownerNameOf } from '../../definitions/entry-owners.ts'
import { FLAT_SERVICE_NAMING, type ServiceNaming } from '../../definitions/naming.ts'
import { ConfigEntryOwnership, hasFinalizer, isMarkedForDeletion } from './entry-claims.ts'
import type { FederationView, LocalAndPrimaryDatacenters } from './entry-copies.ts'
import type { LocalPlace } from './local-stores.ts'
import { hasLocalEntries, type LocalRound, type PublishFeedback, syncLocalRecords } from './local-sync.ts'
import { localVerdictOf } from './local-verdicts.ts'
import { OverwriteReporter } from './overwrite-events.ts'
import { type EntryWriter, type PublishInputs, readPrimary, reportOutage } from './publish-inputs.ts'
import { PublishRound } from './publish-round.ts'
import {
  currentCondition,
  failed,
  isOutdatedObject,
  ResourceStatusWriter,
  type StatusDependencies,
} from './resource-status.ts'

/** The release's settings that affect how entries are written. */
export interface ConfigEntriesOptions extends Pick<FederationView, 'needsGrants'> {
  readonly isInvited: boolean
}

/** What changes from one run of the local task to the next. */
interface LocalRunInputs {
  /** All objects of the kind, in all namespaces. */
  readonly objects: readonly CustomResourceObject[]
  /** A client whose token works without the primary. */
  readonly client: HttpClient
  /** Whether entries without a resource stay, because a restored cluster may not have its resources yet. */
  readonly keepsOrphans: boolean
}

/** Tells each task when the other has work for it. */
interface SyncListener {
  onStored?(): void
  onFeedback?(): void
  /** Called if a step must be repeated soon, because no event signals what it waits for. */
  onWaiting?(step: 'local' | 'publish'): void
  /** Called whenever the primary has responded. */
  onProgress?(): void
}

const MAX_REMEMBERED_WITHDRAWALS = 10_000
const NO_FEEDBACK: PublishFeedback = { released: new Map(), flatNames: new Map() }

export class ConfigEntrySync {
  readonly #scope: ConfigEntriesOptions & { readonly kind: CustomResourceKind; readonly place: LocalPlace }
  readonly #naming: ServiceNaming
  readonly #dependencies: StatusDependencies & SyncListener
  readonly #status: ResourceStatusWriter
  readonly #overwrites: OverwriteReporter
  /** Undefined while the records are unknown. */
  #latest: (LocalRunInputs & { readonly round: LocalRound }) | undefined
  #feedback = NO_FEEDBACK
  /** The entries whose resource this controller has seen go. They outlast their tombstones, for a restore of the primary. */
  readonly #withdrawnHere = new BoundedMap<string, true>({ maxEntries: MAX_REMEMBERED_WITHDRAWALS })

  constructor(
    kind: CustomResourceKind,
    place: LocalPlace,
    naming: ServiceNaming,
    options: ConfigEntriesOptions,
    dependencies: StatusDependencies & SyncListener,
  ) {
    this.#scope = { ...options, kind, place }
    this.#naming = naming
    this.#dependencies = dependencies
    this.#status = new ResourceStatusWriter(kind, dependencies)
    this.#overwrites = new OverwriteReporter(kind, dependencies)
  }

  get status(): ResourceStatusWriter {
    return this.#status
  }

  /** Whether the last local run could read the records, so that its failures are in the resources' status. */
  get knowsRecords(): boolean {
    return this.#latest !== undefined
  }

  /** Whether the federation's entries may still depend on deleted resources. */
  get hasTombstones(): boolean {
    return (this.#latest?.round.tombstones.size ?? 0) > 0
  }

  /** Runs the local step. @throws a transient error, or else the rejection of an entry */
  async syncLocally(inputs: LocalRunInputs): Promise<void> {
    const { objects, client, keepsOrphans } = inputs
    const { kind, place } = this.#scope
    const [status, feedback] = [this.#status, this.#feedback]
    const claims = new ConfigEntryOwnership(kind, objects, ownerNameOf(place), this.#naming, keepsOrphans)
    status.track(objects)
    this.#overwrites.retain((key) => {
      const owner = claims.ownerOf(key)
      return owner !== undefined && !claims.isClusterScoped(owner)
    })
    const round = await syncLocalRecords({ ...this.#scope, claims, client, status, feedback }).catch(
      async (error: unknown) => {
        this.#latest = undefined
        await this.#reportUnknownRecords(objects, error)
        throw error
      },
    )
    const reported = (round.isLocal ? claims.all : []).filter((claim) => {
      const failure = round.failures.get(claim)
      if (isOutdatedObject(failure) || (failure === undefined && isMarkedForDeletion(claim.object))) return false
      status.note(claim.object, { Synced: failure ? failed(failure) : localVerdictOf(claim, round, feedback) })
      return true
    })
    this.#latest = { ...inputs, round }
    for (const key of round.withdrawn) this.#withdrawnHere.set(key, true)
    for (const key of this.#withdrawnHere.keys()) if (claims.ownerOf(key)) this.#withdrawnHere.delete(key)
    this.#dependencies.onStored?.()
    const failures = [...round.failures.values(), ...round.errors.values()]
    for (const { object } of reported) await status.write(object).catch((error: unknown) => failures.push(error))
    if (round.isWaiting) this.#dependencies.onWaiting?.('local')
    throwMostUrgent(failures)
  }

  /**
   * Publishes what the last local step has stored.
   *
   * @throws a transient error (no server, no primary), or else a rejection. The resources' status has both
   */
  async publish(connect: () => Promise<EntryWriter>): Promise<void> {
    if (this.#latest === undefined) return
    const { round: local, client: localClient, keepsOrphans } = this.#latest
    const indexIn = (round: LocalRound | undefined, key: string) =>
      (round?.records.get(key) ?? round?.tombstones.get(key))?.index
    const inputs: PublishInputs = {
      ...this.#scope,
      local,
      localClient,
      keepsOrphans,
      status: this.#status,
      overwrites: this.#overwrites,
      dependencies: this.#dependencies,
      isCurrent: (key) => indexIn(this.#latest?.round, key) === indexIn(local, key),
      withdrawnHere: this.#withdrawnHere,
      onProgress: () => this.#dependencies.onProgress?.(),
    }
    let writer: EntryWriter | undefined
    let round: PublishRound
    try {
      writer = await connect()
      round = new PublishRound(inputs, await readPrimary(inputs, writer))
    } catch (error) {
      this.#setFeedback(NO_FEEDBACK)
      // The resources may have changed while the request was pending.
      const current = { ...inputs, local: this.#latest?.round ?? local }
      await reportOutage(error, writer?.place.primaryDatacenter === inputs.place.datacenter, current)
      throw error
    }
    inputs.onProgress()
    await round.run()
    this.#setFeedback(round.feedback)
    if (round.isWaiting) this.#dependencies.onWaiting?.('publish')
    throwMostUrgent(round.failures)
  }

  #setFeedback(feedback: PublishFeedback): void {
    if (isDeepStrictEqual(feedback, this.#feedback)) return
    this.#feedback = feedback
    this.#dependencies.onFeedback?.()
  }

  /** A local entry stays in effect while the servers are unreachable, so its condition stays too. */
  async #reportUnknownRecords(objects: readonly CustomResourceObject[], error: unknown): Promise<void> {
    const keepsConditions = hasLocalEntries(this.#scope.kind)
    for (const object of objects) {
      const isKnown = isMarkedForDeletion(object)
        ? !hasFinalizer(object)
        : keepsConditions && currentCondition(object, 'Synced')?.status === 'True'
      if (isKnown) continue
      this.#status.note(object, { Synced: failed(error) })
      await this.#status.write(object)
    }
  }
}

/**
 * Runs one round of both tasks for the resources of one kind.
 *
 * @returns whether something is still waiting, such as an old entry for its deletion
 * @throws the first transient error
 */
export async function reconcileConfigEntries(
  kind: CustomResourceKind,
  objects: readonly CustomResourceObject[],
  place: LocalAndPrimaryDatacenters,
  dependencies: StatusDependencies & { readonly client: HttpClient },
  naming: ServiceNaming = FLAT_SERVICE_NAMING,
  options: ConfigEntriesOptions & { readonly keepsOrphans?: boolean } = {
    isInvited: false,
    needsGrants: true,
  },
): Promise<boolean> {
  const { client } = dependencies
  let hasFeedback = false
  const onFeedback = () => {
    hasFeedback = true
  }
  const waiting = new Set<string>()
  const onWaiting = (step: string) => void waiting.add(step)
  const sync = new ConfigEntrySync(kind, place, naming, options, { ...dependencies, onFeedback, onWaiting })
  const syncLocally = () => sync.syncLocally({ objects, client, keepsOrphans: options.keepsOrphans ?? false })
  const failures: unknown[] = []
  const attempt = (step: Promise<void>) => step.catch((error: unknown) => void failures.push(error))
  await attempt(syncLocally())
  await attempt(sync.publish(async () => ({ client, place })))
  if (hasFeedback) {
    waiting.delete('local')
    await attempt(syncLocally())
  }
  if (failures.length > 0) throw failures[0]
  return waiting.size > 0
}
