/**
 * Health-checks every other datacenter with Status.Ping. A reachable datacenter is pinged rarely, and an unreachable
 * one frequently. A change in a datacenter's gateways or gossip members triggers an immediate ping.
 *
 * The pings detect a recovery without making a user's call wait, and measure how long a datacenter has been
 * unreachable.
 */

import { Backoff, type BackoffLimits, type Clock, type Random, sleep } from '#base'
import { EmptyReadRequest, encode } from '#codec'
import { netError } from '#net'
import type { WanRouter } from '../wan/router.ts'
import type { ReachabilityTracker } from './reachability.ts'

export interface RouterForProbes {
  readonly datacenter: string
  servers(): readonly { readonly datacenter: string }[]
  forward(...request: Parameters<WanRouter['forward']>): Promise<unknown>
}

const PING_INTERVAL_MS = 5_000
/** Calls fail fast while a datacenter is unreachable, so its recovery must be detected within a second. */
const UNREACHABLE_BACKOFF: BackoffLimits = { minMs: 50, maxMs: 1_000 }
/** How often the scheduler checks for due pings. A ping that is due before the next check gets its own timer. */
const TICK_MS = 1_000
const PING_TIMEOUT_MS = 3_000

export interface DatacenterProbeDependencies {
  readonly router: RouterForProbes
  readonly reachability: ReachabilityTracker
  readonly clock: Clock
  readonly random: Random
  /** Probes a datacenter's failed mesh gateways while the datacenter is reachable through other gateways. */
  readonly retryFailed: (datacenter: string, signal: AbortSignal) => Promise<void>
}

export class DatacenterProbe {
  readonly #router: RouterForProbes
  readonly #reachability: ReachabilityTracker
  readonly #clock: Clock
  readonly #random: Random
  readonly #retryFailed: DatacenterProbeDependencies['retryFailed']
  readonly #retrying = new Set<string>()
  readonly #stop = new AbortController()
  /** When each datacenter's next ping is due, on the monotonic clock. */
  readonly #due = new Map<string, number>()
  readonly #running = new Set<string>()
  /** The backoff for each unreachable datacenter. */
  readonly #backoffs = new Map<string, Backoff>()

  constructor(dependencies: DatacenterProbeDependencies) {
    this.#router = dependencies.router
    this.#retryFailed = dependencies.retryFailed
    this.#reachability = dependencies.reachability
    this.#clock = dependencies.clock
    this.#random = dependencies.random
  }

  start(): void {
    const cancel = this.#reachability.onChange((datacenter, reachable) => {
      // A call has just failed, so switch to the faster ping schedule.
      if (!reachable) this.#failed(datacenter)
    })
    this.#stop.signal.addEventListener('abort', cancel, { once: true })
    void this.#run()
  }

  stop(): void {
    this.#stop.abort(new Error('the server is stopping'))
  }

  /** Pings a datacenter immediately, after a gossip event or a gateway change. */
  pingNow(datacenter: string): void {
    this.#backoffs.delete(datacenter)
    this.#due.set(datacenter, 0)
    this.#tick()
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      this.#tick()
      await sleep(this.#clock, TICK_MS, signal).catch(() => undefined)
    }
  }

  #tick(): void {
    if (this.#stop.signal.aborted) return
    const names = new Set(this.#router.servers().map((server) => server.datacenter))
    names.delete(this.#router.datacenter)
    for (const known of this.#due.keys()) {
      if (names.has(known)) continue
      this.#due.delete(known)
      this.#backoffs.delete(known)
    }
    for (const name of names) {
      if (this.#running.has(name) || (this.#due.get(name) ?? 0) > this.#clock.nowMs()) continue
      this.#running.add(name)
      void this.#ping(name).finally(() => {
        this.#running.delete(name)
        if (this.#reachability.path(name)?.reachable) {
          this.#backoffs.delete(name)
          this.#due.set(name, this.#clock.nowMs() + PING_INTERVAL_MS)
          this.#retryGateways(name)
        } else this.#failed(name)
      })
    }
  }

  /**
   * Probes a datacenter's failed mesh gateways in the background, so that an unresponsive gateway does not delay the
   * next ping.
   */
  #retryGateways(datacenter: string): void {
    if (this.#retrying.has(datacenter)) return
    this.#retrying.add(datacenter)
    void this.#retryFailed(datacenter, this.#stop.signal).finally(() => this.#retrying.delete(datacenter))
  }

  #failed(datacenter: string): void {
    const backoff = this.#backoffs.get(datacenter) ?? new Backoff(UNREACHABLE_BACKOFF, this.#random)
    this.#backoffs.set(datacenter, backoff)
    const delayMs = backoff.nextMs()
    this.#due.set(datacenter, this.#clock.nowMs() + delayMs)
    if (delayMs < TICK_MS) this.#clock.after(delayMs, () => this.#tick())
  }

  async #ping(datacenter: string): Promise<void> {
    const body = encode(EmptyReadRequest, EmptyReadRequest.of())
    const { signal } = this.#stop
    try {
      await this.#router.forward({
        datacenter,
        method: 'Status.Ping',
        body,
        timeoutMs: PING_TIMEOUT_MS,
        waitsWhileBusy: true,
        signal,
        probe: true,
        own: true,
      })
    } catch (error) {
      // Failures need no handling here, because the WAN router has already recorded them. An error returned by the
      // remote server still proves that the datacenter is reachable.
      if (netError.is(error, 'RPC_REMOTE')) this.#reachability.succeeded(datacenter)
    }
  }
}
