/**
 * Gathers the facts about a call from the servers of both datacenters, using the user's token for every query.
 */

import { type Clock, sleep, splitPeerSource } from '#base'
import {
  type CompiledDiscoveryChain,
  DCSpecificRequest,
  type DiscoveryTarget,
  type IntentionCheckResponse,
  IntentionQueryRequest,
  ProxiesRequest,
  ServiceSpecificRequest,
  TrafficQueryRequest,
} from '#codec'
import { catalog, connectCa, federationState, health, intention, traffic } from '#endpoints'
import { applyChainRouter, firstChainNodeAfterRouter, isL7Protocol, TunnelTopology } from '#mesh'
import { callerCluster, pickSidecar, withinCluster } from './caller-cluster.ts'
import { fetchPeerUpstream, fetchUpstreamChain } from './chain/gather-chain.ts'
import type { TroubleshootClient } from './client.ts'
import { TRAFFIC_PERIODS } from './diagnose-traffic.ts'
import { fetchEgressFacts } from './egress/gather-egress.ts'
import {
  type CallDiagnosisQuery,
  type CallFacts,
  type ClusterFacts,
  type FetchResult,
  fetchedValueOr,
  type PathFacts,
  type ServiceFacts,
  type TargetFacts,
} from './facts.ts'
import { fetchForeignEntries } from './origins.ts'
import { findImport } from './peers/diagnose-peering.ts'
import { findCalledPeer } from './peers/peer-names.ts'
import { callerProtocol, fetchProtocolFacts } from './protocol.ts'
import { fetchGatewayApiRoutes } from './routes/gather-routes.ts'
import { matchCallToRoute, whyRoutesAreIgnored } from './routes/routed-call.ts'
import { findUpstream } from './upstream.ts'

/** If a splitter has more destinations than this, only those with the largest weights are checked. */
const MAX_CLUSTERS = 8
/** Every change puts a proxy behind for a moment, so its state is read again for this long. */
const CATCH_UP = { totalMs: 2_000, intervalMs: 250 }

/**
 * Gathers the facts about a call. If the token cannot read a fact, that fact holds the query's error instead of a
 * value.
 */
