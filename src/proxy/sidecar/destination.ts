/**
 * The destination that a request is forwarded to, and its pool of keep-alive connections.
 */
import { Agent } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { RequestRoute } from '#mesh'
import type { RequestTimer } from './traffic-meter.ts'

/** Maximum number of pipelined requests on one connection. A client that exceeds this limit is disconnected. */
export const MAX_PIPELINED_REQUESTS = 32

/** A request's destination, with its request and response header changes. */
export interface RequestDestination extends Omit<RequestRoute, 'cluster'> {
  /**
   * Pool key: requests from one downstream connection share upstream connections if their destinations have the same
   * name.
   */
  readonly name: string
  /** Opens a connection. `signal` aborts when the downstream client disconnects. */
  readonly dial: (signal: AbortSignal) => Promise<Socket>
  /** Whether the endpoint of a pooled connection would still be chosen for a new connection. */
  readonly isCurrent: (socket: Duplex) => boolean
  /**
   * Reports that the sidecar behind a connection has marked a request as refused, and returns whether a new connection
   * may reach another instance. Unset for an application, whose marker means nothing.
   */
  readonly onRefused?: (socket: Duplex) => boolean
  /** Records the request in the traffic metrics. Set only for outbound requests to an upstream. */
  readonly timer?: RequestTimer
}

/** Defaults for a request that is forwarded unchanged. */
export const DESTINATION_DEFAULTS: Omit<RequestDestination, 'name' | 'dial' | 'target'> = {
  timeoutMs: 0,
  requestHeaders: [],
  responseHeaders: [],
  retries: 0,
  isRetried: () => false,
  isCurrent: () => true,
}

/** Pools the HTTP/1.1 connections to one destination, for one downstream connection. */
export class Http1ConnectionPool extends Agent {
  readonly #dial: RequestDestination['dial']
  readonly #isCurrent: RequestDestination['isCurrent']
  readonly #closed = new AbortController()

  constructor({ dial, isCurrent }: RequestDestination) {
    super({ keepAlive: true, maxSockets: MAX_PIPELINED_REQUESTS })
    this.#dial = dial
    this.#isCurrent = isCurrent
  }

  /**
   * Closes connections to stale endpoints. Idle connections close immediately, and busy connections close after their
   * response.
   */
  closeStale(): void {
    for (const socket of Object.values(this.freeSockets).flatMap((sockets) => sockets ?? [])) {
      if (!this.#isCurrent(socket)) socket.destroy()
    }
  }

  override keepSocketAlive(socket: Duplex): boolean {
    // Node's `keepSocketAlive()` returns whether the socket is kept, although the type declarations say that it returns
    // void.
    const isKept: unknown = super.keepSocketAlive(socket)
    return isKept !== false && this.#isCurrent(socket)
  }

  override createConnection(_: unknown, onCreated?: (error: Error | null, socket: Duplex) => void): undefined {
    const { signal } = this.#closed
    this.#dial(signal).then(
      (socket) => {
        // If the pool was destroyed during the dial, close the socket here, because nothing else will.
        if (signal.aborted) socket.destroy()
        onCreated?.(null, socket)
      },
      // Pass a dummy socket. Node ignores the socket argument if there is an error.
      (error: Error) => onCreated?.(error, new Socket()),
    )
    return undefined
  }

  override destroy(): void {
    this.#closed.abort(new Error('the caller disconnected'))
    super.destroy()
  }
}
