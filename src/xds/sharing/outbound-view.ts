/**
 * One proxy's view of the outbound resources that proxies share.
 *
 * Sharing cannot leak between tokens: a view finds resources only through the objects of its own proxy config, which
 * was authorized for its token, and those resources depend on nothing else. Decision 0030 has the design.
 */
import { ObjectIdentityMemo, WeakValueMap } from '#base'
import type { ListenerContext } from '../outbound-pipeline.ts'
import {
  type CallerConfig,
  outboundIdentityOf,
  outboundSettingsOf,
  type UpstreamSet,
  upstreamSetOf,
} from '../resources/sidecar-parts.ts'
import type { ListenerVersions } from '../stability/retained-chains.ts'
import { keyOf, type SharedHandover, type SharingDependencies } from './encoded-part.ts'
import { type ClusterTables, SharedClusters } from './shared-clusters.ts'
import { type ListenerTables, SharedListeners } from './shared-listeners.ts'

/** The renderers of one server, by their settings. */
interface Renderers {
  readonly clusters: WeakValueMap<SharedClusters>
  readonly listeners: WeakValueMap<SharedListeners>
}

const servers = new ObjectIdentityMemo<Renderers>()

/** The shared resources of one proxy config. */
export interface OutboundTables {
  readonly clusters: ClusterTables
  readonly listeners: ListenerTables
}

/** Returns everything that the shared parts leave to each proxy. */
export const handoversOf = ({ clusters, listeners }: OutboundTables): readonly SharedHandover[] => [
  ...clusters.handovers,
  ...listeners.handovers,
]

/** Finds the shared resources for a proxy's settings and upstreams. It stays valid while only clusters change. */
export class OutboundView {
  readonly #set: UpstreamSet
  readonly #clusters: SharedClusters
  readonly #listeners: SharedListeners

  constructor(config: CallerConfig, { telemetry, ...context }: ListenerContext, dependencies: SharingDependencies) {
    this.#set = upstreamSetOf(config)
    const { clusters, listeners } = servers.get([dependencies.encoder], () => ({
      clusters: new WeakValueMap(),
      listeners: new WeakValueMap(),
    }))
    const [settings, Service] = [outboundSettingsOf(config), outboundIdentityOf(config)]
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
    { Clusters }: Pick<CallerConfig, 'Clusters'>,
    before: ListenerTables | undefined,
    envoy: { readonly listenerVersions: ListenerVersions },
  ): OutboundTables {
    const clusters = this.#clusters.tablesOf(this.#set, Clusters)
    const source = this.#listeners.of(this.#set, clusters.forListeners)
    const listeners = before?.source === source ? before : this.#listeners.tablesOf(source, envoy.listenerVersions)
    return { clusters, listeners }
  }
}
