/**
 * Compares this server's load with the other servers' loads, sheds the streams above its share, and reports full servers.
 * Before the server stops, it sheds them all (departure.ts).
 */
import { type Clock, credentialHash, type Logger, type Metrics, SECOND_MS, type Timer } from '#base'
import type { ProxyLoad } from '#codec'
import { reportsLostStore, type ServerCluster } from '#endpoints'
import type { FederationProblem } from '#federation'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import { TOKEN_METADATA_KEY } from '../login-metadata.ts'
import type { StreamAdmission } from './admission.ts'
import { type MovableStream, StreamBalancer } from './balancer.ts'
import { depart, WINDOW_PER_PEER } from './departure.ts'

/** The interval at which a server with streams polls the other servers. */
export const ROUND_MS = 5 * SECOND_MS
/** The rounds for which all servers must have been up. Moving proxies during a rolling restart would be wasted work. */
const STABLE_ROUNDS = 6

interface Options {
  readonly nodeName: string
  /** Equal for servers that give a proxy the same resources. Moving between others could close its connections. */
  readonly build: string
  readonly rebalances: boolean
}

interface Dependencies {
  readonly admission: Pick<StreamAdmission, 'count' | 'total' | 'capacity' | 'isRefusing' | 'movable'>
  /** Lists the calls in which proxies report their traffic, except those that move with an xDS stream. */
  readonly reportCalls: () => readonly GrpcCall[]
  readonly servers: Pick<ServerCluster, 'now' | 'isOwn' | 'stats'>
  readonly clock: Clock
  readonly metrics: Metrics
  readonly log: Logger
}

const reportStreamOf = (call: GrpcCall): MovableStream => ({
  call,
  client: `${call.remote.address} ${credentialHash(call.metadata(TOKEN_METADATA_KEY))}`,
})

/** Runs from its construction until stop(). */
export class ProxyLoadMonitor {
  readonly #options: Options
  readonly #dependencies: Dependencies
  readonly #balancers = { Streams: new StreamBalancer(), Reports: new StreamBalancer() }
  readonly #timer: Timer
  /** The loads of the other live servers, by name; null for a server that has reported none, or has lost its store. */
  #peers: ReadonlyMap<string, ProxyLoad | null> = new Map()
  #stableRounds = 0
  #phase: 'serving' | 'departing' | 'stopped' = 'serving'

  constructor(options: Options, dependencies: Dependencies) {
    this.#options = options
    this.#dependencies = dependencies
    this.#timer = dependencies.clock.every(ROUND_MS, () => this.#runRound())
  }

  stop(): void {
    this.#phase = 'stopped'
    this.#timer.cancel()
  }

  /**
   * Moves the proxies to the other servers before this one stops. From now on, this server reports a capacity of 0.
   *
   * @param canServe - whether the proxies that wait for their turn still get current configuration
   */
  async handOver(timeoutMs: number, canServe: () => boolean): Promise<void> {
    const { admission, reportCalls, clock, log } = this.#dependencies
    if (this.#phase !== 'serving') return
    this.#phase = 'departing'
    const streams = () => admission.movable({ withGateways: true })
    if (timeoutMs <= 0 || streams().length <= WINDOW_PER_PEER || this.#otherServers().length === 0) return
    log.info('handing proxies over to the other servers', { proxies: streams().length })
    const outcome = await depart(timeoutMs, {
      streams,
      reportCalls,
      started: () => admission.total,
      fetchPeers: () => this.#fetchPeers(),
      mayContinue: () => this.#phase === 'departing' && canServe(),
      clock,
    })
    log[outcome === 'done' ? 'info' : 'warn']('the handover has ended', { outcome, remaining: streams().length })
  }

  /** Returns this server's load. */
  load(): ProxyLoad {
    const { admission, reportCalls } = this.#dependencies
    const isServing = this.#phase === 'serving'
    return {
      Streams: admission.count,
      Reports: reportCalls().length,
      Capacity: isServing ? admission.capacity : 0,
      Started: admission.total,
      IsRefusing: isServing && admission.isRefusing,
      Build: this.#options.build,
    }
  }

  /** Returns a problem for each server that refuses proxies. */
  problems(): readonly FederationProblem[] {
    // The capacity in a load is read from the cgroup's files, which an idle server should not do for each status.
    const own = this.#dependencies.admission.isRefusing ? this.load() : null
    return [[this.#options.nodeName, own] as const, ...this.#peers]
      .filter(([, load]) => load?.IsRefusing)
      .map(([name, load]) => ({
        Code: 'SERVER_AT_CAPACITY',
        Server: name,
        Message: `Server "${name}" refuses new proxies: it has reached its capacity of ${load?.Capacity} xDS streams`,
        Hint: 'add servers, raise their memory limit, or set "limits.xds_max_streams"',
      }))
  }

  async #runRound(): Promise<void> {
    const { admission, reportCalls } = this.#dependencies
    const before = this.#peers
    this.#peers = await this.#fetchPeers()
    const peers = [...this.#peers.values()].flatMap((load) =>
      load?.Build === this.#options.build && load.Capacity > 0 ? load : [],
    )
    // A server that restarts between two rounds shows only in its number of streams.
    const hasNewPeer = [...this.#peers].some(([name, load]) => {
      const earlier = before.get(name)
      return load && (!earlier || load.Streams < earlier.Streams / 2)
    })
    if (hasNewPeer) for (const balancer of Object.values(this.#balancers)) balancer.reset()
    this.#stableRounds = hasNewPeer || peers.length < this.#peers.size ? 0 : this.#stableRounds + 1
    if (this.#phase !== 'serving') return
    if (!this.#options.rebalances || peers.length === 0 || this.#stableRounds < STABLE_ROUNDS) return
    this.#shed('Streams', peers, () => admission.movable())
    this.#shed('Reports', peers, () => reportCalls().map(reportStreamOf))
  }

  #otherServers() {
    const { servers } = this.#dependencies
    return servers.now().filter((server) => server.status === 'alive' && !servers.isOwn(server))
  }

  async #fetchPeers(): Promise<ReadonlyMap<string, ProxyLoad | null>> {
    const { servers, admission, reportCalls } = this.#dependencies
    if (admission.count === 0 && reportCalls().length === 0) return new Map()
    const loads = this.#otherServers().map(async (server) => {
      const stats = await servers.stats(server)
      return [server.name, stats && !reportsLostStore(stats) ? stats.ProxyLoad : null] as const
    })
    return new Map(await Promise.all(loads))
  }

  #shed(kind: 'Streams' | 'Reports', peers: readonly ProxyLoad[], movable: () => readonly MovableStream[]): void {
    const { clock, metrics } = this.#dependencies
    const loadOf = (load: ProxyLoad) => ({ streams: load[kind], capacity: load.Capacity })
    const selected = this.#balancers[kind].select(loadOf(this.load()), peers.map(loadOf), movable)
    if (selected.length === 0) return
    metrics.count('hanse.xds.streams_shed', selected.length, { kind: kind === 'Streams' ? 'xds' : 'traffic' })
    const reason = new GrpcError(
      GRPC_STATUS.resourceExhausted,
      'this server has more than its share of streams, try another server',
    )
    // Use half of the round, so that the next round sees where the proxies went.
    for (const [at, { call }] of selected.entries()) {
      clock.after((at * ROUND_MS) / 2 / selected.length, () => call.drainConnection?.(reason))
    }
  }
}
