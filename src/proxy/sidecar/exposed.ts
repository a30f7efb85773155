/**
 * Exposed paths in the built-in sidecar: HTTP paths of the application that are reachable without mTLS, such as health
 * checks and metrics.
 *
 * Anyone who can reach the port may request exactly these paths over plain HTTP. Paths that are exposed only for health
 * checks are restricted to the agent.
 */
import { once } from 'node:events'
import { BlockList, createServer, isIPv6, type Server, type Socket } from 'node:net'
import { connect } from 'node:tls'
import { clientNetworkKey, errorMessageOf, FairEvictionSet, formatHostPort } from '#base'
import { IDENTITY_HEADERS } from '#codec'
import { type BuiltInSidecarConfig, exposedPathsAndChecks } from '#mesh'
import { listenOn, PendingConnections } from '#net'
import { settleAllOrThrow } from '../apply-all.ts'
import type { SidecarComponentDependencies } from './dependencies.ts'
import { DEFAULT_MAX_INBOUND_CONNECTIONS, HANDSHAKE_LIMITS } from './inbound.ts'
import { APP_UNREACHABLE_REPLY, type AppAddress, appAddress, appDestination } from './local-app.ts'
import { Http1Proxy, type L7ProxyContext } from './requests.ts'
import { serveHttp2 } from './requests-http2.ts'

/** One listener port and the application paths behind it. */
interface ExposedPort {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly app: AppAddress
  readonly connectTimeoutMs: number
  readonly protocol: string
  readonly paths: ReadonlySet<string>
  /** The allowed source CIDRs; empty allows all. */
  readonly callers: readonly string[]
}

interface OpenPort {
  readonly server: Server
  readonly sockets: Set<Socket>
}

/** The listeners for exposed paths. */
export class ExposedPathListeners {
  readonly #dependencies: SidecarComponentDependencies
  /** Connections that have not requested an exposed path yet. */
  readonly #pending: PendingConnections
  /**
   * Connection slots by client network. At the limit, the sidecar closes the oldest connection of the network that has
   * the most connections.
   */
  readonly #slots = new FairEvictionSet<Socket>(DEFAULT_MAX_INBOUND_CONNECTIONS)
  readonly #http1 = new Http1Proxy()
  /** Open ports, keyed by their entire configuration. */
  readonly #open = new Map<string, OpenPort>()

