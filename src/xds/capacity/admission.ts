/**
 * Admission control for xDS streams: a server starts only a few at a time, and refuses those beyond its capacity.
 *
 * A stream counts only once its token is authorized for a registered proxy, so that an unauthenticated client cannot
 * fill the server. An admitted stream is never closed to make room for another.
 */
import { type Clock, foldCase, type Logger, type Metrics, MINUTE_MS } from '#base'
import { type AcceptActivity, GRPC_STATUS, type GrpcCall, GrpcError, RateLimitedLog } from '#net'
import type { ServiceInstance } from '#state'
import type { MovableStream } from './balancer.ts'
import type { StreamLimits } from './limits.ts'
import type { MemoryGuard } from './memory-guard.ts'
import { StartQueue } from './start-queue.ts'

/** Once the server is half full, one proxy gets no more streams, so that one pod's token cannot lock the others out. */
const MAX_STREAMS_PER_PROXY = 4
/** Many proxies can share an address, as behind NAT. Each has connections for xDS and for its workers' reports. */
const CONNECTIONS_PER_PROXY = 3
/** How long a refusal stays in the server's status. */
const REFUSAL_SHOWN_MS = MINUTE_MS

interface Dependencies {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly log: Logger
  /** Without it, the capacity is fixed. */
  readonly memory?: MemoryGuard | undefined
  readonly accepts?: Pick<AcceptActivity, 'isBusy'>
}

/** An admitted stream. */
interface Admitted extends MovableStream {
  readonly isGateway: boolean
  /** No other server knows a proxy of this server's agent by its ID alone. */
  readonly isOwn: boolean
  /** What the stream adds to the connection limit of its address. */
  readonly connections: number
}

function addTo(counts: Map<string, number>, key: string, amount: number): void {
  const count = (counts.get(key) ?? 0) + amount
  if (count === 0) counts.delete(key)
  else counts.set(key, count)
}

/** Counts the xDS streams of one server. */
export class StreamAdmission {
  readonly limits: StreamLimits
  readonly starts: StartQueue
  readonly #nodeName: string
  readonly #dependencies: Dependencies
  readonly #log: RateLimitedLog
  readonly #admitted = new Map<GrpcCall, Admitted>()
  readonly #streamsOfProxy = new Map<string, number>()
  readonly #streamsOfAddress = new Map<string, number>()
  #fullAtMs = Number.NEGATIVE_INFINITY
  #total = 0

  constructor(nodeName: string, limits: StreamLimits, dependencies: Dependencies) {
    this.limits = limits
    this.#nodeName = nodeName
    this.#dependencies = dependencies
    this.#log = new RateLimitedLog(dependencies.log, dependencies.clock)
    this.starts = new StartQueue({
      ...dependencies,
      hasRoomFor: (waiting) =>
        this.count + waiting <= limits.streamsWithGateways &&
        (dependencies.memory?.hasRoomFor(this.count, waiting) ?? true),
      refusal: (waiting) => this.#refusal('starting', `already has ${waiting} xDS streams waiting to start`),
    })
    dependencies.metrics.gauge('hanse.xds.capacity', limits.streams)
  }

  get count(): number {
    return this.#admitted.size
  }

  /** The number of streams that the server has admitted since it started. */
  get total(): number {
    return this.#total
  }

  /** The number of streams that the server admits now. */
  get capacity(): number {
    return Math.min(this.limits.streams, this.#dependencies.memory?.check(this.count).streams ?? Infinity)
  }

  get #isMemoryLow(): boolean {
    return this.#dependencies.memory?.check(this.count).isLow ?? false
  }

  /** Whether the server has recently refused a stream for lack of capacity. */
  get isRefusing(): boolean {
    return this.#dependencies.clock.nowMs() - this.#fullAtMs < REFUSAL_SHOWN_MS
  }

