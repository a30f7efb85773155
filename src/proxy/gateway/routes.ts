/**
 * A mesh gateway's SNI route table: built from its proxy config, and matched against connections. Pure.
 *
 * Source: docs/protocol/federation.md §6 (routes), §7 (names).
 */
import { formatHostPort, type HostPort } from '#base'
import {
  datacenterSni,
  instanceKey,
  type MeshGatewayProxyConfig,
  type MeshGatewayServiceTarget,
  parseInstanceSni,
  type ResolvedEndpoint,
  serverSni,
} from '#mesh'
import { proxyError } from '../errors.ts'

/** Maximum number of exact and wildcard routes in one table. */
export const MAX_SNI_ROUTES = 100_000

/** A route that matches any SNI with one or more labels before `suffix`, which starts with a dot. */
export interface WildcardRoute {
  readonly suffix: string
  readonly endpoints: readonly HostPort[]
}

/** Endpoints by SNI: exact names and wildcard suffixes. */
export interface SniRoutes {
  readonly exact: ReadonlyMap<string, readonly HostPort[]>
  readonly wildcards: readonly WildcardRoute[]
  /** The remote datacenter of each route that leaves this datacenter, by route name. */
  readonly elsewhere?: ReadonlyMap<string, string>
  /** The targets whose instances have their own SNIs, by the wildcard for those SNIs. */
  readonly instances?: ReadonlyMap<string, MeshGatewayServiceTarget>
}

/** A matched route. `name` is the exact name, or `*` followed by the suffix. */
export interface MatchedSniRoute {
  readonly name: string
  readonly endpoints: readonly HostPort[]
  /** The destination datacenter; undefined if the destination is in the local datacenter. */
  readonly datacenter: string | undefined
}

/** An empty table: every connection is refused. */
export const NO_ROUTES: SniRoutes = { exact: new Map(), wildcards: [] }

/**
 * Builds a mesh gateway's route table.
 *
 * The local datacenter has these routes:
 * - `server.<dc>.<domain>`: any Hanse server, for the first join
 * - `<node>.server.<dc>.<domain>`: one Hanse server
 * - the SNI of each service and subset, and of their instances
 *
 * For a remote datacenter, the same server names and everything under `<dc>.internal.<trust domain>` are routed to that
 * datacenter's gateways.
 */
export function buildSniRoutes(proxyConfig: MeshGatewayProxyConfig): SniRoutes {
  const { Datacenter, Domain, TrustDomain, Servers, Services, OtherDatacenters } = proxyConfig
  const exact = new Map<string, readonly HostPort[]>()
  const wildcards: WildcardRoute[] = []
  const elsewhere = new Map<string, string>()
  for (const { Name, Gateways, ServerGateways } of OtherDatacenters) {
    const forServers = healthy(ServerGateways)
    const serversThere = serverSni(Domain, Name)
    const suffixes = [{ suffix: `.${serversThere}`, endpoints: forServers }]
    if (TrustDomain !== '') {
      suffixes.push({ suffix: `.${datacenterSni(TrustDomain, Name)}`.toLowerCase(), endpoints: healthy(Gateways) })
    }
    exact.set(serversThere, forServers)
    wildcards.push(...suffixes)
    for (const name of [serversThere, ...suffixes.map(({ suffix }) => `*${suffix}`)]) elsewhere.set(name, Name)
  }
  for (const { SNI, Endpoints } of Services) exact.set(SNI.toLowerCase(), healthy(Endpoints))
  const own = serverSni(Domain, Datacenter)
  const servers = Servers.map(({ Node, Address, Port }) => ({ Node, endpoint: { host: Address, port: Port } }))
  if (servers.length > 0) {
    const endpoints = servers.map(({ endpoint }) => endpoint)
    exact.set(own, endpoints)
  }
  for (const { Node, endpoint } of servers) exact.set(serverSni(Domain, Datacenter, Node), [endpoint])
  const instances = new Map(
    Services.flatMap((each) => (each.InstanceSNI ? [[each.InstanceSNI.toLowerCase(), each]] : [])),
  )
  return { exact, wildcards, elsewhere, instances }
}

function healthy(endpoints: readonly ResolvedEndpoint[]): readonly HostPort[] {
  return endpoints.flatMap(({ Healthy, Address, Port }) => (Healthy ? [{ host: Address, port: Port }] : []))
}

/** A route table indexed for lookups. */
export class SniRouteTable {
  readonly #exact: ReadonlyMap<string, readonly HostPort[]>
  readonly #wildcards: ReadonlyMap<string, readonly HostPort[]>
  readonly #elsewhere: ReadonlyMap<string, string>
  readonly #instances: SniRoutes['instances']

  /** Indexes a route table. @throws GATEWAY_TOO_MANY_ROUTES */
  constructor(table: SniRoutes) {
    const routes = table.exact.size + table.wildcards.length
    if (routes > MAX_SNI_ROUTES) throw proxyError('GATEWAY_TOO_MANY_ROUTES', { routes, limit: MAX_SNI_ROUTES })
    this.#exact = table.exact
    this.#instances = table.instances
    this.#elsewhere = table.elsewhere ?? new Map()
    this.#wildcards = new Map(table.wildcards.map(({ suffix, endpoints }) => [suffix.toLowerCase(), endpoints]))
  }

  /**
   * Returns the exact route for an SNI, or else the matching wildcard route with the longest suffix. `sni` must be
   * lower case.
   */
  match(sni: string): MatchedSniRoute | undefined {
    const exact = this.#exact.get(sni)
    if (exact) return this.#found(sni, exact)
    for (let dot = sni.indexOf('.', 1); dot > 0; dot = sni.indexOf('.', dot + 1)) {
      const suffix = sni.slice(dot)
      const endpoints = this.#wildcards.get(suffix)
      if (endpoints) return this.#found(`*${suffix}`, endpoints)
    }
    return this.#matchInstance(sni)
  }

  /** The route is named after the target, so that instances add no counters or metric labels. */
  #matchInstance(sni: string): MatchedSniRoute | undefined {
    const instance = parseInstanceSni(sni)
    const target = instance && this.#instances?.get(instance.wildcard)
    if (!instance || !target) return undefined
    const named = target.Endpoints.find((each) => each.Healthy && instanceKey(each) === instance.key)
    return this.#found(target.SNI.toLowerCase(), healthy(named ? [named] : target.Endpoints))
  }

  #found(name: string, endpoints: readonly HostPort[]): MatchedSniRoute {
    return { name, endpoints, datacenter: this.#elsewhere.get(name) }
  }
}

/** Formats endpoints for logs. */
export function formatEndpoints(endpoints: readonly HostPort[]): string[] {
  return endpoints.map(({ host, port }) => formatHostPort(host, port))
}
