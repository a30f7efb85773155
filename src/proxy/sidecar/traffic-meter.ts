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
import { LatencySketch, MAX_REPORT_SAMPLES } from '#traffic'

/** Each direction has its own half of a report, so that denied callers cannot displace the upstreams. */
const MAX_PEERS = MAX_REPORT_SAMPLES / 2

/** Measures one request. */
export interface RequestTimer {
  /** Restarts the clock when the request's body has ended, because an upload is not the callee's latency. */
  sent(): void
  /**
   * Counts the request.
   *
   * @param status - of the callee's response; undefined if there was none
   * @param socket - the connection that carried the last attempt, if any
   * @param isComplete - whether the response ended normally, so that its latency is known
   */
  end(status: number | undefined, socket: object | null | undefined, isComplete: boolean): void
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

  /** @param intended - returns the callee to blame if the request gets no connection */
  request(intended: () => string): RequestTimer {
    let startMs = this.#clock.nowMs()
    return {
      sent: () => {
        startMs = this.#clock.nowMs()
      },
      end: (status, socket, isComplete) => {
        const { counts, latency } = countsIn(this.#callees, (socket && this.#calleeOf.get(socket)) || intended())
        counts.Requests++
        if (status === undefined || status >= 500) counts.Errors++
        if (status !== undefined && isComplete) latency.add(this.#clock.nowMs() - startMs)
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
