/**
 * Tracks whether new connections reach each address of other datacenters and peers. An open connection proves nothing,
 * because it outlives a changed firewall rule, load balancer or DNS record.
 *
 * Each round probes all addresses of a destination. A handshake with one of its servers also checks the whole path, but
 * costs ten times as much, so destinations take turns at it unless the probes fail. The results only feed the status:
 * a server that may not dial an address itself must still route calls to it.
 */
import { type Clock, formatHostPort, type HostPort, type Random, sleep, systemClock, type Timer } from '#base'
import { PROBE_HOLD_MS, type ProbeFailure, type ProbeResult, probeAddress } from './address-probe.ts'

const TICK_MS = 2_000
const ROUND_INTERVAL_MS = 20_000
const SPREAD_PER_DESTINATION_MS = 200
const RETRY_INTERVAL_MS = 5_000
/** So that a restart is no problem. Three rounds in which everything times out still end within a minute. */
const FAILURES_TO_REPORT = 3
/** How long a success counts. */
const HEALTHY_MS = 60_000
/** The mean time between the routine handshakes of one server, with all destinations together. */
const HANDSHAKE_INTERVAL_MS = 4_000
/** Without a limit, a busy server would time out its own handshakes, and then retry them all. */
export const MAX_CONCURRENT_HANDSHAKES = 8
/** Another datacenter or a peer chooses its addresses, and could announce thousands. The others stay unknown. */
export const MAX_PROBED_ADDRESSES = 32
const FIRST_RESULT_MS = PROBE_HOLD_MS + 500

/** An address to probe. */
export interface ProbedAddress extends HostPort {
  readonly proxy?: URL | undefined
  /** Set for an address that no call uses, such as an outdated one in `primary_gateways`. */
  readonly isSpare?: boolean
}

/** A datacenter or a peer. */
export interface ProbedDestination {
  readonly key: string
  readonly addresses: readonly ProbedAddress[]
  /**
   * Whether this server has a route of its own to the addresses. If that is not `certain`, failures count only once it has
   * reached one of them, or the handshake fails too. If it is `likely`, a refusal counts as well.
   */
  readonly route: 'certain' | 'likely' | 'doubtful'
  /** Connects to one of the servers as calls do. Each attempt takes another server and local gateway. */
  readonly handshake?: ((attempt: number, signal: AbortSignal) => Promise<ProbeResult>) | undefined
  /** Whether a handshake always passes one of the addresses, and so can stand in for the probe of the only one. */
  readonly isOnPath?: boolean
}

/** What is known of an address. The failure of an unknown one may be due to this server's own network. */
export type AddressHealth =
  | { readonly state: 'healthy'; readonly failure?: undefined }
  | { readonly state: 'unknown'; readonly failure?: ProbeFailure | undefined }
  | { readonly state: 'closed'; readonly failure: ProbeFailure }

interface Streak {
  succeededMs?: number | undefined
  /** The consecutive failures that count. */
  failures: number
  failure?: ProbeFailure | undefined
}

interface History {
  addresses: ReadonlyMap<string, Streak>
  readonly handshake: Streak
  handshakes: number
  wasReached: boolean
  dueMs: number
  handshakeDueMs: number
  isRunning: boolean
}

interface AddressMonitorDependencies {
  readonly destinations: () => readonly ProbedDestination[]
  readonly clock: Clock
  readonly random: Random
  readonly probe?: typeof probeAddress
}

const keyOf = ({ host, port }: HostPort): string => formatHostPort(host, port)
const isFailure = (result: ProbeResult | undefined): result is ProbeFailure => typeof result === 'object'
const reportedFailure = (streak?: Streak) =>
  streak && streak.failures >= FAILURES_TO_REPORT ? streak.failure : undefined

export class AddressMonitor {
  readonly #dependencies: AddressMonitorDependencies
  readonly #stop = new AbortController()
  readonly #firstResults = new Set<Promise<unknown>>()
  /** The last handshake of each queue. */
  readonly #queues: Promise<unknown>[] = Array.from({ length: MAX_CONCURRENT_HANDSHAKES }, () => Promise.resolve())
  #histories: ReadonlyMap<string, History> = new Map()
  #timer: Timer | undefined

  constructor(dependencies: AddressMonitorDependencies) {
    this.#dependencies = dependencies
  }

  /** @returns a function that stops the probes */
  start(): () => void {
    this.#timer = this.#dependencies.clock.every(TICK_MS, () => this.#tick())
    return () => {
      this.#timer?.cancel()
      this.#timer = undefined
      this.#stop.abort(new Error('the server is stopping'))
    }
  }

