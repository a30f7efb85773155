/**
 * Joins a secondary to the WAN pool, and rejoins when needed.
 *
 * The first contact is with the primary's "*" node, which the primary's gateway routes to any server. The join is
 * retried with backoff until a primary server is alive in the local pool. The secondary joins again whenever no primary
 * server is alive, and also when the primary recovers from an outage, since the primary may have restarted with an
 * empty member list. Consul retries at a fixed 30 s interval instead.
 *
 * Source: docs/protocol/federation.md §2.
 */
import {
  Backoff,
  type BackoffLimits,
  type Clock,
  errorMessageOf,
  InterruptibleSleep,
  type Logger,
  type Random,
} from '#base'
import type { GossipPool } from '#gossip'
import { PersistentFailureTracker } from '../replication/persistent-failure.ts'

/**
 * The retry backoff for joining. It starts short, because a mesh gateway may be starting at the same time as this
 * server, and grows to a few seconds during a long outage.
 */
const RETRY: BackoffLimits = { minMs: 100, maxMs: 5_000 }
/** How often a joined secondary checks that it is still joined. */
const CHECK_INTERVAL_MS = 1_000
/** A TEST-NET address that is never dialed, because WAN gossip is routed through the mesh gateways by node name. */
const PLACEHOLDER_ADDRESS = '192.0.2.2:8302'

export interface WanJoinDependencies {
  readonly wan: Pick<GossipPool, 'join'>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  /** Whether the target datacenter is in the WAN pool. */
  readonly joined: () => boolean
}

/**
 * Joins one datacenter in the WAN pool, and rejoins it when needed. The datacenter is either the primary or chosen by
 * wan-rejoin.ts.
 */
export class WanJoiner {
  readonly #datacenter: string
  readonly #dependencies: WanJoinDependencies
  readonly #stop = new AbortController()
  readonly #pause: InterruptibleSleep
  /** Forces a join even though one of the datacenter's servers is alive in the pool. */
  #forceJoin = false
  /** Why the last attempt failed; empty once joined. */
  lastError = ''

  constructor(datacenter: string, dependencies: WanJoinDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
    this.#pause = new InterruptibleSleep(dependencies.clock)
  }

  start(): void {
    void this.#run()
  }

  stop(): void {
    this.#stop.abort(new Error('the server is stopping'))
  }

  /** Retries immediately, because the primary has become reachable. */
  wake(): void {
    this.#pause.end()
  }

  /** Forces another join, because the primary may have lost its member list. */
  rejoin(): void {
    this.#forceJoin = true
    this.#pause.end()
  }

  async #run(): Promise<void> {
    const { wan, log, joined, clock } = this.#dependencies
    const { signal } = this.#stop
    const backoff = new Backoff(RETRY, this.#dependencies)
    const failure = new PersistentFailureTracker(clock)
    while (!signal.aborted) {
      if (joined() && !this.#forceJoin) {
        backoff.reset()
        failure.succeeded()
        this.lastError = ''
        await this.#pause.wait(CHECK_INTERVAL_MS, signal)
        continue
      }
      try {
        const result = await wan.join([`*.${this.#datacenter}/${PLACEHOLDER_ADDRESS}`], { ignoreOld: true })
        if (result.joined > 0) {
          this.#forceJoin = false
          log.info('joined the WAN pool', { datacenter: this.#datacenter })
        } else this.lastError = result.errors.join('; ')
      } catch (error) {
        this.lastError = errorMessageOf(error)
      }
      if (joined() && !this.#forceJoin) continue
      log[failure.failed()]('failed to join the WAN pool; retrying', {
        datacenter: this.#datacenter,
        error: this.lastError,
      })
      await this.#pause.wait(backoff.nextMs(), signal)
    }
  }
}
