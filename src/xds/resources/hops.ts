/**
 * The kinds of hop that Envoy forwards traffic over, and the connection settings of each. The builders in cluster.ts and
 * http-manager.ts tag each resource with its hop, and hop-settings.ts applies the hop's `client` and `server`.
 *
 * Changing `client`, `tcpProxy` or `manager` changes listeners, which makes Envoy drain their connections.
 * docs/reference/connection-settings.md is generated from this table.
 */
import { HOUR_MS } from '#base'
import { CLIENT_ADDRESS_HEADER, IDENTITY_LOOKALIKES } from '#codec'
import type { Message } from '../messages.ts'
import { RETRY_BUDGET, type Thresholds } from './outbound/upstream-limits.ts'

/** TCP keepalive, in seconds. */
export interface TcpKeepalive {
  readonly keepalive_time: number
  readonly keepalive_interval: number
  readonly keepalive_probes: number
}

/** How Envoy detects a peer that has gone silent, and what it accepts from a live one. A timeout of 0 is disabled. */
export interface PeerSettings {
  /** Absent for a peer on the same host. */
  readonly keepalive?: TcpKeepalive
  /** For an HTTP connection without requests. Only its two ends decide when a proxied TCP connection is idle. */
  readonly idleTimeoutMs: number
  readonly headers: { readonly kilobytes: number; readonly count: number }
}

/** The settings of a hop's listener. */
export interface ClientSettings extends PeerSettings {
  readonly streamIdleTimeoutMs: number
  readonly headersTimeoutMs: number
  readonly http2Streams: number
  /** Replace Envoy's windows. */
  readonly http2Windows?: Partial<typeof HTTP2_WINDOWS>
  /** Replaces `http2Windows` in an Envoy with `retryListeners`. */
  readonly streamWindow?: keyof typeof STREAM_WINDOWS
  /** Periodic HTTP/2 PINGs. */
  readonly ping?: { readonly intervalMs: number; readonly timeoutMs: number }
}

/** The settings of a hop's cluster. */
export interface ServerSettings extends PeerSettings {
  /** Replaces `keepalive` as the values of the keys that a user omits, once one of Consul's keys is set. */
  readonly keepaliveKeyDefaults?: TcpKeepalive
  /** Whether the kernel gives up early on unacknowledged data, during which it sends no keepalive probes. */
  readonly limitsRetransmission?: boolean
  /** Whether the server stops reading while the link behind it is full, which TCP_USER_TIMEOUT takes for its death. */
  readonly isRelay?: boolean
  /** Replaces `idleTimeoutMs` for HTTP/1.1, where a server closes an idle connection without notice. */
  readonly http1IdleTimeoutMs?: number
  /** HTTP/2 PINGs: periodic, or only with a request that follows `afterMs` of silence. */
  readonly ping?: { readonly afterMs: number; readonly timeoutMs: number; readonly isPeriodic: boolean }
  /** Whether the server is in another datacenter, and so needs a larger one of {@link STREAM_WINDOWS}. */
  readonly isFar?: boolean
}

/** One row of the table. */
export interface HopSettings {
  readonly client: ClientSettings
  readonly server: ServerSettings
  /** Whether a request with a safe method is retried if its connection closes before the response starts. */
  readonly retriesSafeRequests?: boolean
  /** Whether any request is retried that the next proxy refused without passing it to the application. */
  readonly retriesRefusals?: boolean
  /** Whether the listener tells its client which requests the application has refused. */
  readonly marksRefusals?: boolean
  /** The identity headers that the hop's clients may not send. Envoy itself replaces or removes the XFCC header. */
  readonly removedHeaders?: readonly string[]
  /** Whether revocation closes TCP connections through the cluster, which is impossible once it was replaced. */
  readonly isRevocable?: boolean
  /** Whether Consul's `envoy_gateway_remote_tcp_*` keys configure the cluster's keepalive. */
  readonly hasKeepaliveKeys?: boolean
  /** The cluster's connect timeout, unless one is configured. */
  readonly connectTimeoutMs?: number
  /** The cluster's circuit breaker thresholds, besides {@link NO_CIRCUIT_BREAKERS}. Configured ones take precedence. */
  readonly thresholds?: Thresholds
  /** The protocol options of an HTTP cluster. */
  readonly upstreamHttp?: Message<'envoy.extensions.upstreams.http.v3.HttpProtocolOptions'>
  readonly tcpProxy?: Message<'envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy'>
  readonly manager?: Message<'envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager'>
}

