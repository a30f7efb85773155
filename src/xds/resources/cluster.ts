/**
 * Builds every Envoy cluster that Hanse generates, and tags it with its kind of hop for hop-clusters.ts.
 *
 * The order of the fields must not change: it is part of a resource's bytes and version.
 */
import { isL7Protocol } from '#mesh'
import { type Message, packAny } from '../messages.ts'
import { HOPS, type Hop, hopTag } from './hops.ts'
import type { Cluster, LoadAssignment, TransportSocket } from './kinds.ts'
import { msToProtoDuration, speaksHttp2 } from './values.ts'

/** The key and type of a cluster's HTTP protocol options. */
export const HTTP_OPTIONS = 'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'
const TLS_CONTEXT = 'envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext'
type Endpoint = Message<'envoy.config.endpoint.v3.Endpoint'>

/** The fields that callers set directly. The builder adds the hop's thresholds to `circuit_breakers`, in place. */
export type ClusterFields = Omit<
  Cluster,
  'connect_timeout' | 'upstream_connection_options' | 'typed_extension_protocol_options'
>

export interface ClusterOptions extends ClusterFields {
  readonly name: string
  /** How Envoy finds the endpoints. Defaults to a static cluster if `endpoints` is set. */
  readonly discovery?: ClusterFields
  readonly endpoints?: readonly Endpoint[]
  /** The configured timeout. If it is 0 or unset, the hop's timeout applies. */
  readonly connectTimeoutMs?: number
  /** Defaults to `tcp`. */
  readonly protocol?: string
  /** Whether Envoy may leave a silent endpoint early, because another one can take its calls. */
  readonly isReplaceable?: boolean
  readonly http?: Message<typeof HTTP_OPTIONS>
}

/** @param trailing - fields that are serialized after the protocol options */
export function buildCluster(hop: Hop, options: ClusterOptions, trailing: ClusterFields = {}): Cluster {
  const { name, discovery, endpoints, connectTimeoutMs, protocol = 'tcp', http, isReplaceable, ...fields } = options
  const { connectTimeoutMs: defaultMs = connectTimeoutMs, thresholds, upstreamHttp } = HOPS[hop]
  const timeoutMs = connectTimeoutMs || defaultMs
  const head: Cluster = {
    name,
    ...(discovery ?? (endpoints && { type: 'STATIC' })),
    ...(timeoutMs !== undefined && { connect_timeout: msToProtoDuration(timeoutMs) }),
    ...(endpoints && { load_assignment: inlineEndpoints(name, endpoints) }),
    ...fields,
  }
  const { circuit_breakers = head.circuit_breakers } = trailing
  const configured = circuit_breakers?.thresholds?.[0]
  const httpOptions = {
    ...(isL7Protocol(protocol) && upstreamHttp),
    ...(speaksHttp2(protocol) && { explicit_http_config: { http2_protocol_options: {} } }),
    ...http,
  }
  return {
    ...head,
    ...hopTag(hop, protocol, isReplaceable),
    ...(Object.keys(httpOptions).length > 0 && {
      typed_extension_protocol_options: { [HTTP_OPTIONS]: packAny(HTTP_OPTIONS, httpOptions) },
    }),
    ...trailing,
    // The configured thresholds are serialized first, and take precedence.
    ...(thresholds && { circuit_breakers: { thresholds: [{ ...configured, ...thresholds, ...configured }] } }),
  }
}

/** Returns a cluster's HTTP protocol options, if it has any. */
export const httpOptionsOf = (cluster: Cluster) =>
  cluster.typed_extension_protocol_options?.[HTTP_OPTIONS] as Message<typeof HTTP_OPTIONS> | undefined

/** Makes an HTTP/1.1 cluster forward each request in the HTTP version in which Envoy received it. */
export function withClientHttpVersion(cluster: Cluster): Cluster {
  const own = httpOptionsOf(cluster)
  const { explicit_http_config: _, ...others } = own ?? {}
  const use_downstream_protocol_config = { http_protocol_options: {}, http2_protocol_options: {} }
  const options = packAny(HTTP_OPTIONS, { ...others, use_downstream_protocol_config })
  return { ...cluster, typed_extension_protocol_options: { [HTTP_OPTIONS]: options } }
}

/** Adds protocol options to a cluster. One without any keeps Envoy's default, HTTP/1.1. */
export function withHttpOptions(cluster: Cluster, more: Message<typeof HTTP_OPTIONS>): Cluster {
  const own = httpOptionsOf(cluster)
  const options = packAny(HTTP_OPTIONS, {
    ...(own ?? { explicit_http_config: { http_protocol_options: {} } }),
    ...more,
  })
  return { ...cluster, typed_extension_protocol_options: { [HTTP_OPTIONS]: options } }
}

/** Builds the load assignment of a cluster whose endpoints have no health information. */
export const inlineEndpoints = (cluster_name: string, endpoints: readonly Endpoint[]): LoadAssignment => ({
  cluster_name,
  endpoints: [{ lb_endpoints: endpoints.map((endpoint) => ({ endpoint })) }],
})

/** A health check that only opens a connection, and whose first result counts. The caller adds the intervals. */
export const TCP_CONNECT_CHECK = {
  tcp_health_check: {},
  reuse_connection: false,
  timeout: '1s',
  healthy_threshold: 1,
  unhealthy_threshold: 1,
} as const

export const upstreamTlsSocket = (context: Message<typeof TLS_CONTEXT>): TransportSocket => ({
  name: 'tls',
  typed_config: packAny(TLS_CONTEXT, context),
})

/** The transport socket without TLS. */
export const PLAINTEXT_SOCKET: TransportSocket = {
  name: 'envoy.transport_sockets.raw_buffer',
  typed_config: packAny('envoy.extensions.transport_sockets.raw_buffer.v3.RawBuffer', {}),
}

/** Wraps a socket, so that a connection's shared filter state reaches an internal listener. */
export const internalUpstreamSocket = (
  transport_socket = PLAINTEXT_SOCKET,
  clusterMetadata?: string,
): TransportSocket => ({
  name: 'envoy.transport_sockets.internal_upstream',
  typed_config: packAny('envoy.extensions.transport_sockets.internal_upstream.v3.InternalUpstreamTransport', {
    ...(clusterMetadata && { passthrough_metadata: [{ kind: { cluster: {} }, name: clusterMetadata }] }),
    transport_socket,
  }),
})
