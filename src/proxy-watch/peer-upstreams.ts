/**
 * Builds the implicit upstreams of all imported services. Their peers decide who may call them, so all transparent
 * proxies with the same settings share one build.
 */
import { importOfVirtualIp } from '#endpoints'
import {
  buildPeerUpstreamRoute,
  type ImplicitUpstreamRoute,
  implicitUpstreamQuery,
  type OutboundSettings,
  outboundContext,
  type UpstreamContext,
  type UpstreamQuery,
} from '#mesh'
import type { ReadTx } from '#state'
import type { ServiceUpstreams } from './service-upstreams.ts'
import type { Builder, BuildSpec } from './shared-build.ts'
import type { WatchRef } from './shared-watches.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { contentKey, DistinctStateWatch, Memo, reuseIfEqual } from './watches.ts'

type Routes = readonly ImplicitUpstreamRoute[]

/** A withdrawn service keeps its route as long as its address, so that calls fail instead of passing through. */
const readRoutes = (tx: ReadTx): Routes =>
  tx.peerings.all().length === 0
    ? []
    : tx.virtualAddresses.all().flatMap(({ Service, Address }) => {
        const { peer, service = '' } = importOfVirtualIp(Service) ?? {}
        return peer
          ? buildPeerUpstreamRoute(peer, tx.importedServices.get(peer, service)?.Name ?? service, Address)
          : []
      })

/** Describes the build for a sidecar's settings, of which it keeps those that can concern an import. */
export function peerUpstreamsSpec(settings: OutboundSettings): BuildSpec<OutboundSettings, ServiceUpstreams> {
  const args = {
    ...settings,
    cluster: '',
    registered: settings.registered.filter(({ DestinationPeer }) => DestinationPeer !== ''),
    central: settings.central.filter(({ Upstream }) => Upstream.Peer !== '' || Upstream.ServiceName.Name === '*'),
  }
  return { builder: PeerUpstreamsWatch, key: `imports ${contentKey(args)}`, args }
}

class PeerUpstreamsWatch implements Builder<ServiceUpstreams> {
  readonly #context: UpstreamContext
  readonly #routes: WatchRef<DistinctStateWatch<Routes>>
  readonly #upstreams: UpstreamWatch
  readonly #queries = new Memo<readonly UpstreamQuery[]>()
  readonly #structure = new Memo<object>()
  #queriesById: ReadonlyMap<string, UpstreamQuery> = new Map()

  constructor(factory: WatchFactory, settings: OutboundSettings) {
    const { state } = factory.dependencies
    this.#context = outboundContext(settings, '')
    this.#routes = factory.serverWatch('import routes', (notify) => new DistinctStateWatch(state, readRoutes, notify))
    this.#upstreams = new UpstreamWatch(factory)
  }

  async build(): Promise<ServiceUpstreams> {
    const routes = this.#routes.part.get()
    const queries = this.#queries.get([routes], () => {
      // An unchanged query stays the same object, and so does its upstream.
      const all = routes.map((route) =>
        reuseIfEqual(this.#queriesById.get(route.id), implicitUpstreamQuery(this.#context, route)),
      )
      this.#queriesById = new Map(all.map((query) => [query.id, query]))
      return all
    })
    const upstreams = await this.#upstreams.build(queries, '')
    const structure = this.#structure.get([routes, ...upstreams.map(({ upstream }) => upstream)], () => ({}))
    return { routes, upstreams, structure, warnings: [], needsToken: false }
  }

  end(): void {
    this.#routes.end()
    this.#upstreams.end()
  }
}
