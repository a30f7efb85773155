/**
 * Brings one other secondary's copy of this datacenter's federation state and service records up to date.
 *
 * Source: docs/protocol/federation.md §5.
 */
import { type FederatedService, FederatedServiceKey, type PushStateRequest, type PushStateResponse } from '#codec'
import { hashSumOfRecords } from '#endpoints'
import { costOfRecords, isValidRecordKey, SERVICE_RECORD_LIMITS } from '#mesh'
import { federatedServiceKey } from '#state'
import type { Publication } from '../gateways/federation-states.ts'
import { type ChangeBatch, changeBatches } from '../services/record-publisher.ts'

/** Twice the pages that a full quota of the smallest records needs. */
const MAX_PAGES = 64

type Records = readonly FederatedService[]

export interface PeerSyncDependencies {
  readonly read: () => Publication
  /** Sends the publication's state with further fields. */
  readonly push: (own: Publication, more: Partial<PushStateRequest>) => Promise<PushStateResponse>
}

const byKey = (records: Records) => new Map(records.map((record) => [federatedServiceKey(record), record]))

function withChanges(records: Records, { Put, Delete }: ChangeBatch): Records {
  const all = byKey([...records, ...Put])
  for (const key of Delete) all.delete(federatedServiceKey(key))
  return [...all.values()]
}

export class PeerSync {
  readonly #dependencies: PeerSyncDependencies
  /** The records that the peer's last response has confirmed; undefined if they are unknown. */
  #known: Records | undefined

  constructor(dependencies: PeerSyncDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Pushes the current state with one batch of records, so that changed gateways never wait for a long transfer.
   * @returns whether more batches are due
   */
  async step(): Promise<boolean> {
    const { read, push } = this.#dependencies
    const confirmed = this.#known
    this.#known = undefined
    const known = confirmed ?? (await this.#discover())
    if (known === undefined) return false
    const own = read()
    const batch = known === own.records ? undefined : changeBatches(byKey(known), own.records).next().value
    const { ServicesDigest, IsDeclined } = await push(own, { Services: batch ?? null })
    if (IsDeclined) return false
    if (ServicesDigest === hashSumOfRecords(own.records)) {
      this.#known = own.records
      return false
    }
    const expected = batch && withChanges(known, batch)
    if (expected === undefined || ServicesDigest !== hashSumOfRecords(expected))
      throw new Error('it has other service records than expected')
    this.#known = expected
    return true
  }

  /**
   * Finds out which records the peer has. This also delivers the gateways, even if the peer rejects the records.
   * @returns undefined if the peer needs no pushes
   */
  async #discover(): Promise<Records | undefined> {
    const { read, push } = this.#dependencies
    const own = read()
    const { ServicesDigest, IsDeclined } = await push(own, {})
    if (IsDeclined) return undefined
    const match = [own.records, own.replicated].find((records) => hashSumOfRecords(records) === ServicesDigest)
    if (match) return match
    const { Datacenter } = own.state
    let records: Records = []
    for (let count = 0; count < MAX_PAGES; count++) {
      const { Service = '', Shard = 0 } = records.at(-1) ?? {}
      const { Page } = await push(read(), { After: FederatedServiceKey.of({ Datacenter, Service, Shard }) })
      if (Page === null) return undefined
      records = records.concat(Page.Services?.Put ?? [])
      if (!records.every(isValidRecordKey) || costOfRecords(records) > SERVICE_RECORD_LIMITS.totalBytes) break
      if (!Page.More) return records
    }
    throw new Error('it has listed invalid or too many service records')
  }
}
