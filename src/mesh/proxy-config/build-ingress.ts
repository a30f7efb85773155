/**
 * Builds the proxy config of an ingress or API gateway, and the upstream queries for its backend services.
 */
import { HttpRoute, type MeshConfigEntry, type MsgpackValue, type Node } from '#codec'
import { readClientAddressSettings } from '../entries/client-address.ts'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { GatewaySizeEstimator, hostHeaderBytes } from '../entries/gateway-size.ts'
import { gatewayRateLimits } from '../entries/rate-limits.ts'
import { appliesToProxyKind } from '../extensions/parse-extension.ts'
import { mergeOpaqueConfigs, msgpackToJsonObject } from '../opaque-config.ts'
import { buildVirtualHostUpstream } from './api-gateway-chain.ts'
import {
  distinctClusters,
  meshTlsSettings,
  resolveAccessLogSettings,
  resolveEnvoyExtensions,
  unsupportedExtensions,
} from './build-sidecar.ts'
import type { UpstreamWithClusters } from './build-upstream.ts'
import type {
  IngressCertificate,
  IngressConfig,
  IngressListenerConfig,
  IngressVirtualHost,
} from './edge-gateway-types.ts'
import { GATEWAY_TOO_LARGE, selectOversized } from './gateway-budget.ts'
import { inboundHttpSettings } from './inbound-http.ts'
import type { ProxyLeafCertificate, ResolvedUpstream } from './types.ts'
import type { UpstreamContext, UpstreamQuery } from './upstreams.ts'

/**
 * The listeners and upstream queries that result from resolving a gateway's config entries for one gateway instance.
 */
export interface IngressPlan {
  readonly listeners: readonly IngressListenerConfig[]
  readonly certificates: readonly IngressCertificate[]
  readonly clientCertificate?: string
  /** The `Meta` of the config entry or record that defines the listeners. */
  readonly meta?: Readonly<Record<string, string>> | null | undefined
  readonly queries: readonly UpstreamQuery[]
  /** Estimates the size of an L7 host by the ID of its upstream. Absent if the plan has applied the size limit itself. */
  readonly hostBytes?: (upstream: string, estimator: GatewaySizeEstimator) => number
  /** Derives additional upstreams from those that were built for `queries`. With `hostBytes`, only the `served` IDs. */
  readonly compose?: (built: readonly ResolvedUpstream[], served?: ReadonlySet<string>) => readonly ResolvedUpstream[]
  readonly unsupported: readonly string[]
}

/** Inputs to the proxy config of an ingress or API gateway. */
export interface IngressConfigInputs extends UpstreamContext {
  readonly kind: IngressConfig['Kind']
  readonly node: Node
  readonly plan: IngressPlan
  /** The upstreams built for the plan's queries, except for missing backends. */
  readonly upstreams: readonly UpstreamWithClusters[]
  readonly leaf: ProxyLeafCertificate
  readonly hostLeaf?: ProxyLeafCertificate | undefined
  readonly roots: readonly string[]
  readonly mesh: MeshConfigEntry | undefined
}

/** The upstream of the hosts that exceed the size limit. No service can have this name. */
const OVERSIZED_UPSTREAM = '?oversized'
const MAX_NAMED_HOSTS = 5

/** Composes a plan's upstreams. A host beyond the size limit responds with 500, so that no other host gets its requests. */
function withinSizeLimit({ listeners, hostBytes, compose }: IngressPlan, built: readonly ResolvedUpstream[]) {
  const chains = new Map(built.map(({ ID, Chain }) => [ID, Chain]))
  const estimator = new GatewaySizeEstimator((service) => chains.get(service))
  const hosts = hostBytes ? listeners.flatMap(({ Protocol, Hosts }) => (Protocol === 'tcp' ? [] : Hosts)) : []
  const oversized = selectOversized(
    hosts,
    (host) => (hostBytes?.(host.Upstream, estimator) ?? 0) + hostHeaderBytes(host),
  )
  const served = new Set(hosts.filter((host) => !oversized.has(host)).map(({ Upstream }) => Upstream))
  const upstreams = [...built, ...(compose?.(built, served) ?? [])]
  if (oversized.size === 0) return { listeners, upstreams, unsupported: [] }
  const withoutBackends = HttpRoute.fromJson({ Rules: [{}] }, '', { unknownKeys: 'refuse' }).Rules ?? []
  const failing = ({ Name, Domains }: IngressVirtualHost): IngressVirtualHost => ({
    Name,
    Domains,
    Upstream: OVERSIZED_UPSTREAM,
    RequestHeaders: null,
    ResponseHeaders: null,
  })
  const names = [...new Set([...oversized].map(({ Domains }) => JSON.stringify(Domains[0])))].slice(0, MAX_NAMED_HOSTS)
  return {
    listeners: listeners.map((listener) => ({
      ...listener,
      Hosts: listener.Hosts.map((host) => (oversized.has(host) ? failing(host) : host)),
    })),
    upstreams: [...upstreams, buildVirtualHostUpstream(OVERSIZED_UPSTREAM, withoutBackends, [])],
    unsupported: [`${oversized.size} hosts respond with 500, such as ${names.join(', ')}: ${GATEWAY_TOO_LARGE}`],
  }
}

