/**
 * The route configurations (RDS) of an ingress or API gateway: one per port, and one per hostname that an SNI selects.
 */
import type { JwtProvider } from '#codec'
import {
  effectiveJwtRequirements,
  type IngressListenerConfig,
  type IngressVirtualHost,
  type ResolvedUpstream,
  resolveHeaderModifiers,
  resolveTableRoute,
  resolveUpstreamRoutes,
} from '#mesh'
import type { Route, RouteConfiguration } from '../kinds.ts'
import { renderHostHeaders, renderRoute } from '../routes/routes.ts'
import { isCheckedRoute, withChecks } from './ingress-access.ts'
import { protectedPathFields } from './ingress-paths.ts'

type Upstreams = ReadonlyMap<string, ResolvedUpstream>

/**
 * Returns the RDS name for a listener, or for one of its SNI hostnames.
 * @param server - the hostname of one of the listener's `Servers`
 */
export const ingressRouteConfigName = ({ Port }: IngressListenerConfig, server?: string): string =>
  server === undefined ? String(Port) : `${Port}/${server}`

/** Returns the names that a listener's route configurations can have. */
export const ingressRouteConfigNames = (listener: IngressListenerConfig): readonly string[] => [
  ingressRouteConfigName(listener),
  ...(listener.Servers ?? []).map(({ Hostname }) => ingressRouteConfigName(listener, Hostname)),
]

/** Responds with 421, so that an HTTP/2 client that reused a connection for a different host opens a new connection. */
const MISDIRECTED: Route = { match: { prefix: '/' }, direct_response: { status: 421 } }

/** Returns the route configurations of an L7 listener. */
export function ingressRoutes(
  listener: IngressListenerConfig,
  upstreams: Upstreams,
  providers: readonly JwtProvider[] = [],
): RouteConfiguration[] {
  const { Port, TLS, Servers = [] } = listener
  const table = { Port, IsTls: TLS.Enabled, Untimed: false, upstreams }
  // Cache rendered routes, because many virtual hosts can share a route.
  const rendered = new Map<object, readonly Route[]>()
  const hostRoutes = (host: IngressVirtualHost): readonly Route[] =>
    (host.Routes ?? [host]).flatMap((route) => {
      if (!('Backends' in route)) {
        const upstream = upstreams.get(route.Upstream)
        return (upstream ? resolveUpstreamRoutes(upstream) : []).flatMap((each, at) => {
          const tokens = effectiveJwtRequirements(host.JWT, upstream?.RouteJWTs?.[at])
          return withChecks(renderRoute(each), { tokens, auth: undefined }, providers, upstreams)
        })
      }
      if (!rendered.has(route)) rendered.set(route, renderRoute(resolveTableRoute(route, table)))
      const checks = { tokens: effectiveJwtRequirements(host.JWT, route.JWT), auth: route.ExternalAuth }
      return withChecks(rendered.get(route) ?? [], checks, providers, upstreams)
    })
  const configuration = (hosts: readonly IngressVirtualHost[], server?: string): RouteConfiguration => {
    const ignoresPorts = !hosts.some(dependsOnPort)
    const taken = new Set(hosts.flatMap(({ Domains }) => Domains))
    return {
      name: ingressRouteConfigName(listener, server),
      virtual_hosts: hosts.map((host) => {
        const routes = host.IsMisdirected ? [MISDIRECTED] : hostRoutes(host)
        return {
          name: host.Name,
          domains: ignoresPorts ? host.Domains : withPorts(host.Domains, Port, taken),
          routes,
          ...protectedPathFields(
            routes.filter(isCheckedRoute),
            routes.filter((each) => each.route && !isCheckedRoute(each)),
          ),
          ...renderHostHeaders(resolveHeaderModifiers(host)),
        }
      }),
      validate_clusters: true,
      // Ignore the Host header's port, because clients may reach the listener through a different port, such as a
      // NodePort.
      ...(ignoresPorts ? { ignore_port_in_host_matching: true } : {}),
    }
  }
  const served = Servers.filter((server) => !server.IsL4 && server.TLS.Certificates.length > 0)
  return [configuration(listener.Hosts), ...served.map(({ Hosts, Hostname }) => configuration(Hosts, Hostname))]
}

const PORT = /:[\d*]*$/

/**
 * Whether a virtual host lists a domain only as `host:port`. Such a domain never matches if
 * `ignore_port_in_host_matching` is set.
 */
function dependsOnPort({ Domains }: IngressVirtualHost): boolean {
  const all = new Set(Domains)
  return Domains.some((domain) => PORT.test(domain) && !all.has(domain.replace(PORT, '')))
}

/**
 * Adds `host:<port>` and `host:*` for each domain. A wildcard domain gets only `host:<port>`, because Envoy allows only
 * one wildcard per domain.
 */
function withPorts(domains: readonly string[], port: number, taken: ReadonlySet<string>): readonly string[] {
  const added = domains
    .filter((name) => !PORT.test(name) && !name.endsWith('*'))
    .flatMap((name) => [`${name}:${port}`, ...(name.startsWith('*') ? [] : [`${name}:*`])])
  return [...domains, ...added.filter((name) => !taken.has(name))]
}
