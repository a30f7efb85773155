/**
 * Resolves the host names of TCP Destinations, so that sidecars recognize them in protocols without a server name.
 * Each server adds its answers to a stored record, from which all servers configure their proxies.
 * Reasons: docs/decisions/0046-egress.md.
 */
import { isDeepStrictEqual } from 'node:util'
import { canonicalHost, errorMessageOf, MINUTE_MS, SECOND_MS, sleep } from '#base'
import { ResolvedHost, type ResolvedHostId, type ServiceDefaults } from '#codec'
import { isResolvedDestination, type ResolvedHosts, resolvedHostIdOf } from '#mesh'
import type { ProxyWatchDependencies } from './dependencies.ts'
import { type HostAnswer, lookUpHost } from './host-lookup.ts'
import type { WatchRef } from './shared-watches.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, reuseIfEqual, type WatchHandle, WatchMap } from './watches.ts'

/** `perNamespace` also applies to the unconfined Destinations together, which do not count towards `ofTenants`. */
export const RESOLVED_HOST_LIMITS = { ofTenants: 2_048, perNamespace: 256, addresses: 64 }
/** The names beyond the limits above get a record that says so, until the table has this size. */
const MAX_RECORDS = 4_096
/** A query follows the record's TTL within these bounds. */
const REFRESH_MS = { min: SECOND_MS, max: 5 * SECOND_MS }
/** Only a new address is stored sooner, and only while its record has room, so that no name can cause many writes. */
const SAVE_INTERVAL_MS = MINUTE_MS
/** How long an address counts after its last answer. Applications cache answers, and some names rotate through a pool. */
const RETENTION_MS = 10 * MINUTE_MS
/** Short, because a deny waits for the same build. */
const INITIAL_WAIT_MS = 2 * SECOND_MS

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

const addressesOf = (record: ResolvedHost | undefined): readonly string[] =>
  (record?.Addresses ?? []).map(({ Address }) => Address)

/** Marks the addresses that the answers lack, and drops those that no server has seen since their mark. */
function withAnswers(before: ResolvedHost['Addresses'], answered: readonly string[], wallMs: number) {
  const missing = (before ?? [])
    .filter(({ Address }) => !answered.includes(Address))
    .map(({ Address, MissingSinceMs }) => ({ Address, MissingSinceMs: Math.min(MissingSinceMs || wallMs, wallMs) }))
    .filter(({ MissingSinceMs }) => wallMs - MissingSinceMs < RETENTION_MS)
    .sort((a, b) => b.MissingSinceMs - a.MissingSinceMs)
  return [...answered.map((Address) => ({ Address, MissingSinceMs: 0 })), ...missing]
    .slice(0, RESOLVED_HOST_LIMITS.addresses)
    .sort((a, b) => (a.Address < b.Address ? -1 : 1))
}

type HostDependencies = Pick<ProxyWatchDependencies, 'state' | 'clock' | 'log' | 'metrics'> & {
  readonly names: ActiveNames
  readonly lookUp: () => Promise<HostAnswer>
  readonly onChange: () => void
}

/** Polls one name for all proxies of a server, and follows its record. While DNS fails, the last addresses stay. */
export class HostWatch implements WatchHandle {
  /** Resolves when `addresses` is worth reading. */
  readonly ready: Promise<void>
  readonly #id: ResolvedHostId
  readonly #dependencies: HostDependencies
  readonly #done = new AbortController()
  readonly #stored: DistinctStateWatch<ResolvedHost | undefined>
  readonly #first = Promise.withResolvers<void>()
  /** The record in use. It outlasts a deletion, as by a leader of 0.6.0 that resolves no hosts. */
  #last: ResolvedHost | undefined
  #addresses: readonly string[]
  /** When each address was answered since the last save, the latest last. Undefined until DNS responds. */
  #answeredMs: Map<string, number> | undefined
  /** The record until it is stored, so that proxies follow DNS during an outage of the store too. */
  #unsaved: ResolvedHost | undefined
  #saveAtMs = -Infinity
  #isAdmitted = false

  constructor(id: ResolvedHostId, dependencies: HostDependencies) {
    this.#id = id
    this.#dependencies = dependencies
    this.#stored = new DistinctStateWatch(
      dependencies.state,
      (tx) => tx.resolvedHosts.get(id),
      () => this.#publish(),
    )
    this.#last = this.#stored.get()
    this.#addresses = addressesOf(this.#last)
    this.ready = this.#first.promise
    if (this.#addresses.length > 0) this.#first.resolve()
    else dependencies.clock.after(INITIAL_WAIT_MS, this.#first.resolve)
    this.#poll().catch((error: unknown) => {
      if (!this.#done.signal.aborted) throw error
    })
  }

  get addresses(): readonly string[] {
    return this.#addresses
  }

  end(): void {
    this.#done.abort()
    this.#stored.end()
    this.#first.resolve()
  }

