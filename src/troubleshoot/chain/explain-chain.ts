/**
 * Explains a discovery chain in plain language, as a tree of lines. Each line names the config entry that is
 * responsible for the behavior.
 */
import { formatDuration, NS_PER_MS } from '#base'
import type {
  ConfigEntryKind,
  ConfigEntryOfKind,
  DiscoveryGraphNode,
  DiscoveryResolver,
  DiscoveryTarget,
  EffectiveEntry,
  RouteDestination,
} from '#codec'
import { datacenterRoute, localityPreferenceOf, type SlowStartSettings, slowStartOf } from '#mesh'
import type { ExplanationLine } from '../explained-line.ts'
import type { ForeignEntry } from '../facts.ts'
import { describeProtocol } from '../protocol.ts'
import { explainRoutes } from '../routes/explain-routes.ts'
import { configEntryLookupKey } from './chain-entries.ts'
import { describeRouteMatch } from './describe-match.ts'
import type { ChainFacts } from './gather-chain.ts'

/** An explanation of how traffic to a service is routed. */
export interface ChainExplanation {
  readonly Service: string
  /** The source service's datacenter. */
  readonly Datacenter: string
  readonly Lines: readonly ExplanationLine[]
  /** The origins of the chain's config entries. `Entry` has the form of a line's `Source`. */
  readonly Entries: readonly ({ readonly Entry: string } & Pick<EffectiveEntry, 'Origin' | 'Cluster' | 'Problems'>)[]
  /** Those of the entries that come from another cluster or datacenter. */
  readonly ForeignEntries: readonly ForeignEntry[]
}

/** Builds a human-readable explanation of a chain. */
export function explainChain(facts: ChainFacts): ChainExplanation {
  const { destination: Service, datacenter: Datacenter } = facts.question
  const Entries = [...facts.entries]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([Entry, { Origin, Cluster, Problems }]) => ({ Entry, Origin, Cluster, Problems: Problems ?? [] }))
  const Lines = [...new Explanation(facts).lines(), ...explainRoutes(facts.routes)]
  return { Service, Datacenter, Entries, ForeignEntries: facts.foreign, Lines }
}

class Explanation {
  readonly #facts: ChainFacts
  readonly #lines: ExplanationLine[] = []

  constructor(facts: ChainFacts) {
    this.#facts = facts
  }

  lines(): readonly ExplanationLine[] {
    const { chain, protocol } = this.#facts
    this.#addLine(0, describeProtocol(chain.ServiceName, protocol), protocol.port ? '' : this.#sourceOfProtocol())
    this.#visit(chain.ServiceName, chain.StartNode, 1)
    return this.#lines
  }

