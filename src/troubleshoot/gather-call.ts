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
import { applyChainRouter, firstChainNodeAfterRouter, isL7Protocol } from '#mesh'
import { fetchUpstreamChain } from './chain/gather-chain.ts'
import type { TroubleshootClient } from './client.ts'
import {
  type CallDiagnosisQuery,
  type CallFacts,
  type FetchResult,
  fetchedValueOr,
  type ServiceFacts,
  type TargetFacts,
} from './facts.ts'
import { fetchGatewayApiRoutes } from './routes/gather-routes.ts'
import { matchCallToRoute, whyRoutesAreIgnored } from './routes/routed-call.ts'
import { findUpstream } from './upstream.ts'

/** If a splitter has more destinations than this, only those with the largest weights are checked. */
const MAX_CLUSTERS = 8

/**
 * Gathers the facts about a call. If the token cannot read a fact, that fact holds the query's error instead of a
 * value.
 */
export async function gatherCallFacts(
  question: CallDiagnosisQuery,
  client: TroubleshootClient,
  clock: Clock,
): Promise<CallFacts> {
  const { source, datacenter } = question
  const [caller, authority, gateways, deadGateways] = await Promise.all([
    serviceFacts(client, source, datacenter),
    caRootsOf(client, datacenter),
    gatewaysOf(client, datacenter),
    client.deadGateways(datacenter),
  ])
  const sidecars = fetchedValueOr(caller.meshEndpoints, []).flatMap(({ Service }) =>
    Service?.Kind === 'connect-proxy' ? [Service] : [],
  )
  const sidecar = sidecars.find((each) => findUpstream(each, question)) ?? sidecars[0]
  const trustDomain = fetchedValueOr(authority, undefined)?.TrustDomain ?? ''
  const { id: upstreamId, overrides, chain } = await fetchUpstreamChain(client, question, { sidecar, trustDomain })
  const routedPorts =
    overrides.datacenter === datacenter ? (await fetchGatewayApiRoutes(client, question, sidecar)).ports : []
  const routed = whyRoutesAreIgnored(caller) ? undefined : matchCallToRoute(routedPorts, question.request)
  const backends = (routed?.backends ?? []).filter(({ ClusterSet }) => !ClusterSet).slice(0, MAX_CLUSTERS)
  const ofBackends = backends.map(async ({ Service: destination }) => {
    const backend = { ...question, destination, target: '' }
    const { chain: own } = await fetchUpstreamChain(client, backend, { sidecar: undefined, trustDomain })
    // Skip the service-router in the backend's discovery chain, because the Gateway API route replaces that router.
    return 'value' in own ? clustersFrom(own.value, firstChainNodeAfterRouter({ Chain: own.value })) : []
  })
  const ofChain = 'value' in chain && !routed ? findClustersForRequest(chain.value, question) : []
  const found = [...ofChain, ...(await Promise.all(ofBackends)).flat()].slice(0, MAX_CLUSTERS)
  const isImplicit = sidecar !== undefined && !findUpstream(sidecar, question)
  const parent = { Service: question.destination, Datacenter: datacenter }
  const mayCallParent = routed && isImplicit ? await allows(client, question, parent) : undefined
  const ways = await Promise.all(
    found.map(async ({ cluster, targets }) => ({
      cluster,
      targets: await Promise.all(targets.map((target) => targetFacts(client, question, target))),
    })),
  )
  const { allowsWithoutIntention } = client
  const known = { question, nowMs: clock.wallMs(), allowsWithoutIntention, caller, upstreamId, authority, chain }
  return { ...known, routedPorts, routed, mayCallParent, clusters: ways, gateways, deadGateways }
}

interface RoutedCluster {
  readonly cluster: string
  readonly targets: readonly DiscoveryTarget[]
}

/**
 * Returns the clusters that a discovery chain routes the request to: a single cluster, or all clusters of a traffic
 * split.
 */
