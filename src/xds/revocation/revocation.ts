/**
 * Revocation: applies a new deny intention to connections that are already open through one Envoy. Pure: time is an
 * argument.
 *
 * Envoy keeps the filters of an old listener for as long as that listener drains, so updating the RBAC filter is not
 * enough.
 * - HTTP connections: route-rbac.ts repeats the RBAC policy in the route table, which applies to open connections at
 *   once.
 * - TCP connections and running streams: lanes/ fails a health check of the denied caller's own cluster.
 * - TCP connections of an Envoy without lanes: service-closer.ts fails a health check of the cluster that all callers
 *   share (tcp-close.ts), at the times that schedule.ts chooses. protocol-change.ts keeps that cluster when the service
 *   becomes HTTP.
 * - Outbound connections to a revoked datacenter: upstream-drain.ts.
 *
 * Reasons and alternatives: docs/decisions/0015-revocation.md.
 */
import type { ProxyConfig } from '#mesh'
import type { ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import type { ConnectionCloser, ConnectionRevocationStep } from './connection-closer.ts'
import { createLaneCloser } from './lanes/lane-closer.ts'
import type { LaneLedger } from './lanes/ledger.ts'
import { RecentlyRemovedClusters } from './retired-clusters.ts'
import { ServiceCloser } from './service-closer.ts'

type RenderPrevious = (options?: { readonly omitsRevocation: boolean }) => ProxyResources

/** Tracks, for one xDS stream, which open connections must be closed because intentions now deny them. */
export class ConnectionRevoker {
  readonly #retired = new RecentlyRemovedClusters()
  /** It outlives a switch to lanes: its retained clusters must expire, and an escape hatch can switch back. */
  readonly #byService = new ServiceCloser()
  #closer: ConnectionCloser = this.#byService
  #lanes: LaneLedger | undefined
  #resumedVersion: string | undefined
  #firstAckMs: number | undefined

  /** The Envoy's lanes; undefined while the proxy uses none. */
  get lanes(): LaneLedger | undefined {
    return this.#lanes
  }

  /** Selects how connections are closed: by these lanes, or by service if there are none. */
  useLanes(lanes: LaneLedger | undefined): void {
    this.#lanes = lanes
    this.#closer = lanes ? createLaneCloser(lanes) : this.#byService
  }

  /** Whether the proxy has lanes, and nothing urgent is scheduled. */
  get isAtRest(): boolean {
    return this.#lanes?.isAtRest === true && this.#retired.isEmpty && this.#byService.isIdle
  }

  /** Tells the lanes of a deferred render since when Envoy has had them. A deny would otherwise wait as for new lanes. */
  replayFirstAck(): void {
    if (this.#firstAckMs !== undefined) this.#lanes?.step(this.#firstAckMs, true)
  }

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
    this.#closer.configChanged(previous, current, renderPrevious)
  }

  /** Adds the clusters of connections that predate a protocol change or the removal of their port. */
  apply(config: ProxyConfig, resources: ProxyResources): ProxyResources {
    return this.#retired.apply(this.#byService.apply(config, resources))
  }

  /** Records which version of the health check listener's route table Envoy had when it connected. */
  resumeFrom(version: string | undefined): void {
    this.#resumedVersion ??= version
  }

  /**
   * Schedules the closing of TCP connections if the intentions changed while Envoy was disconnected.
   *
   * @param version - the version that the health check listener's route table has for `config` when no connections are
   *   being closed
   * @returns whether Envoy has missed a change
   */
  catchUp(config: ProxyConfig, version: string | undefined): boolean {
    if (version === undefined || this.#resumedVersion === undefined) return false
    const hasMissed = version !== this.#resumedVersion && this.#closer.catchUp(config)
    this.#resumedVersion = undefined
    return hasMissed
  }

  /** Returns the route table for the health check listener while a revocation is in progress; otherwise undefined. */
  activeRoutes(config: ProxyConfig): RouteConfiguration | undefined {
    return this.#closer.activeRoutes(config)
  }

  /**
   * Advances the schedule.
   *
   * @param isAcked - whether Envoy has ACKed the current intentions
   */
  step(nowMs: number, isAcked: boolean): ConnectionRevocationStep {
    if (isAcked) this.#firstAckMs ??= nowMs
    const retired = this.#retired.step(nowMs)
    const current = this.#closer.step(nowMs, isAcked)
    const earlier = this.#closer === this.#byService ? undefined : this.#byService.step(nowMs, isAcked)
    const times = [retired.nextMs, current.nextMs, earlier?.nextMs].filter((each) => each !== undefined)
    return {
      changed: retired.hasExpired || earlier?.changed === 'all' ? 'all' : current.changed,
      nextMs: times.length === 0 ? undefined : Math.min(...times),
    }
  }
}
