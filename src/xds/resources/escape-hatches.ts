/**
 * Escape-hatch overrides: user-supplied listeners and clusters (`envoy_*_json`) that replace the generated ones.
 *
 * Intentions still apply: a custom public listener gets the mesh's mTLS, and RBAC filters are inserted before the
 * user's filters. An override that cannot be parsed is dropped. The generated resource is then not used either, because
 * the override may have been more restrictive than the intentions.
 */
import { errorMessageOf, ObjectIdentityMemo } from '#base'
import {
  ANY_SNI,
  buildInboundSniRules,
  inboundPorts,
  isL7Protocol,
  type ProxyConfig,
  type PublicListener,
  primaryService,
  type ResolvedCluster,
  type ResolvedUpstream,
  type SidecarConfig,
} from '#mesh'
import { packAny } from '../messages.ts'
import { anyServiceSanMatchers, callerSanMatchers } from './authorization/caller-sans.ts'
import { networkRbacFilter } from './authorization/intentions.ts'
import { filterChainsDenyingNamedPorts } from './inbound/inbound.ts'
import { RESERVED_FILTER_NAMES, withIntentionsAndHttpSettings } from './inbound/inbound-http.ts'
import { selectsInboundPortBySni } from './inbound/inbound-selection.ts'
import { LOCAL_APP_CLUSTER } from './inbound/local-cluster.ts'
import {
  type Cluster,
  type Filter,
  type Listener,
  type LoadAssignment,
  type ProxyResources,
  RESOURCE_KINDS,
} from './kinds.ts'
import {
  type HttpConnectionManagerConfig,
  isHttpChain,
  mapFilterChains,
  mapTerminalFilters,
} from './listener-settings.ts'
import type { RenderContext } from './render-context.ts'
import { alpnProtocols, downstreamMtlsSocket, sendingHostSni, sendsHostSni } from './tls/tls.ts'
import { TLS_INSPECTOR } from './values.ts'

/** A proxy's resources, and the name of the public listener if an override has replaced it. */
export type OverriddenResources = ProxyResources & { readonly publicListener?: string | undefined }

/** The listeners or clusters of a proxy, in which overrides replace single resources. */
class Overridable<T extends Listener | Cluster> {
  readonly #kind: 'listeners' | 'clusters'
  readonly #all: Map<string, T>
  readonly #context: RenderContext

  constructor(kind: 'listeners' | 'clusters', generated: readonly T[], context: RenderContext) {
    this.#kind = kind
    this.#all = new Map(generated.map((each) => [each.name ?? '', each]))
    this.#context = context
  }

