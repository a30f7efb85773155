/**
 * The services whose sidecars were seen to dial pod IPs, such as ingress controllers and Prometheus. They get new pod IPs
 * ahead of the many sidecars that never use one (listener-budget.ts). This affects only when a sidecar gets an address,
 * never which addresses it gets.
 */
import { hash } from 'node:crypto'
import { BoundedMap, type Defaults, foldCase, HOUR_MS, intentionNamespace, MINUTE_MS, ObjectIdentityMemo } from '#base'
import { podSidecarsAt, redirectedPortsOf } from '#endpoints'
import type { ReadTx } from '#state'
import type { ProxyWatchDependencies } from './dependencies.ts'
import type { WatchHandle } from './watches.ts'

export const POD_DIALER_LIMITS = { perNamespace: 128, total: 1_024, ttlMs: 25 * HOUR_MS } as const
const MAX_PEERS = 8
const MAX_CALLEES = 4_096

/** With address tables, every sidecar gets new pod IPs as early. */
export const detectsPodDialers = (defaults: Defaults | undefined): boolean =>
  defaults?.meshAddresses === true && !defaults.addressTables

type Dependencies = Pick<ProxyWatchDependencies, 'state' | 'clock' | 'log' | 'metrics'>

/** Servers exchange these keys without an ACL token, so they are not the names. */
const keyOf = (service: string): string => hash('sha256', foldCase(service), 'base64').slice(0, 12)

/** Whether a headless Service selects a service's pods. All callers get the IPs of such pods at once. */
function hasHeadlessService(tx: ReadTx, service: string): boolean {
  const address = tx.services.connectFor(service)[0]?.service.Address ?? ''
  return podSidecarsAt(tx, address).some((sidecar) =>
    tx.kubernetesServices
      .inAllClusters(sidecar.Proxy.DestinationServiceName)
      .some(({ DialedDirectly }) => DialedDirectly),
  )
}

/** What one server knows of these services. */
export class PodDialers {
  readonly #dependencies: Dependencies
  readonly #seenHere = new Map<string, { readonly namespace: string; readonly untilMs: number }>()
  /** The expiry of each key, including those from other servers. */
  readonly #known = new BoundedMap<string, number>({ maxEntries: MAX_PEERS * POD_DIALER_LIMITS.total })
  readonly #isHeadless = new BoundedMap<string, boolean>({ maxEntries: MAX_CALLEES })
  readonly #subscribers = new Map<string, Set<() => void>>()
  #nextPruneMs = Number.NEGATIVE_INFINITY

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /** Records that a sidecar routed a connection to a pod IP of `callee`. */
  reportCall(caller: string, callee: string): void {
    const { state, clock, log } = this.#dependencies
    this.#prune()
    if (this.#isHeadless.touchOrCreate(callee, () => state.read((tx) => hasHeadlessService(tx, callee)).value)) return
    const [key, namespace] = [keyOf(caller), intentionNamespace(caller)]
    if (!this.#seenHere.has(key)) {
      if (!this.#admits(namespace)) return
      log.info('a service dials pod IPs, so its sidecars get new ones first', { service: caller })
    }
    this.#seenHere.set(key, { namespace, untilMs: clock.nowMs() + POD_DIALER_LIMITS.ttlMs })
    this.merge([key])
  }

  /** Records an allowed connection that a sidecar did not route. It counts if it was for a pod's port. */
  reportMiss(caller: string, address: string, port: number): void {
    const sidecars = this.#dependencies.state.read((tx) => podSidecarsAt(tx, address)).value
    const called = sidecars.find((sidecar) => redirectedPortsOf(sidecar).some((each) => each.port === port))
    if (called) this.reportCall(caller, called.Proxy.DestinationServiceName)
  }

  /** Returns the keys for the other servers, since a sidecar's reports and its xDS stream may reach different ones. */
  keys(): readonly string[] {
    this.#prune()
    return [...this.#seenHere.keys()]
  }

  /** Adds another server's keys. */
  merge(keys: readonly string[]): void {
    for (const key of keys.slice(0, POD_DIALER_LIMITS.total)) {
      const isNew = !this.#has(key)
      this.#known.set(key, this.#dependencies.clock.nowMs() + POD_DIALER_LIMITS.ttlMs)
      if (isNew) for (const listener of this.#subscribers.get(key) ?? []) listener()
    }
  }

  /** Calls `listener` when the service starts to dial pod IPs. Expiry can wait for the sidecar's next build. */
  watch(service: string, listener: () => void): WatchHandle & { get(): boolean } {
    const key = keyOf(service)
    const listeners = this.#subscribers.get(key) ?? new Set()
    this.#subscribers.set(key, listeners.add(listener))
    return {
      get: () => this.#has(key),
      end: () => {
        if (listeners.delete(listener) && listeners.size === 0) this.#subscribers.delete(key)
      },
    }
  }

  #has(key: string): boolean {
    return (this.#known.get(key) ?? Number.NEGATIVE_INFINITY) > this.#dependencies.clock.nowMs()
  }

  #admits(namespace: string): boolean {
    const all = [...this.#seenHere.values()]
    const own = all.filter((each) => each.namespace === namespace)
    if (all.length < POD_DIALER_LIMITS.total && own.length < POD_DIALER_LIMITS.perNamespace) return true
    this.#dependencies.metrics?.count('hanse.catalog.limit_reached', 1, { limit: 'mesh_addresses' })
    return false
  }

  #prune(): void {
    const nowMs = this.#dependencies.clock.nowMs()
    if (nowMs < this.#nextPruneMs) return
    this.#nextPruneMs = nowMs + MINUTE_MS
    this.#isHeadless.clear()
    for (const [key, { untilMs }] of this.#seenHere) if (untilMs <= nowMs) this.#seenHere.delete(key)
  }
}

const instances = new ObjectIdentityMemo<PodDialers>()

/** Returns the server's instance. */
export const podDialersOf = (dependencies: Dependencies): PodDialers =>
  instances.get([dependencies.state], () => new PodDialers(dependencies))
