/**
 * Builds the implicit upstreams of one service: its ports and pods, in every datacenter, and its ServiceImport. All
 * callers with the same outbound settings share the result, whichever other services they may call.
 */
import { countRecomputation } from '#base'
import { isUnusedVirtualIp, readImplicitUpstreams } from '#endpoints'
import {
  applyRoutesToImplicitUpstreams,
  buildImplicitUpstreamRoutes,
  buildServiceImportRoutes,
  clusterOfInstance,
  type ImplicitUpstreamRoute,
  implicitUpstreamQuery,
  type OutboundSettings,
  outboundContext,
  type TransparentProxyInputs,
  transparentProxyRulesCacheKey,
  type UpstreamContext,
  type UpstreamQuery,
} from '#mesh'
import { ResolvedHostsWatch } from './resolved-hosts.ts'
import { ServiceRoutesWatch } from './service-routes-watch.ts'
import type { Builder, Shareable } from './shared-build.ts'
import { UpstreamWatch } from './upstream-watch.ts'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, Memo, reuseIfEqual } from './watches.ts'

/** What a service's Gateway API routes know of a caller. */
export interface RouteConsumer {
  /** Empty unless the caller's namespace has routes of its own for the service. */
  readonly namespace: string
  /** The backends without a sidecar that the caller may call. */
  readonly plaintextBackends: readonly string[]
}

/** The inputs of a service's upstreams, other than the state. */
export interface ServiceUpstreamsArgs {
  readonly service: string
  readonly settings: OutboundSettings
  readonly consumer: RouteConsumer | undefined
  /** For a Destination: the namespace to which it is confined, if any, and what its gateway does with the calls. */
  readonly external:
    | { readonly namespace: string; readonly originatesTls: boolean; readonly isRefused: boolean }
    | undefined
}

/** The implicit upstreams of one service. */
export interface ServiceUpstreams extends Pick<TransparentProxyInputs, 'routes' | 'upstreams'>, Shareable {
  /** Stays the same object while only endpoints change. */
  readonly structure: object
  readonly warnings: readonly string[]
}

const isExternal = ({ called }: ImplicitUpstreamRoute) => called.Destination !== null

/** The watches for one service. */
export class ServiceUpstreamsWatch implements Builder<ServiceUpstreams> {
  readonly #factory: WatchFactory
  readonly #context: UpstreamContext
  readonly #routes: DistinctStateWatch<readonly ImplicitUpstreamRoute[]>
  readonly #queries = new Memo<readonly UpstreamQuery[]>()
  readonly #structure = new Memo<object>()
  readonly #upstreams: UpstreamWatch
  readonly #gatewayRoutes: ServiceRoutesWatch
  readonly #external: ServiceUpstreamsArgs['external']
  /** Created on first use, because few services have a Destination. */
  #hosts: { readonly watch: ResolvedHostsWatch; readonly routes: Memo<readonly ImplicitUpstreamRoute[]> } | undefined
  #isEnded = false
  #queriesById: ReadonlyMap<string, UpstreamQuery> = new Map()

  constructor(factory: WatchFactory, { service, settings, consumer, external }: ServiceUpstreamsArgs) {
    const { datacenter } = factory.here
    const isVisible = ({ Service }: { readonly Service: string }) => factory.allows.serviceRead(Service)
    this.#factory = factory
    this.#external = external
    this.#context = outboundContext(settings, consumer?.namespace ?? '')
    this.#upstreams = new UpstreamWatch(factory)
    this.#gatewayRoutes = new ServiceRoutesWatch(factory, consumer?.plaintextBackends ?? [])
    this.#routes = new DistinctStateWatch(
      factory.dependencies.state,
      (tx) => {
        const { upstreams, imports } = readImplicitUpstreams(tx, datacenter, service, settings.cluster)
        const routes = upstreams
          .filter(isVisible)
          .flatMap((each) => buildImplicitUpstreamRoutes(each, datacenter))
          // A deleted Service or port must not turn into a TCP upstream for the moment until its virtual IP is released.
          // An existing upstream stays, so that an instance that registers again closes no connection.
          .filter(({ id, called }) => this.#queriesById.has(id) || !isUnusedVirtualIp(tx, datacenter, called))
        return [...routes, ...imports.filter(isVisible).flatMap(buildServiceImportRoutes)]
      },
      () => factory.notify(),
    )
  }

  async build(): Promise<ServiceUpstreams> {
    countRecomputation(this.#factory.dependencies.metrics, 'upstream')
    const routes = this.#routes.get()
    const queries = this.#queries.get([routes], () => this.#queriesOf(routes))
    const [upstreams, routingOf] = await Promise.all([
      this.#upstreams.build(queries, clusterOfInstance(this.#context.proxy)),
      this.#gatewayRoutes.get(this.#context, queries),
    ])
    const external = (this.#hosts || routes.some(isExternal)) && (await this.#withHosts(routes, upstreams))
    const plain = { routes: external || routes, upstreams }
    const routed = routingOf ? applyRoutesToImplicitUpstreams(plain, routingOf, this.#context.datacenter) : plain
    const warnings = [...this.#upstreams.warnings, ...this.#gatewayRoutes.warnings]
    const needsToken = this.#upstreams.needsToken || this.#gatewayRoutes.needsToken
    const structure = this.#structure.get(
      [...transparentProxyRulesCacheKey(routed), ...warnings, needsToken],
      () => ({}),
    )
    return { ...routed, structure, warnings, needsToken }
  }

  end(): void {
    this.#isEnded = true
    for (const part of [this.#routes, this.#upstreams, this.#gatewayRoutes, this.#hosts?.watch]) part?.end()
  }

  /** Adds the addresses of the Destination's host names to the routes. */
  async #withHosts(routes: readonly ImplicitUpstreamRoute[], upstreams: ServiceUpstreams['upstreams']) {
    if (this.#isEnded) return undefined
    this.#hosts ??= { watch: new ResolvedHostsWatch(this.#factory), routes: new Memo() }
    const at = routes.findIndex(isExternal)
    const protocol = upstreams[at]?.upstream.Protocol ?? ''
    const { namespace = '', originatesTls = false, isRefused = false } = this.#external ?? {}
    const hosts = await this.#hosts.watch.get(routes[at]?.called.Destination, protocol, namespace)
    const withHosts = () =>
      routes.map((route) => (isExternal(route) ? { ...route, resolvedHosts: hosts, originatesTls, isRefused } : route))
    return this.#hosts.routes.get([routes, hosts], withHosts)
  }

  /** An unchanged query stays the same object, and so does its upstream. */
  #queriesOf(routes: readonly ImplicitUpstreamRoute[]): readonly UpstreamQuery[] {
    const byId = new Map<string, UpstreamQuery>()
    const queries = routes.map((route) => {
      const query =
        byId.get(route.id) ?? reuseIfEqual(this.#queriesById.get(route.id), implicitUpstreamQuery(this.#context, route))
      byId.set(route.id, query)
      return query
    })
    this.#queriesById = byId
    return queries
  }
}
