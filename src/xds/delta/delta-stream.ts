/**
 * State machine of one delta xDS stream: the resources that Envoy has, the desired resources, and the responses that
 * may be sent next. Pure: the time is passed as an argument.
 *
 * Make before break: a listener, route configuration or aggregate cluster waits until the clusters that it references
 * are warm, and a resource is removed only after nothing references it any more. Envoy withholds the CDS ACK while any
 * cluster is warming, which can take minutes, so every wait has a timeout. The timeout is short for resources that
 * enforce intentions.
 *
 * Each step costs in proportion to what has changed: it examines only a subscription's unsettled names.
 *
 * Source: docs/protocol/xds.md §3, §8.
 */

import { connectorName } from '../caller-ip.ts'
import type { ResourceKind } from '../resources/kinds.ts'
import { isAddressTable } from '../resources/outbound/table-chains.ts'
import { PODS_CLUSTER_PREFIX } from '../resources/outbound/transparent.ts'
import { isMeshSecret } from '../resources/tls/issuer-secrets.ts'
import { isRetaining, versionSuffixOf } from '../stability/chain-history.ts'
import { CHILD_RESOURCE_KIND } from './encoder.ts'
import { FAIL_CLOSED_POLICY } from './fallback-policy.ts'
import { NackFallbacks } from './fallbacks.ts'
import type { NackIsolationProbe, ResourceCodec } from './isolation.ts'
import { childrenToResend } from './resent-children.ts'
import { isListenerOrRouteKind, VALIDATION_PROBE_LISTENER_NAME } from './resource-parts.ts'
import { type InFlightResponse, Subscription, TRAFFIC_KINDS } from './subscription.ts'
import type {
  DeltaRequest,
  DeltaResponse,
  EncodedResource,
  EncodedResources,
  Nack,
  ResourceFallbackPolicy,
} from './types.ts'
import { NONCE_BYTES } from './wire.ts'

const SEND_ORDER: readonly ResourceKind[] = ['secrets', 'clusters', 'endpoints', ...TRAFFIC_KINDS]
const AFFECTED_BY_ENDPOINTS: readonly ResourceKind[] = ['clusters', 'endpoints', 'extensionConfigs']
const UNAFFECTED_BY_ENDPOINTS = SEND_ORDER.filter((kind) => !AFFECTED_BY_ENDPOINTS.includes(kind))
/** The resource types that other resources reference, in removal order. */
const REMOVAL_ORDER: readonly ResourceKind[] = ['endpoints', 'clusters', 'secrets']

/** How long intention updates, new pod IPs and further cluster changes wait for the CDS ACK. */
export const CDS_ACK_WAIT_MS = 250
/** How long other resources wait for a new cluster to warm. */
export const CLUSTER_WARMING_TIMEOUT_MS = 10_000
/**
 * How long a new cluster is left warming while its endpoints are pending. A starting Envoy is not ready until this wait
 * ends.
 */
export const PENDING_ENDPOINTS_WAIT_MS = 3_000
/** Maximum number of unACKed CDS responses. */
const MAX_CDS_IN_FLIGHT = 128
/**
 * Maximum number of unACKed LDS or RDS responses. Every unACKed response except the first contains only intention
 * updates.
 */
const MAX_LDS_RDS_IN_FLIGHT = 4
/**
 * The size above which a CDS or LDS response can be deferred. Other types never are: Envoy requests them while it warms
 * a resource, and would time out.
 */
export const LARGE_RESPONSE_BYTES = 64 * 1024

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

/**
 * A cluster's outlier detection depends on how many of its endpoints are healthy, so the two often change together.
 * Returns the names that then warm. Undefined if a cluster comes without its endpoints, or may have to wait.
 */
function warmingTogether(
  clusters: readonly EncodedResource[],
  endpoints: readonly EncodedResource[],
): InFlightResponse['fresh'] | undefined {
  const fresh = new Map<string, boolean>()
  let totalBytes = 0
  for (const { name, children, clusters: members, bytes } of clusters) {
    totalBytes += bytes.length
    if (totalBytes > LARGE_RESPONSE_BYTES || members.length > 0 || children.length !== 1) return undefined
    if (children[0] !== name || !endpoints.some((each) => each.name === name)) return undefined
    fresh.set(name, true)
  }
  return fresh
}

