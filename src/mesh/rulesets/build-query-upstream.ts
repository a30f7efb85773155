/**
 * The instances that a prepared query has found → an upstream as those have that are services: with a chain that ends at once.
 */
import {
  CompiledDiscoveryChain,
  DiscoveryGraphNode,
  DiscoveryResolver,
  type PreparedQueryExecuteResponse,
  type Upstream,
} from '#codec'
import { frozen } from '../entries/frozen.ts'
import { PREPARED_QUERY, querySni, serviceSpiffeId, upstreamId } from '../names.ts'
import { plainObject } from '../plain.ts'
import { type BuiltUpstream, limitsOf } from './build-upstream.ts'
import { instanceEndpoints } from './endpoints.ts'
import { listenerOf, numberOf, textOf, type UpstreamContext } from './upstreams.ts'

const CONNECT_TIMEOUT_MS = 5_000
const NS_PER_MS = 1e6

/** The upstreams of a registration that are prepared queries. */
export const queriedUpstreams = ({ proxy }: UpstreamContext): readonly ReturnType<typeof Upstream.of>[] =>
  (proxy.Proxy.Upstreams ?? []).filter(({ DestinationType }) => DestinationType === 'prepared_query')

/**
 * Builds one such upstream, frozen.
 *
 * @param found - undefined while the query has no answer
 * @param Pending - whether an answer is still expected; a query that does not exist has none
 */
export function buildQueryUpstream(
  { datacenter: here, trustDomain }: UpstreamContext,
  upstream: ReturnType<typeof Upstream.of>,
  found: PreparedQueryExecuteResponse | undefined,
  Pending = false,
): BuiltUpstream {
  const { DestinationName: name, Config: config } = upstream
  const datacenter = upstream.Datacenter || here
  const ID = `${PREPARED_QUERY}${upstreamId(name, datacenter, here)}`
  const Name = querySni(trustDomain, name, datacenter)
  const Protocol = textOf(config ?? {}, 'protocol') || 'tcp'
  const ConnectTimeoutMs = numberOf(config ?? {}, 'connect_timeout_ms') || CONNECT_TIMEOUT_MS
  // It may have found them somewhere else than it was asked.
  const where = found?.Datacenter || datacenter
  // The query has judged them: it may have been told to ignore a check that fails. It also shuffles what it finds.
  const Endpoints = instanceEndpoints(found?.Nodes ?? [], where === here ? 'plain' : 'wan', false)
    .map((each) => ({ ...each, Healthy: true }))
    .sort((a, b) => (a.Address < b.Address ? -1 : a.Address > b.Address ? 1 : a.Port - b.Port))
  // Endpoints may reach Envoy before the cluster with the real identity does, and an empty list would accept any.
  const service = found?.Service ?? (Pending ? ID : undefined)
  const SpiffeIDs = service === undefined ? [] : [serviceSpiffeId(trustDomain, where, service)]
  const target = { Name, TargetID: ID, Datacenter: where, SNI: Name, SpiffeIDs, Gateway: 'none' as const }
  const node = `resolver:${ID}`
  const Resolver = DiscoveryResolver.of({ ConnectTimeout: ConnectTimeoutMs * NS_PER_MS, Default: true, Target: ID })
  const Config = plainObject(config ?? {})
  return frozen({
    upstream: {
      ID,
      Name: name,
      Datacenter: datacenter,
      Listener: listenerOf(ID, upstream),
      Protocol,
      Chain: CompiledDiscoveryChain.of({
        ...{ ServiceName: name, Datacenter: datacenter, Default: true, Protocol, StartNode: node },
        Nodes: { [node]: DiscoveryGraphNode.of({ Type: 'resolver', Name: ID, Resolver }) },
      }),
      ClusterOfNode: { [node]: Name },
      Splits: [{ Weight: 100, Cluster: Name }],
      Limits: limitsOf(Config),
      Config,
    },
    clusters: [{ Name, ConnectTimeoutMs, Targets: [{ ...target, ConnectTimeoutMs, Endpoints, Pending }] }],
    // A query is called at its listener only.
    addresses: () => ({ shared: [], own: [] }),
  })
}
