/**
 * Splits a sidecar's config into the inputs of the parts that are rendered separately. The outbound parts are shared
 * between proxies (sharing/), so their types omit everything that identifies a proxy. An ingress or API gateway shares
 * its upstream clusters in the same way. Pure.
 */

import { ObjectIdentityMemo } from '#base'
import {
  extensionAffectedDirections,
  type IngressConfig,
  listenerRulesOf,
  type ProxyExtension,
  type ResolvedCluster,
  type ResolvedTarget,
  type ResolvedUpstream,
  type SidecarConfig,
} from '#mesh'
import type { RenderContext } from './render-context.ts'

/** The keys of a proxy's opaque `Config` that outbound resources depend on. Other keys differ between pods. */
const OUTBOUND_CONFIG_KEY =
  /^(?:dual_stack|name_migration|max_request_headers_kb|envoy_reads_server_names|envoy_tcp_user_timeout_ms|envoy_gateway_remote_tcp_\w+)$/

/** The config of a proxy that has upstreams. */
export type CallerConfig = SidecarConfig | IngressConfig

/** The settings of all outbound resources. Compared by value. */
export interface OutboundSettings
  extends Pick<CallerConfig, 'Kind' | 'Datacenter' | 'TrustDomain' | 'TLS' | 'Roots' | 'IssuerPolicy' | 'Config'> {
  readonly extended: {
    readonly extensions: readonly ProxyExtension[]
    readonly protocol: string
    readonly clusterSuffix: string
  }
}

/** The settings of clusters. `Service` names the secret with the caller's certificate, and may be OWN_IDENTITY. */
export type ClusterSettings = OutboundSettings & Pick<SidecarConfig, 'Service'>

/** All upstreams of a proxy, without their endpoints. Compared by identity. */
export type UpstreamSet = Pick<SidecarConfig, 'Upstreams' | 'Collector' | 'Transparent'> & {
  /** Set for a gateway, whose other fields are empty. */
  readonly gateway?: Pick<IngressConfig, 'Upstreams' | 'Listeners'>
}

/** The inputs of the outbound listeners and their routes. */
export type OutboundConfig = OutboundSettings & UpstreamSet

/** The datacenters that a cluster routes to. */
export interface ClusterDestinations extends Pick<ResolvedCluster, 'Name'> {
  readonly Targets: readonly Pick<ResolvedTarget, 'Datacenter' | 'Gateway'>[]
}

/** How a proxy's upstreams use one cluster. */
export interface ClusterUse {
  /** The upstream whose settings apply: the first that routes to the cluster. It may be a route's backend. */
  readonly owner: ResolvedUpstream
  /** Whether a Gateway API route sends it requests, whatever the port's protocol is. */
  readonly isRouted: boolean
  /** The upstreams that route to the cluster, without the backends of routes. */
  readonly upstreams: readonly ResolvedUpstream[]
}

/** Stands for the caller's service in outbound resources, so that the callers of all services can share them. */
export const OWN_IDENTITY = '(self)'

/**
 * Returns the name under which clusters refer to a sidecar's certificate. An identity that can change must be named,
 * because Envoy renews its pooled connections only if the cluster changes.
 */
export function outboundIdentityOf(config: CallerConfig): string {
  if (config.Kind === 'connect-proxy') return config.Services[0].PortPolicies ? OWN_IDENTITY : config.Service
  // A gateway's listeners keep the service's name for the other certificate, because a new name would drain them.
  return config.HostLeaf ? `${config.Service}:outbound` : config.Service
}

/** The extensions that add no cluster, and that do not depend on the service's protocol. */
const SELF_CONTAINED_EXTENSIONS = ['builtin/lua', 'builtin/property-override']

/** Returns the settings of a proxy's outbound resources. */
export function outboundSettingsOf(config: CallerConfig): OutboundSettings {
  const { Kind, Datacenter, TrustDomain, TLS, Roots, IssuerPolicy } = config
  const { Extensions } = config.Kind === 'connect-proxy' ? config.Services[0] : config
  const extensions = Extensions.filter((each) => extensionAffectedDirections(each).includes('outbound'))
  const readsService = extensions.some(({ Name }) => !SELF_CONTAINED_EXTENSIONS.includes(Name))
  const listener = readsService && config.Kind === 'connect-proxy' ? config.Services[0].Public : undefined
  const extended = {
    extensions,
    protocol: listener?.Protocol ?? '',
    clusterSuffix: listener?.Shared ? `_${config.Service}` : '',
  }
  const Config = Object.fromEntries(Object.entries(config.Config).filter(([key]) => OUTBOUND_CONFIG_KEY.test(key)))
  return { Kind, Datacenter, TrustDomain, TLS, Roots, IssuerPolicy, Config, extended }
}

const NONE: readonly never[] = []
const NO_RULES = {
  MeshOnly: false,
  RoutesPorts: false,
  ClusterIPs: NONE,
  RefusedPorts: NONE,
  Pods: NONE,
  Destinations: NONE,
}

const sets = new ObjectIdentityMemo<UpstreamSet>()

/** Such a check closes or filters every TCP chain, and a table's chain also carries the requests to HTTP Destinations. */
const authorizesOutboundCalls = (extension: ProxyExtension): boolean =>
  extension.Required &&
  extension.Name === 'builtin/ext-authz' &&
  extensionAffectedDirections(extension).includes('outbound')

/** Returns a proxy's upstreams: the same object for all configs that have the same ones. */
export function upstreamSetOf(config: CallerConfig, { envoy }: Pick<RenderContext, 'envoy'>): UpstreamSet {
  if (config.Kind === 'connect-proxy') {
    const { Upstreams, Collector } = config
    const hasTables = envoy.addressTables && !config.Services[0].Extensions.some(authorizesOutboundCalls)
    const Transparent = hasTables ? listenerRulesOf(config.Transparent) : config.Transparent
    return sets.get([...Upstreams, Transparent, ...(Collector ? [Collector] : [])], () => ({
      Upstreams,
      Collector,
      Transparent,
    }))
  }
  const { Upstreams, Listeners } = config
  const Transparent = { ...NO_RULES, Port: 0, Upstreams: NONE }
  return sets.get([Upstreams, Listeners], () => ({
    Upstreams: NONE,
    Collector: null,
    Transparent,
    gateway: { Upstreams, Listeners },
  }))
}

/**
 * Removes everything that only the outbound parts read, so that their changes leave the result equal. The upstreams
 * stay if an extension might call one of them.
 */
export function inboundConfigOf(config: SidecarConfig): SidecarConfig {
  const mayCall = config.Services.some(({ Extensions }) =>
    Extensions.some(({ Name }) => !SELF_CONTAINED_EXTENSIONS.includes(Name)),
  )
  const { Port, Upstreams } = config.Transparent
  return {
    ...config,
    Clusters: NONE,
    Vacant: undefined,
    Transparent: { ...NO_RULES, Port, Upstreams: mayCall ? Upstreams : NONE },
    ...(!mayCall && { Upstreams: NONE, Collector: null }),
  }
}
