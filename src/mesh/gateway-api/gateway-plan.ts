/**
 * Resolves a KubernetesGateway record and its routes into the gateway's listeners and upstream queries.
 */
import { foldCase, wildcardAddress } from '#base'
import type { HttpRoute, KubernetesGateway, KubernetesListener, KubernetesRoute, Node } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { GatewaySizeEstimator } from '../entries/gateway-size.ts'
import { type BoundListener, findOversizedListeners } from '../proxy-config/api-gateway.ts'
import { buildVirtualHostUpstream } from '../proxy-config/api-gateway-chain.ts'
import { backendUpstreamQuery, type IngressPlan } from '../proxy-config/build-ingress.ts'
import type { IngressListenerConfig, IngressTls, IngressVirtualHost } from '../proxy-config/edge-gateway-types.ts'
import { GATEWAY_TOO_LARGE, selectOversized } from '../proxy-config/gateway-budget.ts'
import type { UpstreamContext, UpstreamQuery } from '../proxy-config/upstreams.ts'
import { unsealListener } from './access.ts'
import {
  bindConfigEntryRoutes,
  type ConfigEntryRoute,
  convertHttpRouteEntry,
  failingHttpRouteEntry,
  isGeneratedByLocalController,
} from './entry-routes.ts'
import { estimateRouteBytes, MAX_GATEWAY_ROUTE_BYTES, selectRoutesWithinSizeLimit } from './route-budget.ts'
import { routeTraitsOf } from './route-kinds.ts'
import { compareRoutesOldestFirst, compileRoutes, type RouteTargetResolver } from './route-table.ts'
import { assignSniHostnames } from './sni-routes.ts'
import {
  ANY_HOST,
  type AttachedRoute,
  buildHttp421VirtualHosts,
  buildVirtualHosts,
  type InheritedRouteBudget,
  MAX_INHERITED_ROUTES,
  withinInheritanceLimit,
} from './virtual-hosts.ts'

/** Inputs for resolving a Gateway's listeners and upstream queries. */
export interface KubernetesGatewayInputs extends UpstreamContext {
  readonly node: Node
  readonly gateway: KubernetesGateway
  /** The routes that are attached to the gateway. */
  readonly routes: readonly KubernetesRoute[]
  readonly entries: ConfigEntrySource
  readonly resolve: RouteTargetResolver
}

/**
 * Whether the gateway `service` is configured from its KubernetesGateway record rather than from an `api-gateway`
 * config entry.
 */
export function isConfiguredByKubernetesGateway(
  { Service, Listeners }: KubernetesGateway,
  service: string,
  entries: ConfigEntrySource,
  datacenter: string,
): boolean {
  // Require an exact match. Store lookups ignore case but ACLs do not, so a gateway registered as "EDGE" must not
  // receive the private keys of "edge".
  if (service !== Service) return false
  const entry = entries.get('api-gateway', service)
  // A config entry written by an operator or another cluster overrides the record. The exception is a record that
  // verifies client certificates or tokens, which the entry must not turn off.
  return (
    !entry ||
    isGeneratedByLocalController(entry, datacenter) ||
    (Listeners ?? []).some(({ ClientCAs, Access }) => ClientCAs !== '' || Access)
  )
}

/** Resolves a Gateway's record into its listeners and upstream queries. */
export function planKubernetesGateway(inputs: KubernetesGatewayInputs): IngressPlan {
  const gateway = { ...inputs.gateway, Listeners: inputs.gateway.Listeners?.map(unsealListener) ?? null }
  const { built, refused } = withinInheritanceLimit((budget) => new Planner({ ...inputs, gateway }, budget).plan())
  if (refused.size === 0) return built
  const limit = `more than ${MAX_INHERITED_ROUTES} route matches inherited from wildcard hostnames`
  return {
    ...built,
    unsupported: [...built.unsupported, `${limit}: some hostnames do not inherit the wildcard routes`],
  }
}

