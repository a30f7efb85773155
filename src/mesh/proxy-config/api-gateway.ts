/**
 * Resolves an `api-gateway` entry and its bound routes into the gateway's listeners and the upstream queries for its
 * backend services.
 *
 * Listeners that share a port are merged, because a port can be bound only once. The routes of each host are compiled
 * into a discovery chain.
 */

import { crc32 } from 'node:zlib'
import { wildcardAddress } from '#base'
import type { ApiGateway, HttpRoute, Node, TcpRoute } from '#codec'
import { bindApiGateway, hostnamePatternMatches, intersectHostnames } from '../entries/bind-api-gateways.ts'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { routeHostsBytes } from '../entries/gateway-size.ts'
import { commonCipherSuites, findApiGatewayPortConflict } from '../entries/unenforceable.ts'
import type { ListenerTokens } from '../gateway-api/access.ts'
import { buildVirtualHostUpstream, type HttpRouteEntryRule } from './api-gateway-chain.ts'
import { backendUpstreamQuery, type IngressPlan, virtualHostDomains, withoutDuplicateDomains } from './build-ingress.ts'
import type { IngressCertificate, IngressListenerConfig, IngressTls, IngressVirtualHost } from './edge-gateway-types.ts'
import { GATEWAY_TOO_LARGE, selectOversized } from './gateway-budget.ts'
import type { UpstreamContext, UpstreamQuery } from './upstreams.ts'

type Listener = NonNullable<ApiGateway['Listeners']>[number]

/** A listener with the routes and certificates that are bound to it. */
export interface BoundListener {
  readonly listener: Listener
  readonly http: readonly HttpRoute[]
  readonly tcp: readonly TcpRoute[]
  readonly certificates: readonly IngressCertificate[]
}

/** Reads an API gateway's listeners and their bindings from the config entries. */
export function readApiGatewayListeners(source: ConfigEntrySource, name: string): readonly BoundListener[] {
  const entry = source.get('api-gateway', name)
  return entry ? resolveListenerBindings(source, entry) : []
}

/**
 * Binds routes and certificates to the listeners of an `api-gateway` entry. The entry itself does not have to be in
 * `source`.
 */
export function resolveListenerBindings(source: ConfigEntrySource, entry: ApiGateway): readonly BoundListener[] {
  const bound = bindApiGateway(source, entry)
  return (entry.Listeners ?? []).map((listener, index) => {
    const { Routes, Certificates } = bound.Listeners?.[index] ?? { Routes: null, Certificates: null }
    const routesOf = <K extends 'http-route' | 'tcp-route'>(kind: K) =>
      (Routes ?? []).flatMap((route) => (route.Kind === kind ? (source.get(kind, route.Name) ?? []) : []))
    const certificates = (Certificates ?? []).flatMap(({ Kind, Name }) => {
      const AreFiles = Kind === 'file-system-certificate'
      const found = source.get(AreFiles ? 'file-system-certificate' : 'inline-certificate', Name)
      const { Certificate = '', PrivateKey = '' } = found ?? {}
      if (!found || (AreFiles && (Certificate === '' || PrivateKey === ''))) return []
      return [{ Name: `${Kind || 'inline-certificate'}/${Name}`, AreFiles, Certificate, PrivateKey }]
    })
    return { listener, http: routesOf('http-route').sort(byAge), tcp: routesOf('tcp-route').sort(byAge), certificates }
  })
}

/** Sorts routes oldest first, so that the older route wins if two routes match a request equally well. */
const byAge = (a: HttpRoute | TcpRoute, b: HttpRoute | TcpRoute) =>
  Number(a.CreateIndex) - Number(b.CreateIndex) || (a.Name < b.Name ? -1 : 1)

/** Returns the listeners with too many hosts, whose ports are closed. A host with too many rules fails alone. */
export const findOversizedListeners = (listeners: readonly BoundListener[]): ReadonlySet<BoundListener> =>
  selectOversized(listeners, ({ listener, http }) =>
    http.reduce((sum, route) => sum + routeHostsBytes(route, listener), 0),
  )

