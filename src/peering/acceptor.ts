/**
 * Serves the connections that have this datacenter's peering SNI. They have no client certificate, and reach only the
 * two peering methods. A connection that has not authenticated a stream is closed after a fixed time.
 */
import type { Socket } from 'node:net'
import { createServer as createTlsServer, type TLSSocket, type Server as TlsServer } from 'node:tls'
import { errorMessageOf, uuid } from '#base'
import { trustDomainForClusterId } from '#ca'
import {
  EXCHANGE_SECRET_PATH,
  ExchangeSecretRequest,
  ExchangeSecretResponse,
  encodePeerStreamMessage,
  type IssuedCert,
  MAX_PEER_MESSAGE_BYTES,
  PeerStreamMessage,
  STREAM_RESOURCES_PATH,
} from '#codec'
import { peeringServerSni } from '#mesh'
import {
  FailureLog,
  GRPC_STATUS,
  type GrpcCall,
  GrpcError,
  PendingConnections,
  RateLimitedLog,
  type SniService,
  serveGrpc,
} from '#net'
import { CLOSE_TIMEOUT_MS, type PeeringDependencies, runPeerCall } from './peer-call.ts'
import { admitStream, exchangeSecret } from './secrets.ts'

const UNAUTHENTICATED = { limit: 128, timeoutMs: 10_000, messageBytes: 4096 }
const LIMITS = { calls: 4, requestBytes: UNAUTHENTICATED.messageBytes, streamedBytes: MAX_PEER_MESSAGE_BYTES }
const STREAMED: ReadonlySet<string> = new Set([STREAM_RESOURCES_PATH])

type CertificateSource = (sni: string, signal: AbortSignal) => Promise<Pick<IssuedCert, 'CertPEM' | 'PrivateKeyPEM'>>

/** The acceptor's side of all peerings. Any server exchanges secrets, and only the leader runs streams. */
export class PeeringAcceptor implements SniService {
  /** Returns the current certificate for the SNI. It is set once the server has its leaf cache. */
  certificate: CertificateSource | undefined
  readonly #dependencies: PeeringDependencies
  readonly #log: RateLimitedLog
  readonly #failures: FailureLog
  readonly #unauthenticated: PendingConnections
  /** The latest stream of each peering. */
  readonly #streams = new Map<string, { readonly replaced: AbortController; readonly ended: Promise<unknown> }>()
  #leading: AbortSignal | undefined
  #tls: { readonly certPem: string; readonly server: TlsServer } | undefined

  constructor(dependencies: PeeringDependencies) {
    const { log, clock } = dependencies
    this.#dependencies = dependencies
    this.#log = new RateLimitedLog(log, clock)
    this.#failures = new FailureLog(log, clock)
    const onRefused = (socket: Socket, reason: string) => this.#refuse(socket, reason)
    this.#unauthenticated = new PendingConnections({ ...UNAUTHENTICATED, clock, onRefused })
  }

