/**
 * Estimates the Envoy configuration that the entries of an ingress or API gateway expand to. A route is repeated for each
 * listener, hostname, match and backend.
 */
import { ObjectIdentityMemo } from '#base'
import type { ApiGateway, CompiledDiscoveryChain, HttpRoute, IngressGateway } from '#codec'
import { BRANCH_BYTES, type Branches, branchesOf, chainRouteBytes, MIB, ROUTE_BYTES, sizeOf } from '../chains/size.ts'
import { acceptsRoute, intersectHostnames, listenersNamedBy } from './bind-api-gateways.ts'

/** The size limit of a gateway's routes. It is enough for tens of thousands of ordinary matches. */
export const MAX_GATEWAY_ROUTE_BYTES = 32 * MIB
/** The cost of a virtual host, besides its routes. */
const HOST_BYTES = 256
/** How much larger a JWT requirement is in Envoy than in an entry. */
const JWT_FACTOR = 5
/** The cost of comparing a listener with a hostname or with another listener. */
const COMPARISON_BYTES = 16
/** A guess, because the catalog decides which services a wildcard has. */
const SERVICES_PER_WILDCARD = 256

type Listener = NonNullable<ApiGateway['Listeners']>[number]
/** Returns a service's chain; undefined counts as one cluster. */
export type ChainOf = (service: string) => CompiledDiscoveryChain | undefined

const sizes = new ObjectIdentityMemo<number>()
const memoizedSizeOf = (value: object | null | undefined) => (value ? sizes.get([value], () => sizeOf(value)) : 0)

/** Returns the first node of a service's chain after its router. */
export function firstChainNodeAfterRouter({ Chain }: { readonly Chain: CompiledDiscoveryChain }): string {
  const start = Chain.Nodes?.[Chain.StartNode]
  return start?.Type === 'router' ? (start.Routes?.at(-1)?.NextNode ?? '') : Chain.StartNode
}

/** Estimates the size of virtual hosts, and remembers what they share. */
export class GatewaySizeEstimator {
  readonly #chainOf: ChainOf
  readonly #services = new Map<string, number>()
  readonly #backends = new Map<string, Branches>()
  readonly #routes = new Map<HttpRoute, Branches>()

  constructor(chainOf: ChainOf) {
    this.#chainOf = chainOf
  }

  /** A virtual host with the routes of a service's own chain. */
  serviceHost(service: string): number {
    return this.#services.getOrInsertComputed(service, () => {
      const chain = this.#chainOf(service)
      return HOST_BYTES + (chain ? chainRouteBytes(chain) : ROUTE_BYTES)
    })
  }

  /** An http-route in one virtual host of a listener. */
  routeHost(route: HttpRoute, { Name, Override, Default }: Listener): number {
    const { count, bytes } = this.#routes.getOrInsertComputed(route, () => this.#expand(route))
    return (
      HOST_BYTES + bytes + count * (Name.length + JWT_FACTOR * (memoizedSizeOf(Override) + memoizedSizeOf(Default)))
    )
  }

  /** All virtual hosts of an API gateway's listener. */
  apiListener(listener: Listener, routes: readonly HttpRoute[]): number {
    let bytes = 0
    for (const route of routes) {
      const hosts = route.Hostnames?.filter((host) => intersectHostnames(listener.Hostname, host) !== undefined)
      bytes += (hosts?.length || 1) * this.routeHost(route, listener) + sizeOf(hosts)
    }
    return bytes
  }

  #expand({ Rules }: HttpRoute): Branches {
    const total = { count: 0, bytes: 0 }
    for (const { Matches, Filters, ResponseFilters, Services } of Rules ?? []) {
      let [branches, backendBytes, jwtBytes] = [0, 0, memoizedSizeOf(Filters.JWT)]
      for (const service of Services ?? []) {
        const { count, bytes } = this.#backend(service.Name)
        branches += count
        // A backend's requirement applies to the whole rule.
        jwtBytes += memoizedSizeOf(service.Filters.JWT)
        backendBytes += count * memoizedSizeOf(service) + bytes
      }
      const [matches, copies] = [Matches?.length || 1, branches || 1]
      const settings = BRANCH_BYTES + memoizedSizeOf(Filters) + memoizedSizeOf(ResponseFilters) + JWT_FACTOR * jwtBytes
      total.count += matches * copies
      total.bytes += matches * (ROUTE_BYTES + copies * settings + backendBytes) + copies * memoizedSizeOf(Matches)
    }
    return total
  }

  #backend(service: string): Branches {
    return this.#backends.getOrInsertComputed(service, () => {
      const Chain = this.#chainOf(service)
      if (!Chain) return { count: 1, bytes: 0 }
      return branchesOf(firstChainNodeAfterRouter({ Chain }), (key) => Chain.Nodes?.[key])
    })
  }
}

/** Whether an ingress gateway is within the limit. */
export function fitsIngressGateway({ Listeners, TLS }: IngressGateway, chainOf: ChainOf): boolean {
  const estimator = new GatewaySizeEstimator(chainOf)
  let left = MAX_GATEWAY_ROUTE_BYTES
  for (const { Services } of Listeners ?? []) {
    left -= memoizedSizeOf(TLS)
    for (const { Name } of Services ?? []) {
      if (left < 0) return false
      left -= estimator.serviceHost(Name) * (Name === '*' ? SERVICES_PER_WILDCARD : 1)
    }
  }
  return left >= 0
}

/** Whether an API gateway is within the limit. Stops at the limit, because binding the routes is itself a product. */
export function fitsApiGateway(gateway: ApiGateway, routes: readonly HttpRoute[], chainOf: ChainOf): boolean {
  const estimator = new GatewaySizeEstimator(chainOf)
  const listeners = gateway.Listeners ?? []
  let left = MAX_GATEWAY_ROUTE_BYTES
  for (const ofPort of Map.groupBy(listeners, ({ Port }) => Port).values())
    left -= ofPort.length ** 2 * COMPARISON_BYTES
  for (const route of routes) {
    for (const listener of listenersNamedBy(route, gateway)) {
      if (left < 0) return false
      left -= (route.Hostnames?.length ?? 0) * COMPARISON_BYTES
      if (acceptsRoute(listener, route)) left -= estimator.apiListener(listener, [route])
    }
  }
  return left >= 0
}
