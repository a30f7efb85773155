/**
 * Publishes this datacenter's service records. It compares the local services with the records that have come back by
 * replication, and sends the difference. A restored or promoted primary therefore needs no special handling.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Clock, Logger, Metrics } from '#base'
import { type FederatedService, type FederatedServiceChanges, FederatedServiceKey } from '#codec'
import {
  costOfRecords,
  firstRecordBatch,
  groupByService,
  isStorableRecord,
  RecordQuota,
  SERVICE_RECORD_LIMITS,
  type ServiceLists,
  shardEndpoints,
  sumOfHashes,
  withRecordHash,
} from '#mesh'
import { federatedServiceKey } from '#state'

/** A change that has not come back by then is sent again, because a restore may have undone it. */
export const RESEND_MS = 15_000

interface Dependencies {
  readonly write: (changes: FederatedServiceChanges) => Promise<unknown>
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
  /** Replaces the datacenter's quota. */
  readonly limitBytes?: number
}

/** One service's record, followed by the shards of its endpoints. */
type Records = readonly FederatedService[]

/** Runs on the leader, as a step of the federation state's anti-entropy. */
export class ServiceRecordPublisher {
  readonly #datacenter: string
  readonly #dependencies: Dependencies
  /** The changes that the primary has accepted, but that have not come back yet. A deletion has no record. */
  readonly #sent = new Map<string, { readonly record: FederatedService | undefined; readonly atMs: number }>()
  #built = new Map<string, { readonly whole: FederatedService; readonly records: Records }>()
  #builtFrom: ServiceLists | undefined
  #last: { readonly lists: ServiceLists; readonly replica: Records; readonly digest: number } | undefined
  #isOverQuota = false

  constructor(datacenter: string, dependencies: Dependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  /** When `publish()` must be called again even if nothing changes; Infinity if never. */
  get dueMs(): number {
    return [...this.#sent.values()].reduce((first, { atMs }) => Math.min(first, atMs + RESEND_MS), Infinity)
  }

  /** Sends the changes that turn `replica` into `lists`. @returns the sum of the hashes that the primary now has */
  async publish(lists: ServiceLists, replica: Records): Promise<number> {
    const last = this.#last
    if (last?.lists === lists && last.replica === replica && this.#dependencies.clock.nowMs() < this.dueMs)
      return last.digest
    this.#last = undefined
    const published = this.#published(replica)
    const wanted = this.recordsFor(lists, [...published.values()])
    await this.#send(changeBatches(published, wanted))
    this.#last = { lists, replica, digest: sumOfHashes(wanted.map(({ Hash }) => Hash)) }
    return this.#last.digest
  }

  /** Returns the records of `lists` that fit into the quota, in which the `published` ones keep their place. */
  recordsFor(lists: ServiceLists, published: Records): Records {
    if (this.#builtFrom !== lists) this.#build(lists)
    return this.#withinQuota(published)
  }

  #build(lists: ServiceLists): void {
    this.#builtFrom = lists
    this.#built = new Map(
      groupByService(this.#datacenter, lists).map((whole) => {
        const known = this.#built.get(whole.Service)
        const isSame = known !== undefined && isDeepStrictEqual(known.whole, whole)
        return [whole.Service, { whole, records: isSame ? known.records : shardEndpoints(whole).map(withRecordHash) }]
      }),
    )
  }

  /** Returns the records that the primary should have, by key. */
  #published(replica: Records): ReadonlyMap<string, FederatedService> {
    const published = new Map(replica.map((record) => [federatedServiceKey(record), record]))
    const nowMs = this.#dependencies.clock.nowMs()
    for (const [key, { record, atMs }] of this.#sent) {
      if (published.get(key)?.Hash === record?.Hash || nowMs >= atMs + RESEND_MS) this.#sent.delete(key)
      else if (record) published.set(key, record)
      else published.delete(key)
    }
    return published
  }