/** A limit that is never reached. Envoy cannot turn circuit breakers or the HTTP/2 stream limit off. */
export const UNLIMITED = 2 ** 31 - 1

/** The thresholds of every hop. Envoy's defaults are 1,024 connections or requests, and 3 concurrent retries. */
export const NO_CIRCUIT_BREAKERS: Thresholds = {
  max_connections: UNLIMITED,
  max_pending_requests: UNLIMITED,
  max_requests: UNLIMITED,
  max_retries: UNLIMITED,
}

/**
 * The flow-control windows towards servers and mesh clients.
 * By default, a stream that is not read takes up to 16 MiB of its connection's 24, so one or two block all others.
 * A stream's window equals Linux's default limit of a TCP send buffer, which bounds throughput without the mesh, and
 * gRPC's default limit of a message. A larger window for the connection would let slow readers exhaust Envoy's memory.
 */
export const HTTP2_WINDOWS = { initial_stream_window_size: 4 << 20, initial_connection_window_size: 64 << 20 }

/**
 * A stream's window. A stream carries at most one window in a
 * round trip, so only the hops that may cross a WAN have the largest. Gateways and proxies with a memory limit have less.
 */
export const STREAM_WINDOWS = { small: 512 << 10, near: 1 << 20, far: HTTP2_WINDOWS.initial_stream_window_size }

/**
 * How much sooner Envoy leaves a silent server if another endpoint can take the call. The kernel acknowledges packets
 * even while the server is starved of CPU, so these limits spare a slow server. Envoy's connect timeout does not,
 * because it includes the TLS handshake.
 */
export const REPLACEABLE = {
  /** TCP_SYNCNT, with which connecting fails after 3 s. */
  synRetries: 1,
  /** A mesh gateway's timeout has no handshake. All of its attempts must end before the caller's timeout does. */
  gatewayConnectTimeoutMs: 750,
  /** One HTTP/2 connection has all calls to an endpoint. */
  http2: {
    userTimeoutMs: 7_000,
    /** TCP_USER_TIMEOUT replaces the number of probes, so they must be frequent enough to tolerate a lost one. */
    keepalive: { keepalive_time: 2, keepalive_interval: 1, keepalive_probes: 5 },
    /** Since Linux 6.5, TCP_USER_TIMEOUT also replaces TCP_SYNCNT. */
    connectTimeoutMs: 4_000,
  },
}

/**
 * A PING waits behind its connection's data, of which mesh gateways and their sockets hold megabytes. Meanwhile only the
 * receiver's WINDOW_UPDATE frames restart the timer, and it sends one for half of a stream's window.
 */
export const QUEUED_PING_TIMEOUT_MS = 300_000

/**
 * The maximum age of an HTTP/2 connection through mesh gateways. Envoy cannot distinguish a silent path from an upload
 * in a queue, so both stop getting new requests after this time, and keep their streams.
 */
export const FAR_HTTP2_AGE_MS = 8_000

/**
 * The connect timeout towards the only mesh gateway, whose link may have a long queue. The caller's 5 s must also cover
 * a round trip for TLS, or a second attempt if the address is a load balancer's.
 */
export const ONLY_GATEWAY_CONNECT_TIMEOUT_MS = 2_500

/** Without an idle timeout, only this stops an unauthenticated client from holding a connection forever. */
export const TLS_HANDSHAKE_TIMEOUT_MS = 60_000

/** The range that Envoy allows as the limit of one HTTP/2 header. */
export const FIELD_KB = { default: 64, max: 256 }

