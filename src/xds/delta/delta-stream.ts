/**
 * State machine of one delta xDS stream: it takes the desired resources and Envoy's requests, returns the responses that
 * may be sent next, and reports what Envoy has ACKed. Pure: the time is passed as an argument.
 *
 * Each part uses only those before it: subscriptions.ts has Envoy's state, resource-offers.ts chooses each resource's
 * version, update-holds.ts decides what waits, and response-composer.ts puts the rest into responses.
 *
 * Source: docs/protocol/xds.md §3, §8.
 */

import type { ResourceKind } from '../resources/kinds.ts'
import { isMeshSecret } from '../resources/tls/issuer-secrets.ts'
import { AFFECTED_BY_ENDPOINTS, sendEndpointChanges } from './endpoint-fast-path.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { NackFallbacks } from './fallbacks.ts'
import type { ResourceCodec } from './isolation.ts'
import { ResourceOffers } from './resource-offers.ts'
import { ResponseComposer } from './response-composer.ts'
import { StepClock } from './step-clock.ts'
import { type InFlightResponse, Subscription, TRAFFIC_KINDS } from './subscription.ts'
import { Subscriptions } from './subscriptions.ts'
import type { DeltaRequest, DeltaResponse, EncodedResources, Nack, ResourceFallbackPolicy } from './types.ts'
import { CDS_ACK_WAIT_MS, UpdateHolds } from './update-holds.ts'