  constructor(dependencies: SidecarComponentDependencies) {
    this.#dependencies = dependencies
    const onRefused = (socket: Socket, why: string) =>
      dependencies.refused(why, `exposed path: ${socket.remoteAddress}`)
    this.#pending = new PendingConnections({
      timeoutMs: HANDSHAKE_LIMITS.timeoutMs,
      clock: dependencies.clock,
      onRefused,
    })
  }

  /**
   * Opens and closes listeners to match the proxy config.
   * @throws LISTEN_IN_USE or LISTEN_FAILED, naming the path; the other listeners are still opened
   */
  async apply(proxyConfig: BuiltInSidecarConfig): Promise<void> {
    const wanted = new Map(
      portsOf(proxyConfig).map((port) => [JSON.stringify({ ...port, paths: [...port.paths] }), port]),
    )
    for (const key of this.#open.keys()) if (!wanted.has(key)) this.#closePort(key)
    await settleAllOrThrow(
      [...wanted].map(([key, port]) => (this.#open.has(key) ? undefined : this.#listen(key, port))),
    )
  }

  /** Stops listening and destroys all connections. */
  close(): void {
    for (const key of this.#open.keys()) this.#closePort(key)
  }

  #closePort(key: string): void {
    const open = this.#open.get(key)
    this.#open.delete(key)
    open?.server.close()
    for (const socket of open?.sockets ?? []) socket.destroy()
  }

  async #listen(key: string, exposed: ExposedPort): Promise<void> {
    const { name, host, port, paths, callers } = exposed
    const isCaller = callers.length === 0 ? () => true : within(callers)
    const sockets = new Set<Socket>()
    const server = createServer({ noDelay: true }, (socket) => {
      if (!isCaller(socket.remoteAddress ?? '')) {
        this.#dependencies.refused('not the agent', `exposed check: ${socket.remoteAddress}`)
        socket.destroy()
        return
      }
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
      this.#accept(socket, exposed)
    })
    await listenOn(server, { host, port, setting: name })
    this.#open.set(key, { server, sockets })
    this.#dependencies.log.info('listening for exposed paths', {
      address: formatHostPort(host, port),
      paths: [...paths].join(', '),
    })
  }

  #accept(socket: Socket, { app, connectTimeoutMs, protocol, paths }: ExposedPort): void {
    const { clock } = this.#dependencies
    socket.on('error', () => {
      // Socket errors are handled by the 'close' event that follows.
    })
    this.#pending.add(socket)
    const context: L7ProxyContext = {
      clock,
      destination: ({ target }) => {
        const plain = appDestination(app, target, { connectTimeoutMs, timeoutMs: 0, clock }, IDENTITY_HEADERS)
        return protocol === 'https'
          ? { ...plain, dial: async (signal) => encrypted(await plain.dial(signal), signal) }
          : plain
      },
      failure: APP_UNREACHABLE_REPLY,
      allows: ({ target }) => {
        const [path = ''] = target.split('?', 1)
        const allowed = paths.has(path)
        if (allowed && this.#pending.markEstablished(socket)) this.#takeSlot(socket)
        return allowed
      },
      denial: { status: 404, text: '' },
      onError: (error) => this.#dependencies.refused('application', errorMessageOf(error)),
    }
    if (protocol === 'http' || protocol === 'https') this.#http1.serve(socket, context)
    else serveHttp2(socket, context)
  }

  #takeSlot(socket: Socket): void {
    const network = clientNetworkKey(socket.remoteAddress ?? '')
    socket.once('close', () => this.#slots.release(network, socket))
    this.#slots.acquire(network, socket)?.destroy()
  }
}

/**
 * Opens a TLS connection to the application without verifying its certificate, because the application is local and the
 * SANs in its certificate do not match the local address.
 *
 * @throws the handshake's error
 */
async function encrypted(socket: Socket, signal: AbortSignal): Promise<Socket> {
  const secured = connect({ socket, rejectUnauthorized: false, ALPNProtocols: ['http/1.1'] })
  try {
    await once(secured, 'secureConnect', { signal })
    return secured
  } catch (error) {
    secured.destroy()
    throw error
  }
}

/** Groups the paths that share a listener port and an application port. */
function portsOf(proxyConfig: BuiltInSidecarConfig): ExposedPort[] {
  const { Public } = proxyConfig
  const host = Public.Address
  const { ConnectTimeoutMs: connectTimeoutMs } = Public.LocalApp
  const ports = new Map<string, ExposedPort>()
  for (const { Path, ListenerPort: port, LocalPathPort, Protocol: protocol, Callers: callers } of exposedPathsAndChecks(
    proxyConfig,
  )) {
    const key = `${port} ${LocalPathPort} ${protocol} ${callers}`
    const app = appAddress({ ...Public.LocalApp, Port: LocalPathPort, SocketPath: '' })
    const name = `exposed_path_${Path}:${formatHostPort(host, port)}`
    const { paths = [], ...known } = ports.get(key) ?? { name, host, port, app, connectTimeoutMs, protocol, callers }
    ports.set(key, { ...known, paths: new Set([...paths, Path]) })
  }
  return [...ports.values()]
}

/**
 * Returns a function that tests whether an address is in any of the networks.
 * @param networks - CIDRs, such as `10.0.0.1/32`
 */
function within(networks: readonly string[]): (address: string) => boolean {
  const list = new BlockList()
  for (const network of networks) {
    const [address = '', length] = network.split('/')
    list.addSubnet(address, Number(length), isIPv6(address) ? 'ipv6' : 'ipv4')
  }
  return (address) => address !== '' && list.check(address, isIPv6(address) ? 'ipv6' : 'ipv4')
}
