/**
 * Router and splitter nodes of a discovery chain, which lead to its resolver nodes.
 */
import {
  DiscoveryGraphNode,
  DiscoveryRoute,
  DiscoverySplit,
  HeaderModifiers,
  RouteDestination,
  RouteHttpMatch,
  RouteMatch,
  ServiceRoute,
  type ServiceSplit,
} from '#codec'
import type { ChainCompileContext } from './context.ts'
import type { ResolverNodeBuilder } from './resolvers.ts'
import { branchesOf, routeBytes, sizeOf } from './size.ts'

/** Maximum number of splits in one splitter, after flattening nested splitters. */
export const MAX_SPLITS_PER_SPLITTER = 1024
/** Maximum nesting depth of splitters. */
export const MAX_SPLITTER_DEPTH = 64

/** Collects the router and splitter nodes of a chain. */
export class RouterAndSplitterNodeBuilder {
  readonly nodes = new Map<string, DiscoveryGraphNode>()
  readonly #context: ChainCompileContext
  readonly #resolvers: ResolverNodeBuilder
  readonly #path: string[] = []

  constructor(context: ChainCompileContext, resolvers: ResolverNodeBuilder) {
    this.#context = context
    this.#resolvers = resolvers
  }

  /** Builds the chain's nodes and returns the key of the start node. */
  start(): string {
    const { service } = this.#context.request
    this.#context.visit(service)
    const entry = this.#routesOf('service-router', service)
    if (entry === undefined) return this.#route(null, this.#splitterOrResolver(service)).NextNode
    const routes = (entry.Routes ?? []).map((route) => this.#route(route, this.#next(service, route)))
    const key = `router:${service}.default.default`
    const rest = this.#route(catchAllRoute(service), this.#splitterOrResolver(service))
    this.nodes.set(key, node('router', service, { Routes: [...routes, rest] }))
    return key
  }

  #route(Definition: ServiceRoute | null, NextNode: string): DiscoveryRoute {
    const branches = branchesOf(NextNode, (key) => this.nodes.get(key) ?? this.#resolvers.nodes.get(key))
    this.#context.charge(routeBytes(Definition, branches))
    return DiscoveryRoute.of({ Definition, NextNode })
  }

  #routesOf<K extends 'service-router' | 'service-splitter'>(kind: K, service: string) {
    const entry = this.#context.source.get(kind, service)
    if (entry === undefined || !this.#context.ignoresRoutes) return entry
    this.#context.routesIgnored()
    return undefined
  }

  #next(own: string, { Destination }: ServiceRoute): string {
    const service = Destination?.Service || own
    const subset = Destination?.ServiceSubset ?? ''
    return subset === '' ? this.#splitterOrResolver(service) : this.#resolvers.nodeFor(service, subset)
  }

  #splitterOrResolver(service: string): string {
    const entry = this.#routesOf('service-splitter', service)
    if (entry === undefined) return this.#resolvers.nodeFor(service, '')
    const key = `splitter:${service}.default.default`
    if (this.#path.includes(key)) {
      const circle = [...this.#path.slice(this.#path.indexOf(key)), key]
      this.#context.fail(`detected circular reference: [${circle.join(' -> ')}]`)
    }
    if (this.nodes.has(key)) return key
    if (this.#path.length >= MAX_SPLITTER_DEPTH) this.#context.tooLarge('nested splitters', MAX_SPLITTER_DEPTH)
    this.#context.visit(service)
    this.#path.push(key)
    const splits: DiscoverySplit[] = []
    for (const split of entry.Splits ?? []) {
      if (splits.push(...this.#splits(service, split)) > MAX_SPLITS_PER_SPLITTER)
        this.#context.tooLarge('splits in one splitter', MAX_SPLITS_PER_SPLITTER)
    }
    this.#path.pop()
    this.nodes.set(key, node('splitter', service, { Splits: splits }))
    return key
  }

  /**
   * Flattens a split: if the split's service has a splitter of its own, returns the splits of that nested splitter with
   * scaled weights.
   */
  #splits(own: string, split: ServiceSplit): DiscoverySplit[] {
    const service = split.Service || own
    const direct = split.ServiceSubset !== '' || service === own
    const next = direct ? this.#resolvers.nodeFor(service, split.ServiceSubset) : this.#splitterOrResolver(service)
    const nested = this.nodes.get(next)
    if (nested === undefined) return [DiscoverySplit.of({ Definition: split, Weight: split.Weight, NextNode: next })]
    return (nested.Splits ?? []).flatMap((inner) => {
      if (inner === null) return []
      const Definition = inheritHeaderModifiers(split, inner.Definition)
      this.#context.charge(sizeOf(Definition))
      return { ...inner, Definition, Weight: share(split.Weight, inner.Weight) }
    })
  }
}

function node(type: string, service: string, rest: Partial<DiscoveryGraphNode>): DiscoveryGraphNode {
  return DiscoveryGraphNode.of({ Type: type, Name: `${service}.default.default`, ...rest })
}

/** Builds the final route, which sends all unmatched requests to the service itself. */
function catchAllRoute(service: string): ServiceRoute {
  return ServiceRoute.of({
    Match: RouteMatch.of({ HTTP: RouteHttpMatch.of({ PathPrefix: '/' }) }),
    Destination: RouteDestination.of({ Service: service, Namespace: 'default', Partition: 'default' }),
  })
}

/** Multiplies two percentages and rounds to a hundredth of a percent. */
const share = (outer: number, inner: number) => Math.fround(Math.round(outer * inner) / 100)

/** Applies the outer split's header modifiers to a nested split. On conflict, the nested split wins. */
export function inheritHeaderModifiers(outer: ServiceSplit, inner: ServiceSplit | null): ServiceSplit | null {
  if (inner === null || (outer.RequestHeaders === null && outer.ResponseHeaders === null)) return inner
  return {
    ...inner,
    RequestHeaders: merged(outer.RequestHeaders, inner.RequestHeaders),
    ResponseHeaders: merged(outer.ResponseHeaders, inner.ResponseHeaders),
  }
}

function merged(outer: HeaderModifiers | null, inner: HeaderModifiers | null): HeaderModifiers | null {
  if (outer === null || inner === null) return inner ?? outer
  return HeaderModifiers.of({
    Add: { ...outer.Add, ...inner.Add },
    Set: { ...outer.Set, ...inner.Set },
    Remove: [...new Set([...(outer.Remove ?? []), ...(inner.Remove ?? [])])],
  })
}
