/**
 * Remembers which limits this server's proxies have recently reached, such as circuit breaker thresholds.
 */
import type { LimitSample, ReachedLimit } from '#codec'
import { FairShareQuota, type ServiceQuotaUsage } from './quota.ts'
import { isCount, isValidTrafficPeer, MAX_SAMPLES_PER_REPORT } from './samples.ts'

const PROXY_LIMITS = [
  'MaxConnections',
  'MaxPendingRequests',
  'MaxConcurrentRequests',
  'MaxInboundConnections',
  'RateLimits',
  'BuiltInConnections',
  'BuiltInHandshakes',
  'Lanes',
  'JwtKeys',
] as const
/** A limit of a proxy, named after its setting. The `BuiltIn` limits and `Lanes` are fixed. `JwtKeys` means missing keys. */
export type ProxyLimit = (typeof PROXY_LIMITS)[number]
/** Whether this version knows a reported limit. */
export const isProxyLimit = (name: string): name is ProxyLimit => PROXY_LIMITS.some((each) => each === name)

/** How long a limit stays listed after a proxy last reached it. */
export const REACHED_LIMIT_TTL_MS = 300_000
const QUOTA = { perService: 50, total: 1_000 }
/** A large mesh fills the lanes of all its sidecars at once, which must not crowd out the limits that fail calls. */
const MAX_LANE_RECORDS = 10

/** The arguments of `ReachedLimits`. */
export interface ReachedLimitsOptions {
  readonly datacenter: string
  readonly wallMs: () => number
  /** Called for each dropped sample, so that a metric can count the drops. */
  readonly onDropped?: (reason: 'invalid' | 'limit') => void
  /** Called for each valid report of a reached limit, even if there is no room to store it. */
  readonly onLimitReached?: (limit: ProxyLimit, count: number) => void
}

const keyOf = ({ Service, Kind, Limit, Upstream }: ReachedLimit) => [Service, Kind, Limit, Upstream].join('\0')

/** Adds up the records of the same limit, and sorts them with the most frequently reached limit first. */
export function mergeReachedLimits(records: readonly ReachedLimit[]): ReachedLimit[] {
  const add = (a: ReachedLimit, b: ReachedLimit) => ({
    ...a,
    Count: sum(a.Count, b.Count),
    LastMs: Math.max(a.LastMs, b.LastMs),
  })
  return [...Map.groupBy(records, keyOf).values()].map((same) => same.reduce(add)).sort((a, b) => b.Count - a.Count)
}

const sum = (a: number, b: number) => Math.min(a + b, Number.MAX_SAFE_INTEGER)

/** One record for each service, limit and upstream. */
export class ReachedLimits {
  readonly #options: ReachedLimitsOptions
  readonly #quota = new FairShareQuota(QUOTA)
  readonly #accounts = new Map<string, ServiceQuotaUsage>()
  /** The records, with the most recently reached limit last. */
  readonly #records = new Map<string, ReachedLimit>()

  constructor(options: ReachedLimitsOptions) {
    this.#options = options
  }

  /** Records a proxy's report. The service and the kind of proxy must come from the proxy's registration. */
  report(Service: string, Kind: string, samples: readonly LimitSample[]): void {
    const { datacenter, onDropped, onLimitReached } = this.#options
    const LastMs = this.#expire()
    for (const { Limit, Upstream, Count } of samples.slice(0, MAX_SAMPLES_PER_REPORT)) {
      const hasValidNames = [Service, Upstream || Service].every((name) => isValidTrafficPeer(name, datacenter))
      if (isProxyLimit(Limit) && hasValidNames && Count > 0 && isCount(Count)) {
        onLimitReached?.(Limit, Count)
        // Clone the names, because a substring keeps the whole report in memory.
        this.#add(structuredClone({ Service, Kind, Limit, Upstream, Count, LastMs }))
      } else onDropped?.('invalid')
    }
  }

  /** Returns the records whose service and upstream a token may read. */
  read(canRead: (service: string) => boolean): ReachedLimit[] {
    this.#expire()
    return [...this.#records.values()].filter(
      ({ Service, Upstream }) => canRead(Service) && canRead(Upstream || Service),
    )
  }

  #add(record: ReachedLimit): void {
    const key = keyOf(record)
    const known = this.#records.get(key)
    if (known === undefined && record.Limit === 'Lanes' && this.#countLaneRecords() >= MAX_LANE_RECORDS) return
    if (known === undefined && !this.#charge(record.Service, 1)) {
      this.#options.onDropped?.('limit')
      return
    }
    this.#records.delete(key)
    this.#records.set(key, { ...record, Count: sum(record.Count, known?.Count ?? 0) })
  }

  #countLaneRecords(): number {
    return [...this.#records.values()].filter(({ Limit }) => Limit === 'Lanes').length
  }

  #charge(service: string, amount: 1 | -1): boolean {
    const account = this.#accounts.get(service) ?? FairShareQuota.account(service)
    if (amount > 0 && !this.#quota.allows(account, amount)) return false
    this.#quota.charge(account, amount)
    if (account.used > 0) this.#accounts.set(service, account)
    else this.#accounts.delete(service)
    return true
  }

  #expire(): number {
    const nowMs = Math.floor(this.#options.wallMs())
    for (const [key, { Service, LastMs }] of this.#records) {
      if (Math.abs(nowMs - LastMs) < REACHED_LIMIT_TTL_MS) break
      this.#records.delete(key)
      this.#charge(Service, -1)
    }
    return nowMs
  }
}
