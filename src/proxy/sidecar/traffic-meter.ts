/**
 * Counts the built-in sidecar's traffic between two reports: its calls to each upstream service, and the calls that it
 * denied.
 *
 * The counters have the same meaning as Envoy's cluster statistics. A request counts once, however often it is retried.
 * Connections and bytes are measured between this sidecar and the callee.
 */
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import { TrafficSample } from '#codec'
import { parseServiceSpiffeId } from '#mesh'
import { GRPC_SERVER_ERRORS, LatencySketch, MAX_SAMPLES_PER_REPORT } from '#traffic'
import { LimitCounters } from '../limit-counters.ts'

/**
 * Maximum number of services tracked per direction. Inbound and outbound each get half of a report's samples, so that a
 * flood of denied callers cannot crowd out the upstreams.
 */
const MAX_PEERS = MAX_SAMPLES_PER_REPORT / 2

/**
 * Records one request in the traffic metrics. The request is counted as soon as its response starts or it fails, so a
 * long-lived stream is counted without waiting for its end. A request that the client cancels before the response
 * starts is not counted.
 */
export interface RequestTimer {
  /** Restarts the latency measurement once the request body has been sent, so that upload time is excluded. */
  sent(): void
  /**
   * Records the upstream connection of the latest attempt. The request is attributed to the service behind that
   * connection.
   */
  attempted(socket: object | undefined): void
  /** Records the start of the final response, after any retries. */
  responded(status: number | undefined): void
  /** Records the `grpc-status` from the response's headers or trailers, if present. */
  grpcStatus(value: unknown): void
  /** Records an error: the upstream sent no response, or the request timed out. */
  failed(): void
  /** Records the latency of a response that completed normally. */
  completed(): void
}

class PeerCounts {
  readonly counts = {
    Requests: 0,
    Errors: 0,
    Denied: 0,
    Connections: 0,
    FailedConnections: 0,
    ProtocolErrors: 0,
    BytesSent: 0,
    BytesReceived: 0,
    OpenConnections: 0,
  }
  readonly latency = new LatencySketch()
}

interface MeteredSocket {
  readonly callee: string
  /** The socket's byte counts that have already been added to the upstream service's totals. */
  sent: number
  received: number
}

/**
 * Accumulates traffic counters for each remote service, keyed by SPIFFE ID. Traffic is not reported if the SPIFFE ID
 * does not identify a service.
 */
export class TrafficMeter {
  readonly limits = new LimitCounters()
  readonly #clock: Clock
  readonly #callees = new Map<string, PeerCounts>()
  readonly #callers = new Map<string, PeerCounts>()
  readonly #open = new Map<Socket, MeteredSocket>()
  /**
   * The upstream service of each socket. Unlike in `#open`, entries remain after the socket closes, because a request
   * can end after its connection has closed.
   */
  readonly #calleeOf = new WeakMap<object, string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Counts a connection to a callee. Its bytes are read from the socket's own counters, so metering adds no work per
   * relayed chunk.
   */
  connected(callee: string, socket: Socket): void {
    countsIn(this.#callees, callee).counts.Connections++
    if (socket.destroyed) return
    const metered = { callee, sent: socket.bytesWritten, received: socket.bytesRead }
    this.#open.set(socket, metered)
    this.#calleeOf.set(socket, callee)
    socket.once('close', () => {
      this.#addBytes(socket, metered)
      this.#open.delete(socket)
    })
  }

  connectFailed(callee: string): void {
    countsIn(this.#callees, callee).counts.FailedConnections++
  }

  /**
   * Starts measuring an outbound request.
   *
   * @param intended - returns the service to attribute the request to if no connection is established
   * @param protocol - the upstream's protocol; as in Envoy, gRPC error statuses are counted only for `grpc`
   */
  request(intended: () => string, protocol: string): RequestTimer {
    let startMs = this.#clock.nowMs()
    let callee: string | undefined
    let isCounted = false
    let isError = false
    let isMeasured = false
    // Look up the counters on each use, because `take()` may discard them while the request is in progress.
    const peer = () => {
      callee ??= intended()
      return countsIn(this.#callees, callee)
    }
    const count = (hasFailed: boolean) => {
      const { counts } = peer()
      if (!isCounted) counts.Requests++
      if (hasFailed && !isError) counts.Errors++
      isCounted = true
      isError ||= hasFailed
    }
    return {
      sent: () => {
        startMs = this.#clock.nowMs()
      },
      attempted: (socket) => {
        callee = socket && this.#calleeOf.get(socket)
      },
      responded: (status) => {
        isMeasured = true
        count(status === undefined || status >= 500)
      },
      grpcStatus: (value) => {
        if (protocol === 'grpc' && GRPC_SERVER_ERRORS.includes(Number(value))) count(true)
      },
      failed: () => {
        isMeasured = false
        count(true)
      },
      completed: () => {
        if (isMeasured) peer().latency.add(this.#clock.nowMs() - startMs)
      },
    }
  }

  /** Counts an inbound request or connection that an intention denied. */
  denied(caller: string, what: 'request' | 'connection'): void {
    const { counts } = countsIn(this.#callers, caller)
    counts.Denied++
    if (what === 'request') counts.Requests++
  }

  /** Returns the traffic since this method was last called, and resets the counters. */
  take(): TrafficSample[] {
    for (const [socket, metered] of this.#open) this.#addBytes(socket, metered).counts.OpenConnections++
    const samples = [...samplesOf(this.#callees, false), ...samplesOf(this.#callers, true)]
    this.#callees.clear()
    this.#callers.clear()
    return samples
  }

  #addBytes({ bytesWritten, bytesRead }: Socket, metered: MeteredSocket): PeerCounts {
    const peer = countsIn(this.#callees, metered.callee)
    // Count only increases. `bytesWritten` includes buffered data, so it decreases if a socket is destroyed before that
    // data is sent.
    if (bytesWritten > metered.sent) {
      peer.counts.BytesSent += bytesWritten - metered.sent
      metered.sent = bytesWritten
    }
    if (bytesRead > metered.received) {
      peer.counts.BytesReceived += bytesRead - metered.received
      metered.received = bytesRead
    }
    return peer
  }
}

/**
 * Returns a service's counters, creating them if needed. Once MAX_PEERS services are tracked, a new service gets
 * throwaway counters that are never reported.
 */
function countsIn(peers: Map<string, PeerCounts>, peer: string): PeerCounts {
  const known = peers.get(peer)
  if (known) return known
  const added = new PeerCounts()
  if (peers.size < MAX_PEERS) peers.set(peer, added)
  return added
}

function samplesOf(peers: ReadonlyMap<string, PeerCounts>, IsInbound: boolean): TrafficSample[] {
  return [...peers].flatMap(([spiffeId, { counts, latency }]) => {
    const peer = parseServiceSpiffeId(spiffeId)
    if (!peer) return []
    const Latency = latency.points().map(({ Ms, Count }) => ({ Ms: Number(Ms.toPrecision(4)), Count }))
    return [TrafficSample.of({ Peer: peer.service, PeerDatacenter: peer.datacenter, IsInbound, ...counts, Latency })]
  })
}
