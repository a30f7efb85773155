/**
 * Decides which changes must wait, and records that they do. Pure.
 *
 * Make before break: a listener, route configuration or aggregate cluster waits until the clusters that it references
 * are warm, and a resource is removed only after nothing references it any more. Envoy withholds the CDS ACK while any
 * cluster is warming, which can take minutes, so every wait has a timeout. The timeout is short for resources that
 * enforce intentions.
 *
 * Source: docs/protocol/xds.md §8.
 */

import { isAddressTable } from '../resources/outbound/table-chains.ts'
import { PODS_CLUSTER_PREFIX } from '../resources/outbound/transparent.ts'
import { isRetaining } from '../stability/chain-history.ts'
import type { ResourceOffers } from './resource-offers.ts'
import type { StepClock } from './step-clock.ts'
import { type InFlightResponse, type Subscription, TRAFFIC_KINDS } from './subscription.ts'
import type { Subscriptions } from './subscriptions.ts'
import type { EncodedResource, EncodedResources } from './types.ts'

/** How long intention updates, new pod IPs and further cluster changes wait for the CDS ACK. */
export const CDS_ACK_WAIT_MS = 250
/** How long other resources wait for a new cluster to warm. */
export const CLUSTER_WARMING_TIMEOUT_MS = 10_000
/** Maximum number of unACKed CDS responses. */
const MAX_CDS_IN_FLIGHT = 128
/**
 * The size above which a CDS or LDS response can be deferred. Other types never are: Envoy requests them while it warms
 * a resource, and would time out.
 */
export const LARGE_RESPONSE_BYTES = 64 * 1024

export class UpdateHolds {
  readonly #subscriptions: Subscriptions
  readonly #offers: ResourceOffers
  readonly #clock: StepClock
  /** Whether the last step held back a response that could not be sent yet. */
  isHolding = false
  holdsIntentions = false
  /** The size of the large responses that the last step has deferred. */
  deferredBytes = 0
  #resumingSinceMs: number | undefined
  #mayBeLarge = true
  #defersClusters = false
  #intentionsHeldSinceMs: number | undefined
  #tablesHeldSinceMs: number | undefined

  constructor(subscriptions: Subscriptions, offers: ResourceOffers, clock: StepClock) {
    this.#subscriptions = subscriptions
    this.#offers = offers
    this.#clock = clock
  }

  startStep(mayBeLarge: boolean): void {
    this.isHolding = false
    this.holdsIntentions = false
    this.#mayBeLarge = mayBeLarge
    this.#defersClusters = false
    this.deferredBytes = 0
  }

  /** Resets the timeout of intention updates, unless the step has held one. */
  endStep(): void {
    if (!this.holdsIntentions) this.#intentionsHeldSinceMs = undefined
  }

