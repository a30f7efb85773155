/**
 * Decides whether a server that has lost its store hands its clients over, by asking the other servers.
 *
 * A server that reaches too few of the others cannot tell a partition from their death. It sends its clients away, and
 * serves those that come back: see `admitCall()`, and proxy-handover.ts for proxies.
 */
import { type Clock, type Logger, type Metrics, raceWithAbort } from '#base'
import type { RaftStats } from '#codec'
import {
  endpointError,
  hasLostStore,
  reportedLastContactMs,
  type ServerCluster,
  type StalenessReporter,
} from '#endpoints'
import type { FederationProblem } from '#federation'
import type { State } from '#state'
import { outdatedProblem } from '../members/peer-problems.ts'

export const STANDING_CHECK_MS = 1_000
const POLL_TIMEOUT_MS = 1_500
/** Two of the store's heartbeats. When the store fails for all, every server is past this before the first one asks. */
const HAS_STORE_MS = 3_000
/** When the store returns, the servers reconnect one by one. The last must not lose its clients over that. */
const RECOVERY_MS = 5_000
/** Long enough that a client without another server does not spin. */
const MAX_QUERY_WAIT_MS = 3_000
/** An isolated server rejects one call of each connection in this time. */
const REDIRECT_INTERVAL_MS = 10_000

/**
 * - `current`: has the store.
 * - `undecided`: has lost it, or was only paused.
 * - `superseded`: another server has the store, or newer data.
 * - `isolated`: a server that does not respond may have the store.
 * - `latest`: most servers have lost the store, and none has newer data.
 */
export type Standing = 'current' | 'undecided' | 'superseded' | 'isolated' | 'latest'

const MESSAGES: Partial<Record<Standing, string>> = {
  superseded: 'this server has lost its store, and hands its clients over to a server with newer data',
  isolated: 'this server has lost its store and reaches too few servers, so it tells its clients to try another',
  latest: 'the servers have lost their store, so this server keeps serving its clients from memory',
}

interface Dependencies {
  readonly servers: Pick<ServerCluster, 'now' | 'isOwn' | 'stats'>
  readonly state: Pick<State, 'index' | 'consistent'>
  readonly freshness: StalenessReporter
  readonly clock: Clock
  readonly log: Logger
  readonly metrics: Metrics
}

export class StoreStanding {
  readonly #nodeName: string
  readonly #dependencies: Dependencies
  readonly #listeners = new Set<() => void>()
  readonly #redirectedMs = new WeakMap<object, number>()
  #standing: Standing = 'current'
  /** The highest index that another server has reported during this outage. */
  #newestIndex = 0
  #undecidedUntilMs = Number.NEGATIVE_INFINITY
  #nextCheck = Promise.withResolvers<false>()
  #isRunning = false
  #isPolling = false

  constructor(nodeName: string, dependencies: Dependencies) {
    this.#nodeName = nodeName
    this.#dependencies = dependencies
  }

