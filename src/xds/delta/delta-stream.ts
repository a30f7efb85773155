/**
 * One stream of delta xDS: what Envoy has, what it should have, and which responses may be sent next. Pure: time is an argument.
 *
 * Make before break: a listener, a route table or an aggregate cluster waits until the clusters that it names are warm, and
 * resources are removed after all that referred to them. Envoy withholds its ACK of clusters while any one warms, which may take
 * minutes, so every wait has a limit: a short one for resources that enforce intentions.
 *
 * Source: docs/protocol/xds.md §3, §8.
 */
import type { ResourceKind } from '../resources/kinds.ts'
import { isDivisible, PROBE } from './divided.ts'
import { CHILD_KIND } from './encoder.ts'
import type { DeltaRequest, DeltaResponse, EncodedResource, EncodedResources, Refusal } from './exchange.ts'
import { Fallbacks } from './fallbacks.ts'
import type { ResourceCodec, Trial } from './isolation.ts'
import { Subscription } from './subscription.ts'
import { FAILING_CLOSED } from './treatment.ts'

const ORDER: readonly ResourceKind[] = ['secrets', 'clusters', 'endpoints', 'listeners', 'routes']
/** Resources that others refer to, in the order of their removal. */
const REFERRED: readonly ResourceKind[] = ['endpoints', 'clusters', 'secrets']

/** How long intentions, and further changes of clusters, wait for the ACK of clusters. */
export const STALL_MS = 250
/** How long other resources wait for a new cluster. */
export const WARMING_MS = 10_000
/** How long a new cluster is left warming while its endpoints are not known. Envoy starts only after that. */
export const PENDING_MS = 3_000
/** Responses of clusters without an ACK. */
const MAX_IN_FLIGHT = 128
/** The same for listeners and for routes. All but the first hold intentions only. */
const MAX_AHEAD = 4

/** The state of one stream. */
export class DeltaStream {
  readonly #subscriptions = new Map<ResourceKind, Subscription>()
  readonly #fallbacks = new Fallbacks()
  #resources: EncodedResources | undefined
  #treatment = FAILING_CLOSED
  #sent = 0
  #nowMs = 0
  #wakeMs = Infinity
  /** Whether the last call of next() held something back. */
  #isHolding = false
  #holdsIntentions = false
  #intentionsHeldSinceMs: number | undefined
  /** By the names of endpoints that are not known. */
  readonly #pendingSinceMs = new Map<string, number>()