export async function gatherCallFacts(
  asked: CallDiagnosisQuery,
  client: TroubleshootClient,
  clock: Clock,
): Promise<CallFacts> {
  const { source, datacenter } = asked
  const [callers, status] = await Promise.all([
    serviceFacts(client, source, datacenter, clock),
    client.federationStatus(datacenter),
  ])
  const called = await findCalledPeer(
    asked,
    fetchedValueOr(callers.meshEndpoints, []),
    fetchedValueOr(status, undefined),
    async () => fetchedValueOr(await instancesOf(client, asked.destination, { Datacenter: datacenter }), []).length > 0,
  )
  const { external, outside }: Awaited<ReturnType<typeof fetchEgressFacts>> = called
    ? {}
    : await fetchEgressFacts(client, asked, {
        instances: (name) => instancesOf(client, name, { Datacenter: datacenter }),
        meshEndpoints: (name) => instancesOf(client, name, { Datacenter: datacenter, Connect: true }),
        check: (Service) => checkCall(client, asked, { Service, Datacenter: datacenter }, true),
      })
  const named = called ? { ...asked, destination: called.service, peer: called.peer, target: '', port: 0 } : asked
  const question = external ? { ...asked, destination: external.entry.Name, port: 0 } : named
  const [authority, gateways, received, ...observed] = await Promise.all([
    caRootsOf(client, datacenter),
    gatewaysOf(client, datacenter),
    client.call(
      traffic.summary,
      TrafficQueryRequest.of({
        Service: question.destination,
        WindowMs: TRAFFIC_PERIODS[0].windowMs,
        WantsInstances: true,
      }),
      (reply) => reply,
    ),
    ...TRAFFIC_PERIODS.map(({ windowMs }) =>
      client.call(traffic.summary, TrafficQueryRequest.of({ Service: source, WindowMs: windowMs }), (reply) => reply),
    ),
  ])
  const sidecar = pickSidecar(fetchedValueOr(callers.meshEndpoints, []), question)
  const ownCluster = callerCluster(question, sidecar)
  const caller = sidecar || ownCluster !== '' ? withinCluster(callers, ownCluster) : callers
  const trustDomain = fetchedValueOr(authority, undefined)?.TrustDomain ?? ''
  const imported = called && findImport(status, { Peer: called.peer, Service: called.service })
  const toPeer = called && (await fetchPeerUpstream(client, question, sidecar, imported?.Protocol || 'tcp'))
  const {
    id: upstreamId,
    overrides,
    chain,
  } = toPeer ?? (await fetchUpstreamChain(client, question, { sidecar, trustDomain }))
  const isExplicit = sidecar !== undefined && findUpstream(sidecar, question) !== undefined
  const ports = toPeer
    ? { ofService: '', ofMesh: '', ports: [] }
    : await fetchProtocolFacts(client, question.destination, overrides.datacenter, {
        isExplicit,
        cluster: overrides.datacenter === datacenter ? ownCluster : undefined,
      })
  const ofChain = fetchedValueOr(chain, undefined)?.Protocol ?? 'tcp'
  const protocol = callerProtocol(ports, question.port, ofChain, overrides.overrideProtocol)
  const routes =
    overrides.datacenter === datacenter ? await fetchGatewayApiRoutes(client, question, sidecar) : undefined
  const routedPorts = routes?.ports ?? []
  const unreadableRoutes = whyRoutesAreIgnored(caller) ? undefined : routes?.unreadable
  const routed = whyRoutesAreIgnored(caller) ? undefined : matchCallToRoute(routedPorts, question.request)
  const backends = (routed?.backends ?? []).filter(({ ClusterSet }) => !ClusterSet).slice(0, MAX_CLUSTERS)
  const ofBackends = backends.map(async ({ Service: destination, share }, at) => {
    const backend = { ...question, destination, target: '' }
    const { chain: own } = await fetchUpstreamChain(client, backend, { sidecar: undefined, trustDomain })
    // Skip the service-router in the backend's discovery chain, because the Gateway API route replaces that router.
    const legs = 'value' in own ? clustersFrom(own.value, firstChainNodeAfterRouter({ Chain: own.value })) : []
    return legs.map((leg) => ({ ...leg, share: share * leg.share, backend: at }))
  })
  const ofEntries = 'value' in chain && !routed && !toPeer ? findClustersForRequest(chain.value, question) : []
  const ofPeer = toPeer ? [{ cluster: upstreamId, share: 1, backend: 0, targets: [toPeer.target] }] : []
  const found = [...ofPeer, ...ofEntries, ...(await Promise.all(ofBackends)).flat()]
    .slice(0, MAX_CLUSTERS)
    .map(({ targets, ...way }) => ({
      ...way,
      allTargets: targets,
      targets: targets.filter(({ Peer }) => Peer === ''),
    }))
  const isImplicit = sidecar !== undefined && !isExplicit
  const parent = { Service: question.destination, Datacenter: datacenter }
  const isRedirectedToPeer = !toPeer && found.length > 0 && found.every(({ targets }) => targets.length === 0)
  const mayCallParent =
    (routed || isRedirectedToPeer) && isImplicit ? await allows(client, question, parent) : undefined
  const foreignEntries = fetchForeignEntries(client, question, {
    chain: toPeer ? undefined : fetchedValueOr(chain, undefined),
    targets: found.flatMap(({ targets }) => targets),
    cluster: ownCluster,
    gateways: external?.gatewayEntries ?? [],
  })
  const ofWays = Promise.all(
    found.map(async ({ targets, ...way }) => ({
      ...way,
      targets: await Promise.all(targets.map((target) => targetFacts(client, question, target, clock))),
    })),
  )
  const [ways, foreign] = await Promise.all([ofWays, foreignEntries])
  const isGateway = fetchedValueOr(callers.instances, []).some(({ Service }) =>
    /^(?:ingress|api)-gateway$/.test(Service?.Kind ?? ''),
  )
  const { allowsWithoutIntention } = client
  const destinations = ways.flatMap(({ targets }) => targets.map(({ target }) => target.Datacenter))
  const known = { question, nowMs: clock.wallMs(), allowsWithoutIntention, caller, upstreamId, authority, chain }
  const upstream = { upstreamDatacenter: overrides.datacenter, ports, protocol, received, traffic: observed }
  return {
    ...known,
    ...upstream,
    external,
    outside,
    routedPorts,
    unreadableRoutes,
    routed,
    mayCallParent,
    gatewayDefaults: isGateway ? await client.entry('service-defaults', source, datacenter) : undefined,
    clusters: ways,
    foreign,
    gateways,
    status,
    ...(await tunnelFacts(client, { question, gateways, status }, destinations)),
  }
}

