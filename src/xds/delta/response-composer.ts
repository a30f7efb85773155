/**
 * Composes a stream's next responses, type by type, from the offered resources that need not wait. Removals of
 * referenced types come last, once nothing else is left to send. Pure.
 *
 * Source: docs/protocol/xds.md §3, §8.
 */

import { connectorName } from '../caller-ip.ts'
import type { ResourceKind } from '../resources/kinds.ts'
import { isAddressTable } from '../resources/outbound/table-chains.ts'
import { LANE_NAME } from '../revocation/lanes/ledger.ts'
import { versionSuffixOf } from '../stability/chain-history.ts'
import type { NackFallbacks } from './fallbacks.ts'
import type { NackIsolationProbe } from './isolation.ts'
import type { ResourceOffers } from './resource-offers.ts'
import { isListenerOrRouteKind, VALIDATION_PROBE_LISTENER_NAME } from './resource-parts.ts'
import type { StepClock } from './step-clock.ts'
import { type Subscription, TRAFFIC_KINDS } from './subscription.ts'
import type { Subscriptions } from './subscriptions.ts'
import type { DeltaResponse, EncodedResource, EncodedResources } from './types.ts'
import type { UpdateHolds } from './update-holds.ts'

export const SEND_ORDER: readonly ResourceKind[] = ['secrets', 'clusters', 'endpoints', ...TRAFFIC_KINDS]
/** The resource types that other resources reference, in removal order. */
const REMOVAL_ORDER: readonly ResourceKind[] = ['endpoints', 'clusters', 'secrets']
/**
 * Maximum number of unACKed LDS or RDS responses. Every unACKed response except the first contains only intention
 * updates.
 */
const MAX_LDS_RDS_IN_FLIGHT = 4

/**
 * Picks the secrets for the next response: first all inline secrets, then one file-based secret per response. Envoy
 * NACKs a missing file only once, so bisecting a larger response could not identify the invalid secret.
 */
function nextSecrets(unsent: readonly EncodedResource[]): readonly EncodedResource[] {
  const inline = unsent.filter(({ readsFiles }) => !readsFiles)
  return inline.length > 0 ? inline : unsent.slice(0, 1)
}

/** Returns the clusters that are referenced by resources that enforce intentions, with the members of aggregates. */
function clustersOfIntentions(all: EncodedResources): ReadonlySet<string> {
  const enforcing = TRAFFIC_KINDS.flatMap((kind) => [...all[kind].values()].filter(({ enforces }) => enforces))
  const configs = enforcing.flatMap(({ extensionConfigs = [] }) => extensionConfigs)
  const users = [...enforcing, ...configs.flatMap((name) => all.extensionConfigs.get(name) ?? [])]
  const names = new Set(users.flatMap(({ clusters }) => clusters))
  for (const name of names) for (const member of all.clusters.get(name)?.clusters ?? []) names.add(member)
  // Only metadata names these, but an entry cluster fails every call without its own.
  for (const name of [...names]) names.add(connectorName(name))
  return names
}

export class ResponseComposer {
  readonly #subscriptions: Subscriptions
  readonly #fallbacks: NackFallbacks
  readonly #offers: ResourceOffers
  readonly #holds: UpdateHolds
  readonly #clock: StepClock
  #holdsListeners = false

  constructor(
    subscriptions: Subscriptions,
    fallbacks: NackFallbacks,
    offers: ResourceOffers,
    holds: UpdateHolds,
    clock: StepClock,
  ) {
    this.#subscriptions = subscriptions
    this.#fallbacks = fallbacks
    this.#offers = offers
    this.#holds = holds
    this.#clock = clock
  }

