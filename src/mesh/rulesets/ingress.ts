/**
 * The entry `ingress-gateway` → the listeners of a gateway, and what is to be known of the services behind them.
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

/** What the plan of an ingress gateway is made from. */
export interface IngressInputs extends UpstreamContext {
  readonly node: Node
  /** Undefined while nobody has written one: then the gateway does nothing. */
  readonly entry: IngressGateway | undefined
  /** The services that the entry means, with the ports of their listeners. */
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
    // A host that the entry gives to a service is not lost to the default host of another service's name.
    const given = new Set(behind.flatMap(({ said }) => domainsOf(said.Hosts ?? [], Port)))
    const hosts = behind.map(({ name, said }) => {
      const domains = domainsFor(name, said, Port).filter((domain) => said.Hosts?.length || !given.has(domain))
      return hostOf(name, domains, name, said)
    })
    return [{ ...common, Name: `${Protocol}:${Address}:${Port}`, Hosts: withoutRepeated(hosts) }]
  })
  return { listeners, certificates: [], questions: [...questions.values()], unsupported: unsupported(entry) }
}

/** The services at a listener, each with what the entry says of it, or of all. */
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

/** What a listener says is stronger; it cannot switch off what is on for all. */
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

/** The limits of a service, or those for all, as upstreams have them. */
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