/** The application decides what is too large. Go's HTTP server, which is the most generous, accepts 1 MiB. */
const LARGE_HEADERS = { kilobytes: 1_024, count: 10_000 }
/** The application's own keepalive probes end at its sidecar, so each hop across the network needs its own. */
const PROBED = {
  keepalive: { keepalive_time: 10, keepalive_interval: 3, keepalive_probes: 4 },
  limitsRetransmission: true,
}

const LOCAL_CLIENT: ClientSettings = {
  idleTimeoutMs: 0,
  streamIdleTimeoutMs: 0,
  headersTimeoutMs: 0,
  headers: LARGE_HEADERS,
  http2Streams: UNLIMITED,
  http2Windows: HTTP2_WINDOWS,
  streamWindow: 'near',
}
const MESH_CLIENT: ClientSettings = { ...LOCAL_CLIENT, keepalive: PROBED.keepalive, streamWindow: 'far' }
/**
 * Load balancers between datacenters may close a connection after 60 s without payload. The destination sends the
 * PINGs, because a caller's could pass a proxy that forwards TCP, and gRPC servers disconnect clients that ping often.
 * An unacknowledged PING suspends TCP keepalive, so its timeout has to detect a dead caller.
 */
const PINGED_CLIENT: ClientSettings = {
  ...MESH_CLIENT,
  ping: { intervalMs: 30_000, timeoutMs: QUEUED_PING_TIMEOUT_MS },
}
/** A client without a mesh certificate, which may be hostile, or on a mobile network. */
const PUBLIC_CLIENT: ClientSettings = {
  keepalive: { keepalive_time: 60, keepalive_interval: 15, keepalive_probes: 4 },
  idleTimeoutMs: HOUR_MS,
  streamIdleTimeoutMs: 300_000,
  headersTimeoutMs: 60_000,
  headers: { kilobytes: 60, count: 100 },
  http2Streams: 1_024,
}

const LOCAL_SERVER: ServerSettings = { idleTimeoutMs: HOUR_MS, headers: LARGE_HEADERS }
/** Envoy closes an idle connection before the application does: Gunicorn waits 2 s, Node.js and Apache 5 s. */
const APPLICATION: ServerSettings = { ...LOCAL_SERVER, http1IdleTimeoutMs: 1_500 }
const NETWORK_SERVER: ServerSettings = { ...LOCAL_SERVER, ...PROBED }
/**
 * TCP's probes end at the first mesh gateway, so only a PING tests the whole path. It is not periodic, because it
 * reaches the application behind a sidecar that forwards TCP, and gRPC servers disconnect clients that ping often.
 */
const PINGED_SERVER = { isFar: true, ping: { afterMs: 1_000, timeoutMs: QUEUED_PING_TIMEOUT_MS, isPeriodic: false } }

const LOCAL = { client: LOCAL_CLIENT, server: LOCAL_SERVER }
const OUTBOUND = { client: LOCAL_CLIENT, server: NETWORK_SERVER }
const GATEWAY = { client: MESH_CLIENT, server: NETWORK_SERVER }

/** As many attempts as in the built-in proxy. An instance may have just moved, or a resolved address be unreachable. */
const RETRIES = { max_connect_attempts: 4 }
const PROXIED = { tracing: { random_sampling: {} }, upgrade_configs: [{ upgrade_type: 'websocket' }] }
const HTTP1 = { explicit_http_config: { http_protocol_options: {} } }

/** A destination cannot recognize a gateway, so the sidecars of all other callers remove the client's address. */
const FROM_APPLICATION = { removedHeaders: [CLIENT_ADDRESS_HEADER] }
const FROM_OUTSIDE = { removedHeaders: [CLIENT_ADDRESS_HEADER, ...IDENTITY_LOOKALIKES] }

