/**
 * Revocation: applies a new deny intention to connections that are already open through one Envoy. Pure: time is an
 * argument.
 *
 * Envoy keeps the filters of an old listener for as long as that listener drains, so updating the RBAC filter is not
 * enough.
 * - HTTP connections: route-rbac.ts repeats the RBAC policy in the route table, which applies to open connections at
 *   once.
 * - TCP connections and running streams: lanes/ fails a health check of the denied caller's own cluster.
 * - TCP connections of an Envoy without lanes: tcp-close.ts fails a health check of the cluster that all callers share,
 *   at the times that schedule.ts chooses. protocol-change.ts keeps that cluster when the service becomes HTTP.
 * - Outbound connections to a revoked datacenter: upstream-drain.ts.
 *
 * Reasons and alternatives: docs/decisions/0015-revocation.md.
 */
import type { ProxyConfig } from '#mesh'
import type { ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import { laneCheckRoutes } from './lanes/lanes.ts'
import type { LaneLedger } from './lanes/ledger.ts'
import {
  extractRetainedL4Resources,
  mergeRetainedL4Resources,
  type RetainedL4Resources,
  servicesChangedToL7,
  withRetainedL4Clusters,
} from './protocol-change.ts'
import { RecentlyRemovedClusters } from './retired-clusters.ts'
import { ConnectionCloseSchedule } from './schedule.ts'
import { connectionRevocationRoutes, servicesWithDeniedCallers, servicesWithNewlyDeniedCallers } from './tcp-close.ts'

type RenderPrevious = (options?: { readonly omitsRevocation: boolean }) => ProxyResources

/** The result of advancing the schedule. */
export interface ConnectionRevocationStep {
  /** What must be rendered again. `routes` means only the route table of the health check listener (tcp-close.ts). */
  readonly changed: 'nothing' | 'routes' | 'all'
  /** When to call step() again; undefined if the next step waits for an ACK or a new config. */
  readonly nextMs: number | undefined
}

/** Tracks, for one xDS stream, which open connections must be closed because intentions now deny them. */
export class ConnectionRevoker {
  readonly #schedule = new ConnectionCloseSchedule()
  readonly #retired = new RecentlyRemovedClusters()
  #legacy: RetainedL4Resources | undefined
  #resumedVersion: string | undefined
  /** The Envoy's lanes; undefined while the proxy uses none. */
  lanes: LaneLedger | undefined

  /** Memory used by the data that this object retains from Envoy's requests. */
  get clientBytes(): number {
    return (this.#resumedVersion?.length ?? 0) + (this.lanes?.clientBytes ?? 0)
  }

  /**
   * Schedules the closing of the connections that a new proxy config no longer allows.
   *
   * @param renderPrevious - renders `previous`; called only if a service has changed from TCP to HTTP, or an L7
   *   port was removed
   */
  configChanged(previous: ProxyConfig, current: ProxyConfig, renderPrevious: RenderPrevious): void {
    this.#retired.configChanged(previous, current, () => renderPrevious({ omitsRevocation: true }))
    if (this.lanes) return
    this.#schedule.add(servicesWithNewlyDeniedCallers(previous, current))
    const services = servicesChangedToL7(previous, current)
    if (services.size === 0) return
    const legacy = extractRetainedL4Resources(services, renderPrevious())
    if (!legacy) return
    // Merge the kept resources instead of replacing them. Connections from an earlier protocol change of another
    // service may still be open, and cannot be closed once their clusters are gone.
    this.#legacy = this.#legacy ? mergeRetainedL4Resources(this.#legacy, legacy) : legacy
    this.#schedule.add(legacy.services)
  }

  /** Adds the clusters of connections that predate a protocol change or the removal of their port. */
  apply(config: ProxyConfig, resources: ProxyResources): ProxyResources {
    return this.#retired.apply(this.#legacy ? withRetainedL4Clusters(config, resources, this.#legacy) : resources)
  }

  /** Records which version of the health check listener's route table Envoy had when it connected. */
  resumeFrom(version: string | undefined): void {
    this.#resumedVersion ??= version
  }

  /**
   * Schedules the closing of TCP connections if the intentions changed while Envoy was disconnected. This affects every
   * service that denies any caller, because this server does not know whom the previous intentions admitted.
   *
   * @param version - the version that the health check listener's route table has for `config` when no connections are
   *   being closed
   * @returns whether Envoy has missed a change
   */
  catchUp(config: ProxyConfig, version: string | undefined): boolean {
    if (version === undefined || this.#resumedVersion === undefined) return false
    const hasMissed = !this.lanes && version !== this.#resumedVersion
    if (hasMissed) this.#schedule.add(servicesWithDeniedCallers(config))
    this.#resumedVersion = undefined
    return hasMissed
  }

  /** Returns the route table for the health check listener while a revocation is in progress; otherwise undefined. */
  activeRoutes(config: ProxyConfig): RouteConfiguration | undefined {
    const failing = this.lanes?.lanes.filter(({ isFailing }) => isFailing)
    if (failing) return failing.length === 0 ? undefined : laneCheckRoutes(failing)
    return this.#schedule.isIdle ? undefined : connectionRevocationRoutes(config, this.#schedule.current, true)
  }

  /**
   * Advances the schedule.
   *
   * @param isAcked - whether Envoy has ACKed the current intentions
   */
  step(nowMs: number, isAcked: boolean): ConnectionRevocationStep {
    const before = this.#schedule.current
    const { hasExpired, nextMs: expiryMs } = this.#retired.step(nowMs)
    const lanes = this.lanes?.step(nowMs, isAcked)
    const times = [expiryMs, lanes?.nextMs, this.#schedule.step(nowMs, isAcked)].filter((each) => each !== undefined)
    const nextMs = times.length === 0 ? undefined : Math.min(...times)
    if (this.#legacy && this.#schedule.isIdle) {
      this.#legacy = undefined
      return { changed: 'all', nextMs }
    }
    if (hasExpired) return { changed: 'all', nextMs }
    return { changed: lanes?.changed ?? (this.#schedule.current === before ? 'nothing' : 'routes'), nextMs }
  }
}