/** Gathers the facts about the tunnels that calls to the datacenters `destinations` may take. */
export async function tunnelFacts(
  client: TroubleshootClient,
  { question: { datacenter }, gateways, status }: Pick<PathFacts, 'question' | 'gateways' | 'status'>,
  destinations: readonly string[],
): Promise<Pick<CallFacts, 'topology' | 'hubStatus'>> {
  const known = new Map(Object.entries(fetchedValueOr(gateways, {})))
  const topology = new TunnelTopology({
    primary: fetchedValueOr(status, undefined)?.PrimaryDatacenter ?? '',
    // The status gives a lost primary no role.
    lost: fetchedValueOr(status, undefined)?.Datacenters.flatMap(({ Name, Tunnel }) => (Tunnel?.Role ? [] : Name)),
    datacenters: () => [...known.keys()],
    gateways: (name) => known.get(name) ?? [],
  })
  const usesTunnel = destinations.some((name) => name !== datacenter && topology.isOutboundOnly(name))
  const hub = usesTunnel ? topology.hubFor(datacenter) : undefined
  if (hub === undefined) return { topology, hubStatus: undefined }
  return { topology, hubStatus: hub === datacenter ? status : await client.federationStatus(hub) }
}

interface RoutedCluster extends Pick<ClusterFacts, 'cluster' | 'share' | 'backend'> {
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

/** Returns the clusters behind a splitter or resolver node that have a weight, the heaviest first. */
export function clustersFrom(chain: CompiledDiscoveryChain, start: string): readonly RoutedCluster[] {
  const nodes = chain.Nodes ?? {}
  const splits = nodes[start]?.Splits?.flatMap((split) => (split && split.Weight > 0 ? [split] : []))
  const shares = new Map<string, number>()
  for (const { NextNode, Weight } of splits ?? [{ NextNode: start, Weight: 100 }])
    shares.set(NextNode, (shares.get(NextNode) ?? 0) + Weight / 100)
  return [...shares]
    .sort(([, one], [, other]) => other - one)
    .flatMap(([end, share]) => {
      const resolver = nodes[end]?.Resolver
      const ids = resolver ? [resolver.Target, ...(resolver.Failover?.Targets ?? [])] : []
      const targets = ids.flatMap((id) => chain.Targets?.[id] ?? [])
      const [first] = targets
      if (!first) return []
      const prefix = chain.CustomizationHash === '' ? '' : `${chain.CustomizationHash}~`
      return [{ cluster: `${prefix}${first.Name}`, share, backend: 0, targets }]
    })
}

async function serviceFacts(
  client: TroubleshootClient,
  name: string,
  datacenter: string,
  clock: Clock,
): Promise<ServiceFacts> {
  const [instances, speakers, proxies] = await Promise.all([
    instancesOf(client, name, { Datacenter: datacenter }),
    instancesOf(client, name, { Datacenter: datacenter, Connect: true }),
    settledProxies(client, ProxiesRequest.of({ Datacenter: datacenter, Service: name }), clock),
  ])
  return { name, datacenter, instances, meshEndpoints: speakers, proxies }
}

async function settledProxies(client: TroubleshootClient, args: ProxiesRequest, clock: Clock) {
  for (let waitedMs = 0; ; waitedMs += CATCH_UP.intervalMs) {
    const result = await client.proxies(args)
    const isCatchingUp = fetchedValueOr(result, undefined)?.Proxies?.some(
      ({ State, StateSince }) => State === 'behind' && !(clock.wallMs() - Date.parse(StateSince) > CATCH_UP.totalMs),
    )
    if (!isCatchingUp || waitedMs >= CATCH_UP.totalMs) return result
    await sleep(clock, CATCH_UP.intervalMs)
  }
}

export function instancesOf(client: TroubleshootClient, ServiceName: string, more: Partial<ServiceSpecificRequest>) {
  const args = ServiceSpecificRequest.of({ ServiceName, ...more })
  return client.read(health.serviceNodes, args, ({ Nodes }) => Nodes ?? [])
}

export const caRootsOf = (client: TroubleshootClient, Datacenter: string) =>
  client.read(connectCa.roots, DCSpecificRequest.of({ Datacenter }), (roots) => roots)

export const gatewaysOf = (client: TroubleshootClient, Datacenter: string) =>
  client.read(
    federationState.listMeshGateways,
    DCSpecificRequest.of({ Datacenter }),
    ({ DatacenterNodes }) => DatacenterNodes ?? {},
  )

/** Reads the intentions that apply to a target in its datacenter. */
export const intentionsOf = (client: TroubleshootClient, { Service, Datacenter }: DiscoveryTarget) =>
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
  )