/** Builds the frozen proxy config of an ingress or API gateway. */
export function buildIngressConfig(inputs: IngressConfigInputs): IngressConfig {
  const { kind, proxy, node, datacenter, trustDomain, defaults, plan, leaf } = inputs
  const own = inputs.upstreams.map(({ upstream }) => upstream)
  const limited = withinSizeLimit(plan, own)
  const hasExtensions = kind === 'api-gateway'
  const { settings: ClientAddress, problems } = readClientAddressSettings(plan.meta)
  const RateLimits = gatewayRateLimits(defaults.RateLimits)
  return deepFreeze({
    Kind: kind,
    ProxyID: proxy.ID,
    Node: node.Node,
    Service: proxy.Service,
    Datacenter: datacenter,
    TrustDomain: trustDomain,
    Leaf: leaf,
    ...(inputs.hostLeaf && { HostLeaf: inputs.hostLeaf }),
    ...meshTlsSettings(inputs),
    HTTP: inboundHttpSettings(inputs.mesh),
    ClientAddress,
    ...(RateLimits.length > 0 && { RateLimits }),
    AccessLogs: resolveAccessLogSettings(inputs),
    Extensions: hasExtensions ? resolveEnvoyExtensions(inputs, (each) => appliesToProxyKind(each, kind)) : [],
    Config: msgpackToJsonObject(mergeOpaqueConfigs(defaults.ProxyConfig, proxy.Proxy.Config)),
    Unsupported: [
      ...plan.unsupported,
      ...limited.unsupported,
      ...problems,
      ...(hasExtensions ? [] : unsupportedExtensions(kind, defaults)),
    ],
    Listeners: limited.listeners,
    Certificates: plan.certificates,
    ...(plan.clientCertificate ? { ClientCertificate: plan.clientCertificate } : {}),
    Upstreams: limited.upstreams,
    Clusters: distinctClusters({ upstreams: inputs.upstreams }),
  })
}

/**
 * Returns the upstream query for a gateway's backend service.
 *
 * @param id - the upstream ID; one service may be a backend of several listeners
 */
export function backendUpstreamQuery(
  { proxy, datacenter, trustDomain, defaults }: UpstreamContext,
  service: string,
  id: string,
  config: Readonly<Record<string, MsgpackValue>> = {},
): UpstreamQuery {
  return {
    id,
    port: '',
    name: service,
    datacenter,
    chain: {
      service,
      datacenter,
      trustDomain,
      overrideMeshGatewayMode: proxy.Proxy.MeshGateway.Mode || defaults.MeshGateway.Mode,
    },
    listener: { Name: id, Address: '', Port: 0, SocketPath: '', SocketMode: '' },
    config,
  }
}

/** Returns the virtual host domains for a listener: each host with and without the port. */
export function virtualHostDomains(hosts: readonly string[], port: number): readonly string[] {
  const all = hosts.map((host) => host.toLowerCase())
  const withPort = all.filter((host) => !/:\d+$/.test(host)).map((host) => `${host}:${port}`)
  return [...new Set([...all, ...withPort])]
}

/** Keeps only the first occurrence of each domain. Envoy rejects all virtual hosts if a domain is duplicated. */
export function withoutDuplicateDomains(hosts: readonly IngressVirtualHost[]): readonly IngressVirtualHost[] {
  const seen = new Set<string>()
  return hosts.flatMap((host) => {
    const Domains = host.Domains.filter((domain) => !seen.has(domain))
    for (const domain of Domains) seen.add(domain)
    return Domains.length === 0 ? [] : [{ ...host, Domains }]
  })
}
