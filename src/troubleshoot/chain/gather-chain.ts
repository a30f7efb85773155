/**
 * Fetches the discovery chain for a source service's upstream, and the other facts that explain it.
 */

import { foldCase } from '#base'
import {
  CompiledDiscoveryChain,
  DCSpecificRequest,
  DiscoveryChainRequest,
  DiscoveryTarget,
  type EffectiveEntry,
  type NodeService,
  peerLocation,
  ServiceConfigRequest,
  ServiceConfigResponse,
  ServiceSpecificRequest,
} from '#codec'
import { catalog, configEntry, discoveryChain, health } from '#endpoints'
import { type UpstreamQuery, withTrafficDistribution } from '#mesh'
import { recordsSeenFrom } from '#state'
import { callerCluster, pickSidecar } from '../caller-cluster.ts'
import type { TroubleshootClient } from '../client.ts'
import {
  type CallDiagnosisQuery,
  type CallerProtocol,
  type FetchResult,
  type ForeignEntry,
  fetchedValueOr,
} from '../facts.ts'
import { describeIfForeign } from '../origins.ts'
import { callerProtocol, fetchProtocolFacts } from '../protocol.ts'
import { fetchGatewayApiRoutes } from '../routes/gather-routes.ts'
import type { RouteFacts } from '../routes/route-facts.ts'
import { findUpstream, sidecarUpstreamQuery } from '../upstream.ts'
import { fetchChainEntries } from './chain-entries.ts'

/** The source and destination services. An empty `source` means any service. */
export type ChainExplanationQuery = Pick<
  CallDiagnosisQuery,
  'source' | 'destination' | 'datacenter' | 'target' | 'cluster' | 'peer'
>

export interface UpstreamChainResult {
  /** The ID of the source service's upstream. */
  readonly id: string
  /** The source service's overrides of the discovery chain. */
  readonly overrides: UpstreamQuery['chain']
  readonly chain: FetchResult<CompiledDiscoveryChain>
}

/** A chain and the entries that it was compiled from. */
export interface ChainFacts extends Omit<UpstreamChainResult, 'chain'> {
  readonly question: ChainExplanationQuery
  readonly chain: CompiledDiscoveryChain
  /** The config entries that the datacenter applies, keyed by configEntryLookupKey(). */
  readonly entries: ReadonlyMap<string, EffectiveEntry>
  readonly foreign: readonly ForeignEntry[]
  readonly routes: RouteFacts
  /** The protocol of the main port. */
  readonly protocol: CallerProtocol
}

/** Fetches the chain for the source service's upstream. Works even if the source has no sidecar or no such upstream. */
export async function fetchUpstreamChain(
  client: TroubleshootClient,
  question: ChainExplanationQuery,
  { sidecar, trustDomain }: { readonly sidecar: NodeService | undefined; readonly trustDomain: string },
): Promise<UpstreamChainResult> {
  const defaults = await defaultsOf(client, question, sidecar)
  const { id, chain: overrides } = sidecarUpstreamQuery(sidecar, question, { trustDomain, defaults })
  const args = DiscoveryChainRequest.of({
    Name: overrides.service,
    Datacenter: question.datacenter,
    EvaluateInDatacenter: overrides.datacenter,
    OverrideMeshGateway: { Mode: overrides.overrideMeshGatewayMode ?? '' },
    OverrideProtocol: overrides.overrideProtocol ?? '',
    OverrideConnectTimeout: Number(overrides.overrideConnectTimeoutNs ?? 0),
  })
  const result = await client.read(discoveryChain.get, args, ({ Chain }) => Chain ?? CompiledDiscoveryChain.of())
  return { id, overrides, chain: result }
}

