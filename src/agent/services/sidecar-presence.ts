/**
 * Tracks whether this agent's sidecars are still polling for their proxy config, and adds a health check named
 * `Sidecar Rules` to a sidecar that has stopped polling.
 *
 * A sidecar whose token has lost its ACL permissions keeps using its last config for a while, and can no longer update
 * its health checks. The agent therefore has to detect that the sidecar's requests have stopped. Like a maintenance
 * check, the `Sidecar Rules` check exists only while there is a problem.
 */
import { type Clock, errorMessageOf, type Logger, type Timer } from '#base'
import { HealthCheck, type NodeService } from '#codec'
import { SIDECAR_RULES_CHECK_PREFIX } from '#mesh'

/**
 * A sidecar that has not polled for its proxy config for this long counts as absent. A working sidecar always polls
 * more often.
 */
export const SIDECAR_LIVENESS_TIMEOUT_MS = 15_000

/** The agent's service registry, which stores the generated checks. */
export interface CheckRegistry {
  service(id: string): NodeService | undefined
  showCheck(check: HealthCheck): Promise<void>
  hideCheck(id: string): Promise<void>
}

export interface SidecarLivenessDependencies {
  readonly board: CheckRegistry
  readonly clock: Clock
  readonly log: Logger
}

interface Sidecar {
  openRequests: number
  timer: Timer | undefined
  /** Whether the sidecar currently has the `Sidecar Rules` check. */
  shown: boolean
}

export class SidecarLivenessMonitor {
  readonly #nodeName: string
  readonly #dependencies: SidecarLivenessDependencies
  /** The sidecars registered with this agent, keyed by service ID. */
  readonly #sidecars = new Map<string, Sidecar>()

  constructor(nodeName: string, dependencies: SidecarLivenessDependencies) {
    this.#nodeName = nodeName
    this.#dependencies = dependencies
  }

  /**
   * Records an authorized proxy config request from a sidecar.
   * @returns a function to call when the request completes
   */
  trackRequest(proxyId: string): () => void {
    const { board, clock } = this.#dependencies
    if (!board.service(proxyId)) return () => {}
    const sidecar = this.#sidecarOf(proxyId)
    sidecar.openRequests++
    sidecar.timer?.cancel()
    if (sidecar.shown) this.#logFailure(board.hideCheck(SIDECAR_RULES_CHECK_PREFIX + proxyId))
    sidecar.shown = false
    return () => {
      if (--sidecar.openRequests > 0 || sidecar.shown) return
      sidecar.timer = clock.after(SIDECAR_LIVENESS_TIMEOUT_MS, () => this.#absent(proxyId))
    }
  }

  /**
   * Marks a sidecar as stopping. Resolves once the catalog is updated, so that downstream services fail over before the
   * sidecar exits.
   */
  async markStopping(proxyId: string): Promise<void> {
    if (!this.#dependencies.board.service(proxyId)) return
    const sidecar = this.#sidecarOf(proxyId)
    sidecar.timer?.cancel()
    sidecar.shown = true
    await this.#show(proxyId, 'critical', 'The sidecar is stopping.')
  }

  #sidecarOf(proxyId: string): Sidecar {
    const sidecar = this.#sidecars.get(proxyId) ?? { openRequests: 0, timer: undefined, shown: false }
    this.#sidecars.set(proxyId, sidecar)
    return sidecar
  }

  #absent(proxyId: string): void {
    const { board, clock } = this.#dependencies
    if (!board.service(proxyId)) {
      this.#sidecars.delete(proxyId)
      return
    }
    this.#sidecarOf(proxyId).shown = true
    const since = new Date(clock.wallMs() - SIDECAR_LIVENESS_TIMEOUT_MS).toISOString()
    const what = `The sidecar has not requested its proxy config since ${since}: newer intentions may not be enforced.`
    this.#logFailure(this.#show(proxyId, 'warning', what))
  }

  async #show(proxyId: string, Status: string, Output: string): Promise<void> {
    const service = this.#dependencies.board.service(proxyId)
    if (!service) return
    const check = HealthCheck.of({
      Node: this.#nodeName,
      CheckID: SIDECAR_RULES_CHECK_PREFIX + proxyId,
      Name: 'Sidecar Rules',
      Status,
      Output,
      ServiceID: proxyId,
      ServiceName: service.Service,
      ServiceTags: service.Tags,
      Type: 'sidecar',
    })
    await this.#dependencies.board.showCheck(check)
  }

  #logFailure(change: Promise<void>): void {
    change.catch((error: unknown) => {
      this.#dependencies.log.warn('failed to update a sidecar check', { error: errorMessageOf(error) })
    })
  }
}
