/**
 * Building blocks for Envoy extensions: changes to individual resources, and the clusters that extensions need.
 */
import { NS_PER_MS, withoutBrackets } from '#base'
import type { ExtensionGrpcService, ExtensionTarget } from '#codec'
import {
  type ListenerDirection,
  type ProxyExtension,
  peerOfUpstream,
  type ResolvedCluster,
  type ResolvedUpstream,
} from '#mesh'
import type { Message } from '../messages.ts'
import { buildCluster } from '../resources/cluster.ts'
import { GATEWAY_BUFFERS } from '../resources/flow-control.ts'
import type { BaseResourceKind, Cluster, Filter, HttpFilter, Listener, ProxyResources } from '../resources/kinds.ts'
import {
  type HttpConnectionManagerConfig,
  isHttpChain,
  mapFilterChains,
  mapTerminalFilters,
} from '../resources/listener-settings.ts'
import { buildEnvoyAddress, msToProtoDuration } from '../resources/values.ts'

/** The information about a proxy that is needed to apply its Envoy extensions. */
export interface ExtensionContext {
  readonly extensions: readonly ProxyExtension[]
  /** All upstreams of the proxy. */
  readonly upstreams: readonly ResolvedUpstream[]
  readonly clusters: readonly ResolvedCluster[]
  /** The names of the proxy's inbound listeners. */
  readonly listeners: ReadonlySet<string>
  /** The names of the proxy's inbound resources other than listeners. */
  readonly inbound: ReadonlySet<string>
  /**
   * The proxy's listeners that are among the resources; unset for all, as in a gateway's own part. Only the part with an
   * extension's target listeners fails closed for it and reports its failure.
   */
  readonly part?: ListenerDirection | 'none'
  /** The inbound protocol. */
  readonly protocol: string
  /** How to treat an upstream's AWS Lambda extension. Gateways report it as unsupported. */
  readonly lambda: 'apply' | 'skip' | 'report'
  /**
   * Suffix for the names of clusters that extensions add. It prevents name collisions when one sidecar serves several
   * services.
   */
  readonly clusterSuffix?: string
  /**
   * Whether an extension's inbound network filter is added to L7 filter chains as well as L4 chains. Without this, a
   * port that declares an L7 protocol would bypass the extension.
   */
  readonly filtersL7Connections?: boolean
}

/** A resource with its direction and upstream. */
export type ResourceWithDirection = {
  readonly [K in BaseResourceKind]: {
    readonly kind: K
    readonly resource: ProxyResources[K][number]
    readonly direction: ListenerDirection
    /** The upstream that the resource belongs to; undefined if the resource is not specific to one upstream. */
    readonly upstream: string | undefined
  }
}[BaseResourceKind]

/** One extension of one proxy. */
export interface Extension {
  /**
   * Returns the modified resource, or the same object if nothing changes.
   *
   * @throws Error if the change cannot be applied
   */
  change<P extends ResourceWithDirection>(placed: P): P['resource']
  readonly clusters?: readonly Cluster[]
}

const TIMEOUT_MS = 1_000

export const nanosToMillis = (ns: number | bigint): number => Number(ns) / NS_PER_MS

/** Creates an extension that modifies the inbound listeners, unless `listenerType` is `outbound`. */
export function createListenerExtension(listenerType: string, change: (listener: Listener) => Listener): Extension {
  const direction = listenerType === 'outbound' ? 'outbound' : 'inbound'
  return {
    change: (placed) =>
      placed.kind === 'listeners' && placed.direction === direction ? change(placed.resource) : placed.resource,
  }
}

/** Changes a listener's HTTP filters. An L4 listener is returned unchanged, as the same object. */
export function updateHttpFilters(
  listener: Listener,
  change: (filters: readonly HttpFilter[], manager: HttpConnectionManagerConfig) => readonly HttpFilter[],
): Listener {
  if (!listener.filter_chains?.some(isHttpChain) && !isHttpChain(listener.default_filter_chain)) return listener
  let needsBody = false
  const changed = mapFilterChains(listener, (chain) =>
    mapTerminalFilters(chain, (manager) => {
      const http_filters = change(manager.http_filters ?? [], manager)
      const waits = http_filters.some(mayWaitForBody)
      needsBody ||= waits
      // The application cannot ask for a body while a filter holds the request back, so Envoy must ask for it.
      const asksItself = manager.proxy_100_continue && waits
      return { ...manager, http_filters, ...(asksItself && { proxy_100_continue: false }) }
    }),
  )
  // In Envoy 1.36, a filter gets no more of an HTTP/1.1 body than the listener's buffer holds.
  const { per_connection_buffer_limit_bytes: limit, ...withDefaultBuffer } = changed
  return needsBody && limit === GATEWAY_BUFFERS.per_connection_buffer_limit_bytes ? withDefaultBuffer : changed
}