  #addLine(Depth: number, Text: string, Source = ''): void {
    this.#lines.push({ Depth, Text, Source })
  }

  #entry<K extends ConfigEntryKind>(kind: K, name: string): ConfigEntryOfKind<K> | undefined {
    const entry = this.#facts.entries.get(configEntryLookupKey(kind, name))?.Entry
    return entry?.Kind === kind ? (entry as ConfigEntryOfKind<K>) : undefined
  }

  /**
   * The `Source` label for a setting from the downstream service's upstream configuration, which overrides the
   * destination's config entries.
   */
  get #caller(): string {
    return `upstream settings of ${this.#facts.question.source}`
  }

  #sourceOfProtocol(): string {
    const { chain, overrides } = this.#facts
    if (overrides.overrideProtocol && overrides.overrideProtocol === chain.Protocol) return this.#caller
    if (this.#entry('service-defaults', chain.ServiceName)?.Protocol) return `service-defaults/${chain.ServiceName}`
    const everyone = this.#entry('proxy-defaults', 'global')
    const configured = everyone?.Protocol || everyone?.Config?.['protocol']
    return String(configured).toLowerCase() === chain.Protocol ? 'proxy-defaults/global' : ''
  }

  /** Explains the chain node `key` and its descendants. `service` is the service name before any redirects. */
  #visit(service: string, key: string, depth: number): void {
    const node = this.#facts.chain.Nodes?.[key]
    if (!node) return
    if (node.Resolver) this.#resolver(this.#redirects(service, depth), node, node.Resolver)
    else if (node.Routes) this.#routes(service, node, depth)
    else this.#splits(node, depth)
  }

  #routes(service: string, { Routes }: DiscoveryGraphNode, depth: number): void {
    const routes = Routes ?? []
    for (const [at, route] of routes.entries()) {
      const { Match, Destination } = route?.Definition ?? {}
      // The discovery chain compiler appends a final catch-all route, for requests that match none of the
      // service-router's routes.
      const isRest = at === routes.length - 1
      const words = [
        isRest ? 'all other requests' : describeRouteMatch(Match?.HTTP ?? null),
        ...describeDestination(Destination ?? null),
      ]
      this.#addLine(depth, words.join(', '), isRest ? '' : `service-router/${service}`)
      this.#visit(Destination?.Service || service, route?.NextNode ?? '', depth + 1)
    }
  }

  #splits({ Name, Splits }: DiscoveryGraphNode, depth: number): void {
    const service = Name.replace(/\.default\.default$/, '')
    for (const split of Splits ?? []) {
      if (!split) continue
      this.#addLine(depth, `${Number(split.Weight.toFixed(2))} % of them`, `service-splitter/${service}`)
      this.#visit(split.Definition?.Service || service, split.NextNode, depth + 1)
    }
  }

  /** Adds one nested line for each service-resolver redirect. @returns the tree depth after the last redirect */
  #redirects(service: string, depth: number): number {
    const seen = new Set<string>()
    let [name, at] = [service, depth]
    while (!seen.has(name)) {
      seen.add(name)
      const redirect = this.#entry('service-resolver', name)?.Redirect
      if (!redirect) break
      const { Service, ServiceSubset, Datacenter } = redirect
      const place = `${Service || name}${ServiceSubset && `, subset ${ServiceSubset}`}${Datacenter && ` in ${Datacenter}`}`
      this.#addLine(at, `redirected to ${place}`, `service-resolver/${name}`)
      name = Service || name
      at++
    }
    return at
  }

  #resolver(depth: number, { LoadBalancer }: DiscoveryGraphNode, resolver: DiscoveryResolver): void {
    const [target, ...others] = [resolver.Target, ...(resolver.Failover?.Targets ?? [])].flatMap(
      (id) => this.#facts.chain.Targets?.[id] ?? [],
    )
    if (!target) return
    const entry = `service-resolver/${target.Service}`
    this.#target(depth, '', target, resolver.Default ? '' : entry)
    const isOwnTimeout = Number(this.#entry('service-resolver', target.Service)?.ConnectTimeout ?? 0) > 0
    const isCallers = Number(this.#facts.overrides.overrideConnectTimeoutNs ?? 0) === Number(resolver.ConnectTimeout)
    const timeout = `connect timeout ${formatDuration(resolver.ConnectTimeout)}`
    this.#addLine(depth + 1, timeout, isCallers ? this.#caller : isOwnTimeout ? entry : '')
    if (Number(resolver.RequestTimeout) > 0) {
      this.#addLine(depth + 1, `request timeout ${formatDuration(resolver.RequestTimeout)}`, entry)
    }
    if (Number(resolver.RequestTimeout) < 0) this.#addLine(depth + 1, 'requests have no timeout', entry)
    if (LoadBalancer?.Policy) this.#addLine(depth + 1, `load balancing policy ${LoadBalancer.Policy}`, entry)
    const slowStart = slowStartOf(LoadBalancer)
    if (slowStart) this.#addLine(depth + 1, describeSlowStart(slowStart), entry)
    for (const other of others) this.#target(depth + 1, 'failover if none is healthy: ', other, entry)
  }

  #target(depth: number, when: string, target: DiscoveryTarget, source: string): void {
    const { Service, ServiceSubset, Datacenter, Subset } = target
    const filter = Subset.Filter === '' ? '' : ` (${Subset.Filter})`
    const subset = ServiceSubset === '' ? '' : `, subset ${ServiceSubset}${filter}`
    const passing = Subset.OnlyPassing ? ', only passing instances' : ''
    this.#addLine(depth, `${when}instances of ${Service} in ${Datacenter}${subset}${passing}`, source)
    const here = this.#facts.question.datacenter
    const proximity = localityPreferenceOf(target, here)
    if (proximity) {
      const place = proximity === 'node' ? "on the caller's node, then in its zone" : "in the caller's zone"
      this.#addLine(depth + 1, `preferably ${place}`, this.#sourceOfProximity(target))
    }
    if (Datacenter === here) return
    this.#addLine(depth + 1, this.#gatewayPath(target), this.#sourceOfGateway(target))
  }

  #sourceOfProximity({ Service, PrioritizeByLocality }: DiscoveryTarget): string {
    if (PrioritizeByLocality?.Mode !== 'failover') return 'trafficDistribution of the Service'
    const isOwn = this.#entry('service-resolver', Service)?.PrioritizeByLocality?.Mode
    return isOwn ? `service-resolver/${Service}` : 'proxy-defaults/global'
  }

  #gatewayPath({ MeshGateway: { Mode }, Datacenter }: DiscoveryTarget): string {
    const { hops } = datacenterRoute(this.#facts.question.datacenter, Datacenter, Mode)
    if (hops.length === 0) return 'directly, without a mesh gateway'
    return `through the mesh gateways of ${hops.map((hop) => hop.datacenter).join(', then those of ')}`
  }

  #sourceOfGateway({ Service, MeshGateway: { Mode } }: DiscoveryTarget): string {
    if (Mode === '') return ''
    if (this.#entry('service-defaults', Service)?.MeshGateway.Mode === Mode) return `service-defaults/${Service}`
    if (this.#entry('proxy-defaults', 'global')?.MeshGateway.Mode === Mode) return 'proxy-defaults/global'
    return this.#facts.overrides.overrideMeshGatewayMode === Mode ? this.#caller : ''
  }
}

/** Describes a route's rewrite, timeout and retries. */
function describeDestination(destination: RouteDestination | null): readonly string[] {
  if (!destination) return []
  const { PrefixRewrite, RequestTimeout, NumRetries } = destination
  return [
    ...(PrefixRewrite === '' ? [] : [`prefix rewritten to ${PrefixRewrite}`]),
    ...(Number(RequestTimeout) > 0 ? [`timeout ${formatDuration(RequestTimeout)}`] : []),
    ...(Number(RequestTimeout) < 0 ? ['without a timeout'] : []),
    ...(NumRetries > 0 ? [`retried up to ${NumRetries} times`] : []),
  ]
}

export const describeSlowStart = ({ WindowMs, MinWeightPercent }: SlowStartSettings): string =>
  `slow start: a new instance's weight grows from ${MinWeightPercent}% over ${formatDuration(WindowMs * NS_PER_MS)}`
