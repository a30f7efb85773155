/**
 * Gathers the facts about a call from the servers of both datacenters, using the user's token for every query.
 */
import type { Clock } from '#base'
import {
  type CompiledDiscoveryChain,
  DCSpecificRequest,
  type DiscoveryTarget,
  IntentionQueryRequest,
  ProxiesRequest,
  ServiceSpecificRequest,
} from '#codec'
import { connectCa, federationState, health, intention } from '#endpoints'
import { routedNode, seesRequests } from '#mesh'
import type { Asker } from './asker.ts'
import { gatherChain } from './chain/gather-chain.ts'
import {
  type Asked,
  answerOr,
  type CallFacts,
  type CallQuestion,
  type ServiceFacts,
  type TargetFacts,
} from './facts.ts'
import { upstreamOf } from './upstream.ts'

/** If a splitter has more destinations than this, only those with the largest weights are checked. */
const MAX_WAYS = 8

/** Gathers the facts about a call. A fact that the token cannot read holds the error instead. */
export async function gatherCall(question: CallQuestion, asker: Asker, clock: Clock): Promise<CallFacts> {
  const { source, datacenter } = question
  const [caller, authority, gateways, deadGateways] = await Promise.all([
    serviceFacts(asker, source, datacenter),
    authorityOf(asker, datacenter),
    gatewaysOf(asker, datacenter),
    asker.deadGateways(datacenter),
  ])
  const sidecars = answerOr(caller.speakers, []).flatMap(({ Service }) =>
    Service?.Kind === 'connect-proxy' ? [Service] : [],
  )
  const sidecar = sidecars.find((each) => upstreamOf(each, question)) ?? sidecars[0]
  const { id: upstreamId, chain } = await gatherChain(asker, question, {
    sidecar,
    trustDomain: answerOr(authority, undefined)?.TrustDomain ?? '',
  })
  const found = 'value' in chain ? waysOf(chain.value, question) : []
  const ways = await Promise.all(
    found.map(async ({ cluster, targets }) => ({
      cluster,
      targets: await Promise.all(targets.map((target) => targetFacts(asker, question, target))),
    })),
  )
  const { allowsWithoutIntention } = asker
  const known = { question, nowMs: clock.wallMs(), allowsWithoutIntention, caller, upstreamId, authority, chain }
  return { ...known, ways, gateways, deadGateways }
}

interface Way {
  readonly cluster: string
  readonly targets: readonly DiscoveryTarget[]
}

/** Returns the clusters that a chain routes the request to: one, or each cluster of a traffic split. */
export function waysOf(chain: CompiledDiscoveryChain, { request }: Pick<CallQuestion, 'request'>): readonly Way[] {
  const nodes = chain.Nodes ?? {}
  const start = seesRequests(chain.Protocol) ? routedNode(chain, request).node : chain.StartNode
  const splits = nodes[start]?.Splits?.flatMap((split) => (split && split.Weight > 0 ? [split] : []))
  const ends = splits?.toSorted((one, other) => other.Weight - one.Weight).map(({ NextNode }) => NextNode) ?? [start]
  return [...new Set(ends)].slice(0, MAX_WAYS).flatMap((end) => {
    const resolver = nodes[end]?.Resolver
    const ids = resolver ? [resolver.Target, ...(resolver.Failover?.Targets ?? [])] : []
    const targets = ids.flatMap((id) => chain.Targets?.[id] ?? [])
    const [first] = targets
    if (!first) return []
    const prefix = chain.CustomizationHash === '' ? '' : `${chain.CustomizationHash}~`
    return [{ cluster: `${prefix}${first.Name}`, targets }]
  })
}

async function serviceFacts(asker: Asker, name: string, datacenter: string): Promise<ServiceFacts> {
  const [instances, speakers, proxies] = await Promise.all([
    instancesOf(asker, name, { Datacenter: datacenter }),
    instancesOf(asker, name, { Datacenter: datacenter, Connect: true }),
    asker.proxies(ProxiesRequest.of({ Datacenter: datacenter, Service: name })),
  ])
  return { name, datacenter, instances, speakers, proxies }
}

function instancesOf(asker: Asker, ServiceName: string, more: Partial<ServiceSpecificRequest>) {
  const args = ServiceSpecificRequest.of({ ServiceName, ...more })
  return asker.read(health.serviceNodes, args, ({ Nodes }) => Nodes ?? [])
}

const authorityOf = (asker: Asker, Datacenter: string) =>
  asker.read(connectCa.roots, DCSpecificRequest.of({ Datacenter }), (roots) => roots)

const gatewaysOf = (asker: Asker, Datacenter: string) =>
  asker.read(
    federationState.listMeshGateways,
    DCSpecificRequest.of({ Datacenter }),
    ({ DatacenterNodes }) => DatacenterNodes ?? {},
  )

async function targetFacts(asker: Asker, question: CallQuestion, target: DiscoveryTarget): Promise<TargetFacts> {
  const { Service, Datacenter, Subset } = target
  const service = serviceFacts(asker, Service, Datacenter)
  const [known, chosen, authority, gateways, intentions, isAllowed] = await Promise.all([
    service,
    Subset.Filter === ''
      ? service.then(({ speakers }) => speakers)
      : instancesOf(asker, Service, { Datacenter, Connect: true, Filter: Subset.Filter }),
    authorityOf(asker, Datacenter),
    gatewaysOf(asker, Datacenter),
    asker.read(
      intention.match,
      IntentionQueryRequest.of({
        Datacenter,
        Match: {
          Type: 'destination',
          Entries: [{ Partition: '', Namespace: 'default', Name: Service }],
          WithSamenessGroups: false,
        },
      }),
      ({ Matches }) => (Matches?.[0] ?? []).flatMap((each) => each ?? []),
    ),
    allows(asker, question, target),
  ])
  return { target, service: known, chosen, authority, gateways, intentions, isAllowed }
}

function allows(
  asker: Asker,
  { source, datacenter }: CallQuestion,
  { Service, Datacenter }: DiscoveryTarget,
): Promise<Asked<boolean>> {
  const Check = {
    SourceNS: 'default',
    SourceName: source,
    DestinationNS: 'default',
    DestinationName: Service,
    SourcePartition: '',
    DestinationPartition: '',
    SourceType: 'consul',
    SourceDatacenter: datacenter,
  }
  const args = IntentionQueryRequest.of({ Datacenter, Check })
  return asker.call(intention.check, args, ({ Allowed }) => Allowed)
}
