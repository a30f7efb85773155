/**
 * The interface of the two ways to close denied connections: by lane, or by the cluster that all callers share.
 */
import type { ProxyConfig } from '#mesh'
import type { ProxyResources, RouteConfiguration } from '../resources/kinds.ts'

/** The result of advancing a revocation. */
export interface ConnectionRevocationStep {
  /** What must be rendered again. `routes` means only the route table of the health check listener. */
  readonly changed: 'nothing' | 'routes' | 'all'
  /** When to call step() again; undefined if the next step waits for an ACK or a new config. */
  readonly nextMs: number | undefined
}

/** Decides when the health checks of one Envoy fail (health-checks.ts). */
export interface ConnectionCloser {
  /** Schedules the closing of the connections that `current` no longer allows. */
  configChanged(previous: ProxyConfig, current: ProxyConfig, renderPrevious: () => ProxyResources): void
  /** Handles an Envoy that has reconnected with other health check routes. Returns whether to render again. */
  catchUp(config: ProxyConfig): boolean
  /** Returns the health check routes while connections are being closed. */
  activeRoutes(config: ProxyConfig): RouteConfiguration | undefined
  /** @param isAcked - whether Envoy has ACKed the current intentions */
  step(nowMs: number, isAcked: boolean): ConnectionRevocationStep
}
