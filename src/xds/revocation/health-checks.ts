/**
 * The health checks with which a server makes Envoy close a cluster's connections, with or without lanes.
 *
 * Only a failed active health check of the upstream cluster makes Envoy close connections immediately. So clusters are
 * health-checked against a loopback listener of the same Envoy. That listener's route table returns 503 for the
 * services or lanes whose connections must be closed. New connections still succeed while the check fails: all
 * endpoints are unhealthy, so the cluster is in panic mode and uses them all.
 */
import { hash } from 'node:crypto'
import type { Message } from '../messages.ts'
import { PLAINTEXT_SOCKET } from '../resources/cluster.ts'
import { httpConnectionManager } from '../resources/http-manager.ts'
import { servedInboundPorts } from '../resources/inbound/inbound-groups.ts'
import type { Cluster, HttpFilter, Listener, LoadAssignment, RouteConfiguration } from '../resources/kinds.ts'
import { buildEnvoyAddress, msToProtoDuration } from '../resources/values.ts'
import type { EnforcingConfig } from './enforcing-config.ts'

/**
 * The name of the loopback listener, and of its route table, whose failing health check makes Envoy close open
 * connections.
 */
export const CONNECTION_REVOCATION_LISTENER = 'open_connections'
/** The health check interval, which bounds how quickly connections close. */
const HEALTH_CHECK_INTERVAL_MS = 500
/** The port of the health check listener, unless the application already uses this port. */
const HEALTH_CHECK_PORT = 20_700
/**
 * The unhealthy threshold for health check timeouts, set so high that it is never reached. Only a 503 response may
 * close connections. A missing response, for example while Envoy starts or stops, must not close them.
 */
const UNREACHABLE_THRESHOLD = 1_000_000

/** Sends the health checks of all endpoints to the loopback listener. */
export const withCheckAddress = (
  config: EnforcingConfig,
  { endpoints = [], ...rest }: LoadAssignment,
): LoadAssignment => ({
  ...rest,
  endpoints: endpoints.map(({ lb_endpoints = [], ...locality }) => ({
    ...locality,
    lb_endpoints: lb_endpoints.map((each) => ({
      ...each,
      endpoint: { ...each.endpoint, health_check_config: { address: socketOf(config) } },
    })),
  })),
})

const socketOf = (proxyConfig: EnforcingConfig) =>
  buildEnvoyAddress({ Address: loopbackOf(proxyConfig), Port: freePortOf(proxyConfig) })

/**
 * A loopback address that no other Envoy on the host is likely to use. A Unix socket would be simpler, but Envoy
 * crashes in `/config_dump?include_eds` if a health check address is a Unix socket.
 */
function loopbackOf({ TrustDomain, IssuerPolicy, Datacenter, Node, ProxyID }: EnforcingConfig): string {
  // The clusters of open connections keep checking the first address.
  const domain = IssuerPolicy?.TrustDomains?.[0] ?? TrustDomain
  const [a = 0, b = 0, c = 0] = hash('sha256', JSON.stringify([domain, Datacenter, Node, ProxyID]), 'buffer')
  // The last byte avoids the network address, the broadcast address and 127.0.0.1.
  return `127.${a}.${b}.${2 + (c % 253)}`
}

function freePortOf(proxyConfig: EnforcingConfig): number {
  const ports = proxyConfig.Kind === 'connect-proxy' ? servedInboundPorts(proxyConfig) : []
  const taken = new Set(ports.map(({ port }) => port))
  let port = HEALTH_CHECK_PORT
  while (taken.has(port)) port++
  return port
}

/** Builds the loopback listener that responds to the health checks. */
export const healthCheckListener = (config: EnforcingConfig, filters: readonly HttpFilter[] = []): Listener => ({
  name: CONNECTION_REVOCATION_LISTENER,
  address: socketOf(config),
  filter_chains: [
    {
      filters: [
        httpConnectionManager('revocation', {
          statPrefix: CONNECTION_REVOCATION_LISTENER,
          protocol: 'http',
          routes: CONNECTION_REVOCATION_LISTENER,
          filters,
        }),
      ],
    },
  ],
})

/** The health check path of a service. */
const pathOf = (service: string) => `/${encodeURIComponent(service)}`
/** Selects a plaintext transport socket for health checks on a cluster that uses TLS. */
const PLAIN = { plain: true }

/** Builds the health check of a service or a lane. */
export const revocationHealthCheck = (subject: string): Message<'envoy.config.core.v3.HealthCheck'> => ({
  http_health_check: { path: pathOf(subject), host: CONNECTION_REVOCATION_LISTENER },
  interval: msToProtoDuration(HEALTH_CHECK_INTERVAL_MS),
  no_traffic_interval: msToProtoDuration(HEALTH_CHECK_INTERVAL_MS),
  timeout: msToProtoDuration(10 * HEALTH_CHECK_INTERVAL_MS),
  healthy_threshold: 1,
  unhealthy_threshold: UNREACHABLE_THRESHOLD,
})

/** Makes a cluster close its connections when the health check of `subject` fails. */
export const withRevocationCheck = (config: EnforcingConfig, cluster: Cluster, subject = ''): Cluster => ({
  ...cluster,
  ...(cluster.load_assignment && { load_assignment: withCheckAddress(config, cluster.load_assignment) }),
  close_connections_on_host_health_failure: true,
  // By default, Envoy keeps a removed endpoint for as long as the endpoint's health check passes. The health checks
  // added here normally always pass, so removed endpoints would never go away.
  ignore_health_on_host_removal: true,
  health_checks: [
    {
      ...revocationHealthCheck(subject),
      ...(cluster.transport_socket ? { transport_socket_match_criteria: PLAIN } : {}),
    },
  ],
  ...(cluster.transport_socket
    ? {
        transport_socket_matches: [
          {
            name: 'plain',
            match: PLAIN,
            transport_socket: PLAINTEXT_SOCKET,
          },
        ],
      }
    : {}),
})

/** Builds a route table in which the health checks of the `closing` services or lanes fail. */
export function healthCheckRoutes(name: string, closing: Iterable<string>, isUnfinished = false): RouteConfiguration {
  return {
    name: CONNECTION_REVOCATION_LISTENER,
    virtual_hosts: [
      {
        name,
        domains: ['*'],
        routes: [
          ...[...closing].map((service) => ({ match: { path: pathOf(service) }, direct_response: { status: 503 } })),
          { ...(isUnfinished ? { name: 'revoking' } : {}), match: { prefix: '/' }, direct_response: { status: 200 } },
        ],
      },
    ],
  }
}