  /** Returns the responses that may be sent now, and records them as sent. */
  next(resources: EncodedResources, nowMs: number, mayBeLarge: boolean, holdsListeners: boolean): DeltaResponse[] {
    this.#clock.startStep(nowMs)
    this.#fallbacks.setTime(nowMs)
    this.#holds.startStep(mayBeLarge)
    this.#holdsListeners = holdsListeners
    const responses = SEND_ORDER.map((kind) => this.#changes(kind, resources)).filter((each) => each !== undefined)
    responses.push(...this.#probe(resources))
    this.#holds.endStep()
    if (responses.length > 0 || this.#holds.isHolding || !this.#holds.mayRemove()) return responses
    for (const kind of REMOVAL_ORDER) {
      const subscription = this.#subscriptions.get(kind)
      if (!subscription || subscription.isCurrent) continue
      const removed = this.#offers.unsettledKnown(kind, subscription).filter((name) => !resources[kind].has(name))
      if (removed.length === 0) continue
      if (this.#holds.isResuming(resources)) return []
      const inUse = this.#fallbacks.clustersInUse(this.#subscriptions)
      const unused = removed.filter((name) => !inUse.has(name))
      if (unused.length > 0) return [this.#send(kind, subscription, [], unused)]
    }
    this.#forgetEarlierClusters(resources)
    return []
  }

  /**
   * Forgets which clusters came from an earlier stream, once no resource of unknown content can reference them. That
   * record would otherwise gain an exception with each changed resource.
   */
  #forgetEarlierClusters(all: EncodedResources): void {
    const mayReference = (kind: ResourceKind) => this.#subscriptions.get(kind)?.hasUnseenResources ?? all[kind].size > 0
    for (const kind of ['clusters', 'endpoints'] as const) {
      const initial = this.#subscriptions.get(kind)?.initial
      if (initial?.size && !TRAFFIC_KINDS.some(mayReference)) initial.deleteUsual()
    }
  }

  #changes(kind: ResourceKind, all: EncodedResources): DeltaResponse | undefined {
    const subscription = this.#subscriptions.get(kind)
    if (!subscription || (kind === 'listeners' && this.#holdsListeners)) return undefined
    if (subscription.inFlight.length > 0 && kind !== 'clusters') {
      return TRAFFIC_KINDS.includes(kind) ? this.#intentionsAhead(kind, subscription, all) : undefined
    }
    const isFirst = subscription.isWildcard && subscription.isStarting
    if (!isFirst && subscription.isCurrent && !this.#fallbacks.isolates) return undefined
    const unsent = this.#offers.unsent(kind, subscription, all)
    if (subscription.inFlight.length > 0 && (unsent.length === 0 || !this.#holds.mayPipeline(subscription)))
      return undefined
    const { ready, removed } = isListenerOrRouteKind(kind)
      ? this.#listenersOrRoutes(kind, subscription, unsent, all)
      : kind === 'extensionConfigs'
        ? this.#extensionConfigs(subscription, unsent, all)
        : { ready: kind === 'clusters' ? this.#clusters(subscription, unsent, all) : unsent, removed: [] }
    const resources = subscription.nextBatch(kind === 'secrets' ? nextSecrets(ready) : ready)
    // Subscribed resources that do not exist are reported as removed. Otherwise Envoy would wait for those resources
    // until its fetch timeout expires, and would withhold the CDS ACK in the meantime.
    const awaited = subscription.inFlight.length === 0 ? subscription.awaited.keys() : []
    const missing = awaited.filter((name) => !all[kind].has(name) && !subscription.leaving.has(name))
    const isEmpty = resources.length + removed.length + missing.length === 0
    if (isEmpty && !(isFirst && unsent.length === 0)) return undefined
    return this.#send(kind, subscription, resources, [...removed, ...missing])
  }

  /**
   * Sends intention updates without waiting for the ACK of the previous response. On a slow link, that ACK queues
   * behind Envoy's large requests.
   */
  #intentionsAhead(kind: ResourceKind, subscription: Subscription, all: EncodedResources): DeltaResponse | undefined {
    if (subscription.inFlight.length >= MAX_LDS_RDS_IN_FLIGHT || subscription.isBisecting) return undefined
    // A chain history builds on the ACKed version. Two versions in flight would each get a successor, without end.
    const sent = kind === 'listeners' ? subscription.inFlight.flatMap(({ response }) => response.resources) : []
    const unsettled = new Set(sent.filter(({ version }) => versionSuffixOf(version)).map(({ name }) => name))
    // New listeners are not sent early: a new listener may take over the address of an old listener, and the old
    // listener must be removed in the same response.
    const urgent = this.#offers
      .unsent(kind, subscription, all)
      .filter(
        (each) => each.enforces && !unsettled.has(each.name) && (kind !== 'listeners' || subscription.has(each.name)),
      )
    const ready = urgent.filter((each) => !this.#holds.waitsForClusters(each, all))
    return ready.length === 0 ? undefined : this.#send(kind, subscription, ready, [])
  }

  #clusters(subscription: Subscription, unsent: readonly EncodedResource[], all: EncodedResources) {
    const ready = unsent.filter((each) => !this.#holds.waitsForMembers(each, all))
    if (!this.#holds.defersClusters(subscription, ready)) return ready
    if (subscription.isStarting) return []
    const urgent = clustersOfIntentions(all)
    // A listener may reference a new lane only once that is warm.
    return ready.filter(({ name }) => urgent.has(name) || LANE_NAME.test(name))
  }

  #listenersOrRoutes(
    kind: 'listeners' | 'routes',
    subscription: Subscription,
    unsent: readonly EncodedResource[],
    all: EncodedResources,
  ): { readonly ready: readonly EncodedResource[]; readonly removed: readonly string[] } {
    const { known, isStarting } = subscription
    const warm = unsent.filter(
      (each) => !this.#holds.waitsForClusters(each, all) && !this.#holds.waitsForTables(each, all),
    )
    // A starting Envoy has already waited for its clusters.
    const defers = kind === 'listeners' && !isStarting && this.#holds.defers(subscription, warm)
    const ready = defers ? warm.filter(({ enforces }) => enforces) : warm
    const unsettled = this.#offers.unsettledKnown(kind, subscription)
    const closed = unsettled.filter((name) => this.#fallbacks.isClosed(kind, subscription, name))
    const isGone = (name: string) =>
      !all[kind].has(name) && !(name === VALIDATION_PROBE_LISTENER_NAME && this.#fallbacks.isSearching)
    const gone = unsettled.filter(isGone)
    if (ready.length === unsent.length) return { ready, removed: [...closed, ...gone] }
    if (kind === 'routes') return { ready, removed: [] }
    // Do not send a partial first LDS response: a starting Envoy reports ready after that response, and the application
    // may then dial any listener.
    if (isStarting) return { ready: [], removed: [] }
    // A new listener may take over the address of a removed listener, so both must be in the same response.
    return {
      ready: ready.filter(({ name, enforces }) => enforces || known.has(name)),
      removed: [...closed, ...gone.filter((name) => subscription.accepted(name)?.enforces ?? true)],
    }
  }

  /**
   * Envoy closes new connections to a filter chain that lacks an ECDS resource. A resource is therefore removed only to
   * fail closed. Envoy unsubscribes from the others once their filter chains have drained.
   */
  #extensionConfigs(subscription: Subscription, unsent: readonly EncodedResource[], all: EncodedResources) {
    const isStale = (name: string) => {
      const wanted = all.extensionConfigs.get(name)
      // An outdated address table would pass calls to new pods through in plaintext.
      const isTable = isAddressTable(name)
      if (wanted)
        return (wanted.enforces || isTable) && !this.#offers.offered('extensionConfigs', subscription, name, all)
      // Envoy still selects the chain of a table that is no longer wanted, until it has the new listener.
      if (isTable) return false
      // A listener references a missing resource if that resource could not be encoded.
      return [...all.listeners.values()].some(({ extensionConfigs }) => extensionConfigs?.includes(name))
    }
    const held = this.#holds.heldExtensionConfigs(subscription, unsent, all)
    return {
      ready: unsent.filter((each) => !held.includes(each)),
      removed: this.#offers.unsettledKnown('extensionConfigs', subscription).filter(isStale),
    }
  }

  /** Sends the next probe in the search for the parts of a listener or route configuration that Envoy rejects. */
  #probe(all: EncodedResources): DeltaResponse[] {
    const listeners = this.#subscriptions.get('listeners')
    if (!this.#fallbacks.isolates || !listeners || listeners.inFlight.length > 0) return []
    const trial = this.#fallbacks.nextTrial((probe) => !this.#holds.waitsForClusters(probe, all))
    if (trial) return [this.#send('listeners', listeners, [trial.probe], [], trial)]
    // A search for invalid parts may have just finished, in which case the resulting resource still has to be sent.
    return (['listeners', 'routes'] as const).flatMap((kind) => this.#changes(kind, all) ?? [])
  }

  #send(
    kind: ResourceKind,
    subscription: Subscription,
    resources: readonly EncodedResource[],
    removed: readonly string[],
    trial?: NackIsolationProbe,
  ): DeltaResponse {
    return this.#subscriptions.send(kind, subscription, resources, removed, this.#clock.nowMs, trial)
  }
}