  get all(): readonly T[] {
    return [...this.#all.values()]
  }

  /** Replaces the named resource with its override, after passing the override through `change`. */
  replace(name: string, text: unknown, change = (own: T, _replaced: T | undefined) => own): T | undefined {
    if (!isOverride(text)) return undefined
    const replaced = this.#all.get(name)
    this.#all.delete(name)
    try {
      const own = change(this.#context.messages.read(RESOURCE_KINDS[this.#kind].message, text) as T, replaced)
      this.#all.set(own.name ?? name, own)
      return own
    } catch (error) {
      this.#context.onProblem({ kind: this.#kind, names: [name], reason: errorMessageOf(error) })
      return undefined
    }
  }
}

const isOverride = (text: unknown): text is string => typeof text === 'string' && text !== ''

/** Replaces a sidecar's public listener and its application's cluster with their overrides. */
export function withEscapeHatches(
  proxyConfig: ProxyConfig,
  resources: ProxyResources,
  context: RenderContext,
): OverriddenResources {
  if (proxyConfig.Kind !== 'connect-proxy' || !context.group?.isPrimary) return resources
  const listeners = new Overridable('listeners', resources.listeners, context)
  const clusters = new Overridable('clusters', resources.clusters, context)
  const { Config } = proxyConfig
  const ownPublic = listeners.replace(
    primaryService(proxyConfig).Public.Name,
    Config['envoy_public_listener_json'],
    (own) => withIntentions(own, proxyConfig),
  )
  clusters.replace(LOCAL_APP_CLUSTER, Config['envoy_local_cluster_json'])
  return { ...resources, publicListener: ownPublic?.name, listeners: listeners.all, clusters: clusters.all }
}

/** Replaces the listeners of explicit upstreams with their overrides. */
export function withCustomUpstreamListeners(
  { Upstreams }: Pick<SidecarConfig, 'Upstreams'>,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  const listeners = new Overridable('listeners', resources.listeners, context)
  for (const { Listener, Config } of Upstreams) listeners.replace(Listener.Name, Config['envoy_listener_json'])
  return { ...resources, listeners: listeners.all }
}

const overridingByCluster = new ObjectIdentityMemo<ReadonlyMap<string, readonly ResolvedUpstream[]>>()

/** Returns the explicit upstreams with an override for a cluster. An empty name stands for an upstream without clusters. */
export const upstreamsOverriding = (
  explicit: readonly ResolvedUpstream[],
  cluster: string,
): readonly ResolvedUpstream[] =>
  explicit.length === 0
    ? explicit
    : (overridingByCluster.get([explicit], () => groupOverriding(explicit)).get(cluster) ?? [])

const groupOverriding = (explicit: readonly ResolvedUpstream[]) =>
  Map.groupBy(
    explicit.filter(({ Config }) => isOverride(Config['envoy_cluster_json'])),
    ({ ClusterOfNode }) => Object.values(ClusterOfNode)[0] ?? '',
  )

/** Replaces one cluster with its overrides. Without a cluster, it adds the overrides of upstreams that have none. */
export function withCustomUpstreamClusters(
  explicit: readonly ResolvedUpstream[],
  cluster: ResolvedCluster | undefined,
  resources: ProxyResources,
  context: RenderContext,
): ProxyResources {
  const { Name: name = '', Targets = [] } = cluster ?? {}
  const clusters = new Overridable('clusters', resources.clusters, context)
  const endpoints = new Map(resources.endpoints.map((each) => [each.cluster_name ?? '', each]))
  for (const { ClusterOfNode, Config, ID } of upstreamsOverriding(explicit, name)) {
    if (new Set(Object.values(ClusterOfNode)).size > 1 || Targets.length > 1) {
      const reason = `envoy_cluster_json has no effect: upstream "${ID}" routes to several clusters`
      context.onProblem({ kind: 'clusters', names: [name], reason })
      continue
    }
    const own = clusters.replace(name, Config['envoy_cluster_json'], withMeshTls)
    const known = endpoints.get(name)
    endpoints.delete(name)
    if (own?.type === 'EDS' && known) {
      const cluster_name = own.eds_cluster_config?.service_name || own.name || name
      endpoints.set(cluster_name, { ...known, cluster_name } satisfies LoadAssignment)
    }
  }
  return { ...resources, clusters: clusters.all, endpoints: [...endpoints.values()] }
}

/** Adds the mesh's mTLS to a custom upstream cluster, unless that cluster sets its own transport socket. */
function withMeshTls(own: Cluster, replaced: Cluster | undefined): Cluster {
  const tls = replaced?.transport_socket
  if (!tls) return own
  // Only the host names in the server's endpoints are SNIs.
  return { transport_socket: sendsHostSni(tls) ? sendingHostSni(tls, own.type === 'EDS') : tls, ...own }
}

/**
 * Adds mTLS and intentions to a custom public listener.
 *
 * @throws Error if intentions cannot be enforced on the listener
 */
function withIntentions(own: Listener, proxyConfig: SidecarConfig): Listener {
  const { TLS, TrustDomain } = proxyConfig
  const { Public, Service } = primaryService(proxyConfig)
  const reserved = RESERVED_FILTER_NAMES.find((name) => hasKey(own, name))
  if (reserved) throw new Error(`"${reserved}" is reserved for the filters that enforce intentions`)
  if (own.udp_listener_config || own.address?.socket_address?.protocol === 'UDP') {
    throw new Error('UDP listeners are not supported: the mesh and its intentions apply only to TCP')
  }
  const enforced = mapFilterChains(own, (chain) => {
    const hasL7Filter = isL7Protocol(Public.Protocol) && isHttpChain(chain)
    const callers = hasL7Filter ? anyServiceSanMatchers(TrustDomain) : callerSanMatchers(Public, TrustDomain)
    return {
      ...chain,
      transport_socket: downstreamMtlsSocket(Service, alpnProtocols(Public.Protocol), TLS.Incoming, callers),
      filters: [
        ...(selectsInboundPortBySni(proxyConfig) ? [otherSniFilter(proxyConfig)] : []),
        networkRbacFilter(Public, hasL7Filter),
        ...mapTerminalFilters(chain, (manager) => ({ ...manager, ...intentionOverrides(manager, Public) })).filters,
      ],
    }
  })
  // A custom listener does not serve named ports, so connections that select a named port are denied.
  if (!selectsInboundPortBySni(proxyConfig)) return enforced
  const closed = own.filter_chain_matcher ? [] : filterChainsDenyingNamedPorts(proxyConfig)
  return {
    ...enforced,
    filter_chains: [...(enforced.filter_chains ?? []), ...closed],
    listener_filters: [...(enforced.listener_filters ?? []), TLS_INSPECTOR],
  }
}

/**
 * Returns an RBAC filter that allows only the SNIs of the main port. A filter chain match is not enough, because
 * wildcard `server_names` cannot cover every other SNI.
 */
function otherSniFilter(proxyConfig: SidecarConfig): Filter {
  const main = inboundPorts(primaryService(proxyConfig)).flatMap((port) =>
    port.isMain ? [{ ...port, names: [] }] : [],
  )
  const permissions = buildInboundSniRules(proxyConfig, main).flatMap(({ pattern, port }) => {
    const named = { requested_server_name: { safe_regex: { regex: `(?i)${pattern}` } } }
    return pattern === ANY_SNI ? [] : [port ? named : { not_rule: named }]
  })
  return {
    name: 'envoy.filters.network.rbac',
    typed_config: packAny('envoy.extensions.filters.network.rbac.v3.RBAC', {
      stat_prefix: 'main_port',
      rules: { policies: { main_port: { permissions, principals: [{ any: true }] } } },
    }),
  }
}

/**
 * Inserts the intention filters before all other HTTP filters, including the separate filters of upgraded connections.
 */
function intentionOverrides(
  manager: HttpConnectionManagerConfig,
  listener: PublicListener,
): HttpConnectionManagerConfig {
  if (manager.rds || manager.scoped_routes) {
    throw new Error('routes must be inline in the listener: routes from RDS could disable intentions')
  }
  return withIntentionsAndHttpSettings(manager, listener)
}

function hasKey(value: unknown, key: string): boolean {
  if (typeof value !== 'object' || value === null) return false
  return Object.hasOwn(value, key) || Object.values(value).some((each) => hasKey(each, key))
}
