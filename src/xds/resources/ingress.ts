/**
 * xDS resources for an ingress or API gateway, which forwards requests from external clients to mesh services under the
 * gateway's identity.
 *
 * Source: docs/protocol/xds.md §4.
 */
import {
  type IngressConfig,
  type IngressHost,
  type IngressListenerConfig,
  isL7Protocol,
  type ResolvedUpstream,
} from '#mesh'
import { upstreamClusters, upstreamEndpoints } from './clusters.ts'
import { inboundConnectionManager, type MeshHttp } from './inbound-http.ts'
import { ingressSecrets, ingressTls } from './ingress-tls.ts'
import type { Filter, Listener, ProxyResources, RouteConfiguration } from './kinds.ts'
import { upstreamFilter } from './outbound.ts'
import { routesOf, toEnvoyHeaderFields } from './routes.ts'
import { secretsOf } from './tls.ts'
import { addressOf } from './values.ts'

/** Returns all resources of an ingress or API gateway. */
export function ingressResources(proxyConfig: IngressConfig): ProxyResources {
  const upstreams = new Map(proxyConfig.Upstreams.map((upstream) => [upstream.ID, upstream]))
  return {
    secrets: [
      ...secretsOf({ [proxyConfig.Service]: proxyConfig.Leaf }, proxyConfig.Roots),
      ...ingressSecrets(proxyConfig),
    ],
    clusters: upstreamClusters(proxyConfig),
    endpoints: upstreamEndpoints(proxyConfig),
    listeners: proxyConfig.Listeners.flatMap((listener) => {
      const filter = filterOf(listener, upstreams, proxyConfig.HTTP)
      return filter ? [ingressListener(proxyConfig, listener, filter)] : []
    }),
    routes: proxyConfig.Listeners.filter(({ Protocol }) => isL7Protocol(Protocol)).map((listener) =>
      routesAt(listener, upstreams),
    ),
  }
}

function ingressListener(proxyConfig: IngressConfig, listener: IngressListenerConfig, filter: Filter): Listener {
  const tls = listener.TLS.Enabled ? { transport_socket: ingressTls(proxyConfig, listener) } : {}
  return {
    name: listener.Name,
    address: addressOf(listener),
    filter_chains: [{ filters: [filter], ...tls }],
    traffic_direction: 'OUTBOUND',
  }
}

type Upstreams = ReadonlyMap<string, ResolvedUpstream>

function filterOf(
  { Port, Protocol, Hosts }: IngressListenerConfig,
  upstreams: Upstreams,
  mesh: MeshHttp,
): Filter | undefined {
  if (isL7Protocol(Protocol)) {
    const handling = { statPrefix: `ingress_upstream_${Port}`, protocol: Protocol, routes: String(Port) }
    return inboundConnectionManager({ ...handling, mesh, access: undefined, forwardsCaller: false })
  }
  const upstream = upstreams.get(Hosts[0]?.Upstream ?? '')
  return upstream && upstreamFilter({ ...upstream, Protocol })
}

const routesAt = ({ Port, Hosts }: IngressListenerConfig, upstreams: Upstreams): RouteConfiguration => ({
  name: String(Port),
  virtual_hosts: Hosts.map((host) => virtualHost(host, upstreams.get(host.Upstream))),
  validate_clusters: true,
})

const virtualHost = (host: IngressHost, upstream: ResolvedUpstream | undefined) => ({
  name: host.Name,
  domains: host.Domains,
  routes: upstream ? routesOf(upstream) : [],
  ...toEnvoyHeaderFields(host),
})