/** The state of one stream. */
export class DeltaStream {
  readonly #subscriptions = new Subscriptions()
  readonly #fallbacks = new NackFallbacks()
  readonly #clock = new StepClock()
  readonly #offers = new ResourceOffers(this.#subscriptions, this.#fallbacks, this.#clock)
  readonly #holds = new UpdateHolds(this.#subscriptions, this.#offers, this.#clock)
  readonly #composer = new ResponseComposer(
    this.#subscriptions,
    this.#fallbacks,
    this.#offers,
    this.#holds,
    this.#clock,
  )
  /** Withholds LDS while the desired listeners depend on state that Envoy has not reported yet. */
  holdsListeners = false
  /** The versions of the listeners that hasEnforcingChildren() has checked. */
  readonly #completeListeners = new Map<string, string>()

  /**
   * Sets the desired resources.
   *
   * @param substitutes - simpler versions of resources, each sent if Envoy rejects the resource with the same name
   * @param codec - lets the stream disable individual parts of a rejected listener or route configuration
   */
  update(
    resources: EncodedResources,
    substitutes?: EncodedResources,
    policy = FAIL_CLOSED_POLICY,
    codec?: ResourceCodec,
  ): void {
    this.#offers.update(resources, substitutes, policy, codec)
  }

  /**
   * A shortcut for update() and next() after a change of endpoints or address tables, whose responses wait for nothing.
   * The last next() must have left the stream settled and without NACKs, and only these shortcuts may have run since.
   *
   * @returns the responses to send; undefined if the shortcut does not apply, and nothing was changed
   */
  replaceEndpoints(
    resources: EncodedResources,
    policy: ResourceFallbackPolicy,
    nowMs: number,
  ): readonly DeltaResponse[] | undefined {
    const { desired, pending } = this.#offers
    if (!desired || policy.pending !== pending) return undefined
    const responses = sendEndpointChanges(this.#subscriptions, desired, resources, pending, nowMs)
    if (responses) this.#offers.replace(resources, policy)
    return responses
  }

  /**
   * A shortcut for request() and next() after replaceEndpoints().
   *
   * @returns true if the request only ACKs one of its responses. Otherwise nothing was changed
   */
  ackEndpoints(kind: ResourceKind, request: Omit<DeltaRequest, 'kind'>): boolean {
    const { responseNonce, errorDetail, subscribe, unsubscribe } = request
    if (errorDetail !== undefined || subscribe.length + unsubscribe.length > 0) return false
    return this.#subscriptions.get(kind)?.settled(responseNonce) !== undefined
  }

  /** Whether a response of replaceEndpoints() has not been ACKed. */
  get awaitsEndpointsAck(): boolean {
    return this.#subscriptions.isInFlight(AFFECTED_BY_ENDPOINTS)
  }

  /**
   * Schedules all rejected resources to be sent again: a port may have become free, or a missing file may now exist.
   */
  retry(): void {
    this.#fallbacks.retry(this.#subscriptions)
  }

  /** The desired resources that Envoy currently rejects. */
  get nacks(): readonly Nack[] {
    return this.#fallbacks.nacks(this.#subscriptions)
  }

  /** The resources of the last update. */
  get desired(): EncodedResources | undefined {
    return this.#offers.desired
  }

  /** Whether Envoy waits for its first clusters, without which it can use nothing else. */
  get isStarting(): boolean {
    return this.#subscriptions.get('clusters')?.isStarting === true
  }

  hasSubscription(kind: ResourceKind): boolean {
    return this.#subscriptions.has(kind)
  }

  get hasNacks(): boolean {
    return this.#fallbacks.isolates || [...this.#subscriptions.values()].some(({ rejections }) => rejections.size > 0)
  }

  /** A snapshot of each listener's last accepted version with a chain history. */
  get listenerVersions(): ReadonlyMap<string, string> {
    return this.#subscriptions.get('listeners')?.histories ?? new Map()
  }

  /** Returns the version that Envoy has or was sent: empty if none, and undefined if it has not subscribed. */
  knownVersion(kind: ResourceKind, name: string): string | undefined {
    return this.#subscriptions.knownVersion(kind, name)
  }

  /** The names of the listeners that Envoy has reported or was sent. */
  get listenerNames(): readonly string[] {
    return this.#subscriptions.get('listeners')?.known.keys() ?? []
  }

  /** Memory used by the resource names and versions that the client sent. */
  get clientBytes(): number {
    let bytes = 0
    for (const { clientBytes } of this.#subscriptions.values()) bytes += clientBytes
    return bytes
  }

  /** The time at which next() must be called again even without an event; undefined if no timeout is pending. */
  get wakeMs(): number | undefined {
    return this.#clock.wakeMs
  }

  /** Whether a deadline is still in the future. If so, schedules a wake-up for it. */
  isBefore(untilMs: number): boolean {
    return this.#clock.isBefore(untilMs)
  }

  /** The size of the large responses that the last call of next() has deferred. */
  get deferredBytes(): number {
    return this.#holds.deferredBytes
  }

  /**
   * Processes a request from Envoy.
   *
   * @returns the NACK, if the request is a NACK that has not been reported before. Returns undefined if the NACKed
   *   response had several resources, because the invalid resource is not known yet.
   */
  request(request: DeltaRequest): Nack | undefined {
    const { kind, responseNonce, errorDetail: reason } = request
    const known = this.#subscriptions.get(kind)
    const subscription = known ?? new Subscription(request)
    this.#subscriptions.set(kind, subscription)
    if (known) subscription.subscribe(request)
    else if (this.desired) subscription.rebase(this.desired[kind])
    const { response, trial } = subscription.settled(responseNonce) ?? {}
    if (!response) return undefined
    if (trial) {
      trial.settle(reason)
      return undefined
    }
    if (reason === undefined) {
      subscription.acked(response)
      this.#fallbacks.acked(response, subscription)
      return undefined
    }
    // If Envoy NACKs a response that contains only removals, report the NACK but do not resend the response, which
    // would loop forever.
    if (response.resources.length === 0) return { kind, names: response.removed, reason }
    const rejected = subscription.nacked(response, reason)
    return rejected && { kind, names: [rejected.name], reason }
  }

  /** Returns the parts of listeners and route configurations that were found to be invalid since the last call. */
  takeFaults(): readonly Nack[] {
    return this.#fallbacks.takeFaults()
  }

  /**
   * Returns the responses that may be sent now, and records them as sent.
   *
   * @param mayBeLarge - if false, a large CDS or LDS response is reduced to the resources that intentions need
   */
  next(nowMs = 0, mayBeLarge = true): DeltaResponse[] {
    const resources = this.desired
    return resources ? this.#composer.next(resources, nowMs, mayBeLarge, this.holdsListeners) : []
  }

  /**
   * Whether Envoy has the named resource, and has also ACKed every resource that enforces intentions. Call this method
   * after next() has returned no responses.
   */
  isAcked(kind: ResourceKind, name: string): boolean {
    const isBusy = this.holdsListeners || this.#holds.holdsIntentions || this.#subscriptions.isInFlight(TRAFFIC_KINDS)
    return !isBusy && this.#subscriptions.get(kind)?.has(name) === true
  }

  /** Whether Envoy cannot use a desired cluster yet. Call this method after next(), and before reading `wakeMs`. */
  isWarming(cluster: string): boolean {
    return this.desired !== undefined && this.#holds.isWarming(cluster, this.desired)
  }

  /** Whether a resource that enforces intentions has changed since it was sent. */
  get hasStaleIntentions(): boolean {
    return TRAFFIC_KINDS.some((kind) => {
      const subscription = this.#subscriptions.get(kind)
      if (!subscription?.known.size) return false
      return this.#offers.unsettledKnown(kind, subscription).some((name) => {
        const desired = this.desired?.[kind].get(name)
        return desired?.enforces && subscription.has(name) && subscription.known.get(name) !== desired.version
      })
    })
  }

  /** Whether intentions were sent a moment ago, and are not ACKed yet. Call this method after next(). */
  awaitsIntentionAck(): boolean {
    const isRecent = ({ response, sentMs }: InFlightResponse) =>
      response.resources.some(({ enforces }) => enforces) && this.#clock.isBefore(sentMs + CDS_ACK_WAIT_MS)
    return TRAFFIC_KINDS.some((kind) => this.#subscriptions.get(kind)?.inFlight.some(isRecent))
  }

  /** Whether Envoy still uses any secret that it received on an earlier stream. */
  get hasEarlierSecrets(): boolean {
    return (this.#subscriptions.get('secrets')?.initial.size ?? 0) > 0
  }

  /**
   * Whether Envoy has ACKed both its secrets and every resource that controls which callers are admitted. Call this
   * method after next().
   */
  get hasAckedTrust(): boolean {
    const isBusy =
      this.holdsListeners ||
      this.#holds.holdsIntentions ||
      this.#subscriptions.isInFlight(['secrets', ...TRAFFIC_KINDS])
    // Consider only NACKs of mesh secrets, so that a gateway's missing certificate file does not delay a mesh CA
    // rotation.
    const rejected = [...(this.#subscriptions.get('secrets')?.rejections.keys() ?? [])]
    // Deferred clusters and listeners may change which upstreams are trusted.
    return !isBusy && this.deferredBytes === 0 && this.#subscriptions.has('listeners') && !rejected.some(isMeshSecret)
  }

  /** Whether Envoy has ACKed all desired listeners, and nothing is on its way. Call this method after next(). */
  get isSettled(): boolean {
    const isBusy = this.#holds.isHolding || this.#subscriptions.awaitsClusterAck
    return !isBusy && this.hasAckedTrust && this.#subscriptions.get('listeners')?.rejections.size === 0
  }

  /**
   * Whether Envoy has every listener's extension configs, and the routes of those that enforce intentions. It requests
   * them only after the listeners, so in between nothing is in flight.
   */
  hasEnforcingChildren(): boolean {
    const all = this.desired
    if (!all) return false
    const has = (kind: ResourceKind, names: readonly string[] = []) =>
      names.every((name) => !all[kind].has(name) || this.#subscriptions.get(kind)?.has(name))
    for (const { name, version, enforces, children, extensionConfigs } of all.listeners.values()) {
      if (!(enforces || extensionConfigs) || this.#completeListeners.get(name) === version) continue
      if ((enforces && !has('routes', children)) || !has('extensionConfigs', extensionConfigs)) return false
      this.#completeListeners.set(name, version)
    }
    if (this.#completeListeners.size > all.listeners.size) this.#completeListeners.clear()
    return true
  }
}
