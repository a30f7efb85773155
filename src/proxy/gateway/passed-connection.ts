/**
 * A connection through the mesh gateway, step by step: the client's hello is read, an endpoint connected, and bytes are passed on.
 *
 * The steps have neither promises nor timers of their own, because clients may make thousands of connections in a second. The
 * gateway calls `look()` instead, for as long as that has something to do.
 *
 * Sets and Maps hold this and not the sockets: the garbage collector may come late to what one of them once held, and with
 * sockets in them it costs a gateway a tenth of its CPU.
 */
import { connect, type Socket } from 'node:net'
import { type Clock, type HostPort, messageOf, networkOf } from '#base'
import { type ClientHello, KEEPALIVE_DELAY_MS, parseClientHello, tcpFailure, tcpTimeout } from '#net'
import { type Drainable, Relay } from '../relay.ts'

/** How long each step of a new connection may take. */
export interface StepLimits {
  /** Until a client goes on: time for the hello, for all endpoints, and what a server gives the handshake. */
  readonly handshakeTimeoutMs: number
  /** For the whole ClientHello. */
  readonly peekTimeoutMs: number
  /** For one endpoint. */
  readonly connectTimeoutMs: number
  /** For all endpoints of a connection together. */
  readonly totalConnectTimeoutMs: number
}

/** The gateway as its connections see it. Each `on…` comes at most once for a connection, and `onEnd` in any case. */
export interface Passage<C> {
  readonly clock: Clock
  readonly limits: StepLimits
  /** The gateway answers with `pass()` or `cut()`. */
  onHello(connection: C, sni: string | undefined, hello: Buffer): void
  onConnected(connection: C, upstream: Socket): void
  /** The client has spoken again since it was passed on. Whether that made sense is for the server to say, by closing. */
  onWentOn(connection: C): void
  /** The gateway answers with `cut()`, as it does to `onNoEndpoint`. */
  onFault(connection: C, reason: 'no client hello' | 'no handshake in time', detail?: string): void
  /** @param reason - why the last one failed */
  onNoEndpoint(connection: C, reason: string): void
  /** @param upstream - where bytes were passed on, if they were */
  onEnd(connection: C, upstream: Socket | undefined): void
}

type Step = 'hello' | 'connecting' | 'handshake' | 'went on' | 'kept alive' | 'ended'

/** The attempts to reach an endpoint. */
interface Attempts {
  /** Those that are still to be tried. */
  readonly left: HostPort[]
  readonly untilMs: number
  current?: { readonly at: HostPort; readonly socket: Socket; readonly sinceMs: number; readonly timeoutMs: number }
}

const NO_BYTES = Buffer.alloc(0)
/** 'close' follows an error, and is what counts. */
const ignore = () => {}

/** From its acceptance until both of its sides are closed. `T` is what the gateway notes of it once it has a route. */
export class PassedConnection<T> implements Drainable {
  /** Whose places it takes. */
  readonly network: string
  readonly sinceMs: number
  routed: T | undefined
  readonly #passage: Passage<PassedConnection<T>>
  #step: Step = 'hello'
  #client: Socket | undefined
  /** What the client has sent, until it is passed on. */
  #first: Buffer = NO_BYTES
  #attempts: Attempts | undefined
  #relay: Relay | undefined