  #withinQuota(published: Records): Records {
    const quota = new RecordQuota(published, this.#dependencies.limitBytes)
    const byService = Map.groupBy(published, ({ Service }) => Service)
    const refused: string[] = []
    const wanted = [...this.#built].flatMap(([service, { records }]) => {
      const admitted = admit(service, records, byService.get(service) ?? [], quota)
      if (admitted !== records) refused.push(service)
      return admitted
    })
    const { log, metrics } = this.#dependencies
    if (refused.length > 0) metrics.count('hanse.catalog.limit_reached', 1, { limit: 'federated_services' })
    if (refused.length > 0 && !this.#isOverQuota) {
      const facts = { services: refused.length, first: refused[0]?.slice(0, SERVICE_RECORD_LIMITS.nameBytes) }
      log.warn("this datacenter's services exceed its quota, so other datacenters do not get the newest ones", facts)
    }
    this.#isOverQuota = refused.length > 0
    return wanted
  }

  async #send(batches: Iterable<ChangeBatch>): Promise<void> {
    const { write, clock } = this.#dependencies
    for (const { Put, Delete } of batches) {
      await write({ Put, Delete })
      const atMs = clock.nowMs()
      for (const record of Put) this.#sent.set(federatedServiceKey(record), { record, atMs })
      for (const key of Delete) this.#sent.set(federatedServiceKey(key), { record: undefined, atMs })
    }
  }
}

/** The changes in one request. */
export interface ChangeBatch {
  readonly Put: Records
  readonly Delete: readonly FederatedServiceKey[]
}

/**
 * Yields the requests that turn `published`, by key, into `wanted`. Deletions come last, so that an endpoint that moves
 * to another shard is never missing.
 */
export function* changeBatches(
  published: ReadonlyMap<string, FederatedService>,
  wanted: Records,
): Generator<ChangeBatch, undefined> {
  const keys = new Set(wanted.map(federatedServiceKey))
  const toPut = wanted.filter((record) => published.get(federatedServiceKey(record))?.Hash !== record.Hash)
  const toDelete = [...published].flatMap(([key, record]) => (keys.has(key) ? [] : record))
  while (toPut.length + toDelete.length > 0) {
    const Put = toPut.splice(0, firstRecordBatch(toPut).length)
    const Delete = toDelete
      .splice(0, toPut.length > 0 ? 0 : SERVICE_RECORD_LIMITS.batchRecords - Put.length)
      .map(({ Datacenter, Service, Shard }) => FederatedServiceKey.of({ Datacenter, Service, Shard }))
    yield { Put, Delete }
  }
}

/** Returns the records to publish for a service: the wanted ones, or else as much of them as the quota allows. */
function admit(service: string, wanted: Records, held: Records, quota: RecordQuota): Records {
  const [[next], before] = [wanted, held.find(({ Shard }) => Shard === 0)]
  const isNewExport = next?.Export && !before?.Export
  const reason = isNewExport ? 'newExport' : before ? 'update' : 'newService'
  const fits = (records: Records) =>
    records.every(isStorableRecord) && quota.take(service, costOfRecords(records) - costOfRecords(held), reason)
  if (fits(wanted)) return wanted
  if (before === undefined) return []
  if (!before.Export) return held
  // A withdrawal is never refused.
  if (!next?.Export) return [withRecordHash({ ...before, Export: null })]
  // The flag reaches the export's status.
  const flagged = withRecordHash({ ...before, Export: { ...before.Export, EndpointsOmitted: true, NotBefore: 0 } })
  const endpoints = wanted.flatMap(({ Slices }) => Slices ?? []).flatMap(({ Endpoints }) => Endpoints ?? [])
  const live = new Set(endpoints.map(({ Address }) => Address))
  return held.map((record) => (record === before ? flagged : withOnlyEndpoints(record, live)))
}

function withOnlyEndpoints(shard: FederatedService, addresses: ReadonlySet<string>): FederatedService {
  const Slices = (shard.Slices ?? []).map((slice) => ({
    ...slice,
    Endpoints: (slice.Endpoints ?? []).filter(({ Address }) => addresses.has(Address)),
  }))
  return withRecordHash({ ...shard, Slices })
}