export function findClustersForRequest(
  chain: CompiledDiscoveryChain,
  { request }: Pick<CallDiagnosisQuery, 'request'>,
): readonly RoutedCluster[] {
  return clustersFrom(chain, isL7Protocol(chain.Protocol) ? applyChainRouter(chain, request).node : chain.StartNode)
}

function clustersFrom(chain: CompiledDiscoveryChain, start: string): readonly RoutedCluster[] {
  const nodes = chain.Nodes ?? {}
  const splits = nodes[start]?.Splits?.flatMap((split) => (split && split.Weight > 0 ? [split] : []))
  const ends = splits?.toSorted((one, other) => other.Weight - one.Weight).map(({ NextNode }) => NextNode) ?? [start]
  return [...new Set(ends)].slice(0, MAX_CLUSTERS).flatMap((end) => {
    const resolver = nodes[end]?.Resolver
    const ids = resolver ? [resolver.Target, ...(resolver.Failover?.Targets ?? [])] : []
    const targets = ids.flatMap((id) => chain.Targets?.[id] ?? [])
    const [first] = targets
    if (!first) return []
    const prefix = chain.CustomizationHash === '' ? '' : `${chain.CustomizationHash}~`
    return [{ cluster: `${prefix}${first.Name}`, targets }]
  })
}

async function serviceFacts(client: TroubleshootClient, name: string, datacenter: string): Promise<ServiceFacts> {
  const [instances, speakers, proxies] = await Promise.all([
    instancesOf(client, name, { Datacenter: datacenter }),
    instancesOf(client, name, { Datacenter: datacenter, Connect: true }),
    client.proxies(ProxiesRequest.of({ Datacenter: datacenter, Service: name })),
  ])
  return { name, datacenter, instances, meshEndpoints: speakers, proxies }
}

function instancesOf(client: TroubleshootClient, ServiceName: string, more: Partial<ServiceSpecificRequest>) {
  const args = ServiceSpecificRequest.of({ ServiceName, ...more })
  return client.read(health.serviceNodes, args, ({ Nodes }) => Nodes ?? [])
}

const caRootsOf = (client: TroubleshootClient, Datacenter: string) =>
  client.read(connectCa.roots, DCSpecificRequest.of({ Datacenter }), (roots) => roots)

const gatewaysOf = (client: TroubleshootClient, Datacenter: string) =>
  client.read(
    federationState.listMeshGateways,
    DCSpecificRequest.of({ Datacenter }),
    ({ DatacenterNodes }) => DatacenterNodes ?? {},
  )

async function targetFacts(
  client: TroubleshootClient,
  question: CallDiagnosisQuery,
  target: DiscoveryTarget,
): Promise<TargetFacts> {
  const { Service, Datacenter, Subset } = target
  const service = serviceFacts(client, Service, Datacenter)
  const [known, chosen, authority, gateways, intentions, isAllowed, allowsSomeRequests] = await Promise.all([
    service,
    Subset.Filter === ''
      ? service.then(({ meshEndpoints: speakers }) => speakers)
      : instancesOf(client, Service, { Datacenter, Connect: true, Filter: Subset.Filter }),
    caRootsOf(client, Datacenter),
    gatewaysOf(client, Datacenter),
    client.read(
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
    allows(client, question, target),
    allows(client, question, target, true),
  ])
  return { target, service: known, chosen, authority, gateways, intentions, isAllowed, allowsSomeRequests }
}

function allows(
  client: TroubleshootClient,
  { source, datacenter }: CallDiagnosisQuery,
  { Service, Datacenter }: Pick<DiscoveryTarget, 'Service' | 'Datacenter'>,
  AllowsRequests = false,
): Promise<FetchResult<boolean>> {
  const Check = {
    SourceNS: 'default',
    SourceName: source,
    DestinationNS: 'default',
    DestinationName: Service,
    SourcePartition: '',
    DestinationPartition: '',
    SourceType: 'consul',
    AllowsRequests,
    SourceDatacenter: datacenter,
  }
  const args = IntentionQueryRequest.of({ Datacenter, Check })
  return client.call(intention.check, args, ({ Allowed }) => Allowed)
}
