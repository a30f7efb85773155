/**
 * Resolves an `ingress-gateway` entry into the gateway's listeners and the upstream queries for its backend services.
 *
 * Source: docs/protocol/xds.md §4.
 */

import { wildcardAddress } from '#base'
import type { GatewayService, IngressGateway, IngressListener, MsgpackValue, Node } from '#codec'
import { mergePassiveHealthChecks } from '../chains/upstream-defaults.ts'
import { findServiceNameForSniProblem } from '../entries/envoy/values.ts'
import { findIngressListenerConflict } from '../entries/unenforceable.ts'
import { isL7Protocol } from '../names.ts'
import { splitQualifiedName } from '../namespaces.ts'
import { backendUpstreamQuery, type IngressPlan, virtualHostDomains, withoutDuplicateDomains } from './build-ingress.ts'
import type { IngressListenerConfig, IngressTls, IngressVirtualHost } from './edge-gateway-types.ts'
import type { UpstreamContext, UpstreamQuery } from './upstreams.ts'

type Service = NonNullable<IngressListener['Services']>[number]
type Config = Readonly<Record<string, MsgpackValue>>

/** Inputs for resolving an ingress gateway's listeners and upstream queries. */
export interface IngressGatewayPlanInputs extends UpstreamContext {
  readonly node: Node
  /**
   * The `ingress-gateway` config entry. Undefined if the entry does not exist, in which case the gateway has no
   * listeners.
   */
  readonly entry: IngressGateway | undefined
  /** The services that the entry selects, with their listener ports. */
  readonly links: readonly GatewayService[]
}

/** Resolves an ingress gateway's config entry into its listeners and upstream queries. */
export function planIngressGateway(inputs: IngressGatewayPlanInputs): IngressPlan {
  const { entry, proxy, node } = inputs
  const Address = proxy.Address || wildcardAddress(node.Address)
  const queries = new Map<string, UpstreamQuery>()
  const addQuery = (service: Service, name: string, id: string) => {
    const question = backendUpstreamQuery(inputs, name, id, limitsOf(service, entry?.Defaults ?? null))
    if (!queries.has(id)) queries.set(id, question)
  }
  const unsupported: string[] = []
  const links = Map.groupBy(inputs.links, ({ Port }) => Port)
  const listeners = (entry?.Listeners ?? []).flatMap((listener): IngressListenerConfig[] => {
    const { Port, Protocol } = listener
    const conflict = entry && findIngressListenerConflict(entry, listener)
    if (conflict) {
      unsupported.push(`port ${Port} is closed: ${conflict}`)
      return []
    }
    const behind = servicesOf(links.get(Port) ?? [], listener).filter(
      ({ name }) => !findServiceNameForSniProblem(name, inputs.datacenter),
    )
    const common = { Address, Port, Protocol, TLS: tlsOf(entry?.TLS, listener.TLS) }
    if (!isL7Protocol(Protocol)) {
      return behind.slice(0, 1).map(({ name, said: settings }) => {
        const Name = `${name}:${Address}:${Port}`
        addQuery(settings, name, Name)
        return { ...common, Name, Hosts: [hostOf(name, [], Name, null)] }
      })
    }
    for (const { name, said: settings } of behind) addQuery(settings, name, name)
    // An explicitly configured host takes precedence over another service's default host.
    const given = new Set(behind.flatMap(({ said: settings }) => virtualHostDomains(settings.Hosts ?? [], Port)))
    const hosts = behind.map(({ name, said: settings }) => {
      const domains = domainsFor(name, settings, Port).filter((domain) => settings.Hosts?.length || !given.has(domain))
      return hostOf(name, domains, name, settings)
    })
    return [{ ...common, Name: `${Protocol}:${Address}:${Port}`, Hosts: withoutDuplicateDomains(hosts) }]
  })
  return {
    listeners,
    meta: entry?.Meta,
    certificates: [],
    queries: [...queries.values()],
    hostBytes: (service, estimator) => estimator.serviceHost(service),
    unsupported,
  }
}

/**
 * Returns a listener's services. A service that is not listed explicitly gets the settings of the wildcard (`*`)
 * service.
 */
function servicesOf(
  links: readonly GatewayService[],
  { Services }: IngressListener,
): readonly { readonly name: string; readonly said: Service }[] {
  const byName = Map.groupBy(Services ?? [], ({ Name }) => Name)
  return links.flatMap(({ Service: { Name }, FromWildcard }) => {
    const settings = byName.get(FromWildcard ? '*' : Name)?.[0]
    return settings ? [{ name: Name, said: settings }] : []
  })
}

const domainsFor = (name: string, { Hosts }: Service, port: number) =>
  virtualHostDomains(Hosts?.length ? Hosts : defaultHosts(name), port)

/**
 * Returns a service's default hosts. A service with a namespace-qualified name is also served under its namespaced DNS
 * name, such as `api.ingress.shop.ns.consul`.
 */
function defaultHosts(service: string): readonly string[] {
  const { namespace, name } = splitQualifiedName(service)
  return [`${service}.ingress.*`, ...(name === service ? [] : [`${name}.ingress.${namespace}.ns.*`])]
}

const hostOf = (
  Name: string,
  Domains: readonly string[],
  Upstream: string,
  settings: Service | null,
): IngressVirtualHost => ({
  ...{ Name, Domains, Upstream },
  RequestHeaders: settings?.RequestHeaders ?? null,
  ResponseHeaders: settings?.ResponseHeaders ?? null,
})

type GatewayTls = IngressGateway['TLS']

/**
 * The listener's TLS settings override the gateway's TLS settings, but a listener cannot disable TLS if TLS is enabled
 * for the whole gateway.
 */
function tlsOf(all: GatewayTls | undefined, own: GatewayTls | null): IngressTls {
  return {
    Enabled: (all?.Enabled ?? false) || (own?.Enabled ?? false),
    Certificates: [],
    MinVersion: own?.TLSMinVersion || all?.TLSMinVersion || '',
    MaxVersion: own?.TLSMaxVersion || all?.TLSMaxVersion || '',
    CipherSuites: (own?.CipherSuites?.length ? own.CipherSuites : all?.CipherSuites) ?? [],
  }
}

type Limits = Pick<Service, 'MaxConnections' | 'MaxPendingRequests' | 'MaxConcurrentRequests' | 'PassiveHealthCheck'>

/** Converts a service's limits, or the gateway's defaults, to upstream configuration. */
function limitsOf(own: Limits, all: Limits | null): Config {
  const limits = Object.entries({
    max_connections: own.MaxConnections || all?.MaxConnections,
    max_pending_requests: own.MaxPendingRequests || all?.MaxPendingRequests,
    max_concurrent_requests: own.MaxConcurrentRequests || all?.MaxConcurrentRequests,
  }).flatMap(([name, limit]) => (limit ? [[name, limit] as const] : []))
  const check = mergePassiveHealthChecks(own.PassiveHealthCheck, all?.PassiveHealthCheck ?? null)
  return {
    ...(limits.length === 0 ? {} : { limits: Object.fromEntries(limits) }),
    ...(check === null ? {} : { passive_health_check: check }),
  }
}