const TABLE = {
  /** From a sidecar's public listener to its application. */
  application: {
    client: PINGED_CLIENT,
    server: APPLICATION,
    retriesSafeRequests: true,
    marksRefusals: true,
    isRevocable: true,
    removedHeaders: IDENTITY_LOOKALIKES,
    manager: PROXIED,
  },
  /** From plaintext callers to an HTTP port. */
  plaintextCaller: {
    client: { ...LOCAL_CLIENT, keepalive: PROBED.keepalive },
    server: APPLICATION,
    retriesSafeRequests: true,
    ...FROM_OUTSIDE,
    // Also in an Envoy that Consul started: the timer would cut off a slow download.
    manager: { ...PROXIED, delayed_close_timeout: '0s' },
  },
  /** The last part of `application`, from the caller's IP. Conntrack would forget a silent, half-closed connection. */
  applicationAsCaller: {
    ...LOCAL,
    server: { ...APPLICATION, keepalive: { keepalive_time: 30, keepalive_interval: 10, keepalive_probes: 6 } },
  },
  /** From a client without mTLS to one path of the application. */
  exposedPath: {
    client: PUBLIC_CLIENT,
    server: APPLICATION,
    retriesSafeRequests: true,
    ...FROM_OUTSIDE,
    manager: PROXIED,
  },
  /** From the kubelet or Prometheus to the application. Like the kubelet, Envoy opens a connection for each request. */
  kubelet: {
    client: { ...PUBLIC_CLIENT, headersTimeoutMs: 10_000 },
    server: LOCAL_SERVER,
    upstreamHttp: { common_http_protocol_options: { max_requests_per_connection: 1 }, ...HTTP1 },
    manager: { ...PROXIED, upgrade_configs: [], request_headers_timeout: '10s' },
  },
  /** To a mesh service. A sidecar's listeners use this row for remote targets too, because targets come and go. */
  upstream: { ...OUTBOUND, ...FROM_APPLICATION, retriesRefusals: true, tcpProxy: RETRIES, manager: PROXIED },
  /** To a mesh service in another datacenter. */
  remoteUpstream: { ...OUTBOUND, server: { ...NETWORK_SERVER, ...PINGED_SERVER }, thresholds: RETRY_BUDGET },
  /** To one instance in another datacenter, through the internal listener of `toMeshGateway`. */
  remoteInstance: { ...LOCAL, server: { ...LOCAL_SERVER, ...PINGED_SERVER }, thresholds: RETRY_BUDGET },
  /** Like `remoteUpstream`, through a local mesh gateway. */
  relayedUpstream: {
    ...OUTBOUND,
    server: { ...NETWORK_SERVER, ...PINGED_SERVER, isRelay: true },
    thresholds: RETRY_BUDGET,
  },
  /** From a proxy's internal listener to a mesh gateway, for the connections of `remoteInstance`. */
  toMeshGateway: { ...OUTBOUND, tcpProxy: RETRIES },
  /** To the members of an aggregate cluster. Envoy counts retries against the cluster that the route references. */
  aggregate: { ...LOCAL, thresholds: RETRY_BUDGET },
  /** From a sidecar to the sidecar of the instance whose address the application dialed. */
  dialedDirectly: { ...OUTBOUND, connectTimeoutMs: 5_000, tcpProxy: RETRIES },
  /** From a sidecar to an original destination outside the mesh. */
  passthrough: { ...OUTBOUND, connectTimeoutMs: 5_000 },
  /** From a sidecar to the terminating gateway of an external destination. */
  externalDestination: {
    ...OUTBOUND,
    ...FROM_APPLICATION,
    thresholds: RETRY_BUDGET,
    tcpProxy: RETRIES,
    manager: PROXIED,
  },
  /** From a terminating gateway to a linked service, or from a proxy to AWS Lambda. */
  externalService: {
    client: { ...PINGED_CLIENT, streamWindow: 'small' },
    // A new connection may need a TLS handshake, so this stays just below the 60 s of most load balancers.
    server: { ...NETWORK_SERVER, http1IdleTimeoutMs: 50_000 },
    retriesSafeRequests: true,
    isRevocable: true,
    hasKeepaliveKeys: true,
    removedHeaders: IDENTITY_LOOKALIKES,
    connectTimeoutMs: 5_000,
    tcpProxy: RETRIES,
    manager: PROXIED,
  },
  /** From an external client into an ingress or API gateway. */
  ingress: {
    ...OUTBOUND,
    client: {
      ...PUBLIC_CLIENT,
      http2Windows: { initial_stream_window_size: HTTP2_WINDOWS.initial_stream_window_size },
      streamWindow: 'near',
    },
    retriesSafeRequests: true,
    retriesRefusals: true,
    removedHeaders: IDENTITY_LOOKALIKES,
    tcpProxy: RETRIES,
    manager: PROXIED,
  },
  /** TLS from a gateway to an application. The timeout covers both the mesh's and the application's handshake. */
  backendTls: { ...LOCAL, connectTimeoutMs: 10_000, thresholds: RETRY_BUDGET, tcpProxy: RETRIES },
  /** To a route's backend that has no sidecar. */
  plaintextBackend: { ...OUTBOUND, server: { ...APPLICATION, ...PROBED } },
  /** From a mesh gateway to a service or server in its datacenter. */
  gatewayToLocal: { ...GATEWAY, connectTimeoutMs: 5_000, tcpProxy: RETRIES },
  /** From a mesh gateway to another datacenter's gateways. */
  gatewayToRemote: {
    ...GATEWAY,
    // Short, because the next request on a dead idle connection would hang although other gateways are up.
    server: {
      ...NETWORK_SERVER,
      // At 1% loss, three probes in a row would get lost on one of 1,000 idle connections every ten minutes.
      keepalive: { keepalive_time: 3, keepalive_interval: 1, keepalive_probes: 5 },
      keepaliveKeyDefaults: { keepalive_time: 5, keepalive_interval: 1, keepalive_probes: 3 },
    },
    hasKeepaliveKeys: true,
    // Short, so that several gateways can be tried before the downstream sidecar times out.
    connectTimeoutMs: 1_000,
    tcpProxy: RETRIES,
  },
  /** To the xDS server. PINGs also detect a frozen server, and a dead one behind a load balancer. */
  xdsServer: {
    ...LOCAL,
    server: {
      ...LOCAL_SERVER,
      // Short, because a deny waits meanwhile. At 1% loss, five probes in a row get lost on one of 1,000 idle
      // connections in a week. The kernel answers them, so a busy server keeps its proxies.
      keepalive: { keepalive_time: 2, keepalive_interval: 1, keepalive_probes: 5 },
      limitsRetransmission: true,
      // gRPC servers disconnect clients that ping too often, and a busy server needs time to respond.
      ping: { afterMs: 16_000, timeoutMs: 10_000, isPeriodic: true },
    },
    connectTimeoutMs: 1_000,
  },
  /** Envoy's own calls to a JWKS endpoint, a trace collector or an extension's service. */
  auxiliary: { ...OUTBOUND, connectTimeoutMs: 5_000 },
  /** To Envoy's admin interface and to local metrics endpoints. */
  admin: {
    client: { ...PUBLIC_CLIENT, keepalive: undefined },
    server: APPLICATION,
    connectTimeoutMs: 5_000,
    upstreamHttp: HTTP1,
    manager: { codec_type: 'HTTP1' },
  },
  /** The health checks that Envoy sends to itself to close denied connections. They use HTTP/1.1, and need no windows. */
  revocation: { ...LOCAL, client: { ...LOCAL_CLIENT, http2Windows: {}, streamWindow: undefined }, manager: PROXIED },
  /** Resources that connect to nothing outside this Envoy. */
  internal: LOCAL,
} satisfies Record<string, HopSettings>

export type Hop = keyof typeof TABLE
export const HOPS: Readonly<Record<Hop, HopSettings>> = TABLE

/** The key under which a builder records a resource's hop. A symbol survives object spreads, and is never encoded. */
export const HOP_TAG = Symbol('hop')

/** A cluster or a terminal filter's configuration, which has a tag until its hop's settings are applied. */
export type Tagged<T> = T & { readonly [HOP_TAG]?: HopTag }

/** What a builder records about a resource. */
export interface HopTag {
  readonly hop: Hop
  readonly protocol: string
  /** Whether another endpoint or target can take the calls of any one endpoint. */
  readonly isReplaceable: boolean
}

/** Returns the tag to spread into a resource. */
export const hopTag = (hop: Hop, protocol: string, isReplaceable = false): object => ({
  [HOP_TAG]: { hop, protocol, isReplaceable },
})