  /** Accepts streams until the signal aborts. @returns a function that waits for their end */
  lead(signal: AbortSignal): () => Promise<unknown> {
    this.#leading = signal
    return () => Promise.all([...this.#streams.values()].map(({ ended }) => ended))
  }

  serverName(): string | undefined {
    const { state } = this.#dependencies
    const clusterId = state.readUntracked((tx) => tx.caRoots()?.ClusterID)
    return clusterId ? peeringServerSni(trustDomainForClusterId(clusterId), state.datacenter) : undefined
  }

  accept(socket: Socket, sni: string): void {
    this.#unauthenticated.add(socket)
    const closed = new AbortController()
    socket.once('close', () => closed.abort())
    this.#tlsServer(sni, closed.signal).then(
      (server) => socket.destroyed || server.emit('connection', socket),
      (error: unknown) => this.#refuse(socket, 'no certificate for peers', errorMessageOf(error)),
    )
  }

  async #tlsServer(sni: string, signal: AbortSignal): Promise<TlsServer> {
    if (!this.certificate) throw new Error('the server is starting')
    const { CertPEM: cert, PrivateKeyPEM: key } = await this.certificate(sni, signal)
    if (this.#tls?.certPem === cert) return this.#tls.server
    const server = createTlsServer({ cert, key, ALPNProtocols: ['h2'] }, (socket) => this.#serve(socket))
    server.on('tlsClientError', (error, socket) => this.#refuse(socket, 'TLS handshake failed', error.message))
    this.#tls = { certPem: cert, server }
    return server
  }

  #refuse(socket: Socket, reason: string, detail = ''): void {
    this.#dependencies.metrics.count('hanse.server_port.refused', 1, { reason })
    this.#log.warn(reason, 'peering connection refused', { from: socket.remoteAddress ?? 'unknown', reason, detail })
    socket.on('error', () => {}).destroy()
  }

  #serve(socket: TLSSocket): void {
    const { clock, log, metrics } = this.#dependencies
    socket.on('error', () => {})
    const handle = (call: GrpcCall) => {
      if (call.path === EXCHANGE_SECRET_PATH) return this.#exchangeSecret(call)
      if (call.path === STREAM_RESOURCES_PATH) return this.#streamResources(call, socket)
      throw new GrpcError(GRPC_STATUS.unimplemented, 'a peer may call only the peering methods')
    }
    const remote = { address: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 }
    serveGrpc(socket, handle, {
      remote,
      streamed: STREAMED,
      limits: LIMITS,
      failures: this.#failures,
      clock,
      log,
      metrics,
    })
  }

  async *#exchangeSecret({ message }: GrpcCall): AsyncGenerator<Buffer> {
    const { state, random, log } = this.#dependencies
    const { PeerID, EstablishmentSecret } = ExchangeSecretRequest.decode(message)
    const StreamSecret = uuid(random)
    const { value } = await state.write((tx) => exchangeSecret(tx, PeerID, EstablishmentSecret, StreamSecret))
    if (!value) throw new GrpcError(GRPC_STATUS.permissionDenied, 'invalid peering establishment secret')
    log.info('peering token used', { peering: PeerID })
    yield ExchangeSecretResponse.encode({ StreamSecret })
  }

  async *#streamResources(call: GrpcCall, socket: TLSSocket): AsyncGenerator<Buffer> {
    const { state, clock } = this.#dependencies
    const leading = this.#leading
    if (!leading || leading.aborted || !call.stream)
      throw new GrpcError(GRPC_STATUS.failedPrecondition, 'this server is not the leader')
    let isAuthenticated = false
    call.onMessageLength?.((bytes) => {
      if (isAuthenticated || bytes <= UNAUTHENTICATED.messageBytes) return
      throw new GrpcError(GRPC_STATUS.resourceExhausted, 'the first message is too large')
    })
    const messages = call.messages[Symbol.asyncIterator]()
    const first = await messages.next()
    const open = first.done ? null : PeerStreamMessage.decode(first.value).Open
    if (!open) throw new GrpcError(GRPC_STATUS.invalidArgument, 'the first message must open the stream')
    const { value: verdict } = await state.write((tx) => admitStream(tx, open))
    if (verdict === 'denied') throw new GrpcError(GRPC_STATUS.permissionDenied, 'invalid peering stream secret')
    // The dialer was not connected when the peering was deleted.
    if (verdict === 'deleted') return yield encodePeerStreamMessage({ Terminated: {} })
    isAuthenticated = true
    this.#unauthenticated.markEstablished(socket)
    call.widenWindow?.()
    const { PeerID: peeringId } = open
    const [previous, replaced] = [this.#streams.get(peeringId), new AbortController()]
    previous?.replaced.abort()
    const { promise: ended, resolve: onEnded } = Promise.withResolvers<void>()
    this.#streams.set(peeringId, { replaced, ended })
    try {
      // The previous stream records its end, which must not follow this one's start.
      await previous?.ended
      const signal = AbortSignal.any([leading, replaced.signal, call.signal])
      const incoming = { [Symbol.asyncIterator]: () => messages }
      if (!signal.aborted)
        await runPeerCall({ peeringId, role: 'acceptor', stream: call.stream, incoming, signal }, this.#dependencies)
    } finally {
      if (this.#streams.get(peeringId)?.ended === ended) this.#streams.delete(peeringId)
      onEnded()
      clock.after(CLOSE_TIMEOUT_MS, () => socket.destroy())
    }
  }
}