  /**
   * Whether unused resources may be removed now. The wait for the CDS ACK has a timeout, because the warming cluster
   * that blocks the ACK may be one of the clusters to remove.
   */
  mayRemove(): boolean {
    if (this.#subscriptions.isInFlight(['secrets', 'endpoints', ...TRAFFIC_KINDS])) return false
    const inFlight = this.#subscriptions.get('clusters')?.inFlight ?? []
    return (
      inFlight.length < MAX_CDS_IN_FLIGHT &&
      !inFlight.some(({ sentMs }) => this.#clock.isBefore(sentMs + CLUSTER_WARMING_TIMEOUT_MS))
    )
  }

  /**
   * Whether a reconnecting Envoy has yet to report its listeners and routes, which may still use a removed cluster.
   * Those requests follow the large ones for CDS and EDS.
   */
  isResuming(all: EncodedResources, waitMs = CLUSTER_WARMING_TIMEOUT_MS): boolean {
    if (!this.#subscriptions.get('clusters')?.initial.size) return false
    if (TRAFFIC_KINDS.every((kind) => all[kind].size === 0 || this.#subscriptions.has(kind))) return false
    this.#resumingSinceMs ??= this.#clock.nowMs
    return this.#clock.isBefore(this.#resumingSinceMs + waitMs)
  }

  mayPipeline({ inFlight }: Subscription): boolean {
    const sinceMs = Math.min(inFlight[0]?.sentMs ?? 0, this.#intentionsHeldSinceMs ?? Infinity)
    return inFlight.length < MAX_CDS_IN_FLIGHT && !this.#clock.isBefore(sinceMs + CDS_ACK_WAIT_MS)
  }

  /** Whether these resources are too large to be sent now. If so, records that. */
  defers({ isBisecting }: Subscription, resources: readonly EncodedResource[]): boolean {
    if (this.#mayBeLarge || isBisecting) return false
    const total = resources.reduce((sum, each) => sum + (each.enforces ? 0 : each.bytes.length), 0)
    if (total <= LARGE_RESPONSE_BYTES) return false
    this.deferredBytes += total
    this.isHolding = true
    return true
  }

  /** Like defers(). Resources then wait for the new versions of the clusters that they reference. */
  defersClusters(subscription: Subscription, clusters: readonly EncodedResource[]): boolean {
    this.#defersClusters = this.defers(subscription, clusters)
    return this.#defersClusters
  }

  /** Returns the ECDS resources that wait for clusters. */
  heldExtensionConfigs(subscription: Subscription, unsent: readonly EncodedResource[], all: EncodedResources) {
    // A listener has already waited for the clusters of its new resources, and is warming until they arrive.
    const held = unsent.filter(
      (each) => subscription.has(each.name) && this.waitsForClusters(each, all) && !this.#isOverdueTable(each, all),
    )
    if (!held.some(({ name }) => isAddressTable(name))) this.#tablesHeldSinceMs = undefined
    return held
  }

  /**
   * While a table waits, calls to all its new pods pass in plaintext, whereas a missing pod cluster closes only its own
   * calls. A table's other clusters carry passthrough connections, and get the full wait.
   */
  #isOverdueTable({ name, clusters }: EncodedResource, all: EncodedResources): boolean {
    if (!isAddressTable(name)) return false
    this.#tablesHeldSinceMs ??= this.#clock.nowMs
    if (this.#clock.isBefore(this.#tablesHeldSinceMs + CDS_ACK_WAIT_MS)) return false
    return clusters.every((each) => each.startsWith(PODS_CLUSTER_PREFIX) || !this.isWarming(each, all))
  }

  /**
   * Whether an aggregate cluster must wait for its members to warm. Envoy activates an aggregate cluster immediately,
   * so if the aggregate replaced a working cluster too early, there would briefly be no endpoints.
   */
  waitsForMembers({ name, clusters: members }: EncodedResource, all: EncodedResources): boolean {
    if (members.length === 0 || !this.#subscriptions.get('clusters')?.has(name)) return false
    const waits = members.some((member) => this.isWarming(member, all))
    this.isHolding ||= waits
    return waits
  }

  waitsForClusters({ clusters, extensionConfigs = [], enforces }: EncodedResource, all: EncodedResources): boolean {
    const isWarming = (name: string) => this.isWarming(name, all)
    const hasWarming = (config: string) => all.extensionConfigs.get(config)?.clusters.some(isWarming)
    if (!this.#mayBeWarming() || !(clusters.some(isWarming) || extensionConfigs.some(hasWarming))) return false
    if (enforces) {
      this.#intentionsHeldSinceMs ??= this.#clock.nowMs
      if (!this.#clock.isBefore(this.#intentionsHeldSinceMs + CDS_ACK_WAIT_MS)) return false
      this.holdsIntentions = true
    }
    this.isHolding = true
    return true
  }

  /** Whether a listener must follow its address tables. It may select a retained chain again, whose table is outdated. */
  waitsForTables({ name: listener, extensionConfigs = [], enforces }: EncodedResource, all: EncodedResources): boolean {
    if (enforces) return false
    const configs = this.#subscriptions.get('extensionConfigs')
    const waits = extensionConfigs.filter(isAddressTable).some((name) => {
      // A reconnecting Envoy reports its tables right after its listeners, unless it has none yet.
      if (!configs)
        return (
          isRetaining(this.#subscriptions.knownVersion('listeners', listener) ?? '') &&
          this.isResuming(all, CDS_ACK_WAIT_MS)
        )
      const table = configs.names.has(name) && this.#offers.offered('extensionConfigs', configs, name, all)
      return table && table.version !== configs.known.get(name)
    })
    this.isHolding ||= waits
    return waits
  }

  /** Whether any cluster can be warming. If not, a listener's thousands of references need no check. */
  #mayBeWarming(): boolean {
    const clusters = this.#subscriptions.get('clusters')
    return clusters !== undefined && (!clusters.isCurrent || this.#subscriptions.awaitsClusterAck)
  }

  /** Whether a cluster has not been sent yet, or was sent and is still within its warming timeout. */
  isWarming(name: string, all: EncodedResources): boolean {
    const clusters = this.#subscriptions.get('clusters')
    if (!clusters) return false
    const cluster = this.#offers.offered('clusters', clusters, name, all)
    if (cluster && clusters.known.get(name) !== cluster.version) {
      const [oldest] = clusters.inFlight
      if (!clusters.has(name) || this.#defersClusters) return true
      if (oldest && this.#clock.isBefore(oldest.sentMs + CDS_ACK_WAIT_MS)) return true
    }
    const isFresh = ({ fresh, sentMs }: InFlightResponse) =>
      fresh.get(name) && this.#clock.isBefore(sentMs + CLUSTER_WARMING_TIMEOUT_MS)
    if (clusters.inFlight.some(isFresh) || this.#subscriptions.get('endpoints')?.inFlight.some(isFresh)) return true
    return clusters.inFlight.some(
      ({ fresh, sentMs }) => fresh.has(name) && this.#clock.isBefore(sentMs + CDS_ACK_WAIT_MS),
    )
  }
}