  /** Probes the addresses that are new, and waits briefly, so that a status does not show a working one as unknown. */
  async probeNew(): Promise<void> {
    if (this.#timer) this.#tick()
    await Promise.all(this.#firstResults)
  }

  health(destination: string, address: string): AddressHealth {
    const history = this.#histories.get(destination)
    const streak = history?.addresses.get(address)
    const failure = reportedFailure(streak)
    if (failure) return { state: 'closed', failure }
    const ageMs = this.#dependencies.clock.nowMs() - (streak?.succeededMs ?? Number.NEGATIVE_INFINITY)
    // If no handshake succeeds, something other than a gateway may be accepting the probes.
    const isHealthy = ageMs <= HEALTHY_MS && !reportedFailure(history?.handshake)
    return isHealthy ? { state: 'healthy' } : { state: 'unknown', failure: streak?.failure }
  }

  hasClosedAddress(destination: string): boolean {
    return (
      this.#histories
        .get(destination)
        ?.addresses.values()
        .some((streak) => reportedFailure(streak)) ?? false
    )
  }

  /** Returns why handshakes with a destination's servers keep failing; undefined if they do not. */
  handshakeFailure(destination: string): ProbeFailure | undefined {
    return reportedFailure(this.#histories.get(destination)?.handshake)
  }

  #tick(): void {
    const { clock, random } = this.#dependencies
    const nowMs = clock.nowMs()
    const destinations = this.#dependencies.destinations()
    const withHandshake = destinations.filter(({ handshake }) => handshake).length
    const turnMs = Math.max(ROUND_INTERVAL_MS, withHandshake * HANDSHAKE_INTERVAL_MS)
    const spreadMs = Math.min(ROUND_INTERVAL_MS - TICK_MS, destinations.length * SPREAD_PER_DESTINATION_MS)
    const histories = new Map<string, History>()
    for (const destination of destinations) {
      const history = this.#histories.get(destination.key) ?? {
        addresses: new Map(),
        handshake: { failures: 0 },
        handshakes: 0,
        wasReached: false,
        dueMs: nowMs,
        handshakeDueMs: nowMs + 1 + random.int(turnMs),
        isRunning: false,
      }
      histories.set(destination.key, history)
      const addresses = destination.addresses.slice(0, MAX_PROBED_ADDRESSES)
      const hasNew = addresses.some((address) => !history.addresses.has(keyOf(address)))
      if (history.isRunning || (history.dueMs > nowMs && !hasNew)) continue
      const hasTurn = history.handshakeDueMs <= nowMs
      if (hasTurn) history.handshakeDueMs = nowMs + turnMs
      history.isRunning = true
      // A server learns all datacenters at once, so their later rounds are spread.
      const intervalMs = hasNew ? ROUND_INTERVAL_MS - random.int(spreadMs) : ROUND_INTERVAL_MS
      const round = this.#runRound({ ...destination, addresses }, history, hasTurn).then((isFailing) => {
        history.isRunning = false
        history.dueMs = nowMs + (isFailing ? RETRY_INTERVAL_MS : intervalMs)
      })
      if (hasNew) this.#awaitBriefly(round)
    }
    this.#histories = histories
  }

  #awaitBriefly(round: Promise<void>): void {
    const waited = Promise.race([round, sleep(systemClock, FIRST_RESULT_MS)])
    this.#firstResults.add(waited)
    void waited.then(() => this.#firstResults.delete(waited))
  }

  /** @returns whether a failure needs to be confirmed, or a recovery to be noticed */
  async #runRound(destination: ProbedDestination, history: History, hasTurn: boolean): Promise<boolean> {
    const { addresses, route, isOnPath } = destination
    const { probe = probeAddress } = this.#dependencies
    const { signal } = this.#stop
    const streakOf = (key: string): Streak => history.addresses.get(key) ?? { failures: 0 }
    const probed = addresses.map((address) => ({ address, streak: streakOf(keyOf(address)) }))
    history.addresses = new Map(probed.map(({ address, streak }) => [keyOf(address), streak]))
    const results = await Promise.all(
      probed.map(async ({ address, streak }) => {
        const result = await probe(address, signal)
        // A silent neighbour must not delay it.
        if (result === 'succeeded') this.#record(streak, result)
        return { isUsed: !address.isSpare, streak, result }
      }),
    )
    history.wasReached ||= results.some(({ result }) => result === 'succeeded')
    const used = results.filter(({ isUsed }) => isUsed)
    const allFailed = used.length > 0 && used.every(({ result }) => isFailure(result))
    const needsHandshake = hasTurn || allFailed || history.handshake.failures > 0
    const handshake = needsHandshake ? await this.#handshake(destination, history) : undefined
    if (handshake) this.#record(history.handshake, handshake)
    else history.handshake.failures = 0
    const isBypassed = allFailed && handshake === 'succeeded'
    const hasRoute = route === 'certain' || history.wasReached || isFailure(handshake)
    for (const { isUsed, streak, result } of results) {
      if (!isFailure(result)) continue
      const counts = !isBypassed && (hasRoute || (route === 'likely' && result.isRefusal))
      if (isBypassed && isOnPath && isUsed && used.length === 1) this.#record(streak, 'succeeded')
      else if (counts) this.#record(streak, result)
      else Object.assign(streak, { failures: 0, failure: result })
    }
    return history.handshake.failures > 0 || used.some(({ streak }) => streak.failures > 0)
  }

  async #handshake({ handshake }: ProbedDestination, history: History): Promise<ProbeResult | undefined> {
    if (!handshake) return undefined
    const { signal } = this.#stop
    const run = async (): Promise<ProbeResult> => (signal.aborted ? 'untried' : handshake(history.handshakes++, signal))
    const result = Promise.resolve(this.#queues.shift()).then(run)
    this.#queues.push(result)
    return result
  }

  #record(streak: Streak, result: ProbeResult): void {
    if (result === 'untried') return
    if (result === 'succeeded') streak.succeededMs = this.#dependencies.clock.nowMs()
    streak.failure = isFailure(result) ? result : undefined
    streak.failures = isFailure(result) ? streak.failures + 1 : 0
  }
}