/** Inputs for resolving an API gateway's listeners and upstream queries. */
export interface ApiGatewayInputs extends UpstreamContext {
  readonly node: Node
  readonly listeners: readonly BoundListener[]
}

/** Resolves an API gateway's config entries into its listeners and upstream queries. */
export function planApiGateway(inputs: ApiGatewayInputs): IngressPlan {
  const { proxy, node, listeners } = inputs
  const Address = proxy.Address || wildcardAddress(node.Address)
  const queries = new Map<string, UpstreamQuery>()
  const addQuery = (service: string, id: string) => queries.set(id, backendUpstreamQuery(inputs, service, id))
  const routed = new Map<string, RoutedHost & { readonly listener: Listener }>()
  const oversized = findOversizedListeners(listeners)
  const queried = new Set<HttpRoute>()
  const unsupported: string[] = []
  const opened = [...Map.groupBy(listeners, ({ listener }) => listener.Port)].flatMap(
    ([Port, together]): IngressListenerConfig[] => {
      const [{ listener }] = together as [BoundListener]
      const Protocol = listener.Protocol
      const same = together.filter((each) => each.listener.Protocol === Protocol)
      if (same.length < together.length) unsupported.push(`port ${Port} with several protocols`)
      const isOversized = same.some((each) => oversized.has(each))
      const conflict = isOversized ? GATEWAY_TOO_LARGE : findApiGatewayPortConflict(same.map((each) => each.listener))
      if (conflict) {
        unsupported.push(`port ${Port} is closed: ${conflict}`)
        return []
      }
      const TLS = { ...tlsOf(same), OffersHttp2: true }
      // A TLS listener without a certificate is not opened.
      if (TLS.Enabled && TLS.Certificates.length === 0) return []
      const common = { Address, Port, Protocol, TLS }
      if (Protocol === 'tcp') {
        const service = same.flatMap(({ tcp }) => tcp.flatMap(({ Services }) => Services ?? []))[0]
        if (!service) return []
        const Name = `${service.Name}:${Address}:${Port}`
        addQuery(service.Name, Name)
        return [{ ...common, Name, Hosts: [hostOf(Name, [])] }]
      }
      const hostsOfPort = new Map(same.map((each) => [each, hostsOf(proxy.Service, each)]))
      const hosts = same.flatMap((each) =>
        ownedHosts(proxy.Service, each, hostsOfPort).map((host) => ({ ...host, listener: each.listener })),
      )
      for (const host of hosts) routed.set(host.id, host)
      for (const route of hosts.flatMap(({ routes }) => routes)) {
        if (queried.has(route)) continue
        queried.add(route)
        for (const { Services } of route.Rules ?? []) for (const { Name } of Services ?? []) addQuery(Name, Name)
      }
      const Hosts = hosts.map(({ id, host, JWT }) => ({
        ...hostOf(id, virtualHostDomains([host], Port)),
        ...(JWT && { JWT }),
      }))
      return [{ ...common, Name: `${Protocol}:${Address}:${Port}`, Hosts: withoutDuplicateDomains(Hosts) }]
    },
  )
  const certificates = new Map(listeners.flatMap((each) => each.certificates.map((one) => [one.Name, one])))
  return {
    listeners: opened,
    certificates: [...certificates.values()],
    queries: [...queries.values()],
    hostBytes(id, estimator) {
      const host = routed.get(id)
      return host?.routes.reduce((sum, route) => sum + estimator.routeHost(route, host.listener), 0) ?? 0
    },
    compose: (built, served) =>
      [...routed].flatMap(([id, { routes }]) =>
        served?.has(id) === false ? [] : buildVirtualHostUpstream(id, rulesOf(routes), built),
      ),
    unsupported,
  }
}

const hostOf = (Name: string, Domains: readonly string[]): IngressVirtualHost => ({
  ...{ Name, Domains, Upstream: Name, RequestHeaders: null, ResponseHeaders: null },
})

