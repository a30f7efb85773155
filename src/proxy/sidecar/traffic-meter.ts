/**
 * Counts the built-in sidecar's traffic between two reports: its calls to each upstream service, and the calls that it
 * denied.
 *
 * The figures mean the same as Envoy's cluster statistics. A request counts once, however often it is retried.
 * Connections and bytes are those between this sidecar and the callee.
 */
import type { Socket } from 'node:net'
import type { Clock } from '#base'
import { TrafficSample } from '#codec'
import { parseServiceSpiffeId } from '#mesh'
import { GRPC_SERVER_ERRORS, LatencySketch, MAX_REPORT_SAMPLES } from '#traffic'

/** Each direction has its own half of a report, so that denied callers cannot displace the upstreams. */
const MAX_PEERS = MAX_REPORT_SAMPLES / 2

/**
 * Measures one request. It counts when its response begins or it fails, so a long stream counts while it is open, and a
 * request that the caller cancels earlier does not count.
 */
export interface RequestTimer {
  /** Restarts the clock when the request's body has ended, because an upload is not the callee's latency. */
  sent(): void
  /** Notes the connection of the latest attempt, whose callee the request counts for. */
  attempted(socket: object | undefined): void
  /** The callee's final response has begun. */
  responded(status: number | undefined): void
  /** The response's headers or trailers have this `grpc-status`, if any. */
  grpcStatus(value: unknown): void
  /** The callee gave no response, or the request has timed out. */
  failed(): void
  /** The response has ended normally, so its latency is known. */
  completed(): void
}

class PeerCounts {
  readonly counts = {
    Requests: 0,
    Errors: 0,
    Denied: 0,
    Connections: 0,
    FailedConnections: 0,
    BytesSent: 0,
    BytesReceived: 0,
    OpenConnections: 0,
  }
  readonly latency = new LatencySketch()
}

interface MeteredSocket {
  readonly callee: string
  /** The socket's byte counts that have already been added to the callee's. */
  sent: number
  received: number
}

/** Peers are named by SPIFFE ID. Traffic with a peer that is not a service is not reported. */
export class TrafficMeter {
  readonly #clock: Clock
  readonly #callees = new Map<string, PeerCounts>()
  readonly #callers = new Map<string, PeerCounts>()
  readonly #open = new Map<Socket, MeteredSocket>()
  /** Outlives `#open`, because a request can end after its connection has closed. */
  readonly #calleeOf = new WeakMap<object, string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Counts a connection to a callee. Its bytes are read from the socket's own counters, so relaying costs no more. */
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
   * @param intended - returns the callee to blame if the request gets no connection
   * @param protocol - the upstream's; as in Envoy, gRPC statuses count only if it is `grpc`
   */
  request(intended: () => string, protocol: string): RequestTimer {
    let startMs = this.#clock.nowMs()
    let callee: string | undefined
    let isCounted = false
    let isError = false
    let isMeasured = false
    // Reports are taken while a request is in progress, so the callee's counts cannot be kept.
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

  /** Returns the traffic since the previous call. */
  take(): TrafficSample[] {
    for (const [socket, metered] of this.#open) this.#addBytes(socket, metered).counts.OpenConnections++
    const samples = [...samplesOf(this.#callees, false), ...samplesOf(this.#callers, true)]
    this.#callees.clear()
    this.#callers.clear()
    return samples
  }

  #addBytes({ bytesWritten, bytesRead }: Socket, metered: MeteredSocket): PeerCounts {
    const peer = countsIn(this.#callees, metered.callee)
    // `bytesWritten` includes buffered data, so it falls if a socket is destroyed before that data is sent.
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

/** Returns a peer's counts. Beyond the limit, they are not kept. */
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