/** Every later extension asks again, for each filter chain. */
const mentionsBody = new WeakMap<HttpFilter, boolean>()

function mayWaitForBody(filter: HttpFilter): boolean {
  const { name, typed_config: config } = filter
  if (name === 'envoy.filters.http.lua')
    return mentionsBody.getOrInsertComputed(filter, () => JSON.stringify(config).includes('body'))
  if (name === 'envoy.filters.http.ext_authz') return config?.['with_request_body'] !== undefined
  return name === 'envoy.filters.http.wasm' || name === 'envoy.filters.http.aws_lambda'
}

/** Adds an HTTP filter before the router of each of the listener's L7 filter chains. */
export const withHttpFilter = (listener: Listener, added: HttpFilter): Listener =>
  updateHttpFilters(listener, (filters) => insertBeforeTerminalFilter(filters, added))

/** Inserts a filter before the terminal filter (the router or TCP proxy). */
export const insertBeforeTerminalFilter = <F>(filters: readonly F[], added: F): readonly F[] => [
  ...filters.slice(0, -1),
  added,
  ...filters.slice(-1),
]

/** Adds a network filter to the listener's L4 filter chains, or to all of its filter chains. */
export const withNetworkFilter = (listener: Listener, added: Filter, includesL7 = false): Listener =>
  mapFilterChains(listener, (chain) =>
    !includesL7 && isHttpChain(chain)
      ? chain
      : { ...chain, filters: insertBeforeTerminalFilter(chain.filters ?? [], added) },
  )

/**
 * The service that an extension calls: the service's cluster name, and any cluster that must be added to reach the
 * service.
 */
export interface ExtensionTargetCluster {
  readonly cluster: string
  readonly timeout: string
  readonly clusters: readonly Cluster[]
}

/**
 * Resolves the service that an extension calls to a cluster. The service is either a local address or one of the
 * proxy's upstreams. An upstream is reached through the same cluster that the application uses.
 *
 * @param local - the cluster name to use for a local address
 * @throws Error if the service is not an upstream of the proxy
 */
export function resolveTargetCluster(
  { Service, URI, Timeout }: ExtensionTarget,
  { upstreams, clusterSuffix = '' }: ExtensionContext,
  { local, protocol }: { readonly local: string; readonly protocol: 'http' | 'grpc' },
): ExtensionTargetCluster {
  const timeoutMs = nanosToMillis(Timeout) || TIMEOUT_MS
  const timeout = msToProtoDuration(timeoutMs)
  if (Service?.Name) {
    const upstream = upstreams.find((each) => each.Name === Service.Name && peerOfUpstream(each) === '')
    const [cluster] = Object.values(upstream?.ClusterOfNode ?? {})
    if (!cluster) throw new Error(`"${Service.Name}" is not an upstream of this proxy`)
    return { cluster, timeout, clusters: [] }
  }
  const { hostname, port, protocol: scheme } = new URL(URI.includes('://') ? URI : `http://${URI}`)
  const Address = hostname === 'localhost' ? '127.0.0.1' : withoutBrackets(hostname)
  // Restore the scheme's default port, which the `URL` class omits.
  const address = buildEnvoyAddress({ Address, Port: Number(port || (scheme === 'https:' ? 443 : 80)) })
  const name = local + clusterSuffix
  const cluster = buildCluster('auxiliary', { name, endpoints: [{ address }], connectTimeoutMs: timeoutMs, protocol })
  return { cluster: name, timeout, clusters: [cluster] }
}

/** Builds Envoy's GrpcService message for a target. */
export const buildGrpcServiceConfig = (
  { Authority, InitialMetadata }: ExtensionGrpcService,
  { cluster, timeout }: ExtensionTargetCluster,
): Message<'envoy.config.core.v3.GrpcService'> => ({
  envoy_grpc: { cluster_name: cluster, ...(Authority === '' ? {} : { authority: Authority }) },
  timeout,
  ...(InitialMetadata?.length
    ? { initial_metadata: InitialMetadata.map(({ Key, Value }) => ({ key: Key, value: Value })) }
    : {}),
})
