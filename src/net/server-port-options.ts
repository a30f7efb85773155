/**
 * Options of the server RPC port: address, TLS identity, limits and protocol handlers.
 */
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import type { Clock, Logger, Metrics } from '#base'
import type { SniService } from './offered-protocols.ts'
import { MAX_PENDING_CONNECTIONS } from './pending-slots.ts'
import type { RequestMemoryBudget } from './request-memory.ts'
import type { RpcRemoteAddress } from './rpc-server.ts'
import type { TlsIdentity } from './tls-identity.ts'

/** The peer's address and TLS details. */
export interface ConnectionInfo {
  readonly remote: RpcRemoteAddress
  readonly tls: boolean
  /** Set only if the connection began with TLS, rather than with a protocol byte. */
  readonly alpn: string | undefined
  /** The DNS SANs of the client's certificate. Empty unless our CA signed the certificate. */
  readonly peerNames: readonly string[]
  /** The URI SANs of the client's certificate. Empty unless our CA signed the certificate. */
  readonly peerUris: readonly string[]
  /**
   * Whether the certificate was signed by the client agents' CA. If so, the peer is not a server, regardless of the
   * certificate's SANs.
   */
  readonly clientAgent: boolean
  /**
   * Identifies the client for connection limits. A client with a certificate from our CA is identified by that
   * certificate, and any other client by its address.
   */
  readonly client: string
}

/**
 * One handler per protocol. Each handler receives a stream and is responsible for closing the stream. A protocol
 * without a handler is refused.
 */
export interface ServerPortHandlers {
  /** Handles sequential calls on one stream of a multiplexed connection, or on a whole connection. */
  rpc(stream: Duplex, info: ConnectionInfo): void
  packets?(stream: Duplex, info: ConnectionInfo): void
  gossipStream?(stream: Duplex, info: ConnectionInfo): void
  snapshot?(stream: Duplex, info: ConnectionInfo): void
  grpc?(stream: Duplex, info: ConnectionInfo): void
}

/** Support for auto-encrypt client agents, whose certificates the servers issue from the mesh CA. */
export interface AutoEncryptClientOptions {
  /** Returns the PEM roots of the CA that signs client agent certificates. Called for every TLS connection. */
  readonly caPem: () => string
  /** Whether a client agent may connect, given the URI SANs and the issuer of its verified certificate. */
  readonly admits: (uris: readonly string[], issuer: string) => boolean
  /** Serves an agent that has no certificate yet. The stream is closed after a fixed timeout, even if it is active. */
  readonly serve: (stream: Duplex, info: ConnectionInfo) => void
}

/** The ALPN protocol for redeeming a federation invitation. The joining datacenter has no client certificate yet. */
export const FEDERATION_JOIN_ALPN = 'hanse/join'

/**
 * TLS settings for connections from servers in other datacenters. These connections can use a different certificate and
 * different CAs than connections within the datacenter.
 */
export interface WanTls {
  /**
   * Returns this server's WAN TLS identity, which must be the same object until its content changes. If the result is
   * undefined, incoming WAN connections are closed.
   */
  identity(): TlsIdentity | undefined
  /**
   * Checks a client whose certificate chains to a trusted CA.
   *
   * @param own - the identity that this server presented
   * @returns the reason to refuse the client, or undefined
   */
  admit(socket: TLSSocket, own: TlsIdentity): string | undefined
  /**
   * Whether to trust a DNS SAN in a client certificate that the local datacenter's CA signed. Untrusted SANs are
   * ignored.
   */
  isLocalName(name: string): boolean
  /** Returns the identity to present for FEDERATION_JOIN_ALPN, or undefined if this server accepts no invitations. */
  joinIdentity(): TlsIdentity | undefined
  /** Serves a FEDERATION_JOIN_ALPN client. The stream is closed after a fixed timeout, even if it is active. */
  serveJoin(stream: Duplex, info: ConnectionInfo): void
}

/** Connection limits of the port, by connection state. */
export interface ServerPortLimits {
  /**
   * Maximum established connections, meaning connections that have selected a protocol. Above this limit, the server
   * closes the oldest connection of the client with the most connections.
   */
  readonly connections: number
  /**
   * Maximum established connections per client, or 0 for no limit. A client with a certificate from our CA is
   * identified by that certificate, and any other client by its address. Certificates are preferred because many
   * clients can share one gateway's address.
   */
  readonly connectionsPerClient: number
  /**
   * Maximum yamux streams of all clients without a certificate from our CA. Above this limit, the server resets the
   * oldest stream of the client with the most streams.
   */
  readonly anonymousStreams: number
  /**
   * Maximum yamux streams of one such client, across its connections. Further streams are reset unread. The limit is
   * off if `connectionsPerClient` is 0, because one address may then stand for any number of clients.
   */
  readonly anonymousStreamsPerClient: number
  /** Maximum connections that have not yet selected a protocol. */
  readonly pendingConnections: number
  /** Timeout for selecting a protocol, including the TLS handshake. */
  readonly handshakeTimeoutMs: number
}

export const SERVER_PORT_LIMITS: ServerPortLimits = {
  connections: 4096,
  connectionsPerClient: 100,
  // More than the 50,000 blocking queries that a server holds.
  anonymousStreams: 65_536,
  // Twice the number of concurrent calls that another server makes.
  anonymousStreamsPerClient: 8192,
  pendingConnections: MAX_PENDING_CONNECTIONS,
  handshakeTimeoutMs: 5000,
}

/** The port's address, trust settings and handlers. Function options are evaluated for each connection. */
export interface ServerPortOptions {
  /**
   * Whether calls are currently accepted. If not, new streams are reset unread, so that the caller can safely retry
   * elsewhere.
   */
  readonly accepting?: () => boolean
  readonly host: string
  readonly port: number
  /** The setting that configures the port, for error messages. */
  readonly setting?: string
  /**
   * Returns the TLS identity, or undefined to disable TLS. Called for every TLS connection, so that reloaded
   * certificates take effect without a restart.
   */
  readonly identity: () => TlsIdentity | undefined
  /** Whether to refuse every connection that is not mTLS. Called for each new connection. */
  readonly verifyIncoming: () => boolean
  /**
   * Whether a client whose certificate has these DNS SANs may use native TLS (TLS without a leading protocol byte), as
   * servers of other datacenters do.
   */
  readonly admits: (peerNames: readonly string[]) => boolean
  /**
   * Called for each connection before it is served. Returns the reason to refuse the connection, or undefined to accept
   * it. The callback may retain an accepted stream in order to close it later.
   */
  readonly refusal: (stream: Duplex, info: ConnectionInfo) => string | undefined
  /**
   * Enables auto-encrypt. If absent, only certificates from the CA in `identity` are accepted, and TLS without a client
   * certificate (protocol byte 7) is refused.
   */
  readonly clientAgents?: AutoEncryptClientOptions | undefined
  /** TLS settings for connections from other datacenters. If absent, those connections use `identity`. */
  readonly wan?: WanTls | undefined
  /** Serves cluster peers, which reach none of the handlers. */
  readonly peering?: SniService | undefined
  readonly handlers: ServerPortHandlers
  readonly limits?: Partial<ServerPortLimits>
  /** The memory budget for unread data on multiplexed connections. */
  readonly memory?: RequestMemoryBudget
  readonly clock?: Clock
  readonly log?: Logger
  readonly metrics?: Metrics
}
