/**
 * Dependencies shared by the components of the built-in sidecar.
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import type { TrafficMeter } from './traffic-meter.ts'

/** The process-level dependencies of a sidecar. */
export interface SidecarDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** The dependencies of a sidecar's components, including a shared way to report refused connections. */
export interface SidecarComponentDependencies extends SidecarDependencies {
  /**
   * Counts a refused connection and logs the reason. Logging is rate limited because unauthenticated clients can
   * trigger it.
   */
  readonly refused: (why: string, detail: string) => void
  readonly traffic: TrafficMeter
}
