/**
 * What the server port is told: address, identity, limits, and who takes the streams that arrive.
 */
import type { Duplex } from 'node:stream'
import type { Clock, Logger, Metrics } from '#base'
import { MAX_PENDING_CONNECTIONS } from './pending-places.ts'
import type { RequestMemory } from './request-memory.ts'
import type { RpcRemote } from './rpc-server.ts'
import type { TlsIdentity } from './tls-identity.ts'

/** Who is connected and how. */
export interface ConnectionInfo {
  readonly remote: RpcRemote
  readonly tls: boolean
  readonly alpn: string | undefined
  /** DNS names of the client's certificate; none without one that our CA signed. */
  readonly peerNames: readonly string[]
  /** Its URIs, likewise. */
  readonly peerUris: readonly string[]
  /** Whether that certificate is of the client agents' own authority: then it is no server, whatever its names. */
  readonly clientAgent: boolean
  /** The client that limits count: the certificate, if our CA signed it, or else the address. */
  readonly client: string
}

/** Each gets a stream of its own and has to end it. A handler that is missing refuses its protocol. */
export interface ServerPortHandlers {
  /** Calls one after another: one stream of a multiplexed connection, or a whole connection. */
  rpc(stream: Duplex, info: ConnectionInfo): void
  packets?(stream: Duplex, info: ConnectionInfo): void
  gossipStream?(stream: Duplex, info: ConnectionInfo): void
  snapshot?(stream: Duplex, info: ConnectionInfo): void
  grpc?(stream: Duplex, info: ConnectionInfo): void
}

/** Client agents that get their certificates from the servers: the mesh's authority signs these. */
export interface ClientAgents {
  /** PEM of that authority's roots; asked for every TLS connection. */
  readonly caPem: () => string
  /** Whether a certificate of that authority with these URIs is one of a client agent that may speak here. */
  readonly admits: (uris: readonly string[]) => boolean
  /** The calls of an agent that has no certificate yet. The stream is closed after a while, whatever goes on. */
  readonly serve: (stream: Duplex, info: ConnectionInfo) => void
}

/** How many connections the port holds, by how far they have come. */
export interface ServerPortLimits {
  /** Connections that have said what they are for. Above it, whoever holds the most gives up the oldest of theirs. */
  readonly connections: number
  /** How many of those one client may have: an address, or a certificate of our CA, since one gateway may carry many. 0: no limit. */
  readonly connectionsPerClient: number
  /** Connections that have not said yet what they are for. */
  readonly pendingConnections: number
  /** How long a connection may take to say what it is for, TLS included. */
  readonly handshakeTimeoutMs: number
}

export const SERVER_PORT_LIMITS: ServerPortLimits = {
  connections: 4096,
  connectionsPerClient: 100,
  pendingConnections: MAX_PENDING_CONNECTIONS,
  handshakeTimeoutMs: 5000,
}

/** Where the port listens, whom it trusts, and who takes its streams. Functions are asked again for each connection. */
export interface ServerPortOptions {
  /** Whether calls are taken now. Where not, their streams are refused unseen, so that the caller may go elsewhere. */
  readonly accepting?: () => boolean
  readonly host: string
  readonly port: number
  /** The setting that chose the port, for errors. */
  readonly setting?: string
  /** Asked for every TLS connection, so that a reload needs no restart; undefined: no TLS here. */
  readonly identity: () => TlsIdentity | undefined
  /** Whether everything is refused that is not mutual TLS; asked for every connection likewise. */
  readonly verifyIncoming: () => boolean
  /**
   * Whether a client whose certificate has these names may speak TLS from the first byte, as servers of other datacenters
   * do. Absent: every certificate of our CA may.
   */
  readonly admits?: (peerNames: readonly string[]) => boolean
  /** Absent: certificates are only taken from the CA of the identity, and nobody is heard without one behind byte 7. */
  readonly clientAgents?: ClientAgents | undefined
  readonly handlers: ServerPortHandlers
  readonly limits?: Partial<ServerPortLimits>
  /** Counts what arrives on multiplexed connections and is not read yet. */
  readonly memory?: RequestMemory
  readonly clock?: Clock
  readonly log?: Logger
  readonly metrics?: Metrics
}
