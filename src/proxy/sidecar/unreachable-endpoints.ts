/**
 * Passive health tracking: upstream endpoints that failed to connect, or whose sidecar refused a request, although the
 * catalog reports them as healthy. No response of an application counts.
 *
 * New connections try these endpoints last for a while. Pooled connections that have failed over to another target stay
 * there until a higher-priority endpoint is reachable again.
 */
import { type Clock, formatHostPort } from '#base'
import type { BuiltInSidecarConfig, DialAttempt, ResolvedTarget } from '#mesh'

/** How long after a failed connect an endpoint is placed last in the dial order. */
export const FAILED_ENDPOINT_PENALTY_MS = 10_000

/** Tracks unreachable endpoints and targets. */
export class UnreachableEndpoints {
  readonly #clock: Clock
  /** The time until which each endpoint is avoided. */
  readonly #avoided = new Map<string, number>()
  /** Targets that have had no successful connection since their last failure. */
  readonly #targets = new Set<string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  failed(attempt: DialAttempt): void {
    this.#avoided.set(addressOf(attempt), this.#clock.nowMs() + FAILED_ENDPOINT_PENALTY_MS)
    this.#targets.add(attempt.target.Name)
  }

  succeeded(attempt: DialAttempt): void {
    this.#avoided.delete(addressOf(attempt))
    this.#targets.delete(attempt.target.Name)
  }

  isAvoided(attempt: DialAttempt): boolean {
    if (this.#avoided.size === 0) return false
    return (this.#avoided.get(addressOf(attempt)) ?? 0) > this.#clock.nowMs()
  }

  /**
   * Returns whether the targets have another healthy endpoint than the one that has failed. If all of those are avoided,
   * ends the penalty of the one that failed longest ago, because it is the most likely to have recovered.
   */
  offerAnother(failed: DialAttempt, targets: readonly ResolvedTarget[]): boolean {
    const others = healthyIn(targets)
      .map(addressOf)
      .filter((address) => address !== addressOf(failed))
    if (others.length === 0) return false
    const untilMs = (address: string) => this.#avoided.get(address) ?? 0
    this.#avoided.delete(others.reduce((oldest, address) => (untilMs(address) < untilMs(oldest) ? address : oldest)))
    return true
  }

  isUnreachable({ Name }: ResolvedTarget): boolean {
    return this.#targets.has(Name)
  }

  /**
   * Forgets endpoints that the catalog reports as unhealthy, so that they are tried immediately when they become
   * healthy again.
   */
  forgetUnhealthy({ Clusters }: BuiltInSidecarConfig): void {
    if (this.#avoided.size === 0 && this.#targets.size === 0) return
    const healthy = healthyIn(Clusters.flatMap(({ Targets }) => Targets))
    const [addresses, names] = [new Set(healthy.map(addressOf)), new Set(healthy.map(({ target }) => target.Name))]
    for (const address of this.#avoided.keys()) if (!addresses.has(address)) this.#avoided.delete(address)
    for (const name of this.#targets) if (!names.has(name)) this.#targets.delete(name)
  }
}

const healthyIn = (targets: readonly ResolvedTarget[]): DialAttempt[] =>
  targets.flatMap((target) => target.Endpoints.flatMap((endpoint) => (endpoint.Healthy ? { target, endpoint } : [])))

/** Returns the map key for an endpoint. The key includes the SNI, because one gateway address serves many targets. */
function addressOf({ target, endpoint }: DialAttempt): string {
  return `${target.SNI} ${formatHostPort(endpoint.Address, endpoint.Port)}`
}
