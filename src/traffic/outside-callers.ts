/**
 * Remembers for an hour who has connected in plaintext to which port of this server's sidecars.
 */
import { isIP } from 'node:net'
import { BoundedMap } from '#base'
import type { OutsideCaller } from '#codec'
import { FairShareQuota, type ServiceQuotaUsage } from './quota.ts'
import type { ReachedLimitsOptions } from './reached-limits.ts'
import { isValidTrafficPeer } from './samples.ts'
import { MAX_QUERY_WINDOW_MS, TRAFFIC_REPORT_INTERVAL_MS } from './windows.ts'

/** One logged connection. `Connections` is 0 if it was logged before. */
export type OutsideCallerSample = Omit<OutsideCaller, 'Datacenter' | 'FirstMs' | 'LastMs'>

/** The most records in the response of one server or datacenter. */
export const MAX_OUTSIDE_CALLERS_PER_RESPONSE = 5_000
const MAX_PORT_SERVICES = 8
/** Further addresses share one record, so that the clients of a public port cannot hide another port. */
const MAX_ADDRESSES_PER_PORT = 16
const QUOTA = { perService: 500, total: 20_000 }
/** A quota of their own, so that a port scan cannot displace the record from which exceptions are suggested. */
const REFUSED_QUOTA = { perService: 100, total: 2_000 }
const ORIGINS = ['outside', 'joining', 'mesh']

const groupOf = ({ Service, Port, Origin, Caller, IsRefused }: OutsideCallerSample) =>
  [Service, Port, Origin, Caller, IsRefused].join('\0')
const keyOf = (sample: OutsideCallerSample) => `${groupOf(sample)}\0${sample.Address}`

const combined = (a: OutsideCaller, b: OutsideCaller): OutsideCaller => ({
  ...(a.LastMs > b.LastMs ? a : b),
  Connections: Math.min(a.Connections + b.Connections, Number.MAX_SAFE_INTEGER),
  FirstMs: Math.min(a.FirstMs, b.FirstMs),
})

/** Adds up and sorts the records of one datacenter's servers. */
export const mergeOutsideCallers = (records: readonly OutsideCaller[]): OutsideCaller[] =>
  [...Map.groupBy(records, keyOf)].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, same]) => same.reduce(combined))

/** Whether a record from a proxy or from another datacenter is well-formed. */
export const isValidOutsideCaller = (record: OutsideCaller): boolean =>
  [record.Service, record.Caller || record.Service, ...(record.PortServices ?? [])].every((name) =>
    isValidTrafficPeer(name, record.Datacenter),
  ) &&
  (record.Address === '' || (isIP(record.Address) !== 0 && !record.Address.includes('%'))) &&
  ORIGINS.includes(record.Origin) &&
  record.Port >= 1 &&
  record.Port <= 65_535

const newBudget = (limits: typeof QUOTA) => ({
  quota: new FairShareQuota(limits),
  accounts: new Map<string, ServiceQuotaUsage>(),
})

/** One record for each service, port and address. */
export class OutsideCallers {
  readonly #options: ReachedLimitsOptions
  readonly #admitted = newBudget(QUOTA)
  readonly #refused = newBudget(REFUSED_QUOTA)
  readonly #groupSizes = new Map<string, number>()
  /** The most recently seen caller is last. */
  readonly #records = new Map<string, OutsideCaller>()
  /** When a service last lost a sample. */
  readonly #droppedMs = new BoundedMap<string, number>({ maxEntries: QUOTA.total })

  constructor(options: ReachedLimitsOptions) {
    this.#options = options
  }

  /** Records a connection. The names must come from the catalog. */
  report(sample: OutsideCallerSample): void {
    const nowMs = this.#expire()
    const hasOwn =
      this.#records.has(keyOf(sample)) || (this.#groupSizes.get(groupOf(sample)) ?? 0) < MAX_ADDRESSES_PER_PORT
    const record = {
      ...sample,
      Address: hasOwn ? sample.Address : '',
      PortServices: (sample.PortServices ?? []).slice(0, MAX_PORT_SERVICES),
      Datacenter: this.#options.datacenter,
      FirstMs: nowMs,
      LastMs: nowMs,
    }
    const key = keyOf(record)
    const known = this.#records.get(key)
    if (!isValidOutsideCaller(record)) this.#options.onDropped?.('invalid')
    else if (known || this.#charge(record, 1)) {
      this.#records.delete(key)
      this.#records.set(key, known ? combined(known, record) : record)
    } else if (record.IsRefused) this.#options.onDropped?.('limit')
    else this.reportDropped(record.Service)
  }

  /** Marks a service's records as incomplete. */
  reportDropped(service: string): void {
    this.#droppedMs.set(service, this.#options.wallMs())
    this.#options.onDropped?.('limit')
  }

  /** Returns the callers of the selected services that were connected between the first and the last of `bounds`. */
  read(
    bounds: readonly number[],
    selects: (service: string) => boolean,
  ): { records: OutsideCaller[]; isTruncated: boolean } {
    this.#expire()
    // A query that ends now is aligned to the last complete reports, which these records need not wait for.
    const [startMs = 0, endMs] = [bounds[0], (bounds.at(-1) ?? 0) + 2 * TRAFFIC_REPORT_INTERVAL_MS]
    const all = [...this.#records.values()].filter(
      (each) => each.LastMs >= startMs && each.FirstMs <= endMs && selects(each.Service),
    )
    const hasDropped = [...this.#droppedMs].some(([service, atMs]) => atMs >= startMs && selects(service))
    const records = all.slice(0, MAX_OUTSIDE_CALLERS_PER_RESPONSE)
    return { records, isTruncated: hasDropped || records.length < all.length }
  }

  #charge(record: OutsideCaller, amount: 1 | -1): boolean {
    const { quota, accounts } = record.IsRefused ? this.#refused : this.#admitted
    const account = accounts.get(record.Service) ?? FairShareQuota.account(record.Service)
    if (amount > 0 && !quota.allows(account, amount)) return false
    quota.charge(account, amount)
    if (account.used > 0) accounts.set(record.Service, account)
    else accounts.delete(record.Service)
    const size = (this.#groupSizes.get(groupOf(record)) ?? 0) + amount
    if (size > 0) this.#groupSizes.set(groupOf(record), size)
    else this.#groupSizes.delete(groupOf(record))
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