/** An upstream with a peer has no discovery chain, so this describes it as one with a single target. */
export async function fetchPeerUpstream(
  client: TroubleshootClient,
  question: ChainExplanationQuery,
  sidecar: NodeService | undefined,
  Protocol: string,
) {
  const { destination: Service, peer: Peer = '' } = question
  const upstream = sidecar && findUpstream(sidecar, question)
  const defaults = await defaultsOf(client, question, sidecar)
  const Mode = upstream?.MeshGateway.Mode || sidecar?.Proxy.MeshGateway.Mode || defaults.MeshGateway.Mode
  const target = DiscoveryTarget.of({ Service, Peer, MeshGateway: { Mode } })
  const chain = {
    value: CompiledDiscoveryChain.of({ ServiceName: Service, Default: true, Protocol }),
    isPartial: false,
  }
  return {
    id: `${Service}?peer=${Peer}`,
    overrides: { datacenter: peerLocation(Peer), overrideProtocol: '' },
    chain,
    target,
  }
}

async function defaultsOf(
  client: TroubleshootClient,
  { source, destination, datacenter, peer = '' }: ChainExplanationQuery,
  sidecar: NodeService | undefined,
): Promise<ServiceConfigResponse> {
  if (source === '') return ServiceConfigResponse.of()
  const args = ServiceConfigRequest.of({
    Name: source,
    Datacenter: datacenter,
    Mode: sidecar?.Proxy.Mode ?? '',
    MeshGateway: { Mode: sidecar?.Proxy.MeshGateway.Mode ?? '' },
    UpstreamServiceNames: [{ ServiceName: { Name: destination }, Peer: peer }],
  })
  return fetchedValueOr(
    await client.read(configEntry.resolveServiceConfig, args, (reply) => reply),
    ServiceConfigResponse.of(),
  )
}

/**
 * Fetches everything that is needed to explain a chain.
 *
 * @throws the error of the chain query
 */
export async function gatherChainFacts(
  client: TroubleshootClient,
  question: ChainExplanationQuery,
): Promise<ChainFacts> {
  const sidecar = question.source === '' ? undefined : await sidecarOf(client, question)
  const { id, overrides, chain } = await fetchUpstreamChain(client, question, { sidecar, trustDomain: '' })
  if (!('value' in chain)) throw chain.error
  const entries = await fetchChainEntries(client, question, chain.value)
  const { datacenter } = question
  const cluster = callerCluster(question, sidecar)
  const isExplicit = sidecar !== undefined && findUpstream(sidecar, question) !== undefined
  const [foreign, routes, records, ports] = await Promise.all([
    Promise.all([...entries.values()].map((each) => describeIfForeign(client, each, { datacenter, cluster }))),
    // Gateway API routes apply only to calls within a datacenter.
    overrides.datacenter === datacenter
      ? fetchGatewayApiRoutes(client, question, sidecar)
      : { ports: [], listeners: [] },
    client.read(catalog.listKubernetesServices, DCSpecificRequest.of({ Datacenter: datacenter }), (all) =>
      recordsSeenFrom(all.Services ?? [], cluster),
    ),
    fetchProtocolFacts(client, question.destination, overrides.datacenter, {
      isExplicit,
      cluster: overrides.datacenter === datacenter ? cluster : undefined,
    }),
  ])
  const recordsOf = (name: string) =>
    fetchedValueOr(records, []).filter(({ Service }) => foldCase(Service) === foldCase(name))
  return {
    question,
    id,
    overrides,
    chain: withTrafficDistribution(chain.value, datacenter, recordsOf),
    entries,
    foreign: foreign.flatMap((each) => each ?? []),
    routes,
    protocol: callerProtocol(ports, 0, chain.value.Protocol, overrides.overrideProtocol),
  }
}

async function sidecarOf(
  client: TroubleshootClient,
  question: ChainExplanationQuery,
): Promise<NodeService | undefined> {
  const args = ServiceSpecificRequest.of({
    Datacenter: question.datacenter,
    ServiceName: question.source,
    Connect: true,
  })
  const found = fetchedValueOr(await client.read(health.serviceNodes, args, ({ Nodes }) => Nodes ?? []), [])
  return pickSidecar(found, question)
}
