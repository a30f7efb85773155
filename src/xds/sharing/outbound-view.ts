/**
 * One proxy's view of the outbound resources that proxies share.
 *
 * Sharing cannot leak between tokens: a view finds resources only through the objects of its own proxy config, which
 * was authorized for its token, and those resources depend on nothing else. Decision 0030 has the design.
 */

import { ObjectIdentityMemo, WeakValueMap } from '#base'
import { EMPTY_TABLE, type ResourceTable } from '../delta/resource-table.ts'
import type { ListenerContext } from '../outbound-pipeline.ts'
import {
  type CallerConfig,
  OWN_IDENTITY,
  outboundIdentityOf,
  outboundSettingsOf,
  type UpstreamSet,
  upstreamSetOf,
} from '../resources/sidecar-parts.ts'
import type { ListenerVersions } from '../stability/retained-chains.ts'
import { keyOf, type SharedHandover, type SharingDependencies } from './encoded-part.ts'
import { NamedClusters, PLACEHOLDER_IDENTITY } from './named-clusters.ts'
import { type ClusterTables, SharedClusters } from './shared-clusters.ts'
import { type ListenerTables, SharedListeners } from './shared-listeners.ts'

/** The renderers of one server, by their settings. */
interface Renderers {
  readonly clusters: WeakValueMap<SharedClusters>
  readonly named: WeakValueMap<NamedClusters>
  readonly listeners: WeakValueMap<SharedListeners>
}

const servers = new ObjectIdentityMemo<Renderers>()

/** The shared resources of one proxy config. */
export interface OutboundTables {
  readonly clusters: ClusterTables
  readonly listeners: ListenerTables
  readonly addresses: ResourceTable
}

/** Returns everything that the shared parts leave to each proxy. */
export const handoversOf = ({ clusters, listeners }: OutboundTables): readonly SharedHandover[] => [
  ...clusters.handovers,
  ...listeners.handovers,
]

/** Finds the shared resources for a proxy's settings and upstreams. It stays valid while only clusters and address tables change. */
export class OutboundView {
  readonly #set: UpstreamSet
  readonly #clusters: SharedClusters
  readonly #named: NamedClusters | undefined
  readonly #listeners: SharedListeners

  constructor(config: CallerConfig, { telemetry, ...context }: ListenerContext, dependencies: SharingDependencies) {
    this.#set = upstreamSetOf(config, context)
    const { clusters, named, listeners } = servers.get([dependencies.encoder], () => ({
      clusters: new WeakValueMap(),
      named: new WeakValueMap(),
      listeners: new WeakValueMap(),
    }))
    const [settings, identity] = [outboundSettingsOf(config), outboundIdentityOf(config)]
    const isNamed = identity !== OWN_IDENTITY
    const Service = isNamed ? PLACEHOLDER_IDENTITY : OWN_IDENTITY
    this.#named = isNamed
      ? named.get(identity, () => new NamedClusters(identity, dependencies.encoder.messages))
      : undefined
    const common = keyOf([settings, context])
    this.#clusters = clusters.get(
      common + Service,
      () => new SharedClusters({ ...settings, Service }, context, dependencies),
    )
    this.#listeners = listeners.get(
      common + keyOf(telemetry),
      () => new SharedListeners(settings, { ...context, telemetry }, dependencies),
    )
  }

  /** @param before - the proxy's last listeners, unless Envoy has since revealed other filter chains */
  tablesOf(
    config: CallerConfig,
    before: ListenerTables | undefined,
    envoy: { readonly listenerVersions: ListenerVersions },
  ): OutboundTables {
    const shared = this.#clusters.tablesOf(this.#set, config.Clusters)
    // Handovers need no name: an aggregate cluster has no TLS, and a cluster that failed to encode is never sent.
    const clusters = this.#named ? { ...shared, clusters: this.#named.tableOf(shared.clusters) } : shared
    const source = this.#listeners.of(this.#set, clusters.forListeners)
    const listeners = before?.source === source ? before : this.#listeners.tablesOf(source, envoy.listenerVersions)
    const addresses =
      config.Kind === 'connect-proxy' ? this.#listeners.addressesOf(this.#set, config.Transparent) : EMPTY_TABLE
    return { clusters, listeners, addresses }
  }
}
