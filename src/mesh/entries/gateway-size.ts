/**
 * Estimates the Envoy configuration that the entries of an ingress or API gateway expand to. A route is repeated for each
 * listener, hostname, match and backend.
 */
import { ObjectIdentityMemo } from '#base'
import type { AccessLogs, ApiGateway, CompiledDiscoveryChain, HttpRoute, IngressGateway } from '#codec'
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
const chainSizes = new ObjectIdentityMemo<number>()
const memoizedSizeOf = (value: object | null | undefined) => (value ? sizes.get([value], () => sizeOf(value)) : 0)

/** Returns the first node of a service's chain after its router. */
export function firstChainNodeAfterRouter({ Chain }: { readonly Chain: CompiledDiscoveryChain }): string {
  const start = Chain.Nodes?.[Chain.StartNode]
  return start?.Type === 'router' ? (start.Routes?.at(-1)?.NextNode ?? '') : Chain.StartNode
}

/** Estimates what each listener of a gateway repeats. The listener and its filter have an access log each. */
export const listenerSettingsBytes = (logs: AccessLogs | undefined, extensions: readonly object[]): number =>
  (logs?.Enabled ? 2 * sizeOf(logs) : 0) + sizeOf(extensions)

/** Estimates the header modifiers of an ingress host. Each service of a wildcard has a copy of them. */
export const hostHeaderBytes = (host: Readonly<Record<'RequestHeaders' | 'ResponseHeaders', object | null>>): number =>
  memoizedSizeOf(host.RequestHeaders) + memoizedSizeOf(host.ResponseHeaders)

/** Estimates the virtual hosts that an http-route has on a listener. @param bytesPerHost - by default, without the rules */
export function routeHostsBytes({ Hostnames }: HttpRoute, { Hostname }: Listener, bytesPerHost = HOST_BYTES): number {
  const hosts = Hostnames?.filter((host) => intersectHostnames(Hostname, host) !== undefined)
  return (hosts?.length || 1) * bytesPerHost + sizeOf(hosts)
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
      return HOST_BYTES + (chain ? chainSizes.get([chain], () => chainRouteBytes(chain)) : ROUTE_BYTES)
    })
  }

  /** An http-route in one virtual host of a listener. */
  routeHost(route: HttpRoute, { Name, Override, Default }: Listener): number {
    const { count, bytes } = this.#routes.getOrInsertComputed(route, () => this.#expand(route))
    return (
      HOST_BYTES + bytes + count * (Name.length + JWT_FACTOR * (memoizedSizeOf(Override) + memoizedSizeOf(Default)))
    )
  }

  /** An http-route in all of its virtual hosts of a listener. */
  routeHosts(route: HttpRoute, listener: Listener): number {
    return routeHostsBytes(route, listener, this.routeHost(route, listener))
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

/** Whether the routes of an ingress gateway take at most `bytes`. */
export function fitsIngressGateway(
  { Listeners, TLS }: IngressGateway,
  estimator: GatewaySizeEstimator,
  bytes: number,
): boolean {
  let left = bytes
  for (const { Services } of Listeners ?? []) {
    left -= memoizedSizeOf(TLS)
    for (const service of Services ?? []) {
      if (left < 0) return false
      const copies = service.Name === '*' ? SERVICES_PER_WILDCARD : 1
      left -= copies * (estimator.serviceHost(service.Name) + hostHeaderBytes(service))
    }
  }
  return left >= 0
}

/** Whether the routes of an API gateway take at most `bytes`. Stops there, because binding the routes is itself a product. */
export function fitsApiGateway(
  gateway: ApiGateway,
  routes: readonly HttpRoute[],
  estimator: GatewaySizeEstimator,
  bytes: number,
): boolean {
  const listeners = gateway.Listeners ?? []
  let left = bytes
  for (const ofPort of Map.groupBy(listeners, ({ Port }) => Port).values())
    left -= ofPort.length ** 2 * COMPARISON_BYTES
  for (const route of routes) {
    for (const listener of listenersNamedBy(route, gateway)) {
      if (left < 0) return false
      left -= (route.Hostnames?.length ?? 0) * COMPARISON_BYTES
      if (acceptsRoute(listener, route)) left -= estimator.routeHosts(route, listener)
    }
  }
  return left >= 0
}
