/**
 * State machine for one connection through the mesh gateway: read the ClientHello, connect to an endpoint, then relay
 * bytes.
 *
 * The steps use no promises or timers of their own, because clients may open thousands of connections per second.
 * Instead, the gateway calls `checkTimeouts()` periodically for as long as a timeout can apply.
 *
 * Sets and Maps hold the connection object, never its sockets. The garbage collector may be slow to free objects that
 * were once in a collection. When those objects are sockets, the extra work costs a gateway a tenth of its CPU.
 */
import { connect, type Socket } from 'node:net'
import { type Clock, clientNetworkKey, errorMessageOf, type HostPort } from '#base'
import { type ClientHello, KEEPALIVE_DELAY_MS, parseClientHello, tcpDialTimeoutError, toTcpDialError } from '#net'
import { PassthroughClient } from '../passthrough-clients.ts'
import { ConnectionRelay, type Drainable } from '../relay.ts'

/** Timeouts for the steps of a new connection. */
export interface ConnectionSetupTimeouts {
  /**
   * Maximum time from accepting a connection until the client sends the handshake message that follows its ClientHello.
   * Covers receiving the ClientHello, all connect attempts, and the destination's part of the handshake.
   */
  readonly handshakeTimeoutMs: number
  /** Timeout for receiving the complete ClientHello. */
  readonly peekTimeoutMs: number
  /** Timeout for connecting to one endpoint. */
  readonly connectTimeoutMs: number
  /** Timeout for all connect attempts together. */
  readonly totalConnectTimeoutMs: number
}

/**
 * The callbacks through which a connection notifies its gateway. Each callback runs at most once per connection, and
 * `onEnd` always runs.
 */
export interface GatewayConnectionCallbacks<C> {
  readonly clock: Clock
  readonly limits: ConnectionSetupTimeouts
  /** Called when the ClientHello has been read. The gateway must respond by calling `pass()` or `cut()`. */
  onHello(connection: C, sni: string | undefined, hello: Buffer): void
  onConnected(connection: C, upstream: Socket): void
  /**
   * Called when the client has sent more data after the ClientHello was forwarded. The destination validates that data,
   * and closes the connection if the data is invalid.
   */
  onHandshakeContinued(connection: C): void
  /**
   * Called when the client sends no valid ClientHello or does not continue the handshake in time. After this callback,
   * and after `onNoEndpoint`, the gateway must call `cut()`.
   */
  onFault(connection: C, reason: 'no client hello' | 'no handshake in time', detail?: string): void
  /** Called when no endpoint accepted the connection. @param reason - why the last attempt failed */
  onNoEndpoint(connection: C, reason: string): void
  /** Called when the connection has closed. @param upstream - the endpoint's socket, if the connection was relayed */
  onEnd(connection: C, upstream: Socket | undefined): void
}

type Step = 'hello' | 'connecting' | 'handshake' | 'went on' | 'kept alive' | 'ended'

interface Attempt {
  readonly at: HostPort
  readonly socket: Socket
  readonly sinceMs: number
  readonly timeoutMs: number
}

/** The state of the connect attempts. */
interface Attempts {
  /** The endpoints that have not been tried yet. */
  readonly left: HostPort[]
  readonly untilMs: number
  readonly nextAfterMs: number
  /** The attempts in progress, oldest first. */
  open: readonly Attempt[]
}

const NO_BYTES = Buffer.alloc(0)
/** Errors are ignored because a 'close' event always follows. */
const ignore = () => {}

/**
 * One connection, from accept until both sides are closed. `T` is the data that the gateway attaches once the
 * connection has a route.
 */
export class GatewayConnection<T> implements Drainable {
  /** The client's source network, used as the key for per-network connection limits. */
  readonly network: string
  readonly sinceMs: number
  routed: T | undefined
  /** Set once relaying has started. */
  passthrough: PassthroughClient | undefined
  readonly #host: GatewayConnectionCallbacks<GatewayConnection<T>>
  #step: Step = 'hello'
  #client: Socket | undefined
  /** The client's data, buffered until it is forwarded. */
  #first: Buffer = NO_BYTES
  #attempts: Attempts | undefined
  #relay: ConnectionRelay | undefined