/** Gathers the facts about one service that a call may reach. */
export async function targetFacts(
  client: TroubleshootClient,
  question: CallDiagnosisQuery,
  target: DiscoveryTarget,
  clock: Clock,
): Promise<TargetFacts> {
  const { Service, Datacenter, Subset } = target
  const service = serviceFacts(client, Service, Datacenter, clock)
  const resolver = client.entry('service-resolver', Service, question.datacenter)
  const [known, ports, chosen, authority, gateways, intentions, check, allowsSomeRequests, intentionsEntry, defaults] =
    await Promise.all([
      service,
      fetchProtocolFacts(client, Service, Datacenter),
      Subset.Filter === ''
        ? service.then(({ meshEndpoints: speakers }) => speakers)
        : instancesOf(client, Service, { Datacenter, Connect: true, Filter: Subset.Filter }),
      caRootsOf(client, Datacenter),
      gatewaysOf(client, Datacenter),
      intentionsOf(client, target),
      checkCall(client, question, target),
      allows(client, question, target, true),
      client.entry('service-intentions', Service, Datacenter),
      client.entry('service-defaults', Service, Datacenter),
    ])
  const { Entry, Origin = 'federation' } = (await resolver) ?? {}
  const balancer = Entry?.Kind === 'service-resolver' ? Entry.LoadBalancer : null
  const records =
    balancer?.SlowStart && balancer.Policy === ''
      ? await client.read(
          catalog.listKubernetesServices,
          DCSpecificRequest.of({ Datacenter }),
          ({ Services }) => Services ?? [],
        )
      : undefined
  const needsTokens = fetchedValueOr(intentions, []).some(
    ({ JWT, Permissions }) => JWT || Permissions?.some((each) => each?.JWT),
  )
  const status = needsTokens ? fetchedValueOr(await client.federationStatus(Datacenter), undefined) : undefined
  return {
    target,
    lackedKeysAt: status?.ReachedLimits.find((each) => each.Limit === 'JwtKeys' && each.Service === Service)?.LastAt,
    service: known,
    ports,
    chosen,
    authority,
    gateways,
    intentions,
    isAllowed: isAllowedBy(check),
    allowsSomeRequests,
    block: 'value' in check ? (check.value.Block ?? undefined) : undefined,
    intentionsEntry,
    defaults,
    balancer,
    kubernetesServices: records && fetchedValueOr(records, []),
    ownResolverIn: Subset.Filter === '' || Origin === 'federation' ? undefined : question.datacenter,
  }
}

/** Asks the target's datacenter whether its intentions allow the source. */
export function checkCall(
  client: TroubleshootClient,
  { source, datacenter }: Pick<CallDiagnosisQuery, 'source' | 'datacenter'>,
  { Service, Datacenter }: Pick<DiscoveryTarget, 'Service' | 'Datacenter'>,
  AllowsRequests = false,
): Promise<FetchResult<IntentionCheckResponse>> {
  const Check = {
    SourceNS: 'default',
    SourceName: splitPeerSource(source).name,
    SourcePeer: splitPeerSource(source).peer,
    DestinationNS: 'default',
    DestinationName: Service,
    SourcePartition: '',
    DestinationPartition: '',
    SourceType: 'consul',
    AllowsRequests,
    SourceDatacenter: datacenter,
  }
  const args = IntentionQueryRequest.of({ Datacenter, Check })
  return client.call(intention.check, args, (reply) => reply)
}

const isAllowedBy = (check: FetchResult<IntentionCheckResponse>): FetchResult<boolean> =>
  'value' in check ? { ...check, value: check.value.Allowed } : check

const allows = (...call: Parameters<typeof checkCall>) => checkCall(...call).then(isAllowedBy)