/**
 * Predicts which routes have a hostname that does not fall back to the wildcard routes, so that the controller can report
 * it. Config entries that are bound to the gateway are not counted.
 *
 * @param routes - the gateway's routes within its size limit
 */
export function findRoutesWithoutFallback(
  service: string,
  listeners: readonly Pick<KubernetesListener, 'Name' | 'Hostname' | 'Port'>[],
  routes: readonly KubernetesRoute[],
): ReadonlySet<KubernetesRoute> {
  const http = routes.filter(({ Kind }) => routeTraitsOf(Kind)?.layer === 'L7').sort(compareRoutesOldestFirst)
  if (!http.some(({ Hostnames }) => !Hostnames?.length || Hostnames.some((name) => name.startsWith('*'))))
    return new Set()
  const compiled = new Map(
    http.map((each) => [each, attachedRouteOf(each, compileRoutes([each], () => undefined).routes)]),
  )
  const byListener = routesByListener(service, http)
  const { refused } = withinInheritanceLimit((budget) => {
    for (const together of Map.groupBy(listeners, ({ Port }) => Port).values()) {
      const byHostname = Map.groupBy(together, hostnameOf)
      const names = new Set(byHostname.keys())
      for (const [hostname, same] of byHostname) {
        const attached = [...new Set(same.flatMap(({ Name }) => [...(byListener.get(Name) ?? [])]))]
        buildVirtualHosts(
          hostname,
          attached.flatMap((each) => compiled.get(each) ?? []),
          names,
          budget,
        )
      }
    }
  })
  return new Set([...compiled].flatMap(([record, attached]) => (refused.has(attached) ? record : [])))
}

/** Groups routes by the names of their listeners on one gateway, in the given order. */
function routesByListener(service: string, routes: readonly KubernetesRoute[]) {
  const byListener = new Map<string, Set<KubernetesRoute>>()
  for (const route of routes) {
    for (const { Gateway, Listener } of route.Gateways ?? []) {
      if (foldCase(Gateway) === foldCase(service))
        byListener.set(Listener, (byListener.get(Listener) ?? new Set()).add(route))
    }
  }
  return byListener
}

const attachedRouteOf = (record: KubernetesRoute, routes: AttachedRoute['routes']): AttachedRoute => ({
  hostnames: record.Hostnames ?? [],
  routes,
  namespace: record.Namespace,
  bytes: estimateRouteBytes(record),
})

/** Returns the `http-route` entries that do not fit. */
function findOversizedEntries(bindings: Iterable<BoundListener>): ReadonlySet<HttpRoute> {
  const estimator = new GatewaySizeEstimator(() => undefined)
  const sizes = new Map<HttpRoute, number>()
  for (const { listener, http } of bindings) {
    for (const route of http) sizes.set(route, (sizes.get(route) ?? 0) + estimator.routeHosts(route, listener))
  }
  return selectOversized([...sizes.keys()], (route) => sizes.get(route) ?? 0)
}

type Opened = Pick<IngressListenerConfig, 'TLS' | 'Hosts' | 'Servers'>

const hostnameOf = ({ Hostname }: Pick<KubernetesListener, 'Hostname'>): string => Hostname.toLowerCase() || ANY_HOST

const l4Host = (Name: string, destination: Pick<IngressVirtualHost, 'Routes'> | { Upstream: string }) => ({
  ...{ Name, Domains: [], Upstream: '', RequestHeaders: null, ResponseHeaders: null },
  ...destination,
})

/** The settings of a filter chain that does not terminate TLS. */
const NO_TLS: IngressTls = { Enabled: false, Certificates: [], MinVersion: '', MaxVersion: '', CipherSuites: [] }

