/**
 * TLS from a gateway to an application (BackendTLSPolicy), inside the mTLS connection to the application's sidecar.
 *
 * An Envoy cluster supports only one layer of TLS, so the traffic passes through Envoy twice. A cluster with the
 * application's TLS connects to a listener on an abstract Unix socket, which forwards the bytes to the upstream's
 * ordinary clusters. Envoy's internal listeners are not used, because they need an extension in the bootstrap
 * configuration, which running gateways do not have.
 */
import { hash } from 'node:crypto'
import type { GatewayBackendTls } from '#codec'
import { backendTlsClusterName, type IngressConfig, type ResolvedUpstream, type RouteTableTarget } from '#mesh'
import { certificateSecretName } from '../../supplied-certificates.ts'
import { buildCluster, upstreamTlsSocket } from '../cluster.ts'
import { tcpProxyFilter, weightedTcpDestination } from '../http-manager.ts'
import type { Cluster, ProxyResources, TransportSocket } from '../kinds.ts'
import { serviceImportTcpRetries } from '../outbound/cluster-set.ts'
import { IGNORING_MARKS } from '../outbound/ignored-marks.ts'
import { buildEnvoyAddress } from '../values.ts'
import { exactSans, SYSTEM_ROOTS, sdsSecret } from './tls.ts'

const digest = (...parts: readonly unknown[]): string => hash('sha256', JSON.stringify(parts)).slice(0, 32)

/** A backend or mirror of a gateway route, and whether the route is a GRPCRoute. */
export type GatewayBackendTarget = RouteTableTarget & { readonly IsGrpc: boolean }

/** Returns the clusters and listeners that originate TLS to a gateway's backends. Backends without `TLS` need none. */
export function backendTlsResources(
  { Node, ProxyID, ClientCertificate = '' }: IngressConfig,
  targets: readonly GatewayBackendTarget[],
  upstreams: ReadonlyMap<string, ResolvedUpstream>,
): Pick<ProxyResources, 'clusters' | 'listeners'> {
  // The socket name depends on the proxy ID, because gateways in the same network namespace share abstract socket
  // names.
  const socketOf = ({ ID }: ResolvedUpstream) =>
    buildEnvoyAddress({ Address: '', Port: 0, SocketPath: `@hanse-backend-tls-${digest(Node, ProxyID, ID)}` })
  const clusters = new Map<string, Cluster>()
  const called = new Set<ResolvedUpstream>()
  for (const { Upstream, TLS, IsGrpc } of targets) {
    const upstream = upstreams.get(Upstream)
    if (!TLS || !upstream?.Splits.length) continue
    const name = backendTlsClusterName(upstream, TLS, IsGrpc)
    const cluster = buildCluster('backendTls', {
      name,
      endpoints: [{ address: socketOf(upstream) }],
      circuit_breakers: {},
      transport_socket: applicationTls(TLS, ClientCertificate),
      protocol: IsGrpc ? 'grpc' : 'http',
      http: IGNORING_MARKS,
    })
    called.add(upstream)
    clusters.set(name, cluster)
  }
  const listeners = [...called].map((upstream) => ({
    name: `backend_tls:${upstream.ID}`,
    address: socketOf(upstream),
    stat_prefix: 'backend_tls',
    enable_reuse_port: false,
    filter_chains: [
      {
        filters: [
          tcpProxyFilter('backendTls', 'backend_tls', {
            ...weightedTcpDestination(upstream.Splits),
            ...serviceImportTcpRetries([upstream]),
          }),
        ],
      },
    ],
  }))
  return { clusters: [...clusters.values()], listeners }
}

function applicationTls(tls: GatewayBackendTls, clientCertificate: string): TransportSocket {
  const { Hostname, CACertificates, DNSNames, URIs } = tls
  const listed = [...exactSans('DNS', DNSNames ?? []), ...exactSans('URI', URIs ?? [])]
  const certificate = sdsSecret(certificateSecretName(clientCertificate))
  return upstreamTlsSocket({
    common_tls_context: {
      tls_params: { tls_maximum_protocol_version: 'TLSv1_3' },
      ...(clientCertificate === '' ? {} : { tls_certificate_sds_secret_configs: [certificate] }),
      validation_context: {
        ...(CACertificates === '' ? SYSTEM_ROOTS : { trusted_ca: { inline_string: CACertificates } }),
        match_typed_subject_alt_names: listed.length > 0 ? listed : exactSans('DNS', [Hostname]),
      },
    },
    sni: Hostname,
  })
}