const rulesOf = (routes: readonly HttpRoute[]): HttpRouteEntryRule[] => routes.flatMap(({ Rules }) => Rules ?? [])

interface RoutedHost {
  /** Identifies the host within the gateway, in Consul's format. */
  readonly id: string
  readonly host: string
  readonly routes: readonly HttpRoute[]
  readonly JWT?: ListenerTokens | undefined
}

const hostnameOf = ({ listener }: BoundListener): string => listener.Hostname || '*'

/**
 * Returns the listener's hosts, except those that another listener on the same port matches more specifically. A
 * listener claims its hostname even if it has no route for that hostname. Requests for such a hostname get a 404
 * instead of reaching the routes of a wildcard listener.
 */
function ownedHosts(
  gateway: string,
  bound: BoundListener,
  ofPort: ReadonlyMap<BoundListener, readonly RoutedHost[]>,
): readonly RoutedHost[] {
  const own = hostnameOf(bound)
  const others = [...ofPort.keys()].map(hostnameOf)
  const narrower = others.filter((other) => hostnamePatternMatches(own, other) && !hostnamePatternMatches(other, own))
  const hosts = (ofPort.get(bound) ?? []).filter(
    ({ host }) => !narrower.some((other) => hostnamePatternMatches(other, host)),
  )
  const hasBroader = others.some((other) => hostnamePatternMatches(other, own) && !hostnamePatternMatches(own, other))
  if (!hasBroader) return hosts
  const isRouted = [...ofPort].some(
    ([each, itsHosts]) =>
      hostnamePatternMatches(hostnameOf(each), own) &&
      hostnamePatternMatches(own, hostnameOf(each)) &&
      itsHosts.some(({ host }) => hostnamePatternMatches(host, own)),
  )
  if (isRouted) return hosts
  return [...hosts, { id: hostId(gateway, bound.listener, own), host: own, routes: [] }]
}

const hostId = (gateway: string, { Name }: Listener, host: string): string =>
  `${gateway}-${Name}-${crc32(host).toString(16)}`

/** Returns a listener's hosts, each with all routes for that host. */
function hostsOf(gateway: string, { listener, http }: BoundListener): readonly RoutedHost[] {
  const own = listener.Hostname || '*'
  const routed = http.flatMap((route) => {
    const named = route.Hostnames?.length ? route.Hostnames : [own]
    const here = named.flatMap((host) => intersectHostnames(own, host) ?? [])
    return [...new Set(here.map((host) => host.toLowerCase()))].map((host) => ({ host, route }))
  })
  const [override, byDefault] = [listener.Override?.JWT, listener.Default?.JWT]
  const JWT =
    override || byDefault ? { Override: override ? [override] : [], Default: byDefault ? [byDefault] : [] } : undefined
  const ids = new Set<string>()
  return [...Map.groupBy(routed, ({ host }) => host)].map(([host, all]) => {
    const short = hostId(gateway, listener, host)
    // CRC-32 collisions are easy to craft. If two hosts have the same checksum, they still need distinct IDs so that
    // neither gets the other's routes.
    const id = ids.has(short) ? `${short}~${host}` : short
    ids.add(id)
    return { id, host, routes: all.map(({ route }) => route), JWT }
  })
}

/**
 * Merges the TLS settings of listeners that share a port. The port serves all of their certificates, selected by the
 * client's SNI, with the highest of their minimum versions.
 */
function tlsOf(together: readonly BoundListener[]): IngressTls {
  const all = together.map(({ listener }) => listener.TLS)
  return {
    Enabled: all.some(({ Certificates }) => (Certificates ?? []).length > 0),
    Certificates: [...new Set(together.flatMap(({ certificates }) => certificates.map(({ Name }) => Name)))],
    MinVersion:
      all
        .map(({ MinVersion }) => MinVersion)
        .sort()
        .at(-1) ?? '',
    MaxVersion: all.find(({ MaxVersion }) => MaxVersion)?.MaxVersion ?? '',
    CipherSuites: commonCipherSuites(together.map(({ listener }) => listener)) ?? [],
  }
}
