/**
 * Chooses the fallback for a resource that Envoy rejects (NACK). Pure. In order of preference:
 *
 * - the resource's substitute, which has no access logs or optional extensions
 * - for a listener or route configuration, a version in which only the invalid parts are closed, that is, reject their
 *   traffic (isolation.ts)
 * - nothing, so that Envoy keeps its last good version. However, a listener that must fail closed is removed, and a
 *   route configuration that enforces intentions is replaced by a route configuration that responds with 503.
 */
import type { ResourceKind } from '../resources/kinds.ts'
import { NackFaultIsolation, type NackIsolationProbe, type ResourceCodec } from './isolation.ts'
import { isListenerOrRouteKind, rejectAllRouteConfig, splitResource } from './resource-parts.ts'
import { type Subscription, TRAFFIC_KINDS } from './subscription.ts'
import type { Subscriptions } from './subscriptions.ts'
import type {
  DeltaResponse,
  EncodedResource,
  EncodedResources,
  ListenerOrRouteKind,
  Nack,
  ResourceFallbackPolicy,
} from './types.ts'

/**
 * How long stale intentions may stay in effect while the server bisects a NACKed resource to find its invalid parts.
 */
export const NACK_FAULT_ISOLATION_TIMEOUT_MS = 400

/** The desired state of a proxy. */
interface Desired {
  readonly resources: EncodedResources
  readonly substitutes: EncodedResources | undefined
  readonly policy: ResourceFallbackPolicy
  readonly codec: ResourceCodec | undefined
}

interface Isolated {
  readonly kind: ListenerOrRouteKind
  readonly name: string
  readonly isolation: NackFaultIsolation
  /** The last version that was offered. */
  version?: string | undefined
  searchingSinceMs?: number | undefined
  /** The invalid parts that takeFaults() has already reported. */
  reported: ReadonlySet<string>
  /** Whether a probe has found a fault since the last takeFaults(). */
  hasNewFaults: boolean
}

const keyOf = (kind: ResourceKind, name: string) => `${kind} ${name}`

/** Memoizes whether a listener has several filter chains. */
const sharedListeners = new WeakMap<EncodedResource, boolean>()

export class NackFallbacks {
  #desired: Desired | undefined
  readonly #isolated = new Map<string, Isolated>()
  #nowMs = 0

  /**
   * Updates the current time. The search timeout needs no timer: a search is a series of probes, and this method is
   * called after each probe.
   */
  setTime(nowMs: number): void {
    this.#nowMs = nowMs
    for (const each of this.#isolated.values()) {
      each.searchingSinceMs = each.isolation.isSearching ? (each.searchingSinceMs ?? nowMs) : undefined
    }
  }

