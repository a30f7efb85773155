/**
 * Resolves an `ingress-gateway` entry into the gateway's listeners and the upstream queries for its backend services.
 *
 * Source: docs/protocol/xds.md §4.
 */
import type { GatewayService, IngressGateway, IngressListener, MsgpackValue, Node } from '#codec'
import { serviceNameProblem } from '../entries/envoy/values.ts'
import { seesRequests } from '../names.ts'
import { allAddresses } from './build-sidecar.ts'
import type { EntranceHost, EntranceListener, EntranceTls } from './edge-ruleset.ts'
import { domainsOf, type EntrancePlan, questionBehind, withoutRepeated } from './entrance.ts'
import type { UpstreamContext, UpstreamQuestion } from './upstreams.ts'

type Service = NonNullable<IngressListener['Services']>[number]
type Config = Readonly<Record<string, MsgpackValue>>

/** Inputs to an ingress gateway's plan. */
export interface IngressInputs extends UpstreamContext {
  readonly node: Node
  /** Undefined if the entry does not exist; the gateway then has no listeners. */
  readonly entry: IngressGateway | undefined
  /** The services that the entry selects, with their listener ports. */
  readonly links: readonly GatewayService[]
}

/** Resolves the entry of an ingress gateway. */
export function ingressPlan(inputs: IngressInputs): EntrancePlan {
  const { entry, proxy, node } = inputs
  const Address = proxy.Address || allAddresses(node.Address)
  const questions = new Map<string, UpstreamQuestion>()
  const ask = (service: Service, name: string, id: string) => {
    const question = questionBehind(inputs, name, id, limitsOf(service, entry?.Defaults ?? null))
    if (!questions.has(id)) questions.set(id, question)
  }
  const listeners = (entry?.Listeners ?? []).flatMap((listener): EntranceListener[] => {
    const { Port, Protocol } = listener
    const behind = servicesOf(inputs.links, listener).filter(({ name }) => !serviceNameProblem(name, inputs.datacenter))
    const common = { Address, Port, Protocol, TLS: tlsOf(entry?.TLS, listener.TLS) }
    if (!seesRequests(Protocol)) {
      return behind.slice(0, 1).map(({ name, said }) => {
        const Name = `${name}:${Address}:${Port}`
        ask(said, name, Name)
        return { ...common, Name, Hosts: [hostOf(name, [], Name, null)] }
      })
    }
    for (const { name, said } of behind) ask(said, name, name)
    // An explicitly configured host takes precedence over another service's default host.
    const given = new Set(behind.flatMap(({ said }) => domainsOf(said.Hosts ?? [], Port)))
    const hosts = behind.map(({ name, said }) => {
      const domains = domainsFor(name, said, Port).filter((domain) => said.Hosts?.length || !given.has(domain))
      return hostOf(name, domains, name, said)
    })
    return [{ ...common, Name: `${Protocol}:${Address}:${Port}`, Hosts: withoutRepeated(hosts) }]
  })
  return { listeners, certificates: [], questions: [...questions.values()], unsupported: unsupported(entry) }
}

/** Returns a listener's services, each with its own settings or the wildcard's. */
function servicesOf(
  links: readonly GatewayService[],
  { Port, Services }: IngressListener,
): readonly { readonly name: string; readonly said: Service }[] {
  const here = links.filter((link) => link.Port === Port)
  return here.flatMap(({ Service: { Name }, FromWildcard }) => {
    const said = (Services ?? []).find((each) => each.Name === (FromWildcard ? '*' : Name))
    return said ? [{ name: Name, said }] : []
  })
}

const domainsFor = (name: string, { Hosts }: Service, port: number) =>
  domainsOf(Hosts?.length ? Hosts : [`${name}.ingress.*`], port)

const hostOf = (Name: string, Domains: readonly string[], Upstream: string, said: Service | null): EntranceHost => ({
  ...{ Name, Domains, Upstream },
  RequestHeaders: said?.RequestHeaders ?? null,
  ResponseHeaders: said?.ResponseHeaders ?? null,
})

type GatewayTls = IngressGateway['TLS']

/** The listener's settings override the gateway's, but cannot disable TLS that is enabled for the whole gateway. */
function tlsOf(all: GatewayTls | undefined, own: GatewayTls | null): EntranceTls {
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
  const check = own.PassiveHealthCheck ?? all?.PassiveHealthCheck ?? null
  return {
    ...(limits.length === 0 ? {} : { limits: Object.fromEntries(limits) }),
    ...(check === null ? {} : { passive_health_check: check }),
  }
}

function unsupported(entry: IngressGateway | undefined): readonly string[] {
  const listeners = entry?.Listeners ?? []
  const asked = [entry?.TLS.SDS, ...listeners.flatMap(({ TLS, Services }) => [TLS?.SDS, ...sdsOf(Services)])]
  return asked.some(Boolean) ? ['TLS.SDS'] : []
}

const sdsOf = (services: IngressListener['Services']) => (services ?? []).map(({ TLS }) => TLS?.SDS)
