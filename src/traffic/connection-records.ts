/**
 * Remembers logged connections for an hour, with a fair share of the records for each service.
 */
import { BoundedMap } from '#base'
import { FairShareQuota, type QuotaLimits, type ServiceQuotaUsage } from './quota.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { MAX_QUERY_WINDOW_MS, TRAFFIC_REPORT_INTERVAL_MS } from './windows.ts'

interface Sample {
  /** The service whose quota the record uses. */
  readonly Service: string
  /** 0 if the connection was logged before. */
  readonly Connections: number
}

type Stored<S> = S & { readonly Datacenter: string; readonly FirstMs: number; readonly LastMs: number }

/** How the samples of one kind are identified and limited. */
export interface RecordKind<S> {
  readonly keyOf: (sample: S) => string
  /** The records of a group differ only in their peer. */
  readonly groupOf: (sample: S) => string
  readonly maxGroupSize: (sample: S) => number
  /** Returns a sample without its peer. Further peers of a full group share that record. */
  readonly withoutPeer: (sample: S) => S
  readonly isValid: (record: Stored<S>) => boolean
  /** Closed connections have a quota of their own, so that a port scan cannot displace the others. */
  readonly wasClosed: (sample: S) => boolean
  readonly quotas: { readonly passed: QuotaLimits; readonly closed: QuotaLimits }
  /** Whether losing a closed connection makes the service's records incomplete. */
  readonly needsClosed: boolean
}

/** The most records of one kind in the response of one server or datacenter. */
export const MAX_CONNECTION_RECORDS_PER_RESPONSE = 5_000

/** Cuts records to the size of a response. The services with the most records lose theirs first. */
export function limitConnectionRecords<R extends Sample>(records: readonly R[]): readonly R[] {
  if (records.length <= MAX_CONNECTION_RECORDS_PER_RESPONSE) return records
  return [...Map.groupBy(records, ({ Service }) => Service).values()]
    .flatMap((own) => own.map((record, rank) => ({ record, rank })))
    .sort((a, b) => a.rank - b.rank)
    .slice(0, MAX_CONNECTION_RECORDS_PER_RESPONSE)
    .map(({ record }) => record)
}

const combined = <R extends Stored<Sample>>(a: R, b: R): R => ({
  ...(a.LastMs > b.LastMs ? a : b),
  Connections: Math.min(a.Connections + b.Connections, Number.MAX_SAFE_INTEGER),
  FirstMs: Math.min(a.FirstMs, b.FirstMs),
})

/** Adds up and sorts the records of one datacenter's servers. */
export const mergeRecords = <R extends Stored<Sample>>(records: readonly R[], keyOf: (record: R) => string): R[] =>
  [...Map.groupBy(records, keyOf)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, same]) => same.reduce(combined))

const newBudget = (limits: QuotaLimits) => ({
  quota: new FairShareQuota(limits),
  accounts: new Map<string, ServiceQuotaUsage>(),
})
type Budget = ReturnType<typeof newBudget>

/** One server's records of one kind. */
export class ConnectionRecords<S extends Sample> {
  readonly #options: ReachedLimitsOptions
  readonly #kind: RecordKind<S>
  readonly #passed: Budget
  readonly #closed: Budget
  readonly #groupSizes = new Map<string, number>()
  /** The most recently seen record is last. */
  readonly #records = new Map<string, Stored<S>>()
  /** When a service last lost a sample. */
  readonly #droppedMs: BoundedMap<string, number>

  constructor(options: ReachedLimitsOptions, kind: RecordKind<S>) {
    this.#options = options
    this.#kind = kind
    this.#passed = newBudget(kind.quotas.passed)
    this.#closed = newBudget(kind.quotas.closed)
    this.#droppedMs = new BoundedMap({ maxEntries: kind.quotas.passed.total })
  }

  /** Records a connection. The service names must come from the catalog. */
  report(sample: S): void {
    const { keyOf, groupOf, maxGroupSize, withoutPeer, isValid, wasClosed, needsClosed } = this.#kind
    const nowMs = this.#expire()
    const hasOwn =
      this.#records.has(keyOf(sample)) || (this.#groupSizes.get(groupOf(sample)) ?? 0) < maxGroupSize(sample)
    const record: Stored<S> = {
      ...(hasOwn ? sample : withoutPeer(sample)),
      Datacenter: this.#options.datacenter,
      FirstMs: nowMs,
      LastMs: nowMs,
    }
    const key = keyOf(record)
    const known = this.#records.get(key)
    if (!isValid(record)) this.#options.onDropped?.('invalid')
    else if (known || this.#charge(record, 1)) {
      this.#records.delete(key)
      this.#records.set(key, known ? combined(known, record) : record)
    } else if (wasClosed(record) && !needsClosed) this.#options.onDropped?.('limit')
    else this.reportDropped(record.Service)
  }

  /** Marks a service's records as incomplete. */
  reportDropped(service: string): void {
    this.#droppedMs.set(service, this.#options.wallMs())
    this.#options.onDropped?.('limit')
  }

  /** Returns the records of the selected services that were connected between the first and the last of `bounds`. */
  read(
    bounds: readonly number[],
    selects: (service: string) => boolean,
  ): { records: readonly Stored<S>[]; isTruncated: boolean } {
    this.#expire()
    // A query that ends now is aligned to the last complete reports, which these records need not wait for.
    const [startMs = 0, endMs] = [bounds[0], (bounds.at(-1) ?? 0) + 2 * TRAFFIC_REPORT_INTERVAL_MS]
    const all = [...this.#records.values()].filter(
      (each) => each.LastMs >= startMs && each.FirstMs <= endMs && selects(each.Service),
    )
    const hasDropped = [...this.#droppedMs].some(([service, atMs]) => atMs >= startMs && selects(service))
    const records = limitConnectionRecords(all)
    return { records, isTruncated: hasDropped || records.length < all.length }
  }

  #charge(record: S, amount: 1 | -1): boolean {
    const { quota, accounts } = this.#kind.wasClosed(record) ? this.#closed : this.#passed
    const account = accounts.get(record.Service) ?? FairShareQuota.account(record.Service)
    if (amount > 0 && !quota.allows(account, amount)) return false
    quota.charge(account, amount)
    if (account.used > 0) accounts.set(record.Service, account)
    else accounts.delete(record.Service)
    const group = this.#kind.groupOf(record)
    const size = (this.#groupSizes.get(group) ?? 0) + amount
    if (size > 0) this.#groupSizes.set(group, size)
    else this.#groupSizes.delete(group)
    return true
  }

  #expire(): number {
    const nowMs = Math.floor(this.#options.wallMs())
    for (const [key, record] of this.#records) {
      if (Math.abs(nowMs - record.LastMs) < MAX_QUERY_WINDOW_MS) break
      this.#records.delete(key)
      this.#charge(record, -1)
    }
    return nowMs
  }
}
