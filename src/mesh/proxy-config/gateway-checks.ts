/**
 * Lists the checks that a gateway's requests must pass.
 */
import type { JwtRequirement } from '#codec'
import type { RouteTableEntry } from '../gateway-api/route-table-types.ts'
import type { IngressListenerConfig } from './edge-gateway-types.ts'
import type { ResolvedUpstream } from './types.ts'

/** The JWT requirements and authorization services of some listeners. */
export interface GatewayChecks {
  readonly tokens: readonly JwtRequirement[]
  /** The routes with an authorization service. */
  readonly authorized: readonly RouteTableEntry[]
}

/** Collects the checks of listeners and of their routes. */
export function listGatewayChecks(
  listeners: readonly IngressListenerConfig[],
  upstreams: ReadonlyMap<string, ResolvedUpstream>,
): GatewayChecks {
  const hosts = listeners.flatMap((each) => [each, ...(each.Servers ?? [])]).flatMap(({ Hosts }) => Hosts)
  const routes = [...new Set(hosts.flatMap<RouteTableEntry | { Upstream: string }>((host) => host.Routes ?? [host]))]
  return {
    tokens: [
      ...hosts.flatMap(({ JWT }) => [...(JWT?.Override ?? []), ...(JWT?.Default ?? [])]),
      ...routes.flatMap(
        (route) => ('Backends' in route ? route.JWT : upstreams.get(route.Upstream)?.RouteJWTs?.flat()) ?? [],
      ),
    ],
    authorized: routes.flatMap((route) => ('Backends' in route && route.ExternalAuth ? route : [])),
  }
}