  /**
   * Needed only with a store that other servers share.
   *
   * @param queries - the blocking queries, whose clients cannot move while they wait
   * @returns a function that stops the checks
   */
  start(queries: { finishAll(): void }): () => void {
    const { clock, metrics } = this.#dependencies
    const timer = clock.every(STANDING_CHECK_MS, () => void this.#check())
    const finishQueries = () => this.handsOver && queries.finishAll()
    const waits = clock.every(MAX_QUERY_WAIT_MS, finishQueries)
    const unwatch = this.onChange(finishQueries)
    metrics.gauge('hanse.server.outdated', 0)
    this.#isRunning = true
    return () => {
      this.#isRunning = false
      timer.cancel()
      waits.cancel()
      unwatch()
    }
  }

  get standing(): Standing {
    return this.#standing === 'current' || hasLostStore(this.#dependencies.freshness) ? this.#standing : 'current'
  }

  /** Whether clients should use another server. */
  get handsOver(): boolean {
    const { standing } = this
    return standing === 'superseded' || standing === 'isolated'
  }

  /** Whether another server is known to have the store, or to have had newer data. */
  get isBehind(): boolean {
    return this.standing === 'superseded' || this.#newestIndex > this.#dependencies.state.index
  }

  /** The error that sends a client to another server. */
  get refusal() {
    return endpointError('SERVER_OUTDATED', { server: this.#nodeName })
  }

  /** Calls back when the standing changes, until the returned function is called. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /**
   * Waits until memory has every acknowledged write, or this server has decided what to do without its store.
   *
   * @throws the signal's reason
   */
  async confirm(signal: AbortSignal): Promise<void> {
    const { state } = this.#dependencies
    const isOpen = () => this.#isRunning && (this.standing === 'current' || this.standing === 'undecided')
    while (isOpen()) {
      const changed = Promise.withResolvers<false>()
      const unwatch = this.onChange(() => changed.resolve(false))
      const caughtUp = state.consistent().then(
        () => true,
        () => this.#nextCheck.promise,
      )
      if (await raceWithAbort(Promise.race([caughtUp, changed.promise]), signal).finally(unwatch)) return
    }
  }

  /**
   * Checks an RPC of an agent or of another datacenter. An isolated server accepts the repeated call of a client that
   * has found no other server.
   *
   * @param connection - identifies the caller's connection
   * @throws SERVER_OUTDATED
   */
  admitCall(connection: object): void {
    if (!this.handsOver) return
    const nowMs = this.#dependencies.clock.nowMs()
    const sinceMs = nowMs - (this.#redirectedMs.get(connection) ?? Number.NEGATIVE_INFINITY)
    if (this.standing === 'isolated' && sinceMs < REDIRECT_INTERVAL_MS) return
    this.#redirectedMs.set(connection, nowMs)
    throw this.refusal
  }

  ownProblems(): readonly FederationProblem[] {
    const { standing } = this
    return standing === 'current' || (standing === 'undecided' && this.#undecidedUntilMs < 0)
      ? []
      : [outdatedProblem(this.#nodeName)]
  }

  async #check(): Promise<void> {
    const { freshness, clock } = this.#dependencies
    this.#nextCheck.resolve(false)
    this.#nextCheck = Promise.withResolvers()
    if (!hasLostStore(freshness)) return this.#set('current')
    // After a pause of the whole process, the store's heartbeat needs a moment.
    if (this.#standing === 'current') return this.#set('undecided')
    if (this.#isPolling) return
    this.#isPolling = true
    const peers = await this.#poll().finally(() => {
      this.#isPolling = false
    })
    if (!this.#isRunning || this.standing === 'current') return
    const verdict = this.#judge(peers)
    if (this.#standing === 'latest' && verdict !== 'latest') this.#undecidedUntilMs = clock.nowMs() + RECOVERY_MS
    this.#set(verdict !== 'latest' && clock.nowMs() < this.#undecidedUntilMs ? 'undecided' : verdict)
  }

  #judge(peers: readonly (RaftStats | undefined)[]): Standing {
    const { index } = this.#dependencies.state
    const heard = peers.filter((stats) => stats !== undefined)
    this.#newestIndex = Math.max(this.#newestIndex, ...heard.map(({ LastIndex }) => LastIndex))
    if (heard.some((stats) => stats.LastIndex > index || reportedLastContactMs(stats) < HAS_STORE_MS))
      return 'superseded'
    const isMajority = 2 * (heard.length + 1) > peers.length + 1
    return isMajority && this.#newestIndex <= index ? 'latest' : 'isolated'
  }

  async #poll(): Promise<readonly (RaftStats | undefined)[]> {
    const { servers, clock } = this.#dependencies
    const late = Promise.withResolvers<undefined>()
    const timer = clock.after(POLL_TIMEOUT_MS, () => late.resolve(undefined))
    const asked = servers
      .now()
      .filter((server) => !servers.isOwn(server))
      .map(async (server) =>
        server.status === 'failed' ? undefined : Promise.race([servers.stats(server), late.promise]),
      )
    return Promise.all(asked).finally(() => timer.cancel())
  }

  #set(standing: Standing): void {
    if (standing === this.#standing) return
    const { log, metrics } = this.#dependencies
    const message = MESSAGES[standing]
    if (message) log.warn(message)
    else if (standing === 'current' && this.#standing !== 'undecided') log.info('this server has its store again')
    if (standing !== 'undecided') metrics.gauge('hanse.server.outdated', message ? 1 : 0)
    if (standing === 'current') {
      this.#newestIndex = 0
      this.#undecidedUntilMs = Number.NEGATIVE_INFINITY
    }
    this.#standing = standing
    for (const listener of [...this.#listeners]) listener()
  }
}
