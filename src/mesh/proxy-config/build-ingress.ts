/**
 * Builds the proxy config of an ingress or API gateway, and the upstream queries for its backend services.
 */
import type { MeshConfigEntry, MsgpackValue, Node } from '#codec'
import { readClientAddressSettings } from '../entries/client-address.ts'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { gatewayRateLimits } from '../entries/rate-limits.ts'
import { appliesToProxyKind } from '../extensions/parse-extension.ts'
import { mergeOpaqueConfigs, msgpackToJsonObject } from '../opaque-config.ts'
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
  /** Derives additional upstreams from the upstreams that were built for `queries`. */
  readonly compose?: (built: readonly ResolvedUpstream[]) => readonly ResolvedUpstream[]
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

/** Builds the frozen proxy config of an ingress or API gateway. */
export function buildIngressConfig(inputs: IngressConfigInputs): IngressConfig {
  const { kind, proxy, node, datacenter, trustDomain, defaults, plan, leaf } = inputs
  const own = inputs.upstreams.map(({ upstream }) => upstream)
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
    Unsupported: [...plan.unsupported, ...problems, ...(hasExtensions ? [] : unsupportedExtensions(kind, defaults))],
    Listeners: plan.listeners,
    Certificates: plan.certificates,
    ...(plan.clientCertificate ? { ClientCertificate: plan.clientCertificate } : {}),
    Upstreams: [...own, ...(plan.compose?.(own) ?? [])],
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
