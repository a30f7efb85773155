/**
 * Watches the implicit upstreams of a sidecar in transparent proxy mode.
 *
 * Each input and what it depends on:
 * - reachable services: virtual IPs, intentions, service settings; one query that all sidecars of the service share
 * - pod IPs and denied addresses: the reachable services; see address-watch.ts
 * - each upstream query: the settings of that service and of the sidecar
 */
import { type IndexedImplicitUpstreams, ServiceSpecificRequest } from '#codec'
import { catalog } from '#endpoints'
import {
  buildImplicitUpstreamRoutes,
  buildServiceImportRoutes,
  type CallerAddresses,
  type ImplicitUpstreamRoute,
  implicitUpstreamQuery,
  isTransparentProxy,
  type UpstreamContext,
  type UpstreamQuery,
} from '#mesh'
import { CallerAddressesWatch } from './address-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type QueryWatch, WatchMap } from './watches.ts'

/** A sidecar's implicit upstreams and their queries, in the same order. */
export interface ImplicitUpstreams {
  readonly routes: readonly ImplicitUpstreamRoute[]
  readonly queries: readonly UpstreamQuery[]
  readonly addresses: CallerAddresses | undefined
}

/** The watches for one sidecar's implicit upstreams. */
export class ImplicitUpstreamsWatch {
  readonly #factory: WatchFactory
  /**
   * The watch on the services that the sidecar can reach, keyed by the sidecar's own service. The map has one entry, or
   * no entry if the sidecar is not in transparent proxy mode.
   */
  readonly #called = new WatchMap<QueryWatch<IndexedImplicitUpstreams>>()
  readonly #routes = new Memo<readonly ImplicitUpstreamRoute[]>()
  /** The memoized query of each implicit upstream. */
  readonly #queries = new WatchMap<Memo<UpstreamQuery>>()
  #addresses: CallerAddressesWatch | undefined

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** Returns the implicit upstreams, or undefined if the sidecar is not in transparent proxy mode */
  async get(context: UpstreamContext): Promise<ImplicitUpstreams | undefined> {
    if (!isTransparentProxy(context)) {
      this.end()
      return undefined
    }
    const { proxy, defaults, trustDomain, datacenter } = context
    const ServiceName = proxy.Proxy.DestinationServiceName
    this.#called.keepOnly([ServiceName])
    const follow = () => this.#factory.read(catalog.listImplicitUpstreams, ServiceSpecificRequest.of({ ServiceName }))
    // Before the await, so that an end() in the meantime releases this watch too.
    if (this.#factory.here.defaults?.meshAddresses) this.#addresses ??= new CallerAddressesWatch(this.#factory)
    const services = await this.#called.of(ServiceName, follow).get()
    const { Upstreams, ClusterSets } = services
    const routes = this.#routes.get([Upstreams, ClusterSets], () => [
      ...(Upstreams ?? []).flatMap((called) =>
        buildImplicitUpstreamRoutes(called, datacenter, this.#factory.here.defaults),
      ),
      ...(ClusterSets ?? []).flatMap(buildServiceImportRoutes),
    ])
    this.#queries.keepOnly(routes.map(({ id }) => id))
    const queries = routes.map((route) =>
      this.#queries
        .of(route.id, () => new Memo())
        .get([trustDomain, proxy, defaults, route.called.MeshGateway, JSON.stringify(route.clusterSet)], () =>
          implicitUpstreamQuery(context, route),
        ),
    )
    return { routes, queries, addresses: this.#addresses?.get(services) }
  }

  /** Stops all watches. */
  end(): void {
    for (const part of [this.#called, this.#routes, this.#queries, this.#addresses]) part?.end()
    this.#addresses = undefined
  }
}
