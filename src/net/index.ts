/**
 * The network layer: TLS with SNI and ALPN, yamux sessions, RPC and gRPC calls, WAN packets, and the port that
 * multiplexes these protocols.
 */

export { ByteAccumulator } from './chunks.ts'
export { type ClientHello, parseClientHello } from './client-hello.ts'
export { markConnectionDraining } from './connection-drain.ts'
export {
  DIAL_TIMEOUT_MS,
  type DialOptions,
  dialPinnedTls,
  dialTcp,
  dialTls,
  dialUnixSocket,
  KEEPALIVE_DELAY_MS,
  tcpDialTimeoutError,
  toTcpDialError,
} from './dial.ts'
export { invalidXdsRequest, locateEnvoyNode, MAX_ENVOY_NODE_BYTES } from './envoy-node.ts'
export { isBusyTimeout, isLocalLimitError, netError, stalledHandshakeHint, UnknownMethodError } from './errors.ts'
export { FailureLog } from './failure-log.ts'
export { type GrpcClientCall, GrpcClientConnection, readGrpcResponses } from './grpc-client.ts'
export { frameGrpcMessage, GRPC_PREFIX_BYTES, readChunk } from './grpc-messages.ts'
export { GrpcListeners, type GrpcServices, type GrpcTls, MAX_CALLS_PER_CONNECTION } from './grpc-ports.ts'
export { GRPC_STATUS, type GrpcCall, GrpcError, type GrpcHandler, type GrpcStatus, serveGrpc } from './grpc-server.ts'
export { discardRemainingInput, readStreamHeader, writeHeaderAndBody, writeStreamHeader } from './header-and-body.ts'
export { basicAuthorization, proxyFor, requestProxyConnect, urlAddress, warnOfUnusableProxy } from './http-proxy.ts'
export { RateLimitedLog, rateLimitedLogger } from './limited-log.ts'
export { listeningAddress, listenOn, toListenError } from './listen.ts'
export type { AcceptActivity } from './new-connections.ts'
export type { SniService } from './offered-protocols.ts'
export { encodePacketFrame, GOSSIP_PACKET_ALPN, receivePackets } from './packets.ts'
export { PendingConnections } from './pending-connections.ts'
export { MAX_PENDING_CONNECTIONS, PendingConnectionLimiter } from './pending-slots.ts'
export {
  BUILT_IN_PROXY_METHODS,
  ENVOY_METHODS,
  encodeRelayOrigin,
  RELAY_METADATA_KEY,
  RELAYED_METHODS,
  STREAMED_RELAYED_METHODS,
  TOKEN_METADATA_KEY,
} from './relay-protocol.ts'
export { RequestMemoryBudget } from './request-memory.ts'
export { resetConnection } from './reset.ts'
export { RpcStreamClient } from './rpc-caller.ts'
export { RpcConnectionPool } from './rpc-pool.ts'
export { serveRpcStream } from './rpc-server.ts'
export { PROTOCOL_BYTE, ServerPort } from './server-port.ts'
export {
  type AutoEncryptClientOptions,
  type ConnectionInfo,
  FEDERATION_JOIN_ALPN,
  SERVER_PORT_LIMITS,
  type WanTls,
} from './server-port-options.ts'
export {
  CIPHER_SUITES,
  cachedSecureContext,
  isSameTlsIdentity,
  type TlsIdentity,
  toClientAuthContextOptions,
  toSecureContextOptions,
} from './tls-identity.ts'
export { type UdpRequestOptions, udpRequest } from './udp-request.ts'
export { listenOnUnixSocket, type SocketFile } from './unix-socket.ts'
export { greetYamuxServer } from './yamux-greeting.ts'