  constructor(client: Socket, passage: Passage<PassedConnection<T>>) {
    this.network = networkOf(client.remoteAddress ?? '')
    this.sinceMs = passage.clock.nowMs()
    this.#passage = passage
    this.#client = client
    const onData = (chunk: Buffer) => {
      if (this.#step === 'handshake') client.off('data', onData)
      this.#take(chunk)
    }
    client.on('data', onData)
    client.on('end', () => this.#clientLeft())
    client.on('error', ignore)
    client.on('close', () => {
      this.#clientLeft()
      if (this.#relay === undefined) this.#ended(undefined)
    })
  }

  /** Undefined at the end. */
  get client(): Socket | undefined {
    return this.#client
  }

  /** Until bytes are passed on, a call counts as in progress. */
  get quiet(): boolean {
    return this.#relay?.quiet ?? false
  }

  end(): void {
    this.#relay?.end()
  }

  /** Closes both sides, whatever is under way. */
  cut(): void {
    this.#step = 'ended'
    this.#client?.destroy()
    this.#attempts?.current?.socket.destroy()
    this.#relay?.cut()
  }

  /** Tries these endpoints in their order, and passes the connection on to the first that answers. */
  pass(endpoints: readonly HostPort[], reasonIfNone: string): void {
    const { clock, limits } = this.#passage
    this.#step = 'connecting'
    this.#attempts = { left: [...endpoints], untilMs: clock.nowMs() + limits.totalConnectTimeoutMs }
    this.#tryNext(this.#attempts, reasonIfNone)
  }

  /** Ends a step that has taken too long. @returns whether it has to be looked at again */
  look(nowMs: number): boolean {
    const { handshakeTimeoutMs, peekTimeoutMs } = this.#passage.limits
    if (this.#step === 'went on') {
      // Eight calls of the system, which a connection that has ended by now is spared.
      this.#relay?.keepAlive(KEEPALIVE_DELAY_MS)
      this.#step = 'kept alive'
    }
    if (this.#step === 'kept alive' || this.#step === 'ended') return false
    const attempts = this.#attempts
    if (nowMs - this.sinceMs >= handshakeTimeoutMs) this.#passage.onFault(this, 'no handshake in time')
    else if (this.#step === 'hello' && nowMs - this.sinceMs >= peekTimeoutMs) {
      this.#passage.onFault(this, 'no client hello', `it was not complete in ${peekTimeoutMs} ms`)
    } else if (attempts?.current && nowMs - attempts.current.sinceMs >= attempts.current.timeoutMs) {
      const { at, socket, timeoutMs } = attempts.current
      socket.destroy()
      this.#tryNext(attempts, tcpTimeout(at, timeoutMs).message)
    }
    return true
  }

  #take(chunk: Buffer): void {
    if (this.#step === 'handshake') {
      this.#step = 'went on'
      this.#passage.onWentOn(this)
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
      this.#passage.onFault(this, 'no client hello', messageOf(error))
      return
    }
    if (hello.complete) this.#passage.onHello(this, hello.sni, this.#first)
  }

  /** Who leaves before a single byte has only looked whether the port is open. */
  #clientLeft(): void {
    if (this.#step !== 'hello') return
    if (this.#first.length === 0 || this.#client?.destroyed) this.cut()
    else this.#passage.onFault(this, 'no client hello', `the client left after ${this.#first.length} bytes`)
  }

  /** @param reason - why the attempt before has failed */
  #tryNext(attempts: Attempts, reason: string): void {
    if (this.#step !== 'connecting' || this.#client?.destroyed) return
    const { clock, limits } = this.#passage
    const sinceMs = clock.nowMs()
    const timeoutMs = Math.min(limits.connectTimeoutMs, attempts.untilMs - sinceMs)
    const at = attempts.left.shift()
    if (at === undefined || timeoutMs <= 0) {
      this.#passage.onNoEndpoint(this, reason)
      return
    }
    try {
      const socket = connect({ host: at.host, port: at.port, allowHalfOpen: true, noDelay: true })
      attempts.current = { at, socket, sinceMs, timeoutMs }
      socket.on('connect', () => this.#connected(socket))
      socket.on('error', (error) => {
        if (this.#attempts?.current?.socket === socket) this.#tryNext(attempts, tcpFailure(at, error).message)
      })
    } catch (error) {
      // No such address can be.
      this.#tryNext(attempts, messageOf(error))
    }
  }

  #connected(upstream: Socket): void {
    const client = this.#client
    // The end of the connection, which follows, closes the other side.
    if (client === undefined || client.destroyed) return
    this.#step = 'handshake'
    this.#attempts = undefined
    this.#passage.onConnected(this, upstream)
    this.#relay = new Relay(client, upstream, this.#passage.clock, this.#first)
    this.#first = NO_BYTES
    void this.#relay.closed.then(() => this.#ended(upstream))
  }

  #ended(upstream: Socket | undefined): void {
    this.cut()
    this.#client = undefined
    this.#first = NO_BYTES
    this.#attempts = undefined
    this.#relay = undefined
    this.#passage.onEnd(this, upstream)
  }
}