  /** Lists the streams that another server could take over. */
  movable({ withGateways = false } = {}): readonly MovableStream[] {
    return [...this.#admitted.values()].filter(({ isOwn, isGateway }) => !isOwn && (withGateways || !isGateway))
  }

  /** Releases a stream's start slot, or its place in the queue. */
  started(call: GrpcCall): void {
    this.starts.release(call)
  }

  /**
   * Counts an authorized stream, unless it is counted already.
   *
   * @param isReadOnly - whether the token lacks `service:write`, which only a mesh gateway's stream may
   * @throws GrpcError if the server has no room for it
   */
  admit(call: GrpcCall, { node, service }: ServiceInstance, isReadOnly = false): void {
    if (this.#admitted.has(call)) return
    const { streams, streamsWithGateways } = this.limits
    const isGateway = service.Kind.endsWith('-gateway')
    // Any token that may read a mesh gateway can open streams under its ID, and must not use up the gateway's own.
    // All such tokens count together, because a pod gets a new one with each login.
    const client = JSON.stringify([node.Node, service.ID, isReadOnly])
    const own = this.#streamsOfProxy.get(client) ?? 0
    if (own >= MAX_STREAMS_PER_PROXY && (this.count >= streams / 2 || this.#isMemoryLow)) {
      throw this.#refusal('duplicate', `already has ${own} xDS streams of this proxy`)
    }
    const { capacity } = this
    if (this.count >= capacity + (isGateway ? streamsWithGateways - streams : 0)) {
      this.#fullAtMs = this.#dependencies.clock.nowMs()
      const refusal =
        capacity < streams
          ? this.#refusal('memory', `is near its memory limit, which allows ${capacity} xDS streams`)
          : this.#refusal('capacity', `is at its capacity of ${streams} xDS streams (limits.xds_max_streams)`)
      // Behind a load balancer, only a new connection can reach another server.
      call.drainConnection?.(refusal)
      throw refusal
    }
    const isOwn = foldCase(node.Node) === foldCase(this.#nodeName)
    const connections = own < MAX_STREAMS_PER_PROXY && !isReadOnly ? CONNECTIONS_PER_PROXY : 0
    call.adjustConnectionLimit?.(connections)
    this.#admitted.set(call, { call, client, isGateway, isOwn, connections })
    this.#total++
    addTo(this.#streamsOfProxy, client, 1)
    addTo(this.#streamsOfAddress, call.remote.address, 1)
  }

  /**
   * Checks a new stream of traffic reports. A connection is most of a proxy's cost, so a full server must not keep one
   * open for each proxy that it has refused.
   *
   * @throws GrpcError if the server is full, and has no xDS stream from that address
   */
  admitReports(call: GrpcCall): void {
    if (this.count < this.capacity || this.#streamsOfAddress.has(call.remote.address)) return
    this.#dependencies.memory?.onStreamEnd(this.count)
    this.#dependencies.metrics.count('hanse.traffic.streams_refused')
    const refusal = new GrpcError(GRPC_STATUS.resourceExhausted, 'this server is at its capacity, try another server')
    call.drainConnection?.(refusal)
    throw refusal
  }

  /** Releases everything that a closed stream holds. */
  end(call: GrpcCall): void {
    this.started(call)
    this.#dependencies.memory?.onStreamEnd(this.count)
    const admitted = this.#admitted.get(call)
    if (admitted === undefined) return
    call.adjustConnectionLimit?.(-admitted.connections)
    this.#admitted.delete(call)
    addTo(this.#streamsOfProxy, admitted.client, -1)
    addTo(this.#streamsOfAddress, call.remote.address, -1)
  }

  #refusal(reason: 'capacity' | 'duplicate' | 'memory' | 'starting', problem: string): GrpcError {
    const error = `server "${this.#nodeName}" ${problem}, try another server`
    this.#dependencies.metrics.count('hanse.xds.streams_refused', 1, { reason })
    this.#log.warn(reason, 'refused an xDS stream', { error })
    return new GrpcError(GRPC_STATUS.resourceExhausted, error)
  }
}