/** The state of one stream. */
export class DeltaStream {
  readonly #subscriptions = new Map<ResourceKind, Subscription>()
  readonly #fallbacks = new NackFallbacks()
  #resources: EncodedResources | undefined
  #policy = FAIL_CLOSED_POLICY
  /** Withholds LDS while the desired listeners depend on state that Envoy has not reported yet. */
  holdsListeners = false
  #sent = 0
  #nowMs = 0
  #wakeMs = Infinity
  /** Whether the last call of next() held back a response that could not be sent yet. */
  #isHolding = false
  #holdsIntentions = false
  #resumingSinceMs: number | undefined
  #mayBeLarge = true
  #defersClusters = false
  /** The size of the large responses that the last call of next() has deferred. */
  deferredBytes = 0
  #intentionsHeldSinceMs: number | undefined
  #tablesHeldSinceMs: number | undefined
  /** When the wait for each pending EDS resource began, by resource name. */
  readonly #pendingSinceMs = new Map<string, number>()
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
    for (const [kind, subscription] of this.#subscriptions) {
      const changed = subscription.rebase(resources[kind])
      if (kind === 'clusters' || kind === 'endpoints') this.#retainRemoved(kind, changed, resources, policy.pending)
    }
    for (const name of this.#pendingSinceMs.keys()) if (!policy.pending.has(name)) this.#pendingSinceMs.delete(name)
    this.#resources = resources
    this.#policy = policy
    this.#fallbacks.update({ resources, substitutes, policy, codec }, this.#subscriptions)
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
    const before = this.#resources
    const cds = this.#subscriptions.get('clusters')
    const eds = this.#subscriptions.get('endpoints')
    if (!before || !cds || !eds || policy.pending !== this.#policy.pending) return undefined
    if (UNAFFECTED_BY_ENDPOINTS.some((kind) => resources[kind] !== before[kind])) return undefined
    const clusters = cds.replacementsIn(resources.clusters)
    const endpoints = eds.replacementsIn(resources.endpoints)
    if (!clusters || !endpoints || endpoints.some(({ name }) => policy.pending.has(name))) return undefined
    // An empty result means that Envoy is current.
    if (endpoints.length === 0 && this.awaitsEndpointsAck) return undefined
    const fresh = warmingTogether(clusters, endpoints)
    const ecds = this.#subscriptions.get('extensionConfigs')
    const hasTables = resources.extensionConfigs !== before.extensionConfigs
    const tables = hasTables ? ecds?.replacementsIn(resources.extensionConfigs) : []
    if (!fresh || !tables?.every(({ name }) => isAddressTable(name))) return undefined
    const responses: DeltaResponse[] = []
    const send = (kind: ResourceKind, changed: readonly EncodedResource[]) => {
      if (changed.length === 0) return undefined
      const response = this.#response(kind, changed, [])
      responses.push(response)
      return { response, sentMs: nowMs, fresh }
    }
    cds.replace(resources.clusters, send('clusters', clusters))
    eds.replace(resources.endpoints, send('endpoints', endpoints))
    if (hasTables) ecds?.replace(resources.extensionConfigs, send('extensionConfigs', tables))
    this.#resources = resources
    this.#policy = policy
    this.#fallbacks.replace(resources, policy)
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
    return this.#isInFlight(AFFECTED_BY_ENDPOINTS)
  }

  /** Whether a CDS or EDS response has not been ACKed. */
  get awaitsClusterAck(): boolean {
    return this.#isInFlight(['clusters', 'endpoints'])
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
    return this.#resources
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
    const subscription = this.#subscriptions.get(kind)
    return subscription?.isWildcard || subscription?.names.has(name) ? (subscription.known.get(name) ?? '') : undefined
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
    return this.#wakeMs === Infinity ? undefined : this.#wakeMs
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
    else if (this.#resources) subscription.rebase(this.#resources[kind])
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
    const resources = this.#resources
    if (!resources) return []
    this.#nowMs = nowMs
    this.#fallbacks.setTime(nowMs)
    this.#wakeMs = Infinity
    this.#isHolding = false
    this.#holdsIntentions = false
    this.#mayBeLarge = mayBeLarge
    this.#defersClusters = false
    this.deferredBytes = 0
    const responses = SEND_ORDER.map((kind) => this.#changes(kind, resources)).filter((each) => each !== undefined)
    responses.push(...this.#probe(resources))
    if (!this.#holdsIntentions) this.#intentionsHeldSinceMs = undefined
    if (responses.length > 0 || this.#isHolding || !this.#mayRemove()) return responses
    for (const kind of REMOVAL_ORDER) {
      const subscription = this.#subscriptions.get(kind)
      if (!subscription || subscription.isCurrent) continue
      const removed = this.#unsettledKnown(kind, subscription).filter((name) => !resources[kind].has(name))
      if (removed.length === 0) continue
      if (this.#isResuming(resources)) return []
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

  /**
   * Whether Envoy has the named resource, and has also ACKed every resource that enforces intentions. Call this method
   * after next() has returned no responses.
   */
  isAcked(kind: ResourceKind, name: string): boolean {
    const isBusy = this.holdsListeners || this.#holdsIntentions || this.#isInFlight(TRAFFIC_KINDS)
    return !isBusy && this.#subscriptions.get(kind)?.has(name) === true
  }

  /** Whether a resource that enforces intentions has changed since it was sent. */
  get hasStaleIntentions(): boolean {
    return TRAFFIC_KINDS.some((kind) => {
      const subscription = this.#subscriptions.get(kind)
      if (!subscription?.known.size) return false
      return this.#unsettledKnown(kind, subscription).some((name) => {
        const desired = this.#resources?.[kind].get(name)
        return desired?.enforces && subscription.has(name) && subscription.known.get(name) !== desired.version
      })
    })
  }

  /** Whether intentions were sent a moment ago, and are not ACKed yet. Call this method after next(). */
  awaitsIntentionAck(): boolean {
    const isRecent = ({ response, sentMs }: InFlightResponse) =>
      response.resources.some(({ enforces }) => enforces) && this.isBefore(sentMs + CDS_ACK_WAIT_MS)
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
    const isBusy = this.holdsListeners || this.#holdsIntentions || this.#isInFlight(['secrets', ...TRAFFIC_KINDS])
    // Consider only NACKs of mesh secrets, so that a gateway's missing certificate file does not delay a mesh CA
    // rotation.
    const rejected = [...(this.#subscriptions.get('secrets')?.rejections.keys() ?? [])]
    // Deferred clusters and listeners may change which upstreams are trusted.
    return !isBusy && this.deferredBytes === 0 && this.#subscriptions.has('listeners') && !rejected.some(isMeshSecret)
  }

  /** Whether Envoy has ACKed all desired listeners, and nothing is on its way. Call this method after next(). */
  get isSettled(): boolean {
    const isBusy = this.#isHolding || this.awaitsClusterAck
    return !isBusy && this.hasAckedTrust && this.#subscriptions.get('listeners')?.rejections.size === 0
  }

  /**
   * Whether Envoy has every listener's extension configs, and the routes of those that enforce intentions. It requests
   * them only after the listeners, so in between nothing is in flight.
   */
  hasEnforcingChildren(): boolean {
    const all = this.#resources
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

  /**
   * Whether unused resources may be removed now. The wait for the CDS ACK has a timeout, because the warming cluster
   * that blocks the ACK may be one of the clusters to remove.
   */
  #mayRemove(): boolean {
    if (this.#isInFlight(['secrets', 'endpoints', ...TRAFFIC_KINDS])) return false
    const inFlight = this.#subscriptions.get('clusters')?.inFlight ?? []
    return (
      inFlight.length < MAX_CDS_IN_FLIGHT &&
      !inFlight.some(({ sentMs }) => this.isBefore(sentMs + CLUSTER_WARMING_TIMEOUT_MS))
    )
  }

  /**
   * Whether a reconnecting Envoy has yet to report its listeners and routes, which may still use a removed cluster.
   * Those requests follow the large ones for CDS and EDS.
   */
  #isResuming(all: EncodedResources, waitMs = CLUSTER_WARMING_TIMEOUT_MS): boolean {
    if (!this.#subscriptions.get('clusters')?.initial.size) return false
    if (TRAFFIC_KINDS.every((kind) => all[kind].size === 0 || this.#subscriptions.has(kind))) return false
    this.#resumingSinceMs ??= this.#nowMs
    return this.isBefore(this.#resumingSinceMs + waitMs)
  }

  #isInFlight(kinds: readonly ResourceKind[]): boolean {
    return kinds.some((kind) => this.#subscriptions.get(kind)?.inFlight.length)
  }

  /** Whether a deadline is still in the future. If so, schedules a wake-up for it. */
  isBefore(untilMs: number): boolean {
    if (this.#nowMs >= untilMs) return false
    this.#wakeMs = Math.min(this.#wakeMs, untilMs)
    return true
  }

  #changes(kind: ResourceKind, all: EncodedResources): DeltaResponse | undefined {
    const subscription = this.#subscriptions.get(kind)
    if (!subscription || (kind === 'listeners' && this.holdsListeners)) return undefined
    if (subscription.inFlight.length > 0 && kind !== 'clusters') {
      return TRAFFIC_KINDS.includes(kind) ? this.#intentionsAhead(kind, subscription, all) : undefined
    }
    const isFirst = subscription.isWildcard && subscription.isStarting
    if (!isFirst && subscription.isCurrent && !this.#fallbacks.isolates) return undefined
    const unsent = this.#unsent(kind, subscription, all)
    if (subscription.inFlight.length > 0 && (unsent.length === 0 || !this.#mayPipeline(subscription))) return undefined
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
    const urgent = this.#unsent(kind, subscription, all).filter(
      (each) => each.enforces && !unsettled.has(each.name) && (kind !== 'listeners' || subscription.has(each.name)),
    )
    const ready = urgent.filter((each) => !this.#waitsForClusters(each, all))
    return ready.length === 0 ? undefined : this.#send(kind, subscription, ready, [])
  }

  #mayPipeline({ inFlight }: Subscription): boolean {
    const sinceMs = Math.min(inFlight[0]?.sentMs ?? 0, this.#intentionsHeldSinceMs ?? Infinity)
    return inFlight.length < MAX_CDS_IN_FLIGHT && !this.isBefore(sinceMs + CDS_ACK_WAIT_MS)
  }

  #clusters(subscription: Subscription, unsent: readonly EncodedResource[], all: EncodedResources) {
    const ready = unsent.filter((each) => !this.#waitsForMembers(each, all))
    this.#defersClusters = this.#defers(subscription, ready)
    if (!this.#defersClusters) return ready
    if (subscription.isStarting) return []
    const urgent = clustersOfIntentions(all)
    return ready.filter(({ name }) => urgent.has(name))
  }

  /** Whether these resources are too large to be sent now. If so, records that. */
  #defers({ isBisecting }: Subscription, resources: readonly EncodedResource[]): boolean {
    if (this.#mayBeLarge || isBisecting) return false
    const total = resources.reduce((sum, each) => sum + (each.enforces ? 0 : each.bytes.length), 0)
    if (total <= LARGE_RESPONSE_BYTES) return false
    this.deferredBytes += total
    this.#isHolding = true
    return true
  }

  #listenersOrRoutes(
    kind: 'listeners' | 'routes',
    subscription: Subscription,
    unsent: readonly EncodedResource[],
    all: EncodedResources,
  ): { readonly ready: readonly EncodedResource[]; readonly removed: readonly string[] } {
    const { known, isStarting } = subscription
    const warm = unsent.filter((each) => !this.#waitsForClusters(each, all) && !this.#waitsForTables(each, all))
    // A starting Envoy has already waited for its clusters.
    const defers = kind === 'listeners' && !isStarting && this.#defers(subscription, warm)
    const ready = defers ? warm.filter(({ enforces }) => enforces) : warm
    const unsettled = this.#unsettledKnown(kind, subscription)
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
      if (wanted) return (wanted.enforces || isTable) && !this.#offered('extensionConfigs', subscription, name, all)
      // With earlier defaults, Envoy still selects a table's chain until it has the new listener.
      if (isTable) return false
      // A listener references a missing resource if that resource could not be encoded.
      return [...all.listeners.values()].some(({ extensionConfigs }) => extensionConfigs?.includes(name))
    }
    // A listener has already waited for the clusters of its new resources, and is warming until they arrive.
    const held = unsent.filter(
      (each) => subscription.has(each.name) && this.#waitsForClusters(each, all) && !this.#isOverdueTable(each, all),
    )
    if (!held.some(({ name }) => isAddressTable(name))) this.#tablesHeldSinceMs = undefined
    return {
      ready: unsent.filter((each) => !held.includes(each)),
      removed: this.#unsettledKnown('extensionConfigs', subscription).filter(isStale),
    }
  }

  /**
   * While a table waits, calls to all its new pods pass in plaintext, whereas a missing pod cluster closes only its own
   * calls. A table's other clusters carry passthrough connections, and get the full wait.
   */
  #isOverdueTable({ name, clusters }: EncodedResource, all: EncodedResources): boolean {
    if (!isAddressTable(name)) return false
    this.#tablesHeldSinceMs ??= this.#nowMs
    if (this.isBefore(this.#tablesHeldSinceMs + CDS_ACK_WAIT_MS)) return false
    return clusters.every((each) => each.startsWith(PODS_CLUSTER_PREFIX) || !this.#isWarming(each, all))
  }

  #send(
    kind: ResourceKind,
    subscription: Subscription,
    resources: readonly EncodedResource[],
    removed: readonly string[],
    trial?: NackIsolationProbe,
  ): DeltaResponse {
    if (!trial) this.#expectChildren(kind, subscription, resources)
    const response = this.#response(kind, resources, removed)
    subscription.send(response, this.#nowMs, trial)
    return response
  }

  #response(kind: ResourceKind, resources: readonly EncodedResource[], removed: readonly string[]): DeltaResponse {
    return { kind, nonce: (++this.#sent).toString(16).padStart(NONCE_BYTES, '0'), resources, removed }
  }

  /** Marks the EDS or RDS resources that Envoy needs to warm these clusters or listeners, so that they are sent again. */
  #expectChildren(kind: ResourceKind, parents: Subscription, resources: readonly EncodedResource[]): void {
    const childKind = CHILD_RESOURCE_KIND[kind]
    const children = childKind && this.#subscriptions.get(childKind)
    if (!children) return
    for (const resource of resources) {
      const accepted = parents.accepted(resource.name)
      const replaced = accepted?.version === parents.known.get(resource.name) ? accepted : undefined
      for (const name of childrenToResend(resource, replaced)) children.expect(name)
    }
  }

  /** Sends the next probe in the search for the parts of a listener or route configuration that Envoy rejects. */
  #probe(all: EncodedResources): DeltaResponse[] {
    const listeners = this.#subscriptions.get('listeners')
    if (!this.#fallbacks.isolates || !listeners || listeners.inFlight.length > 0) return []
    const trial = this.#fallbacks.nextTrial((probe) => !this.#waitsForClusters(probe, all))
    if (trial) return [this.#send('listeners', listeners, [trial.probe], [], trial)]
    // A search for invalid parts may have just finished, in which case the resulting resource still has to be sent.
    return (['listeners', 'routes'] as const).flatMap((kind) => this.#changes(kind, all) ?? [])
  }

  #unsettled(kind: ResourceKind, subscription: Subscription): readonly string[] {
    return subscription.unsettledNames(this.#fallbacks.isolatedNames(kind))
  }

  /** The resources that Envoy has, and that may have to be removed. */
  #unsettledKnown(kind: ResourceKind, subscription: Subscription): readonly string[] {
    return this.#unsettled(kind, subscription).filter((name) => subscription.known.has(name))
  }

  #unsent(kind: ResourceKind, subscription: Subscription, all: EncodedResources): EncodedResource[] {
    const unsent: EncodedResource[] = []
    for (const name of this.#unsettled(kind, subscription)) {
      if (!(subscription.isWildcard ? all[kind] : subscription.names).has(name)) continue
      const resource = this.#offered(kind, subscription, name, all)
      if (!resource) continue
      if (subscription.known.get(name) !== resource.version) unsent.push(resource)
      else if (TRAFFIC_KINDS.includes(kind)) subscription.recognize(resource)
    }
    return unsent
  }

  /** Returns the version of a resource to send; undefined if Envoy should keep its current version. */
  #offered(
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
      const sinceMs = this.#pendingSinceMs.get(name) ?? this.#nowMs
      this.#pendingSinceMs.set(name, sinceMs)
      if (this.isBefore(sinceMs + PENDING_ENDPOINTS_WAIT_MS)) return undefined
    }
    return this.#fallbacks.offered(kind, subscription, name)
  }

  /**
   * Whether an aggregate cluster must wait for its members to warm. Envoy activates an aggregate cluster immediately,
   * so if the aggregate replaced a working cluster too early, there would briefly be no endpoints.
   */
  #waitsForMembers({ name, clusters: members }: EncodedResource, all: EncodedResources): boolean {
    if (members.length === 0 || !this.#subscriptions.get('clusters')?.has(name)) return false
    const waits = members.some((member) => this.#isWarming(member, all))
    this.#isHolding ||= waits
    return waits
  }

  #waitsForClusters({ clusters, extensionConfigs = [], enforces }: EncodedResource, all: EncodedResources): boolean {
    const isWarming = (name: string) => this.#isWarming(name, all)
    const hasWarming = (config: string) => all.extensionConfigs.get(config)?.clusters.some(isWarming)
    if (!this.#mayBeWarming() || !(clusters.some(isWarming) || extensionConfigs.some(hasWarming))) return false
    if (enforces) {
      this.#intentionsHeldSinceMs ??= this.#nowMs
      if (!this.isBefore(this.#intentionsHeldSinceMs + CDS_ACK_WAIT_MS)) return false
      this.#holdsIntentions = true
    }
    this.#isHolding = true
    return true
  }

  /** Whether a listener must follow its address tables. It may select a retained chain again, whose table is outdated. */
  #waitsForTables(
    { name: listener, extensionConfigs = [], enforces }: EncodedResource,
    all: EncodedResources,
  ): boolean {
    if (enforces) return false
    const configs = this.#subscriptions.get('extensionConfigs')
    const waits = extensionConfigs.filter(isAddressTable).some((name) => {
      // A reconnecting Envoy reports its tables right after its listeners, unless it has none yet.
      if (!configs)
        return isRetaining(this.knownVersion('listeners', listener) ?? '') && this.#isResuming(all, CDS_ACK_WAIT_MS)
      const table = configs.names.has(name) && this.#offered('extensionConfigs', configs, name, all)
      return table && table.version !== configs.known.get(name)
    })
    this.#isHolding ||= waits
    return waits
  }

  /** Whether any cluster can be warming. If not, a listener's thousands of references need no check. */
  #mayBeWarming(): boolean {
    const clusters = this.#subscriptions.get('clusters')
    return clusters !== undefined && (!clusters.isCurrent || this.awaitsClusterAck)
  }

  /** Whether a cluster has not been sent yet, or was sent and is still within its warming timeout. */
  #isWarming(name: string, all: EncodedResources): boolean {
    const clusters = this.#subscriptions.get('clusters')
    if (!clusters) return false
    const cluster = this.#offered('clusters', clusters, name, all)
    if (cluster && clusters.known.get(name) !== cluster.version) {
      const [oldest] = clusters.inFlight
      if (!clusters.has(name) || this.#defersClusters) return true
      if (oldest && this.isBefore(oldest.sentMs + CDS_ACK_WAIT_MS)) return true
    }
    const isFresh = ({ fresh, sentMs }: InFlightResponse) =>
      fresh.get(name) && this.isBefore(sentMs + CLUSTER_WARMING_TIMEOUT_MS)
    if (clusters.inFlight.some(isFresh) || this.#subscriptions.get('endpoints')?.inFlight.some(isFresh)) return true
    return clusters.inFlight.some(({ fresh, sentMs }) => fresh.has(name) && this.isBefore(sentMs + CDS_ACK_WAIT_MS))
  }
}
