/**
 * Watches the implicit upstreams of a sidecar in transparent proxy mode.
 *
 * Each input and what it depends on:
 * - reachable services: virtual IPs, intentions, service settings; one query that all sidecars of the service share
 * - each upstream query: the settings of that service and of the sidecar
 */
import { type IndexedVirtualUpstreams, ServiceSpecificRequest, type VirtualUpstream } from '#codec'
import { catalog } from '#endpoints'
import {
  implicitUpstreamQuery,
  isTransparent,
  servicePortName,
  type UpstreamContext,
  type UpstreamQuery,
  upstreamId,
} from '#mesh'
import type { WatchFactory } from './watch-factory.ts'
import { Memo, type QueryWatch, WatchMap } from './watches.ts'

/** A sidecar's implicit upstreams and their queries, in the same order. */
export interface ImplicitUpstreams {
  readonly called: readonly VirtualUpstream[]
  readonly queries: readonly UpstreamQuery[]
}

/** The watches for one sidecar's implicit upstreams. */
export class TransparentWatch {
  readonly #factory: WatchFactory
  /**
   * The watch on the services that the sidecar can reach, keyed by the sidecar's own service. The map has one entry, or
   * no entry if the sidecar is not in transparent proxy mode.
   */
  readonly #called = new WatchMap<QueryWatch<IndexedVirtualUpstreams>>()
  /** The memoized query of each implicit upstream. */
  readonly #queries = new WatchMap<Memo<UpstreamQuery>>()

  constructor(factory: WatchFactory) {
    this.#factory = factory
  }

  /** @returns undefined if the sidecar is not in transparent proxy mode */
  async get(context: UpstreamContext): Promise<ImplicitUpstreams | undefined> {
    if (!isTransparent(context)) {
      this.end()
      return undefined
    }
    const { proxy, defaults, trustDomain, datacenter } = context
    const ServiceName = proxy.Proxy.DestinationServiceName
    this.#called.keepOnly([ServiceName])
    const follow = () => this.#factory.read(catalog.virtualUpstreams, ServiceSpecificRequest.of({ ServiceName }))
    const { Upstreams } = await this.#called.of(ServiceName, follow).get()
    const called = Upstreams ?? []
    const ids = called.map(({ Service, Port, Datacenter }) =>
      upstreamId(servicePortName(Service, Port), Datacenter, datacenter),
    )
    this.#queries.keepOnly(ids)
    const queries = called.map((each, index) =>
      this.#queries
        .of(ids[index]!, () => new Memo())
        .get([trustDomain, proxy, defaults, each.MeshGateway], () => implicitUpstreamQuery(context, each)),
    )
    return { called, queries }
  }

  /** Stops all watches. */
  end(): void {
    for (const part of [this.#called, this.#queries]) part.end()
  }
}
