/**
 * A pool's sockets: UDP and TCP on the same port.
 *
 * Send errors are ignored like any other packet loss. Inbound streams are passed to the handler as they arrive.
 */
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { connect, createServer, isIPv4, isIPv6, type Server, type Socket } from 'node:net'
import {
  type CidrMatcher,
  errorCodeOf,
  errorMessageOf,
  formatHostPort,
  IPV4_MAPPED_PREFIX,
  withoutIPv4Mapping,
} from '#base'
import { gossipError } from '../errors.ts'

/** Kernel receive buffer, which holds packets while the thread is busy. */
const RECEIVE_BUFFER_BYTES = 2 * 1024 * 1024
/** Attempts to find an ephemeral port that is free for both UDP and TCP. */
const MAX_PORT_TRIES = 20

export interface GossipTransportHandlers {
  datagram(bytes: Buffer, address: string, port: number): void
  stream(socket: Socket, address: string): void
}

export interface GossipTransportOptions {
  readonly pool: string
  readonly bindAddress: string
  readonly bindPort: number
  /** The networks from which traffic is accepted. If absent, all traffic is accepted. */
  readonly allowed?: CidrMatcher | undefined
}

export class GossipTransport {
  readonly port: number
  readonly #udp: UdpSocket
  readonly #tcp: Server
  readonly #sockets = new Set<Socket>()
  #closed = false

  private constructor(
    udp: UdpSocket,
    tcp: Server,
    allowed: CidrMatcher | undefined,
    handlers: GossipTransportHandlers,
  ) {
    this.#udp = udp
    this.#tcp = tcp
    this.port = udp.address().port
    // An ECONNREFUSED caused by an earlier send is emitted as a socket error. Ignore the error, because the failure
    // detector already notices the missing ack.
    udp.on('error', () => {})
    udp.on('message', (bytes, from) => {
      if (allowed?.(from.address) !== false) handlers.datagram(bytes, withoutIPv4Mapping(from.address), from.port)
    })
    tcp.on('error', () => {})
    tcp.on('connection', (socket) => {
      if (allowed?.(socket.remoteAddress ?? '') === false) return void socket.destroy()
      this.#track(socket)
      handlers.stream(socket, formatHostPort(socket.remoteAddress ?? '', socket.remotePort ?? 0))
    })
  }

  /** Binds the UDP and TCP sockets. @throws HanseError GOSSIP_BIND */
  static async open(options: GossipTransportOptions, handlers: GossipTransportHandlers): Promise<GossipTransport> {
    for (let attempt = 1; ; attempt++) {
      try {
        const tcp = await listenTcp(options)
        try {
          return new GossipTransport(await bindUdp(options, portOf(tcp)), tcp, options.allowed, handlers)
        } catch (thrown) {
          tcp.close()
          throw thrown
        }
      } catch (thrown) {
        if (options.bindPort === 0 && errorCodeOf(thrown) === 'EADDRINUSE' && attempt < MAX_PORT_TRIES) continue
        const { pool, bindAddress, bindPort } = options
        const reason = errorCodeOf(thrown) === 'EADDRINUSE' ? 'address already in use' : errorMessageOf(thrown)
        throw gossipError('GOSSIP_BIND', { pool, address: formatHostPort(bindAddress, bindPort), reason }, thrown)
      }
    }
  }

  send(bytes: Uint8Array, address: string, port: number): void {
    if (this.#closed || port <= 0 || port > 0xffff) return
    this.#udp.send(bytes, port, address, () => {})
  }

  /** Opens a TCP connection. The caller enforces the timeout by destroying the socket. */
  dial(address: string, port: number): Socket {
    const socket = connect({ host: address, port })
    this.#track(socket)
    return socket
  }

  #track(socket: Socket): void {
    this.#sockets.add(socket)
    socket.setNoDelay(true)
    socket.on('error', () => {})
    socket.on('close', () => this.#sockets.delete(socket))
  }

  close(): void {
    this.#closed = true
    this.#udp.close()
    this.#tcp.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

function portOf(server: Server): number {
  const address = server.address()
  return typeof address === 'object' && address !== null ? address.port : 0
}

function listenTcp({ bindAddress, bindPort }: GossipTransportOptions): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer()
    server.once('error', reject)
    server.listen({ host: bindAddress, port: bindPort }, () => {
      server.off('error', reject)
      resolve(server)
    })
  })
}

function bindUdp({ bindAddress }: GossipTransportOptions, port: number): Promise<UdpSocket> {
  return new Promise((resolve, reject) => {
    const type = isIPv6(bindAddress) ? 'udp6' : 'udp4'
    const socket = createSocket({
      type,
      recvBufferSize: RECEIVE_BUFFER_BYTES,
      // Destinations are always IP addresses, so skip the asynchronous DNS lookup.
      lookup: (host, _options, callback) => {
        const mapped = type === 'udp6' && isIPv4(host) ? `${IPV4_MAPPED_PREFIX}${host}` : host
        callback(null, mapped, type === 'udp6' ? 6 : 4)
      },
    })
    socket.once('error', (error) => {
      socket.close()
      reject(error)
    })
    socket.bind({ address: bindAddress, port, exclusive: true }, () => {
      socket.removeAllListeners('error')
      resolve(socket)
    })
  })
}