  constructor(client: Socket, gateway: GatewayConnectionCallbacks<GatewayConnection<T>>) {
    this.network = clientNetworkKey(client.remoteAddress ?? '')
    this.sinceMs = gateway.clock.nowMs()
    this.#host = gateway
    this.#client = client
    const onData = (chunk: Buffer) => {
      if (this.#step === 'handshake') client.off('data', onData)
      this.#onData(chunk)
    }
    client.on('data', onData)
    client.on('end', () => this.#clientLeft())
    client.on('error', ignore)
    client.on('close', () => {
      this.#clientLeft()
      if (this.#relay === undefined) this.#ended(undefined)
    })
  }

  /** The client's socket; undefined after the connection has closed. */
  get client(): Socket | undefined {
    return this.#client
  }

  /** Both sockets, once relaying has started. */
  get sockets(): readonly Socket[] {
    return this.#relay?.sockets ?? []
  }

  /** Whether the connection is idle. Always false until relaying has started. */
  get quiet(): boolean {
    return this.#relay?.quiet ?? false
  }

  end(): void {
    this.#relay?.end()
  }

  /** Destroys both sides immediately. */
  cut(): void {
    this.#step = 'ended'
    this.#client?.destroy()
    for (const { socket } of this.#attempts?.open ?? []) socket.destroy()
    this.#relay?.cut()
  }

  /**
   * Tries the endpoints in order, and relays the connection to the first endpoint that accepts.
   *
   * @param nextAfterMs - when to dial another address beside a silent one, which may only be behind a slow link
   */
  pass(endpoints: readonly HostPort[], reasonIfNone: string, nextAfterMs: number): void {
    const { clock, limits } = this.#host
    this.#step = 'connecting'
    this.#attempts = {
      left: [...endpoints],
      untilMs: clock.nowMs() + limits.totalConnectTimeoutMs,
      nextAfterMs,
      open: [],
    }
    this.#tryNext(this.#attempts, reasonIfNone)
  }

  /**
   * Enforces the timeout of the current step.
   *
   * @returns whether the connection must be checked again
   */
  checkTimeouts(nowMs: number): boolean {
    const { handshakeTimeoutMs, peekTimeoutMs } = this.#host.limits
    if (this.#step === 'went on') {
      // Keepalive is enabled late because enabling it takes eight system calls, which short-lived connections can then
      // skip.
      this.#relay?.keepAlive(KEEPALIVE_DELAY_MS)
      this.#step = 'kept alive'
    }
    if (this.#step === 'kept alive' || this.#step === 'ended') return false
    const attempts = this.#attempts
    if (nowMs - this.sinceMs >= handshakeTimeoutMs) this.#host.onFault(this, 'no handshake in time')
    else if (this.#step === 'hello' && nowMs - this.sinceMs >= peekTimeoutMs) {
      this.#host.onFault(this, 'no client hello', `the ClientHello was not complete within ${peekTimeoutMs} ms`)
    } else if (attempts) this.#checkAttempts(attempts, nowMs)
    return true
  }

  #checkAttempts(attempts: Attempts, nowMs: number): void {
    for (const attempt of attempts.open) {
      const { at, sinceMs, timeoutMs } = attempt
      if (nowMs - sinceMs >= timeoutMs) this.#failed(attempts, attempt, tcpDialTimeoutError(at, timeoutMs).message)
    }
    const [next] = attempts.left
    const allowsNext = ({ at, sinceMs }: Attempt) =>
      nowMs - sinceMs >= attempts.nextAfterMs && (at.host !== next?.host || at.port !== next.port)
    if (next && attempts.open.every(allowsNext)) this.#tryNext(attempts, '')
  }

  #failed(attempts: Attempts, attempt: Attempt, reason: string): void {
    if (this.#step !== 'connecting' || !attempts.open.includes(attempt)) return
    attempt.socket.destroy()
    attempts.open = attempts.open.filter((each) => each !== attempt)
    this.#tryNext(attempts, reason)
  }

  #onData(chunk: Buffer): void {
    if (this.#step === 'handshake') {
      this.#step = 'went on'
      this.#host.onHandshakeContinued(this)
    } else if (this.#step === 'hello' || this.#step === 'connecting') {
      this.#first = this.#first.length === 0 ? chunk : Buffer.concat([this.#first, chunk])
      if (this.#step === 'hello') this.#readHello()
      else this.#client?.pause()
    }
  }

  #readHello(): void {
    let hello: ClientHello
    try {
      hello = parseClientHello(this.#first)
    } catch (error) {
      this.#host.onFault(this, 'no client hello', errorMessageOf(error))
      return
    }
    if (hello.complete) this.#host.onHello(this, hello.sni, this.#first)
  }

  /**
   * Handles a disconnect before the ClientHello is complete. A client that sent no bytes is not reported as a fault,
   * because it was only checking that the port is open.
   */
  #clientLeft(): void {
    if (this.#step !== 'hello') return
    if (this.#first.length === 0 || this.#client?.destroyed) this.cut()
    else this.#host.onFault(this, 'no client hello', `the client disconnected after ${this.#first.length} bytes`)
  }

  /** Connects to the next endpoint, if any is left. @param reason - why the previous attempt failed */
  #tryNext(attempts: Attempts, reason: string): void {
    if (this.#step !== 'connecting' || this.#client?.destroyed) return
    const { clock, limits } = this.#host
    const sinceMs = clock.nowMs()
    const timeoutMs = Math.min(limits.connectTimeoutMs, attempts.untilMs - sinceMs)
    const at = attempts.left.shift()
    if (at === undefined || timeoutMs <= 0) {
      if (attempts.open.length === 0) this.#host.onNoEndpoint(this, reason)
      return
    }
    try {
      const socket = connect({ host: at.host, port: at.port, allowHalfOpen: true, noDelay: true })
      const attempt = { at, socket, sinceMs, timeoutMs }
      attempts.open = [...attempts.open, attempt]
      socket.on('connect', () => this.#connected(socket))
      socket.on('error', (error) => this.#failed(attempts, attempt, toTcpDialError(at, error).message))
    } catch (error) {
      // This endpoint's address is invalid, so try the next endpoint.
      this.#tryNext(attempts, errorMessageOf(error))
    }
  }

  #connected(upstream: Socket): void {
    const client = this.#client
    // No cleanup is needed if the client's socket is destroyed, because its 'close' listener will close the endpoint's
    // socket.
    if (client === undefined || client.destroyed) return
    this.#step = 'handshake'
    for (const { socket } of this.#attempts?.open ?? []) if (socket !== upstream) socket.destroy()
    this.#attempts = undefined
    this.#host.onConnected(this, upstream)
    this.#relay = new ConnectionRelay(client, upstream, this.#host.clock, this.#first)
    this.#first = NO_BYTES
    this.passthrough = new PassthroughClient(client, this.#host.clock)
    void this.#relay.closed.then(() => this.#ended(upstream))
  }

  #ended(upstream: Socket | undefined): void {
    this.cut()
    this.#client = undefined
    this.#first = NO_BYTES
    this.#attempts = undefined
    this.#relay = undefined
    this.#host.onEnd(this, upstream)
  }
}