  update(desired: Desired, subscriptions: Subscriptions): void {
    this.#desired = desired
    const { resources, substitutes } = desired
    for (const [key, { kind, name }] of this.#isolated) if (!resources[kind].has(name)) this.#isolated.delete(key)
    for (const [kind, subscription] of subscriptions) {
      for (const name of subscription.rejections.keys()) {
        const offered = [resources, substitutes].map((all) => all?.[kind].get(name)?.version)
        offered.push(this.#isolated.get(keyOf(kind, name))?.version)
        subscription.keepRejections(name, (version) => offered.includes(version))
      }
    }
  }

  /** Like update(), for a stream without NACKs. */
  replace(resources: EncodedResources, policy: ResourceFallbackPolicy): void {
    this.#desired = { resources, substitutes: undefined, policy, codec: this.#desired?.codec }
  }

  get isolates(): boolean {
    return this.#isolated.size > 0
  }

  /** The resources whose invalid parts are known or being searched for. */
  isolatedNames(kind: ResourceKind): readonly string[] {
    return this.isolates ? [...this.#isolated.values()].flatMap((each) => (each.kind === kind ? [each.name] : [])) : []
  }

  get isSearching(): boolean {
    return this.isolates && [...this.#isolated.values()].some(({ isolation }) => isolation.isSearching)
  }

  /** Returns the desired resource or its fallback; undefined if there is nothing to send yet. */
  offered(kind: ResourceKind, subscription: Subscription, name: string): EncodedResource | undefined {
    const wanted = this.#desired?.resources[kind].get(name)
    if (!wanted || (!this.isolates && !subscription.rejections.has(name))) return wanted
    const plain = this.#desired?.substitutes?.[kind].get(name)
    const whole = [wanted, plain].find((each) => each && !subscription.isRejected(each))
    if (!isListenerOrRouteKind(kind) || (whole && !this.#isolated.has(keyOf(kind, name)))) return whole
    const isolated = this.#isolatedOf(kind, subscription, wanted, plain)
    if (!isolated) return undefined
    const { isolation } = isolated
    if (whole && !isolation.hasFaults) return whole
    if (isolation.isSearching) return wanted.enforces ? this.#interim(isolated, subscription) : undefined
    const { candidate } = isolation
    isolated.version = candidate?.version
    if (candidate && !subscription.isRejected(candidate)) return candidate
    if (candidate) isolation.search()
    if (kind !== 'routes' || !wanted.enforces || isolation.isSearching) return undefined
    // Send a route configuration that rejects all requests. Removing the route configuration would not work: Envoy
    // ignores the removal and keeps the last version, whose stale intentions override the listener's intentions.
    const closed = this.#desired?.codec?.encodeOne(kind, rejectAllRouteConfig(name))
    return closed && !subscription.isRejected(closed) ? closed : undefined
  }

  /**
   * If the search for invalid parts takes too long, returns an interim version of the resource, so that stale
   * intentions do not stay in effect.
   */
  #interim(isolated: Isolated, subscription: Subscription): EncodedResource | undefined {
    const { isolation, searchingSinceMs = Infinity } = isolated
    if (this.#nowMs < searchingSinceMs + NACK_FAULT_ISOLATION_TIMEOUT_MS) return undefined
    const { interim } = isolation
    if (!interim) return undefined
    isolated.version = interim.version
    return subscription.isRejected(interim) ? undefined : interim
  }

  /**
   * Whether a listener must be removed to fail closed. That is the case if Envoy rejects every new version of the
   * listener, and the listener's last good version would admit downstream services that are now denied.
   */
  isClosed(kind: ListenerOrRouteKind, subscription: Subscription, name: string): boolean {
    const wanted = this.#desired?.resources[kind].get(name)
    if (kind !== 'listeners' || !wanted || !this.#desired?.policy.failsClosed(kind, wanted)) return false
    return !this.offered(kind, subscription, name) && !this.#isolated.get(keyOf(kind, name))?.isolation.isSearching
  }

  #isolatedOf(
    kind: ListenerOrRouteKind,
    subscription: Subscription,
    wanted: EncodedResource,
    plain: EncodedResource | undefined,
  ): Isolated | undefined {
    if (!this.#desired?.codec) return undefined
    const { codec, policy } = this.#desired
    const { name } = wanted
    const failsClosed = policy.failsClosed(kind, wanted)
    const keepsLastGood = kind === 'listeners' && !failsClosed
    const versions = { wanted, plain, accepted: subscription.accepted(name), keepsLastGood }
    const known = this.#isolated.get(keyOf(kind, name))
    known?.isolation.update(versions)
    if (known) return known
    // The route configuration of a single upstream is not split into parts, unless Envoy has no earlier version to
    // keep.
    const isWhole =
      kind === 'routes'
        ? !failsClosed && subscription.hasAccepted(name) && !policy.isShared(name)
        : !isShared(wanted, codec)
    if (isWhole) return undefined
    const isolation = new NackFaultIsolation(kind, codec, versions)
    const isolated = { kind, name, isolation, reported: new Set<string>(), hasNewFaults: false }
    this.#isolated.set(keyOf(kind, name), isolated)
    return isolated
  }

  /** Clears the faults of resources that Envoy has accepted in full. */
  acked({ kind, resources }: DeltaResponse, subscription: Subscription): void {
    if (!this.isolates && subscription.rejections.size === 0) return
    for (const { name, version } of resources) {
      const isWanted = this.#desired?.resources[kind].get(name)?.version === version
      const key = keyOf(kind, name)
      if (isWanted) subscription.rejections.delete(name)
      const isolation = this.#isolated.get(key)?.isolation
      if (isWanted || !(isolation?.hasFaults || isolation?.isSearching)) this.#isolated.delete(key)
    }
  }

  retry(subscriptions: Subscriptions): void {
    for (const { rejections } of subscriptions.values()) {
      for (const versions of rejections.values()) for (const each of versions) each.isDue = true
    }
    for (const { isolation } of this.#isolated.values()) isolation.retry()
  }

  /**
   * Returns the next probe that may be sent. Probes that search for invalid parts take priority over probes that retry
   * known invalid parts, and resources that enforce intentions come first.
   */
  nextTrial(maySend: (probe: EncodedResource) => boolean): NackIsolationProbe | undefined {
    const rank = ({ kind, name, isolation }: Isolated) =>
      (isolation.isSearching ? 0 : 2) + (this.#desired?.resources[kind].get(name)?.enforces ? 0 : 1)
    for (const isolated of [...this.#isolated.values()].sort((a, b) => rank(a) - rank(b))) {
      const trial = isolated.isolation.nextTrial()
      if (!trial || !maySend(trial.probe)) continue
      const settle = (reason: string | undefined) => {
        const isFound = trial.settle(reason)
        isolated.hasNewFaults ||= isFound
        return isFound
      }
      return { probe: trial.probe, settle }
    }
    return undefined
  }

  takeFaults(): readonly Nack[] {
    return [...this.#isolated.values()].flatMap((isolated) => {
      const { kind, name, isolation, reported, hasNewFaults } = isolated
      if (!hasNewFaults || isolation.isSearching) return []
      const { faults } = isolation
      isolated.hasNewFaults = false
      isolated.reported = new Set(faults)
      return faults.filter((each) => !reported.has(each)).map((reason) => ({ kind, names: [name], reason }))
    })
  }

  nacks(subscriptions: Subscriptions): readonly Nack[] {
    const parts = [...this.#isolated.values()].flatMap(({ kind, name, isolation }) =>
      isolation.faults.map((reason) => ({ kind, names: [name], reason })),
    )
    const whole = [...subscriptions].flatMap(([kind, { rejections }]) =>
      [...rejections].flatMap(([name, versions]) => {
        const isolated = this.#isolated.get(keyOf(kind, name))
        // If the invalid parts are known, do not also report the NACK of the whole resource, which those parts explain.
        const shown = versions.filter(({ version }) => !isolated?.isolation.hasFaults || version === isolated.version)
        return [...new Set(shown.map(({ reason }) => reason))].map((reason) => ({ kind, names: [name], reason }))
      }),
    )
    return [...parts, ...whole]
  }

  /**
   * Returns the clusters that the last good versions of rejected resources still route to. Also includes the members of
   * aggregate clusters and the clusters' EDS resources.
   */
  clustersInUse(subscriptions: Subscriptions): ReadonlySet<string> {
    const names = new Set<string>()
    for (const kind of TRAFFIC_KINDS) {
      const subscription = subscriptions.get(kind)
      if (!subscription) continue
      const pending = this.#desired?.policy.pending ?? []
      for (const name of new Set([...pending, ...subscription.rejections.keys(), ...this.isolatedNames(kind)])) {
        if (!subscription.hasAccepted(name)) continue
        const resource = subscription.accepted(name)
        // If Envoy received its version of the resource on an earlier stream, the content of that version is unknown.
        // Assume that the version references every cluster from the earlier stream.
        for (const each of resource?.clusters ?? earlierClusters(subscriptions)) names.add(each)
        for (const config of resource?.extensionConfigs ?? []) {
          const configs = subscriptions.get('extensionConfigs')
          if (configs && !configs.hasAccepted(config)) continue
          const accepted = configs?.accepted(config)
          for (const each of accepted?.clusters ?? earlierClusters(subscriptions)) names.add(each)
        }
      }
    }
    for (const name of names) {
      const { clusters = [], children = [] } = subscriptions.get('clusters')?.leaving.get(name) ?? {}
      for (const each of [...clusters, ...children]) names.add(each)
    }
    return names
  }
}

const earlierClusters = (subscriptions: Subscriptions): readonly string[] =>
  (['clusters', 'endpoints'] as const).flatMap((kind) => subscriptions.get(kind)?.initial.keys() ?? [])

function isShared(listener: EncodedResource, codec: ResourceCodec): boolean {
  let shared = sharedListeners.get(listener)
  if (shared === undefined) {
    const decoded = codec.decode('listeners', listener)
    shared = splitResource('listeners', decoded).parts.length > ('default_filter_chain' in decoded ? 1 : 2)
    sharedListeners.set(listener, shared)
  }
  return shared
}
