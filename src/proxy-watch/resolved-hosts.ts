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

/** `perNamespace` also applies to the unconfined Destinations together, which do not count towards `ofTenants`. */
export const RESOLVED_HOST_LIMITS = { ofTenants: 2_048, perNamespace: 256, addresses: 64 }
/** A query follows the record's TTL within these bounds. */
const REFRESH_MS = { min: SECOND_MS, max: 5 * SECOND_MS }
/** How long an address counts after its last answer. Applications cache answers, and some names rotate through a pool. */
const RETENTION_MS = 10 * MINUTE_MS
/** Short, because a deny waits for the same build. */
const INITIAL_WAIT_MS = 2 * SECOND_MS
const OTHER_FAMILY_WAIT_MS = 500

/** One answer. It is empty if the name does not exist. */
interface HostAnswer {
  readonly addresses: readonly string[]
  readonly ttlMs: number
}

interface Resolution {
  readonly addresses: readonly string[]
  /** Why the last query gave no address. */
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
async function lookUpHost(host: string, clock: Clock): Promise<HostAnswer> {
  const listed = await readHostsFile(host)
  if (listed.length > 0) return { addresses: listed, ttlMs: REFRESH_MS.max }
  const dns = new Resolver({ timeout: 2 * SECOND_MS, tries: 2 })
  const queries = [dns.resolve4(host, { ttl: true }), dns.resolve6(host, { ttl: true })]
  // Some name servers drop the queries of one family.
  Promise.any(queries).then(
    () => clock.after(OTHER_FAMILY_WAIT_MS, () => dns.cancel()),
    () => undefined,
  )
  const results = await Promise.allSettled(queries)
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

/** Counts the names that one server resolves, by the namespace to which their Destinations are confined. */
export class ActiveNames {
  readonly #byNamespace = new Map<string, number>()
  #ofTenants = 0

  /** Counts a name until `signal` aborts. Returns false at a limit. */
  admit(namespace: string, signal: AbortSignal): boolean {
    const { perNamespace, ofTenants } = RESOLVED_HOST_LIMITS
    if (this.#byNamespace.get(namespace) === perNamespace || (namespace !== '' && this.#ofTenants === ofTenants))
      return false
    this.#add(namespace, 1)
    signal.addEventListener('abort', () => this.#add(namespace, -1))
    return true
  }

  #add(namespace: string, amount: number): void {
    const count = (this.#byNamespace.get(namespace) ?? 0) + amount
    if (count > 0) this.#byNamespace.set(namespace, count)
    else this.#byNamespace.delete(namespace)
    if (namespace !== '') this.#ofTenants += amount
  }
}

/** Returns a blocking query for the recent addresses of a name. While DNS fails, the last ones stay. */
export function pollHost(
  { clock, metrics }: Pick<ProxyWatchDependencies, 'clock' | 'metrics'>,
  names: ActiveNames,
  namespace: string,
  lookUp: () => Promise<HostAnswer>,
): BlockingQueryFn<Resolution> {
  /** The most recently seen address is last. */
  const seenMs = new Map<string, number>()
  let isAdmitted = false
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
      isAdmitted ||= names.admit(namespace, signal)
      pauseMs = isAdmitted ? REFRESH_MS.min : MINUTE_MS
      if (!isAdmitted) metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'resolved_hosts' })
      const problem = isAdmitted ? await resolve().catch((error: Error) => error.message) : 'too many host names'
      const next = reuseIfEqual(value, { addresses: [...seenMs.keys()].sort(), problem })
      if (next === value) continue
      value = next
      return { value, index: ++index }
    }
  }
}

const namesOfServers = new WeakMap<ProxyWatchDependencies, ActiveNames>()

/** The watches for the host names of one Destination. */
export class ResolvedHostsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #queries = new WatchMap<QueryWatch<Resolution>>()
  #last: { readonly hosts: ResolvedHosts; readonly warnings: readonly string[] } | undefined

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /**
   * Returns the same object while it is unchanged. A name that still has addresses causes no warning, because proxies
   * with warnings count as rejecting.
   *
   * @param namespace - to which the Destination is confined; empty if it is not
   */
  async get(destination: ServiceDefaults['Destination'] | undefined, protocol: string, namespace: string) {
    const all = (this.#factory.here.defaults?.resolvesDestinations && destination?.Addresses) || []
    const resolved = all.filter((each) => isResolvedDestination(each, destination?.Port ?? 0, protocol))
    const hosts = resolved.slice(0, RESOLVED_HOST_LIMITS.perNamespace)
    const keyOf = (host: string) => `host ${namespace} ${host}`
    this.#queries.keepOnly(hosts.map(keyOf))
    const results = await Promise.all(
      hosts.map(async (host) => {
        const watch = this.#queries.of(keyOf(host), () => this.#watch(keyOf(host), namespace, host))
        return { host, addresses: [], problem: '', ...(await watch.getWithTimeout(INITIAL_WAIT_MS)) }
      }),
    )
    this.#last = reuseIfEqual(this.#last, {
      hosts: Object.fromEntries(results.map(({ host, addresses }) => [host, addresses])),
      warnings: results
        .filter(({ addresses, problem }) => problem && addresses.length === 0)
        .map(
          ({ host, problem }) =>
            `recognizing the Destination "${host}" by address: the server cannot resolve it: ${problem}`,
        ),
    })
    return this.#last
  }

  end(): void {
    this.#queries.end()
  }

  #watch(key: string, namespace: string, host: string): QueryWatch<Resolution> {
    const { dependencies } = this.#factory
    const names = namesOfServers.get(dependencies) ?? new ActiveNames()
    namesOfServers.set(dependencies, names)
    const lookUp = () => lookUpHost(host.toLowerCase().replace(/\.$/, ''), dependencies.clock)
    return this.#factory.serverQuery(key, pollHost(dependencies, names, namespace, lookUp))
  }
}
