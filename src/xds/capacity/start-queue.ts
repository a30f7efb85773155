/**
 * The authenticated streams that wait to be read. New connections go first, because the server cannot tell what they
 * need. Then xDS streams start, a few at a time and by priority (start-order.ts), and traffic reports come last.
 */
import { type Clock, type Metrics, MINUTE_MS, SECOND_MS } from '#base'
import type { AcceptActivity, GrpcCall, GrpcError } from '#net'
import type { InputIndexes } from '#proxy-watch'
import { chooseRefused, type StartFacts, StartOrder, type WaitingStart } from './start-order.ts'

/** A starting stream holds the versions of all of Envoy's resources. As many streams may always wait. */
export const START_SLOTS = 32
/** Node accepts one connection per event-loop tick, and a start can take 20 ms. */
export const TICKS_PER_START = { usual: 4, accepting: 128 }
/**
 * Connections go first only if the queue has reached a new length within this time. Otherwise clients without a token,
 * or the retries of refused proxies, could delay the starts without end.
 */
export const GROWTH_MS = SECOND_MS
/** An unread report stream holds 64 KiB in the server, and its further reports in Envoy. */
export const MAX_UNREAD_REPORT_STREAMS = 512
/** Reports wait until the queue is empty. This bound is for a queue that never is, and outlasts a restart under 2,000 proxies. */
export const MAX_REPORT_WAIT_MS = 3 * MINUTE_MS
/** How long a stream that sends nothing, or whose config is not ready, delays the others. */
const START_TIMEOUT_MS = SECOND_MS
/** The same while memory is short, when further starts would only get streams evicted. */
const CROWDED_START_TIMEOUT_MS = 10 * SECOND_MS
/** A full queue spares its newest streams, which may not have named their proxies yet. */
const SPARED_STREAMS = 8

/** The dependencies of a `StartQueue`. */
export interface StartQueueDependencies {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly accepts?: Pick<AcceptActivity, 'isBusy'>
  /** Whether the server has room for this many waiting streams. */
  readonly hasRoomFor: (waiting: number) => boolean
  readonly refusal: (waiting: number) => GrpcError
}

/** The wait of a stream of traffic reports. */
export interface ReportDeferral {
  /** Also resolves if the stream ends. */
  readonly turn: Promise<void>
  /** If false, the server has no room to buffer the stream, and discards its reports until its turn. */
  readonly staysUnread: boolean
}

interface Start extends WaitingStart {
  readonly call: GrpcCall
  readonly client: string
  readonly isCrowded: () => boolean
  readonly turn: PromiseWithResolvers<void>
  facts: StartFacts | undefined
  /** Set while the stream has a slot. */
  stopTimer?: () => void
}

/** The queue of one server. */
export class StartQueue {
  readonly #dependencies: StartQueueDependencies
  /** The streams that wait or have a slot. */
  readonly #starts = new Map<GrpcCall, Start>()
  readonly #waiting = new StartOrder<Start>()
  readonly #startsOfClient = new Map<string, number>()
  /** Only one stream of each proxy has a priority. */
  readonly #rankedProxies = new Set<string>()
  /** The functions that let report streams go on, oldest first. */
  readonly #reports = new Set<() => void>()
  /** The round of the last stream that started for its age. */
  #round = 0
  #turn = 0
  #arrivals = 0
  /** The greatest length since the queue was last empty. */
  #peak = { length: 0, atMs: 0 }
  #ticksSinceStart = Number.POSITIVE_INFINITY
  #isScheduled = false

