/**
 * How a sidecar tells its caller that a request has not reached the application, so that the caller sends it to another
 * instance. See docs/decisions/0051-retries.md.
 */
import { hash } from 'node:crypto'
import { REFUSED_HEADER, type SidecarConfig } from '#mesh'
import { httpConnectionManager } from '../http-manager.ts'
import type { Cluster, Listener, Route, RouteConfiguration } from '../kinds.ts'
import type { HttpConnectionManagerConfig } from '../listener-settings.ts'

const marking = (flag: string, value: string) => ({
  filter: { response_flag_filter: { flags: [flag] } },
  headers_to_add: [{ header: { key: REFUSED_HEADER, value } }],
})

/**
 * Marks Envoy's own response if it could not connect, or if an HTTP/2 server has refused the stream, as it does while it
 * shuts down. Envoy omits a header whose value is empty.
 */
export const UNSENT_REPLIES: HttpConnectionManagerConfig['local_reply_config'] = {
  mappers: [
    marking('UF', '%UPSTREAM_WIRE_BYTES_SENT%'),
    marking('UR', "%CEL(response.code_details.contains('remote_refused_stream_reset') ? 'stream' : '')%"),
  ],
}

/** The name of the internal listener that answers in place of an application that refuses connections. */
export const UNSENT_LISTENER = 'unsent_requests'

type Sidecar = Pick<SidecarConfig, 'TrustDomain' | 'IssuerPolicy' | 'Datacenter' | 'Node' | 'ProxyID'>

/**
 * Returns the name of that listener's marker. The listener answers over the same lane as the application, so only a name
 * that neither the application nor a client ever sees tells their responses apart. All servers must derive the same one.
 */
function unsentHeader({ TrustDomain, IssuerPolicy, Datacenter, Node, ProxyID }: Sidecar): string {
  const sidecar = [UNSENT_LISTENER, IssuerPolicy?.TrustDomains?.[0] ?? TrustDomain, Datacenter, Node, ProxyID]
  return `x-hanse-unsent-${hash('sha256', JSON.stringify(sidecar)).slice(0, 24)}`
}

/**
 * Builds that listener, if a cluster leads to it. Envoy notices a refusal behind one internal listener before it sends
 * the request, but not behind two. A lane that leads to a second one therefore has this listener as its next address.
 */
export function unsentListeners(sidecar: Sidecar, clusters: readonly Cluster[]): Listener[] {
  const fallbackOf = ({ load_assignment }: Cluster) =>
    load_assignment?.endpoints?.[0]?.lb_endpoints?.[0]?.endpoint?.additional_addresses?.[0]?.address
  if (!clusters.some((each) => fallbackOf(each)?.envoy_internal_address)) return []
  const refusal: Route = {
    match: { prefix: '/' },
    direct_response: { status: 503, body: { inline_string: 'the application refused the connection' } },
    response_headers_to_add: [{ header: { key: unsentHeader(sidecar), value: 'connection' } }],
  }
  const manager = httpConnectionManager('internal', {
    statPrefix: UNSENT_LISTENER,
    protocol: 'http2',
    routes: { name: UNSENT_LISTENER, virtual_hosts: [{ name: UNSENT_LISTENER, domains: ['*'], routes: [refusal] }] },
    more: {
      // A pooled connection would keep refusing after the application has returned.
      common_http_protocol_options: { max_requests_per_connection: 1, idle_timeout: '1s' },
      upgrade_configs: [{ upgrade_type: 'websocket' }],
    },
  })
  return [{ name: UNSENT_LISTENER, internal_listener: {}, filter_chains: [{ filters: [manager] }] }]
}

type VirtualHost = NonNullable<RouteConfiguration['virtual_hosts']>[number]

const ATTEMPTS = {
  header: { key: REFUSED_HEADER, value: '%UPSTREAM_REQUEST_ATTEMPT_COUNT%' },
  append_action: 'OVERWRITE_IF_EXISTS',
} as const

/** Turns that listener's marker into the one for callers. Envoy applies a route's changes before its host's. */
export function translatingUnsent(sidecar: Sidecar, host: VirtualHost): VirtualHost {
  const marker = unsentHeader(sidecar)
  const translation = { header: { key: REFUSED_HEADER, value: `%RESP(${marker})%` } }
  return {
    ...host,
    routes: (host.routes ?? []).map((route) =>
      route.route
        ? { ...route, response_headers_to_add: [...(route.response_headers_to_add ?? []), translation] }
        : route,
    ),
    response_headers_to_add: [...(host.response_headers_to_add ?? []), ATTEMPTS],
    response_headers_to_remove: [...(host.response_headers_to_remove ?? []), marker],
  }
}
