/**
 * Expires a sidecar's proxy config when the agent stops providing updates.
 *
 * A stale config lacks newer intentions. If the agent denies the request, the sidecar has lost its permissions and the
 * config expires soon. An unreachable agent may only be restarting, so in that case the config stays in effect for much
 * longer.
 */
import { type Clock, DAY_MS, formatDuration, type Logger, NS_PER_MS, type Timer } from '#base'

/** Why a sidecar gets no updates: the agent denies the sidecar's requests, or the agent is unreachable. */
export type ConfigFetchFailure = 'refused' | 'unreachable'

/** How long the last config stays in effect, by type of failure. */
export type ConfigGracePeriods = Readonly<Record<ConfigFetchFailure, number>>

export const CONFIG_GRACE_PERIODS_MS: ConfigGracePeriods = { refused: 60_000, unreachable: DAY_MS }

/** Calls back when a sidecar's last config has expired. */
export class ProxyConfigExpiry {
  readonly #graceMs: ConfigGracePeriods
  readonly #dependencies: { readonly clock: Clock; readonly log: Logger }
  readonly #onExpired: () => void
  /** The current failure; undefined while updates work. */
  #reason: string | undefined
  #expiresAtMs = Number.POSITIVE_INFINITY
  #timer: Timer | undefined
  /** Whether the sidecar has ever received a config. */
  #hasConfig = false

  constructor(
    graceMs: ConfigGracePeriods,
    dependencies: { readonly clock: Clock; readonly log: Logger },
    onExpired: () => void,
  ) {
    this.#graceMs = graceMs
    this.#dependencies = dependencies
    this.#onExpired = onExpired
  }

  /** Records that the agent has sent the current config. */
  renewed(): void {
    if (this.#hasConfig && this.#reason !== undefined)
      this.#dependencies.log.info('receiving proxy config updates from the agent again')
    this.stop()
    this.#hasConfig = true
    this.#reason = undefined
    this.#expiresAtMs = Number.POSITIVE_INFINITY
  }

  /** Records a denied or failed request. Each new reason is logged once. */
  failed(failure: ConfigFetchFailure, reason: string): void {
    const { clock, log } = this.#dependencies
    if (!this.#hasConfig) {
      if (reason !== this.#reason) log.warn('waiting for the proxy config from the agent', { reason })
      this.#reason = reason
      return
    }
    const nowMs = clock.nowMs()
    const hadExpired = this.#expiresAtMs <= nowMs
    // The grace period for each type of failure starts at the first failure of that type. Later failures do not extend
    // the grace period.
    this.#expiresAtMs = Math.min(this.#expiresAtMs, nowMs + this.#graceMs[failure])
    const leftMs = Math.max(0, this.#expiresAtMs - nowMs)
    if (reason !== this.#reason) {
      log.warn('failed to fetch the proxy config from the agent', {
        reason,
        'last rules count for': formatDuration(leftMs * NS_PER_MS),
      })
    }
    this.#reason = reason
    if (hadExpired) return
    this.#timer?.cancel()
    this.#timer = clock.after(leftMs, () => {
      log.error('the last proxy config has expired: refusing all connections', { reason: this.#reason })
      this.#onExpired()
    })
  }

  stop(): void {
    this.#timer?.cancel()
  }
}
