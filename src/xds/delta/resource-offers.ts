/**
 * Chooses the version of each resource that Envoy should have now: the desired one, the last one while the resource is
 * removed or its endpoints are pending, or a fallback after a NACK. Pure.
 *
 * Each step costs in proportion to what has changed: it examines only a subscription's unsettled names.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import type { NackFallbacks } from './fallbacks.ts'
import type { ResourceCodec } from './isolation.ts'
import type { StepClock } from './step-clock.ts'
import { type Subscription, TRAFFIC_KINDS } from './subscription.ts'
import type { Subscriptions } from './subscriptions.ts'
import type { EncodedResource, EncodedResources, ResourceFallbackPolicy } from './types.ts'

/**
 * How long a new cluster is left warming while its endpoints are pending. A starting Envoy is not ready until this wait
 * ends.
 */
export const PENDING_ENDPOINTS_WAIT_MS = 3_000

export class ResourceOffers {
  readonly #subscriptions: Subscriptions
  readonly #fallbacks: NackFallbacks
  readonly #clock: StepClock
  #resources: EncodedResources | undefined
  #policy = FAIL_CLOSED_POLICY
  /** When the wait for each pending EDS resource began, by resource name. */
  readonly #pendingSinceMs = new Map<string, number>()

  constructor(subscriptions: Subscriptions, fallbacks: NackFallbacks, clock: StepClock) {
    this.#subscriptions = subscriptions
    this.#fallbacks = fallbacks
    this.#clock = clock
  }

  /** The resources of the last update. */
  get desired(): EncodedResources | undefined {
    return this.#resources
  }

  /** The names of the resources whose endpoints are pending. */
  get pending(): ReadonlySet<string> {
    return this.#policy.pending
  }

  update(
    resources: EncodedResources,
    substitutes: EncodedResources | undefined,
    policy: ResourceFallbackPolicy,
    codec: ResourceCodec | undefined,
  ): void {
    for (const [kind, subscription] of this.#subscriptions) {
      const changed = subscription.rebase(resources[kind])
      if (kind === 'clusters' || kind === 'endpoints') this.#retainRemoved(kind, changed, resources, policy.pending)
    }
    for (const name of this.#pendingSinceMs.keys()) if (!policy.pending.has(name)) this.#pendingSinceMs.delete(name)
    this.#resources = resources
    this.#policy = policy
    this.#fallbacks.update({ resources, substitutes, policy, codec }, this.#subscriptions)
  }

  /** Like update(), for a stream without NACKs whose subscriptions already have the resources. */
  replace(resources: EncodedResources, policy: ResourceFallbackPolicy): void {
    this.#resources = resources
    this.#policy = policy
    this.#fallbacks.replace(resources, policy)
  }

  #retainRemoved(
    kind: ResourceKind,
    changed: readonly string[],
    resources: EncodedResources,
    pending: ReadonlySet<string>,
  ): void {
    const subscription = this.#subscriptions.get(kind)
    const before = this.#resources?.[kind]
    if (!subscription || !before || (changed.length === 0 && pending === this.#policy.pending)) return
    const { leaving, known, names } = subscription
    const isThere = (name: string) => resources[kind].has(name) && !pending.has(name)
    for (const name of leaving.keys()) if (isThere(name)) leaving.delete(name)
    for (const name of pending === this.#policy.pending ? changed : [...changed, ...pending]) {
      const resource = before.get(name)
      if (!resource || isThere(name) || this.#policy.pending.has(name)) continue
      if (known.has(name) || names.has(name)) subscription.addLeaving(name, resource)
    }
  }

  #unsettled(kind: ResourceKind, subscription: Subscription): readonly string[] {
    return subscription.unsettledNames(this.#fallbacks.isolatedNames(kind))
  }

  /** The resources that Envoy has, and that may have to be removed. */
  unsettledKnown(kind: ResourceKind, subscription: Subscription): readonly string[] {
    return this.#unsettled(kind, subscription).filter((name) => subscription.known.has(name))
  }

  unsent(kind: ResourceKind, subscription: Subscription, all: EncodedResources): EncodedResource[] {
    const unsent: EncodedResource[] = []
    for (const name of this.#unsettled(kind, subscription)) {
      if (!(subscription.isWildcard ? all[kind] : subscription.names).has(name)) continue
      const resource = this.offered(kind, subscription, name, all)
      if (!resource) continue
      if (subscription.known.get(name) !== resource.version) unsent.push(resource)
      else if (TRAFFIC_KINDS.includes(kind)) subscription.recognize(resource)
    }
    return unsent
  }

  /** Returns the version of a resource to send; undefined if Envoy should keep its current version. */
  offered(
    kind: ResourceKind,
    subscription: Subscription,
    name: string,
    all: EncodedResources,
  ): EncodedResource | undefined {
    const isPending = kind !== 'secrets' && this.#policy.pending.has(name) && !all[kind].get(name)?.enforces
    if (isPending && subscription.has(name)) return undefined
    const isMissing = isPending || !all[kind].has(name)
    // Fall back to the last version of a removed or pending resource. A cluster that is still in use may be warming,
    // and must not become active without its endpoints.
    const last = isMissing && (isPending || kind === 'endpoints') ? subscription.leaving.get(name) : undefined
    if (last && !subscription.isRejected(last)) return last
    if (last) subscription.leaving.delete(name)
    if (isPending && kind === 'endpoints') {
      const sinceMs = this.#pendingSinceMs.get(name) ?? this.#clock.nowMs
      this.#pendingSinceMs.set(name, sinceMs)
      if (this.#clock.isBefore(sinceMs + PENDING_ENDPOINTS_WAIT_MS)) return undefined
    }
    return this.#fallbacks.offered(kind, subscription, name)
  }
}