  /**
   * Sets what the proxy should have from now on.
   *
   * @param substitutes - sent in place of resources of the same name that Envoy rejects
   * @param codec - lets the stream close single parts of a rejected listener or route table
   */
  update(
    resources: EncodedResources,
    substitutes?: EncodedResources,
    treatment = FAILING_CLOSED,
    codec?: ResourceCodec,
  ): void {
    for (const kind of ['clusters', 'endpoints'] as const) this.#keepLeaving(kind, resources, treatment.pending)
    for (const name of this.#pendingSinceMs.keys()) if (!treatment.pending.has(name)) this.#pendingSinceMs.delete(name)
    this.#resources = resources
    this.#treatment = treatment
    this.#fallbacks.update({ resources, substitutes, treatment, codec }, this.#subscriptions)
  }

  #keepLeaving(kind: ResourceKind, resources: EncodedResources, pending: ReadonlySet<string>): void {
    const subscription = this.#subscriptions.get(kind)
    const before = this.#resources?.[kind]
    if (!subscription || !before || (before === resources[kind] && pending === this.#treatment.pending)) return
    const { leaving, known, names } = subscription
    const isThere = (name: string) => resources[kind].has(name) && !pending.has(name)
    for (const name of leaving.keys()) if (isThere(name)) leaving.delete(name)
    for (const [name, resource] of before) {
      if (isThere(name) || this.#treatment.pending.has(name)) continue
      if (known.has(name) || names.has(name)) leaving.set(name, resource)
    }
  }

  /** Has all that Envoy has rejected sent again: a port may be free now, or a file there. */
  retry(): void {
    this.#fallbacks.retry(this.#subscriptions)
  }

  /** What Envoy should have and rejects. */
  get refusals(): readonly Refusal[] {
    return this.#fallbacks.refusals(this.#subscriptions)
  }

  get hasRefusals(): boolean {
    return this.#fallbacks.isolates || [...this.#subscriptions.values()].some(({ rejections }) => rejections.size > 0)
  }

  /** The memory of the names and versions that came from the client. */
  get clientBytes(): number {
    let bytes = 0
    for (const { clientBytes } of this.#subscriptions.values()) bytes += clientBytes
    return bytes
  }

  /** When next() may have more to send though nothing happens; undefined where it waits for no time. */
  get wakeMs(): number | undefined {
    return this.#wakeMs === Infinity ? undefined : this.#wakeMs
  }

  /**
   * Takes a request of Envoy.
   *
   * @returns what it rejects, where that is news. After the NACK of several resources the one at fault is not known yet.
   */
  request(request: DeltaRequest): Refusal | undefined {
    const { kind, responseNonce, refusal: reason } = request
    const known = this.#subscriptions.get(kind)
    const subscription = known ?? new Subscription(request)
    this.#subscriptions.set(kind, subscription)
    subscription.subscribe(request, !known)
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
    // To send a removal again that Envoy rejects by itself would never end.
    if (response.resources.length === 0) return { kind, names: response.removed, reason }
    const rejected = subscription.nacked(response, reason)
    return rejected && { kind, names: [rejected.name], reason }
  }

  /** The parts of listeners and route tables that were found to be at fault since the last call. */
  takeFaults(): readonly Refusal[] {
    return this.#fallbacks.takeFaults()
  }

  /** The responses that may be sent now; they count as sent. */
  next(nowMs = 0): DeltaResponse[] {
    const resources = this.#resources
    if (!resources) return []
    this.#nowMs = nowMs
    this.#fallbacks.setTime(nowMs)
    this.#wakeMs = Infinity
    this.#isHolding = false
    this.#holdsIntentions = false
    const responses = ORDER.flatMap((kind) => this.#changes(kind, resources) ?? [])
    responses.push(...this.#probe(resources))
    if (!this.#holdsIntentions) this.#intentionsHeldSinceMs = undefined
    if (responses.length > 0 || this.#isHolding || !this.#mayRemove()) return responses
    for (const kind of REFERRED) {
      const subscription = this.#subscriptions.get(kind)
      const removed = [...(subscription?.known.keys() ?? [])].filter((name) => !resources[kind].has(name))
      if (removed.length === 0) continue
      const inUse = this.#fallbacks.clustersInUse(this.#subscriptions)
      const unused = removed.filter((name) => !inUse.has(name))
      if (subscription && unused.length > 0) return [this.#send(kind, subscription, [], unused)]
    }
    return []
  }

  /** Whether Envoy has a resource, and has ACKed all that enforces intentions. Call it after next() has returned nothing. */
  hasTaken(kind: ResourceKind, name: string): boolean {
    const isBusy = this.#holdsIntentions || this.#isInFlight(['listeners', 'routes'])
    return !isBusy && this.#subscriptions.get(kind)?.has(name) === true
  }

  /** The cluster that keeps Envoy from ACKing may be one of those that are to be removed. */
  #mayRemove(): boolean {
    if (this.#isInFlight(['secrets', 'endpoints', 'listeners', 'routes'])) return false
    const inFlight = this.#subscriptions.get('clusters')?.inFlight ?? []
    return inFlight.length < MAX_IN_FLIGHT && !inFlight.some(({ sentMs }) => this.#isBefore(sentMs + WARMING_MS))
  }

  #isInFlight(kinds: readonly ResourceKind[]): boolean {
    return kinds.some((kind) => this.#subscriptions.get(kind)?.inFlight.length)
  }

  /** Whether a time has not come yet. If so, the stream wakes then. */
  #isBefore(untilMs: number): boolean {
    if (this.#nowMs >= untilMs) return false
    this.#wakeMs = Math.min(this.#wakeMs, untilMs)
    return true
  }

  #changes(kind: ResourceKind, all: EncodedResources): DeltaResponse | undefined {
    const subscription = this.#subscriptions.get(kind)
    if (!subscription) return undefined
    if (subscription.inFlight.length > 0 && kind !== 'clusters') {
      return isDivisible(kind) ? this.#intentionsAhead(kind, subscription, all) : undefined
    }
    const unsent = this.#unsent(kind, subscription, all)
    if (subscription.inFlight.length > 0 && (unsent.length === 0 || !this.#mayPipeline(subscription))) return undefined
    const { ready, removed } = isDivisible(kind)
      ? this.#listenersOrRoutes(kind, subscription, unsent, all)
      : { ready: unsent.filter((each) => kind !== 'clusters' || !this.#waitsForMembers(each, all)), removed: [] }
    const resources = subscription.nextBatch(ready)
    // Envoy would wait for these until its timeout, and withhold the ACK of clusters meanwhile.
    const awaited = subscription.inFlight.length === 0 ? [...subscription.awaited] : []
    const missing = awaited.filter((name) => !all[kind].has(name) && !subscription.leaving.has(name))
    const isFirst = subscription.isWildcard && !subscription.isAnswered && subscription.known.size === 0
    const isEmpty = resources.length + removed.length + missing.length === 0
    if (isEmpty && !(isFirst && unsent.length === 0)) return undefined
    return this.#send(kind, subscription, resources, [...removed, ...missing])
  }

  /** Intentions do not wait for the ACK of the response before: on a slow link it queues behind Envoy's large requests. */
  #intentionsAhead(kind: ResourceKind, subscription: Subscription, all: EncodedResources): DeltaResponse | undefined {
    if (subscription.inFlight.length >= MAX_AHEAD || subscription.isBisecting) return undefined
    // A new listener may need the removal of the one whose address it takes.
    const urgent = this.#unsent(kind, subscription, all).filter(
      (each) => each.enforces && (kind === 'routes' || subscription.has(each.name)),
    )
    const ready = urgent.filter((each) => !this.#waitsForClusters(each, all))
    return ready.length === 0 ? undefined : this.#send(kind, subscription, ready, [])
  }

  #mayPipeline({ inFlight }: Subscription): boolean {
    const sinceMs = Math.min(inFlight[0]?.sentMs ?? 0, this.#intentionsHeldSinceMs ?? Infinity)
    return inFlight.length < MAX_IN_FLIGHT && !this.#isBefore(sinceMs + STALL_MS)
  }

  #listenersOrRoutes(
    kind: 'listeners' | 'routes',
    subscription: Subscription,
    unsent: readonly EncodedResource[],
    all: EncodedResources,
  ): { readonly ready: readonly EncodedResource[]; readonly removed: readonly string[] } {
    const { known, accepted } = subscription
    const ready = unsent.filter((each) => !this.#waitsForClusters(each, all))
    const closed = [...known.keys()].filter((name) => this.#fallbacks.isClosed(kind, subscription, name))
    const isGone = (name: string) => !all[kind].has(name) && !(name === PROBE && this.#fallbacks.isSearching)
    const gone = [...known.keys()].filter(isGone)
    if (ready.length === unsent.length) return { ready, removed: [...closed, ...gone] }
    if (kind === 'routes') return { ready, removed: [] }
    // A new listener may take over the address of one that goes, so both are in one response.
    return {
      ready: ready.filter(({ name, enforces }) => enforces || known.has(name)),
      removed: [...closed, ...gone.filter((name) => accepted.get(name)?.enforces ?? true)],
    }
  }

  #send(
    kind: ResourceKind,
    subscription: Subscription,
    resources: readonly EncodedResource[],
    removed: readonly string[],
    trial?: Trial,
  ): DeltaResponse {
    if (!trial) this.#expectChildren(kind, resources)
    const response = { kind, nonce: (++this.#sent).toString(16).padStart(8, '0'), resources, removed }
    subscription.send(response, this.#nowMs, trial)
    return response
  }

  /** Envoy waits for the children of what it gets, though it has had them before. */
  #expectChildren(kind: ResourceKind, resources: readonly EncodedResource[]): void {
    const childKind = CHILD_KIND[kind]
    const children = childKind && this.#subscriptions.get(childKind)
    for (const resource of resources) for (const name of resource.children) children?.expect(name)
  }

  /** The next step of the search for parts that Envoy rejects. */
  #probe(all: EncodedResources): DeltaResponse[] {
    const listeners = this.#subscriptions.get('listeners')
    if (!this.#fallbacks.isolates || !listeners || listeners.inFlight.length > 0) return []
    const trial = this.#fallbacks.nextTrial((probe) => !this.#waitsForClusters(probe, all))
    if (trial) return [this.#send('listeners', listeners, [trial.probe], [], trial)]
    // A search may have ended just now, and its result is unsent.
    return (['listeners', 'routes'] as const).flatMap((kind) => this.#changes(kind, all) ?? [])
  }

  #unsent(kind: ResourceKind, subscription: Subscription, all: EncodedResources): EncodedResource[] {
    const unsent: EncodedResource[] = []
    for (const name of subscription.isWildcard ? all[kind].keys() : subscription.names) {
      const resource = this.#offered(kind, subscription, name, all)
      if (!resource) continue
      if (subscription.known.get(name) !== resource.version) unsent.push(resource)
      else if (isDivisible(kind)) subscription.recognize(resource)
    }
    return unsent
  }

  /** The version of a resource that Envoy should be sent; undefined where it keeps what it has. */
  #offered(
    kind: ResourceKind,
    subscription: Subscription,
    name: string,
    all: EncodedResources,
  ): EncodedResource | undefined {
    const isPending = kind !== 'secrets' && this.#treatment.pending.has(name) && !all[kind].get(name)?.enforces
    if (isPending && subscription.has(name)) return undefined
    const isMissing = isPending || !all[kind].has(name)
    // A cluster that is still in use may be warming, and must not become active without its endpoints.
    const last = isMissing && (isPending || kind === 'endpoints') ? subscription.leaving.get(name) : undefined
    if (last && !subscription.isRejected(last)) return last
    if (last) subscription.leaving.delete(name)
    if (isPending && kind === 'endpoints') {
      const sinceMs = this.#pendingSinceMs.get(name) ?? this.#nowMs
      this.#pendingSinceMs.set(name, sinceMs)
      if (this.#isBefore(sinceMs + PENDING_MS)) return undefined
    }
    return this.#fallbacks.offered(kind, subscription, name)
  }

  /** Envoy activates an aggregate cluster at once: in place of a working cluster it would have no endpoints for a moment. */
  #waitsForMembers({ name, clusters: members }: EncodedResource, all: EncodedResources): boolean {
    if (members.length === 0 || !this.#subscriptions.get('clusters')?.has(name)) return false
    const waits = members.some((member) => this.#isWarming(member, all))
    this.#isHolding ||= waits
    return waits
  }

  #waitsForClusters({ clusters, enforces }: EncodedResource, all: EncodedResources): boolean {
    if (!clusters.some((name) => this.#isWarming(name, all))) return false
    if (enforces) {
      this.#intentionsHeldSinceMs ??= this.#nowMs
      if (!this.#isBefore(this.#intentionsHeldSinceMs + STALL_MS)) return false
      this.#holdsIntentions = true
    }
    this.#isHolding = true
    return true
  }

  /** Whether a cluster is unsent, or is sent and still worth waiting for. */
  #isWarming(name: string, all: EncodedResources): boolean {
    const clusters = this.#subscriptions.get('clusters')
    if (!clusters) return false
    const cluster = this.#offered('clusters', clusters, name, all)
    if (cluster && clusters.known.get(name) !== cluster.version) {
      const [oldest] = clusters.inFlight
      if (!clusters.has(name) || (oldest && this.#isBefore(oldest.sentMs + STALL_MS))) return true
    }
    const endpoints = this.#subscriptions.get('endpoints')?.inFlight ?? []
    const isFresh = [...clusters.inFlight, ...endpoints].some(
      ({ fresh, sentMs }) => fresh.has(name) && this.#isBefore(sentMs + WARMING_MS),
    )
    if (isFresh) return true
    return clusters.inFlight.some(
      ({ response, sentMs }) =>
        this.#nowMs < sentMs + STALL_MS &&
        response.resources.some((each) => each.name === name) &&
        this.#isBefore(sentMs + STALL_MS),
    )
  }
}