  constructor(dependencies: StartQueueDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Waits for a start slot, which the stream holds until release(). Until the stream is read, HTTP/2 flow control leaves
   * all but about 128 KiB of its requests in Envoy.
   *
   * @param client - the key for fairness
   * @param isCrowded - whether the requests of starting streams already take much memory
   * @throws GrpcError if too many streams are waiting
   */
  wait(call: GrpcCall, client: string, isCrowded = () => false): Promise<void> {
    const own = (this.#startsOfClient.get(client) ?? 0) + 1
    const turn = Promise.withResolvers<void>()
    const round = this.#round + own
    const start: Start = { call, client, isCrowded, turn, arrival: this.#arrivals++, round, facts: undefined }
    this.#startsOfClient.set(client, own)
    this.#starts.set(call, start)
    this.#waiting.add(start)
    if (this.#waiting.size > START_SLOTS && !this.#dependencies.hasRoomFor(this.#waiting.size)) this.#refuseOne()
    const { size: length } = this.#waiting
    if (length === 1 || length > this.#peak.length) this.#peak = { length, atMs: this.#dependencies.clock.nowMs() }
    this.#schedule()
    return turn.promise
  }

  /** Gives a waiting stream its priority. The queue ends `inputs`. */
  rank(call: GrpcCall, inputs: InputIndexes, isNew: boolean): void {
    const start = this.#starts.get(call)
    if (!start || this.#rankedProxies.has(inputs.key)) return void inputs.end()
    this.#rankedProxies.add(inputs.key)
    start.facts = { inputs, isNew }
    this.#waiting.outdate(start)
    inputs.onChange(() => this.#waiting.outdate(start))
  }

  /** Releases a stream's slot, or its place in the queue. */
  release(call: GrpcCall): void {
    const start = this.#starts.get(call)
    if (!start) return
    const own = (this.#startsOfClient.get(start.client) ?? 0) - 1
    if (own > 0) this.#startsOfClient.set(start.client, own)
    else this.#startsOfClient.delete(start.client)
    if (start.facts) this.#rankedProxies.delete(start.facts.inputs.key)
    start.facts?.inputs.end()
    start.stopTimer?.()
    this.#starts.delete(call)
    this.#waiting.delete(start)
    this.#schedule()
  }

  /** Puts a new stream of traffic reports behind many proxies. @returns undefined if it need not wait */
  deferReports({ signal }: GrpcCall): ReportDeferral | undefined {
    if (this.#rankedProxies.size <= START_SLOTS || signal.aborted) return undefined
    const { size } = this.#reports
    const staysUnread = size < MAX_UNREAD_REPORT_STREAMS && this.#dependencies.hasRoomFor(this.#waiting.size)
    const { promise, resolve } = Promise.withResolvers<void>()
    const resume = () => {
      this.#reports.delete(resume)
      timer.cancel()
      signal.removeEventListener('abort', resume)
      resolve()
    }
    const timer = this.#dependencies.clock.after(MAX_REPORT_WAIT_MS, resume)
    signal.addEventListener('abort', resume)
    this.#reports.add(resume)
    return { turn: promise, staysUnread }
  }

  #refuseOne(): void {
    const all = this.#waiting.list().slice(0, -SPARED_STREAMS)
    // A client may register many proxies, and give each a priority.
    const greedy = all.filter(({ client }) => (this.#startsOfClient.get(client) ?? 0) > this.#starts.size / 2)
    const start = chooseRefused(greedy.length > 0 ? greedy : all)
    if (!start) return
    this.release(start.call)
    const refusal = this.#dependencies.refusal(this.#waiting.size)
    start.turn.reject(refusal)
    // Behind a load balancer, only a new connection can reach another server.
    start.call.drainConnection?.(refusal)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      const hasWork = [this.#stepStarts(), this.#stepReports()].includes(true)
      this.#dependencies.metrics.gauge('hanse.xds.streams_waiting', this.#waiting.size)
      if (hasWork) this.#schedule()
    })
  }

  /** @returns whether the next tick may have more to do */
  #stepStarts(): boolean {
    if (this.#waiting.size === 0 || this.#starts.size - this.#waiting.size >= START_SLOTS) return false
    const { accepts, clock } = this.#dependencies
    const isAccepting = accepts?.isBusy && clock.nowMs() - this.#peak.atMs < GROWTH_MS
    if (++this.#ticksSinceStart < TICKS_PER_START[isAccepting ? 'accepting' : 'usual']) return true
    const chosen = this.#waiting.choose(this.#turn++)
    if (!chosen) return false
    if (chosen.reason === 'oldest') this.#round = Math.max(this.#round, chosen.start.round)
    this.#ticksSinceStart = 0
    this.#begin(chosen.start)
    return true
  }

  #begin(start: Start): void {
    let heldMs = 0
    const timer = this.#dependencies.clock.every(START_TIMEOUT_MS, () => {
      heldMs += START_TIMEOUT_MS
      if (heldMs >= CROWDED_START_TIMEOUT_MS || !start.isCrowded()) this.release(start.call)
    })
    start.stopTimer = () => timer.cancel()
    this.#waiting.delete(start)
    start.turn.resolve()
  }

  #stepReports(): boolean {
    const [resume] = this.#reports
    if (!resume || this.#rankedProxies.size > 0) return false
    resume()
    return true
  }
}