  #publish(): void {
    if (this.#done.signal.aborted) return
    const before = this.#addresses
    this.#last = this.#unsaved ?? this.#stored.get() ?? this.#last
    this.#addresses = reuseIfEqual(before, addressesOf(this.#last))
    this.#first.resolve()
    if (this.#addresses !== before) this.#dependencies.onChange()
  }

  async #poll(): Promise<void> {
    const { clock, log } = this.#dependencies
    for (const { signal } = this.#done; ;) {
      const { problem, pauseMs } = await this.#ask()
      signal.throwIfAborted()
      await this.#save(problem).catch((error: unknown) =>
        log.debug("failed to store the addresses of a Destination's host name", { error: errorMessageOf(error) }),
      )
      await sleep(clock, pauseMs, signal)
    }
  }

  /** `problem` says why the name has no address, should it have none. */
  async #ask(): Promise<{ readonly problem: string; readonly pauseMs: number }> {
    const { names, lookUp, metrics } = this.#dependencies
    this.#isAdmitted ||= names.admit(this.#id.Namespace, this.#done.signal)
    if (!this.#isAdmitted) {
      metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'resolved_hosts' })
      // Addresses that no server confirms must expire.
      this.#remember([])
      return { problem: 'too many host names', pauseMs: MINUTE_MS }
    }
    try {
      const { addresses, ttlMs } = await lookUp()
      this.#remember(addresses)
      return { problem: 'the name has no address', pauseMs: Math.min(Math.max(ttlMs, REFRESH_MS.min), REFRESH_MS.max) }
    } catch (error) {
      return { problem: errorMessageOf(error), pauseMs: REFRESH_MS.min }
    }
  }

  #remember(addresses: readonly string[]): void {
    const [answered, nowMs] = [this.#answeredMs ?? new Map<string, number>(), this.#dependencies.clock.nowMs()]
    for (const address of addresses.map(canonicalHost).sort().slice(0, RESOLVED_HOST_LIMITS.addresses)) {
      answered.delete(address)
      answered.set(address, nowMs)
    }
    for (const [address, atMs] of answered)
      if (answered.size > RESOLVED_HOST_LIMITS.addresses || nowMs - atMs > RETENTION_MS) answered.delete(address)
    this.#answeredMs = answered
  }

  /** @throws the store's errors */
  async #save(problem: string): Promise<void> {
    const { state, clock, log } = this.#dependencies
    const stored = state.readUntracked((tx) => tx.resolvedHosts.get(this.#id))
    const [known, answered] = [addressesOf(stored), this.#answeredMs && [...this.#answeredMs.keys()]]
    const hasNew = known.length < RESOLVED_HOST_LIMITS.addresses && answered?.some((each) => !known.includes(each))
    if (!hasNew && !this.#unsaved && clock.nowMs() < this.#saveAtMs) return
    const merged = (before: ResolvedHost | undefined) => {
      const old = (before ?? this.#last)?.Addresses ?? null
      const all = answered ? withAnswers(old, answered, Math.floor(clock.wallMs())) : old
      return ResolvedHost.of({ ...this.#id, ...(all?.length ? { Addresses: all } : { Problem: problem }) })
    }
    this.#unsaved = merged(this.#unsaved ?? stored)
    this.#publish()
    if (!isDeepStrictEqual(merged(stored), stored)) {
      const { value: isWritten } = await state.write((tx) => {
        const before = tx.resolvedHosts.get(this.#id)
        const hasRoom = before !== undefined || this.#isAdmitted || tx.resolvedHosts.all().length < MAX_RECORDS
        return hasRoom && tx.putResolvedHost(merged(before))
      })
      if (isWritten && this.#unsaved.Problem !== '' && !stored?.Problem)
        log.warn("failed to resolve a Destination's host name", { host: this.#id.Host, reason: problem })
    }
    this.#unsaved = undefined
    this.#answeredMs = undefined
    this.#saveAtMs = clock.nowMs() + SAVE_INTERVAL_MS
    this.#publish()
  }
}

const namesOfServers = new WeakMap<ProxyWatchDependencies, ActiveNames>()

/** The watches for the host names of one Destination. */
export class ResolvedHostsWatch implements WatchHandle {
  readonly #factory: WatchFactory
  readonly #watches = new WatchMap<WatchRef<HostWatch>>()
  #last: ResolvedHosts | undefined

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /**
   * Returns the same object while it is unchanged.
   *
   * @param namespace - to which the Destination is confined; empty if it is not
   */
  async get(destination: ServiceDefaults['Destination'] | undefined, protocol: string, namespace: string) {
    const all = destination?.Addresses ?? []
    const resolved = all.filter((each) => isResolvedDestination(each, destination?.Port ?? 0, protocol))
    const hosts = resolved.slice(0, RESOLVED_HOST_LIMITS.perNamespace)
    const keyOf = (host: string) => `host ${JSON.stringify(resolvedHostIdOf(host, namespace))}`
    this.#watches.keepOnly(hosts.map(keyOf))
    const watches = hosts.map(
      (host) => this.#watches.of(keyOf(host), () => this.#watch(keyOf(host), resolvedHostIdOf(host, namespace))).part,
    )
    await Promise.all(watches.map(({ ready }) => ready))
    this.#last = reuseIfEqual(this.#last, Object.fromEntries(hosts.map((host, at) => [host, watches[at]!.addresses])))
    return this.#last
  }

  end(): void {
    this.#watches.end()
  }

  #watch(key: string, id: ResolvedHostId): WatchRef<HostWatch> {
    const { dependencies } = this.#factory
    const names = namesOfServers.get(dependencies) ?? new ActiveNames()
    namesOfServers.set(dependencies, names)
    const lookUp = () => lookUpHost(id.Host, dependencies.clock)
    return this.#factory.serverWatch(key, (onChange) => new HostWatch(id, { ...dependencies, names, lookUp, onChange }))
  }
}
