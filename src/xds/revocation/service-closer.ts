/**
 * Closes all TCP connections of a service when one of its callers is denied, or when it becomes an HTTP service.
 *
 * Only Envoys without lanes use this file, so it gets no new features.
 */
import type { ProxyConfig } from '#mesh'
import type { ProxyResources, RouteConfiguration } from '../resources/kinds.ts'
import type { ConnectionCloser, ConnectionRevocationStep } from './connection-closer.ts'
import {
  extractRetainedL4Resources,
  mergeRetainedL4Resources,
  type RetainedL4Resources,
  servicesChangedToL7,
  withRetainedL4Clusters,
} from './protocol-change.ts'
import { ConnectionCloseSchedule } from './schedule.ts'
import { connectionRevocationRoutes, servicesWithDeniedCallers, servicesWithNewlyDeniedCallers } from './tcp-close.ts'

/** The closer of an Envoy without lanes. */
export class ServiceCloser implements ConnectionCloser {
  readonly #schedule = new ConnectionCloseSchedule()
  #legacy: RetainedL4Resources | undefined

  get isIdle(): boolean {
    return this.#schedule.isIdle && !this.#legacy
  }

  configChanged(previous: ProxyConfig, current: ProxyConfig, renderPrevious: () => ProxyResources): void {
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

  /** Adds the clusters of connections that predate a protocol change. */
  apply(config: ProxyConfig, resources: ProxyResources): ProxyResources {
    return this.#legacy ? withRetainedL4Clusters(config, resources, this.#legacy) : resources
  }

  /** Affects every service that denies any caller, because this server does not know whom Envoy has admitted. */
  catchUp(config: ProxyConfig): boolean {
    this.#schedule.add(servicesWithDeniedCallers(config))
    return true
  }

  activeRoutes(config: ProxyConfig): RouteConfiguration | undefined {
    return this.#schedule.isIdle ? undefined : connectionRevocationRoutes(config, this.#schedule.current, true)
  }

  step(nowMs: number, isAcked: boolean): ConnectionRevocationStep {
    const before = this.#schedule.current
    const nextMs = this.#schedule.step(nowMs, isAcked)
    if (this.#legacy && this.#schedule.isIdle) {
      this.#legacy = undefined
      return { changed: 'all', nextMs }
    }
    return { changed: this.#schedule.current === before ? 'nothing' : 'routes', nextMs }
  }
}
