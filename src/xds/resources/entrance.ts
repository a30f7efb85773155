/**
 * xDS resources for an ingress or API gateway, which forwards requests from external clients to mesh services under the
 * gateway's identity.
 *
 * Source: docs/protocol/xds.md §4.
 */
import {
  type EntranceHost,
  type EntranceListener,
  type EntranceRuleset,
  type RulesetUpstream,
  seesRequests,
} from '#mesh'
import { upstreamClusters, upstreamEndpoints } from './clusters.ts'
import { entranceCertificates, entranceTls } from './entrance-tls.ts'
import { inboundManager, type MeshHttp } from './inbound-http.ts'
import type { Filter, Listener, ProxyResources, RouteConfiguration } from './kinds.ts'
import { upstreamFilter } from './outbound.ts'
import { headerChanges, routesOf } from './routes.ts'
import { secretsOf } from './tls.ts'
import { addressOf } from './values.ts'

/** Returns all resources of an ingress or API gateway. */
export function entranceResources(ruleset: EntranceRuleset): ProxyResources {
  const upstreams = new Map(ruleset.Upstreams.map((upstream) => [upstream.ID, upstream]))
  return {
    secrets: [...secretsOf({ [ruleset.Service]: ruleset.Leaf }, ruleset.Roots), ...entranceCertificates(ruleset)],
    clusters: upstreamClusters(ruleset),
    endpoints: upstreamEndpoints(ruleset),
    listeners: ruleset.Listeners.flatMap((listener) => {
      const filter = filterOf(listener, upstreams, ruleset.HTTP)
      return filter ? [entranceListener(ruleset, listener, filter)] : []
    }),
    routes: ruleset.Listeners.filter(({ Protocol }) => seesRequests(Protocol)).map((listener) =>
      routesAt(listener, upstreams),
    ),
  }
}

function entranceListener(ruleset: EntranceRuleset, listener: EntranceListener, filter: Filter): Listener {
  const tls = listener.TLS.Enabled ? { transport_socket: entranceTls(ruleset, listener) } : {}
  return {
    name: listener.Name,
    address: addressOf(listener),
    filter_chains: [{ filters: [filter], ...tls }],
    traffic_direction: 'OUTBOUND',
  }
}

type Upstreams = ReadonlyMap<string, RulesetUpstream>

function filterOf(
  { Port, Protocol, Hosts }: EntranceListener,
  upstreams: Upstreams,
  mesh: MeshHttp,
): Filter | undefined {
  if (seesRequests(Protocol)) {
    const handling = { statPrefix: `ingress_upstream_${Port}`, protocol: Protocol, routes: String(Port) }
    return inboundManager({ ...handling, mesh, access: undefined, forwardsCaller: false })
  }
  const upstream = upstreams.get(Hosts[0]?.Upstream ?? '')
  return upstream && upstreamFilter({ ...upstream, Protocol })
}

const routesAt = ({ Port, Hosts }: EntranceListener, upstreams: Upstreams): RouteConfiguration => ({
  name: String(Port),
  virtual_hosts: Hosts.map((host) => virtualHost(host, upstreams.get(host.Upstream))),
  validate_clusters: true,
})

const virtualHost = (host: EntranceHost, upstream: RulesetUpstream | undefined) => ({
  name: host.Name,
  domains: host.Domains,
  routes: upstream ? routesOf(upstream) : [],
  ...headerChanges(host),
})
