/**
 * Reports an Envoy whose lane budget is full, for as long as it is: in the log, as a metric, and to `status`.
 */
import type { Clock, Metrics, Timer } from '#base'
import type { ProxyConfig } from '#mesh'
import type { RateLimitedLog } from '#net'
import { REACHED_LIMIT_TTL_MS, type ReachedLimits } from '#traffic'

/** The dependencies of `LaneBudgetMonitor`. */
export interface LaneBudgetDependencies {
  readonly clock: Clock
  readonly metrics?: Metrics
  /** Undefined if the server collects no traffic reports. */
  readonly reachedLimits?: Pick<ReachedLimits, 'report'> | undefined
}

/** Watches the lane budget of one xDS stream. */
export class LaneBudgetMonitor {
  readonly #dependencies: LaneBudgetDependencies
  readonly #warnings: RateLimitedLog
  #timer: Timer | undefined
  #hasEnded = false

  constructor(dependencies: LaneBudgetDependencies, warnings: RateLimitedLog) {
    this.#dependencies = dependencies
    this.#warnings = warnings
  }

  /** @param missing - the lanes that the last render had no room for */
  update(config: ProxyConfig, missing: readonly string[] = []): void {
    if (missing.length === 0) this.#stopReports()
    if (missing.length === 0 || this.#timer || this.#hasEnded) return
    const { clock, metrics, reachedLimits } = this.#dependencies
    const { Kind, ProxyID, Service: service } = config
    const facts = { proxy: ProxyID, missing: missing.length, first: missing[0] }
    this.#warnings.warn(`lanes ${service}`, 'Envoy has too many lanes, so a deny can close other callers too', facts)
    const report = () => {
      if (reachedLimits) reachedLimits.report(service, Kind, [{ Limit: 'Lanes', Upstream: '', Count: 1 }])
      else metrics?.count('hanse.proxies.limit_reached', 1, { limit: 'Lanes' })
    }
    report()
    this.#timer = clock.every(REACHED_LIMIT_TTL_MS / 2, report)
  }

  end(): void {
    this.#hasEnded = true
    this.#stopReports()
  }

  #stopReports(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
