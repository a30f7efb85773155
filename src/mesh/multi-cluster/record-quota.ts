/**
 * The quota of a datacenter's service records. The primary enforces the totals. The publisher decides what to leave
 * out: new services first, then new exports, and never a record that it has already published.
 */
import { splitQualifiedName } from '#base'
import { encode, FederatedService, type FederatedServiceKey } from '#codec'
import { SERVICE_EXPORT_LIMITS } from './exports.ts'
import { MAX_ENDPOINT_SHARDS } from './service-records.ts'

/** The limits on the service records of one datacenter. */
export const SERVICE_RECORD_LIMITS = {
  /** The total of `recordCost()`. */
  totalBytes: 24 * 1024 * 1024,
  /** A publisher writes new exports before it deletes old ones. */
  exports: 2 * SERVICE_EXPORT_LIMITS.exports,
  recordBytes: 256 * 1024,
  nameBytes: 512,
  /** The records in one request or transaction. */
  batchRecords: 128,
  batchBytes: 512 * 1024,
} as const

/** Each record and each name costs a row in every datacenter, however short it is. */
const ROW_BYTES = { record: 384, name: 128 }
/** The part of the quota that a change may fill. The rest is left for more important changes. */
const SHARE = { newService: 0.5, newExport: 0.8, update: 0.95 } as const
const NAMESPACE_SHARE = 0.5

/** Why a service needs more of the quota. */
type RecordGrowth = keyof typeof SHARE

const costs = new WeakMap<FederatedService, number>()

function recordCost(record: FederatedService): number {
  const cost =
    costs.get(record) ??
    encode(FederatedService, record).length + ROW_BYTES.record + ROW_BYTES.name * (record.Names?.length ?? 0)
  costs.set(record, cost)
  return cost
}

/** Returns the bytes that records count against the limits. */
export const costOfRecords = (records: readonly FederatedService[]): number =>
  records.reduce((sum, record) => sum + recordCost(record), 0)

/** Returns the leading records that fit into one request or transaction. */
export function firstRecordBatch(
  records: readonly FederatedService[],
  maxRecords: number = SERVICE_RECORD_LIMITS.batchRecords,
): readonly FederatedService[] {
  let bytes = 0
  return records.slice(0, maxRecords).filter((record, at) => {
    bytes += recordCost(record)
    return at === 0 || bytes <= SERVICE_RECORD_LIMITS.batchBytes
  })
}

/** Whether a key can be stored. */
export const isValidRecordKey = ({ Service, Shard }: FederatedServiceKey): boolean =>
  Service !== '' &&
  Shard <= MAX_ENDPOINT_SHARDS &&
  !Service.includes('\0') &&
  Buffer.byteLength(Service) <= SERVICE_RECORD_LIMITS.nameBytes

/** Whether the primary accepts a record. Its readers validate the content. */
export const isStorableRecord = (record: FederatedService): boolean =>
  isValidRecordKey(record) && record.Hash < 2 ** 48 && recordCost(record) <= SERVICE_RECORD_LIMITS.recordBytes

/** A publisher's account for one round. Freed space counts only from the next round, once the primary has freed it. */
export class RecordQuota {
  readonly #byNamespace = new Map<string, number>()
  readonly #limitBytes: number
  #total = 0

  constructor(published: Iterable<FederatedService>, limitBytes: number = SERVICE_RECORD_LIMITS.totalBytes) {
    this.#limitBytes = limitBytes
    for (const record of published) this.#add(splitQualifiedName(record.Service).namespace, recordCost(record))
  }

  /** Accounts for the growth of a service's records. @returns whether it fits */
  take(service: string, bytes: number, reason: RecordGrowth): boolean {
    if (bytes <= 0) return true
    const [{ namespace }, limit] = [splitQualifiedName(service), this.#limitBytes * SHARE[reason]]
    const used = this.#byNamespace.get(namespace) ?? 0
    if (this.#total + bytes > limit || used + bytes > limit * NAMESPACE_SHARE) return false
    this.#add(namespace, bytes)
    return true
  }

  #add(namespace: string, bytes: number): void {
    this.#total += bytes
    this.#byNamespace.set(namespace, (this.#byNamespace.get(namespace) ?? 0) + bytes)
  }
}
