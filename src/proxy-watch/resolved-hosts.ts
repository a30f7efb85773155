/**
 * Resolves the host names of TCP Destinations, so that sidecars recognize them in protocols without a server name.
 * All proxies of a server share one query for each name. Reasons: docs/decisions/0046-egress.md.
 */
import { NODATA, NOTFOUND, Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { isIP } from 'node:net'
import { type Clock, canonicalHost, errorCodeOf, MINUTE_MS, SECOND_MS, sleep } from '#base'
import type { ServiceDefaults } from '#codec'
import { isResolvedDestination, type ResolvedHosts } from '#mesh'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchFactory } from './watch-factory.ts'
import { type BlockingQueryFn, type QueryWatch, reuseIfEqual, type WatchHandle, WatchMap } from './watches.ts'

export const RESOLVED_HOST_LIMITS = { total: 2_048, perNamespace: 256, addresses: 64 }
/** A query follows the record's TTL within these bounds. */
const REFRESH_MS = { min: SECOND_MS, max: 5 * SECOND_MS }
/** How long an address counts after its last answer. Applications cache answers, and some names rotate through a pool. */
const RETENTION_MS = 10 * MINUTE_MS
/** Short, because a deny waits for the same build. */
const INITIAL_WAIT_MS = SECOND_MS

/** One answer. It is empty if the name does not exist. */
export interface HostAnswer {
  readonly addresses: readonly string[]
  readonly ttlMs: number
}

interface Resolution {
  readonly addresses: readonly string[]
  readonly problem: string
}

async function readHostsFile(host: string): Promise<readonly string[]> {
  const lines = (await readFile('/etc/hosts', 'latin1').catch(() => '')).toLowerCase().split('\n')
  return lines.flatMap((line) => {
    const [address = '', ...names] = line.replace(/#.*/, '').trim().split(/\s+/)
    return names.includes(host) && isIP(address) !== 0 && !address.includes('%') ? address : []
  })
}

/** Not getaddrinfo(): a tenant's slow name would occupy Node's few resolver threads. @throws the resolver's error */
async function lookUpHost(host: string): Promise<HostAnswer> {
  const listed = await readHostsFile(host)
  if (listed.length > 0) return { addresses: listed, ttlMs: REFRESH_MS.max }
  const dns = new Resolver({ timeout: 2 * SECOND_MS, tries: 2 })
  const results = await Promise.allSettled([dns.resolve4(host, { ttl: true }), dns.resolve6(host, { ttl: true })])
  const records = results.flatMap((each) => (each.status === 'fulfilled' ? each.value : []))
  for (const each of records.length === 0 ? results : []) {
    const code = each.status === 'rejected' ? errorCodeOf(each.reason) : NODATA
    if (code !== NODATA && code !== NOTFOUND) throw new Error(code)
  }
  return {
    addresses: records.map(({ address }) => address),
    ttlMs: Math.min(REFRESH_MS.max, ...records.map(({ ttl }) => ttl * SECOND_MS)),
  }
}

/** Returns a blocking query for the recent addresses of a name. While DNS fails, the last ones stay. */
export function pollHost(clock: Clock, lookUp: () => Promise<HostAnswer>): BlockingQueryFn<Resolution> {
  /** The most recently seen address is last. */
  const seenMs = new Map<string, number>()
  let [value, index, pauseMs]: [Resolution | undefined, number, number] = [undefined, 0, 0]
  const resolve = async (): Promise<string> => {
    const { addresses, ttlMs } = await lookUp()
    pauseMs = Math.max(ttlMs, REFRESH_MS.min)
    for (const address of addresses.map(canonicalHost).sort().slice(0, RESOLVED_HOST_LIMITS.addresses)) {
      seenMs.delete(address)
      seenMs.set(address, clock.nowMs())
    }
    for (const [address, atMs] of seenMs)
      if (seenMs.size > RESOLVED_HOST_LIMITS.addresses || clock.nowMs() - atMs > RETENTION_MS) seenMs.delete(address)
    return addresses.length > 0 ? '' : 'the name has no address'
  }
  return async (_, signal) => {
    for (;;) {
      if (value) await sleep(clock, pauseMs, signal)
      signal.throwIfAborted()
      pauseMs = REFRESH_MS.min
      const problem = await resolve().catch((error: Error) => error.message)
      const next = reuseIfEqual(value, { addresses: [...seenMs.keys()].sort(), problem })
      if (next === value) continue
      value = next
      return { value, index: ++index }
    }
  }
}

/** The namespace of each name that a server resolves, by query. */
const budgets = new WeakMap<ProxyWatchDependencies, Map<object, string>>()

/** A name beyond the limit asks for a place again with each poll. */
function limitedQuery(dependencies: ProxyWatchDependencies, namespace: string, host: string) {
  const { clock, metrics } = dependencies
  const budget = budgets.get(dependencies) ?? new Map<object, string>()
  budgets.set(dependencies, budget)
  let ended: AbortSignal
  const poll = pollHost(clock, async () => {
    if (!budget.has(poll)) {
      const own = namespace === '' ? 0 : [...budget.values()].filter((each) => each === namespace).length
      if (budget.size >= RESOLVED_HOST_LIMITS.total || own >= RESOLVED_HOST_LIMITS.perNamespace) {
        metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'resolved_hosts' })
        throw new Error('the server has reached its limit of host names')
      }
      budget.set(poll, namespace)
      ended.addEventListener('abort', () => budget.delete(poll), { once: true })
    }
    return lookUpHost(host)
  })
  const query: BlockingQueryFn<Resolution> = (index, signal) => {
    ended = signal
    return poll(index, signal)
  }
  return query
}

/** The watches for the host names of one Destination. */
export class ResolvedHostsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #queries = new WatchMap<QueryWatch<Resolution>>()
  #last: { readonly hosts: ResolvedHosts; readonly warnings: readonly string[] } | undefined

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /**
   * Returns the same object while it is unchanged.
   *
   * @param namespace - to which the Destination is confined; empty if it is not
   */
  async get(destination: ServiceDefaults['Destination'] | undefined, protocol: string, namespace: string) {
    const { here, dependencies } = this.#factory
    const all = (here.defaults?.resolvesDestinations && destination?.Addresses) || []
    const hosts = all.filter((each) => isResolvedDestination(each, destination?.Port ?? 0, protocol))
    const keyOf = (host: string) => `host ${namespace} ${host}`
    this.#queries.keepOnly(hosts.map(keyOf))
    const results = await Promise.all(
      hosts.map(async (host) => {
        const query = () => limitedQuery(dependencies, namespace, host.toLowerCase().replace(/\.$/, ''))
        const watch = this.#queries.of(keyOf(host), () => this.#factory.serverQuery(keyOf(host), query()))
        return {
          host,
          ...((await watch.getWithTimeout(INITIAL_WAIT_MS)) ?? { addresses: [], problem: 'no answer yet' }),
        }
      }),
    )
    this.#last = reuseIfEqual(this.#last, {
      hosts: Object.fromEntries(results.map(({ host, addresses }) => [host, addresses])),
      warnings: results.flatMap(({ host, problem }) =>
        problem
          ? `recognizing the Destination "${host}" by its addresses: the server cannot resolve it: ${problem}`
          : [],
      ),
    })
    return this.#last
  }

  end(): void {
    this.#queries.end()
  }
}