class Planner {
  readonly #inputs: KubernetesGatewayInputs
  /** The routes attached to each listener, oldest first, keyed by listener name. */
  readonly #records: ReadonlyMap<string, ReadonlySet<KubernetesRoute>>
  readonly #configEntryBindings: ReadonlyMap<string, BoundListener>
  readonly #oversizedEntries: ReadonlySet<HttpRoute>
  readonly #oversizedListeners: ReadonlySet<string>
  readonly #certificates: ReadonlySet<string>
  readonly #compiled = new Map<KubernetesRoute, AttachedRoute>()
  readonly #compiledForPassthrough = new Map<KubernetesRoute, AttachedRoute>()
  readonly #entryRoutes = new Map<string, ConfigEntryRoute>()
  readonly #queries = new Map<string, UpstreamQuery>()
  readonly #budget: InheritedRouteBudget
  readonly #unsupported: string[] = []

  constructor(inputs: KubernetesGatewayInputs, budget: InheritedRouteBudget) {
    const { gateway, routes, entries, datacenter } = inputs
    this.#inputs = inputs
    this.#budget = budget
    this.#configEntryBindings = bindConfigEntryRoutes(entries, gateway, datacenter)
    this.#oversizedEntries = findOversizedEntries(this.#configEntryBindings.values())
    for (const { Name } of this.#oversizedEntries)
      this.#unsupported.push(`the hosts of http-route ${JSON.stringify(Name)} respond with 500: ${GATEWAY_TOO_LARGE}`)
    const oversized = findOversizedListeners([...this.#configEntryBindings.values()])
    this.#oversizedListeners = new Set([...oversized].map(({ listener }) => listener.Name))
    this.#certificates = new Set(gateway.Certificates?.map(({ Name }) => Name))
    const { kept, omitted } = selectRoutesWithinSizeLimit(gateway, routes)
    if (omitted.length > 0) {
      const limit = `routes beyond the gateway's limit of ${MAX_GATEWAY_ROUTE_BYTES} bytes of Envoy configuration`
      this.#unsupported.push(`${limit}: ${omitted.length} are left out, starting with ${omitted[0]?.ID}`)
    }
    this.#records = routesByListener(gateway.Service, kept.toSorted(compareRoutesOldestFirst))
  }

  plan(): IngressPlan {
    const { gateway, proxy, node } = this.#inputs
    const Address = proxy.Address || wildcardAddress(node.Address)
    const listeners = [...Map.groupBy(gateway.Listeners ?? [], ({ Port }) => Port)].flatMap(([Port, together]) => {
      const first = together[0]!
      const same = together.filter(({ Protocol }) => (Protocol === 'HTTP') === (first.Protocol === 'HTTP'))
      if (same.length < together.length) this.#unsupported.push(`port ${Port} with several protocols`)
      const { http = [], tcp = [] } = Object.groupBy(same, ({ Protocol }) => (Protocol === 'TCP' ? 'tcp' : 'http'))
      const served = http.length > 0 ? this.#httpPort(http, tcp.map(hostnameOf)) : undefined
      const opened = tcp.length > 0 ? this.#l4Port(tcp, http, served) : served
      if (!opened) return []
      // Renaming a listener would drain it, so a passthrough port already has the name that an HTTPS listener gives it.
      const isPassthrough = opened.Servers && !tcp.some((each) => this.#tlsOf([each]).Enabled)
      const Name = `${http.length > 0 || isPassthrough ? 'http' : 'tcp'}:${Address}:${Port}`
      return [{ ...opened, Name, Address, Port, Protocol: served ? 'http' : 'tcp' }]
    })
    const rules = [...this.#entryRoutes.values()].flatMap((route) => [...route.rules])
    return {
      listeners,
      certificates: gateway.Certificates ?? [],
      clientCertificate: gateway.ClientCertificate,
      queries: [...this.#queries.values()],
      compose: (built) => rules.map(([id, rule]) => buildVirtualHostUpstream(id, [rule], built)),
      unsupported: this.#unsupported,
    }
  }

  /**
   * Configures a port with TCP or TLS listeners. The SNI selects the filter chain if they have TLSRoutes or share the port.
   * @param served - the configuration of the port's HTTPS listeners
   */
  #l4Port(
    listeners: readonly KubernetesListener[],
    https: readonly KubernetesListener[],
    served: Opened | undefined,
  ): Opened | undefined {
    const isAlone = listeners.length + https.length === 1
    if (isAlone && this.#l4Routes(listeners[0]!, true).length === 0) return this.#tcpChain(listeners[0]!)
    const names = new Set([...https, ...listeners].map(hostnameOf))
    const servers = new Map(served?.Servers?.map((each) => [each.Hostname, each]))
    const add = (Hostname: string, { TLS, Hosts }: Opened = { TLS: NO_TLS, Hosts: [] }) => {
      if (!servers.has(Hostname)) servers.set(Hostname, { Hostname, TLS, Hosts, IsL4: true })
    }
    let others = served
    for (const listener of listeners) {
      const [TLS, hostname] = [this.#tlsOf([listener]), hostnameOf(listener)]
      if (TLS.Enabled && TLS.Certificates.length === 0) continue
      for (const [name, route] of assignSniHostnames(hostname, this.#l4Routes(listener, true), names))
        add(name, { TLS, Hosts: [l4Host(listener.Name, { Routes: this.#compile(route, TLS.Enabled).routes })] })
      // A passthrough listener takes no TCPRoute.
      const rest = TLS.Enabled ? this.#tcpChain(listener) : undefined
      if (rest) add(hostname, rest)
      // The first listener's TCPRoute keeps its filter chain and its clients without an SNI when others join the port.
      if (listener === listeners[0] || hostname === ANY_HOST) others ??= rest
    }
    // A listener's other connections are closed, so that they do not reach a less specific listener.
    for (const name of names) add(name)
    return { ...(others ?? { TLS: NO_TLS, Hosts: [] }), Servers: [...servers.values()] }
  }

  /** Returns a listener's TLSRoutes or its TCPRoutes, oldest first. */
  #l4Routes({ Name }: KubernetesListener, matchesSni: boolean): readonly KubernetesRoute[] {
    return [...(this.#records.get(Name) ?? [])].filter(({ Kind }) => {
      const traits = routeTraitsOf(Kind)
      return traits?.layer === 'L4' && traits.matchesSni === matchesSni
    })
  }

  /** Gives all of a listener's connections to its oldest TCPRoute. Undefined for a listener without one. */
  #tcpChain(listener: KubernetesListener): Opened | undefined {
    const TLS = this.#tlsOf([listener])
    if (TLS.Enabled && TLS.Certificates.length === 0) return undefined
    const [record] = this.#l4Routes(listener, false)
    if (record) return { TLS, Hosts: [l4Host(listener.Name, { Routes: this.#compile(record).routes })] }
    const service = this.#configEntryBindings.get(listener.Name)?.tcp.flatMap(({ Services }) => Services ?? [])[0]
    return service && { TLS, Hosts: [l4Host(listener.Name, { Upstream: this.#query(service.Name) })] }
  }

  /** @param l4Hostnames - the hostnames of the TLS listeners on the port, whose requests are misdirected */
  #httpPort(together: readonly KubernetesListener[], l4Hostnames: readonly string[]): Opened | undefined {
    if (together.some(({ Name }) => this.#oversizedListeners.has(Name))) {
      this.#unsupported.push(`port ${together[0]!.Port} is closed: ${GATEWAY_TOO_LARGE}`)
      return undefined
    }
    const byHostname = Map.groupBy(together, hostnameOf)
    const foreign = new Set(l4Hostnames.filter((name) => !byHostname.has(name)))
    const names = new Set([...byHostname.keys(), ...foreign])
    const servers = [...byHostname].map(([Hostname, same]) => {
      const attached = [...new Set(same.flatMap(({ Name }) => this.#attachedTo(Name)))]
      const policies = same.flatMap(({ Access }) => Access ?? [])
      const JWT = {
        Override: policies.flatMap(({ Override }) => Override ?? []),
        Default: policies.flatMap(({ Default }) => Default ?? []),
      }
      const hosts = buildVirtualHosts(Hostname, attached, names, this.#budget, JWT.Default.length > 0)
      return {
        Hostname,
        TLS: this.#tlsOf(same),
        Hosts: policies.length > 0 ? hosts.map((host) => ({ ...host, JWT })) : hosts,
      }
    })
    const TLS = this.#tlsOf(together)
    if (!TLS.Enabled) return { TLS, Hosts: servers.flatMap(({ Hosts }) => Hosts) }
    if (TLS.Certificates.length === 0) return undefined
    // A client without a matching SNI, such as a load balancer, gets the port's default TLS settings. It may reach only
    // listeners with those same settings (certificates aside); requests for other listeners are rejected as
    // misdirected.
    const tlsSettingsKey = ({ Certificates, ...demands }: IngressTls) =>
      JSON.stringify([Certificates.length > 0, demands])
    const Hosts = servers.flatMap((server) =>
      tlsSettingsKey(server.TLS) === tlsSettingsKey(TLS)
        ? server.Hosts
        : server.Hosts.map((host) => ({ ...host, Routes: [], IsMisdirected: true })),
    )
    if (names.size === 1 && l4Hostnames.length === 0) return { TLS, Hosts }
    const Servers = servers.map((server) => ({
      ...server,
      Hosts: [...server.Hosts, ...buildHttp421VirtualHosts(server.Hostname, names)],
    }))
    return { TLS, Hosts: [...Hosts, ...buildHttp421VirtualHosts(ANY_HOST, foreign)], Servers }
  }

  /** Merges TLS settings: the certificates come from all listeners, and everything else from the first listener. */
  #tlsOf(listeners: readonly KubernetesListener[]): IngressTls {
    const { Protocol, MinVersion, MaxVersion, ClientCAs, AllowsInsecureClients } = listeners[0]!
    const named = new Set(listeners.flatMap(({ Certificates }) => Certificates ?? []))
    return {
      Enabled: Protocol === 'HTTPS' || (Protocol === 'TCP' && (named.size > 0 || ClientCAs !== '')),
      Certificates: [...named].filter((name) => this.#certificates.has(name)),
      ...{ MinVersion, MaxVersion, CipherSuites: [], ClientCAs, AllowsInsecureClients, OffersHttp2: true },
    }
  }

  #attachedTo(listener: string): readonly AttachedRoute[] {
    const records = [...(this.#records.get(listener) ?? [])].filter(({ Kind }) => routeTraitsOf(Kind)?.layer === 'L7')
    const entries = this.#configEntryBindings.get(listener)?.http ?? []
    return [...records.map((record) => this.#compile(record)), ...entries.map((entry) => this.#entryRoute(entry))]
  }

  /** @param originatesTls - false for a passthrough listener, whose bytes are the client's own TLS */
  #compile(record: KubernetesRoute, originatesTls = true): AttachedRoute {
    const compiled = originatesTls ? this.#compiled : this.#compiledForPassthrough
    const known = compiled.get(record)
    if (known) return known
    const { routes, queries } = compileRoutes([record], this.#inputs.resolve, { originatesTls })
    for (const query of queries) this.#queries.set(query.id, query)
    const attached = attachedRouteOf(record, routes)
    compiled.set(record, attached)
    return attached
  }

  #entryRoute(entry: HttpRoute): AttachedRoute {
    const known = this.#entryRoutes.get(entry.Name)
    if (known) return known
    const fits = !this.#oversizedEntries.has(entry)
    const route = fits ? convertHttpRouteEntry(entry) : failingHttpRouteEntry(entry)
    if (fits) for (const { Services } of entry.Rules ?? []) for (const { Name } of Services ?? []) this.#query(Name)
    this.#entryRoutes.set(entry.Name, route)
    return route
  }

  /** Adds an upstream query for a service that a config entry routes to, and returns the upstream ID. */
  #query(service: string): string {
    this.#queries.set(service, backendUpstreamQuery(this.#inputs, service, service))
    return service
  }
}
