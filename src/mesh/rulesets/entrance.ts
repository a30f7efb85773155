/**
 * What ingress and API gateways have in common: what is asked about the services behind them, and the ruleset that it makes.
 */
import type { Mesh, MsgpackValue, Node } from '#codec'
import { frozen } from '../entries/frozen.ts'
import { isForProxies } from '../extensions/read-extension.ts'
import { plainObject } from '../plain.ts'
import { accessLogsOf, extensionsOf, tlsDemands, unsupportedExtensions } from './build-sidecar.ts'
import type { BuiltUpstream } from './build-upstream.ts'
import type { EntranceCertificate, EntranceHost, EntranceListener, EntranceRuleset } from './edge-ruleset.ts'
import { inboundHttpOf } from './inbound-http.ts'
import type { RulesetLeaf, RulesetUpstream } from './ruleset.ts'
import type { UpstreamContext, UpstreamQuestion } from './upstreams.ts'

/** What a gateway's config entries say, resolved for one registration. */
export interface EntrancePlan {
  readonly listeners: readonly EntranceListener[]
  readonly certificates: readonly EntranceCertificate[]
  readonly questions: readonly UpstreamQuestion[]
  /** Makes more upstreams of those that answer `questions`. */
  readonly compose?: (built: readonly RulesetUpstream[]) => readonly RulesetUpstream[]
  readonly unsupported: readonly string[]
}

/** Everything that the ruleset of one ingress or API gateway is built from. */
export interface EntranceInputs extends UpstreamContext {
  readonly kind: EntranceRuleset['Kind']
  readonly node: Node
  readonly plan: EntrancePlan
  /** The answers to the plan's questions, in their order. */
  readonly upstreams: readonly BuiltUpstream[]
  readonly leaf: RulesetLeaf
  readonly roots: readonly string[]
  readonly mesh: Mesh | undefined
}

/** Builds the ruleset, frozen. */
export function buildEntranceRuleset(inputs: EntranceInputs): EntranceRuleset {
  const { kind, proxy, node, datacenter, trustDomain, defaults, plan, leaf, roots } = inputs
  const own = inputs.upstreams.map(({ upstream }) => upstream)
  const clusters = new Map(inputs.upstreams.flatMap((each) => each.clusters.map((cluster) => [cluster.Name, cluster])))
  const hasExtensions = kind === 'api-gateway'
  return frozen({
    Kind: kind,
    ProxyID: proxy.ID,
    Node: node.Node,
    Service: proxy.Service,
    Datacenter: datacenter,
    TrustDomain: trustDomain,
    Leaf: leaf,
    Roots: roots,
    TLS: { Incoming: tlsDemands(inputs.mesh, 'Incoming'), Outgoing: tlsDemands(inputs.mesh, 'Outgoing') },
    HTTP: inboundHttpOf(inputs.mesh),
    AccessLogs: accessLogsOf(inputs),
    Extensions: hasExtensions ? extensionsOf(inputs, (each) => isForProxies(each, kind)) : [],
    Config: plainObject({ ...defaults.ProxyConfig, ...proxy.Proxy.Config }),
    Unsupported: [...plan.unsupported, ...(hasExtensions ? [] : unsupportedExtensions(kind, defaults))],
    Listeners: plan.listeners,
    Certificates: plan.certificates,
    Upstreams: [...own, ...(plan.compose?.(own) ?? [])],
    Clusters: [...clusters.values()].sort((a, b) => (a.Name < b.Name ? -1 : 1)),
  })
}

/** Asks about a service behind a gateway. @param id - names the upstream: one service may be behind several listeners */
export function questionBehind(
  { proxy, datacenter, trustDomain, defaults }: UpstreamContext,
  service: string,
  id: string,
  config: Readonly<Record<string, MsgpackValue>> = {},
): UpstreamQuestion {
  return {
    id,
    port: '',
    name: service,
    datacenter,
    chain: {
      service,
      datacenter,
      trustDomain,
      overrideMeshGatewayMode: proxy.Proxy.MeshGateway.Mode || defaults.MeshGateway.Mode,
    },
    listener: { Name: id, Address: '', Port: 0, SocketPath: '', SocketMode: '' },
    config,
  }
}

/** Hosts as requests name them, in the form that a port gets: with it and without. */
export function domainsOf(hosts: readonly string[], port: number): readonly string[] {
  const all = hosts.map((host) => host.toLowerCase())
  const withPort = all.filter((host) => !/:\d+$/.test(host)).map((host) => `${host}:${port}`)
  return [...new Set([...all, ...withPort])]
}

/** The same hosts with each domain in one place only, the first: Envoy refuses all of them otherwise. */
export function withoutRepeated(hosts: readonly EntranceHost[]): readonly EntranceHost[] {
  const seen = new Set<string>()
  return hosts.flatMap((host) => {
    const Domains = host.Domains.filter((domain) => !seen.has(domain))
    for (const domain of Domains) seen.add(domain)
    return Domains.length === 0 ? [] : [{ ...host, Domains }]
  })
}
