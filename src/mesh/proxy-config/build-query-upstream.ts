/**
 * Builds an upstream from the result of a prepared query. It has the same form as a service upstream, with a
 * single-node discovery chain.
 */
import { NS_PER_MS } from '#base'
import {
  CompiledDiscoveryChain,
  DiscoveryGraphNode,
  DiscoveryResolver,
  type PreparedQueryExecuteResponse,
  type Upstream,
} from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { directInstanceSni } from '../instance-routing.ts'
import { PREPARED_QUERY_PREFIX, preparedQuerySni, serviceSni, serviceSpiffeId, upstreamId } from '../names.ts'
import { msgpackToJsonObject } from '../opaque-config.ts'
import { POD_UID_META_KEY } from '../pod-registration.ts'
import { parseUpstreamLimits, type UpstreamWithClusters } from './build-upstream.ts'
import { instancesToEndpoints } from './endpoints.ts'
import { forwardsMarks } from './forwarded-marks.ts'
import { readOpaqueNumber, readOpaqueString, toUpstreamListener, type UpstreamContext } from './upstreams.ts'

const CONNECT_TIMEOUT_MS = 5_000

/** Returns a registration's prepared query upstreams. */
export const preparedQueryUpstreams = ({ proxy }: UpstreamContext): readonly ReturnType<typeof Upstream.of>[] =>
  (proxy.Proxy.Upstreams ?? []).filter(({ DestinationType }) => DestinationType === 'prepared_query')

/**
 * Builds a frozen prepared query upstream.
 *
 * @param found - undefined while the query has no result
 * @param Pending - whether a result is still expected; false for a query that does not exist
 */
export function buildPreparedQueryUpstream(
  { datacenter: here, trustDomain }: UpstreamContext,
  upstream: ReturnType<typeof Upstream.of>,
  found: PreparedQueryExecuteResponse | undefined,
  Pending = false,
): UpstreamWithClusters {
  const { DestinationName: name, Config: config } = upstream
  const datacenter = upstream.Datacenter || here
  const ID = `${PREPARED_QUERY_PREFIX}${upstreamId(name, datacenter, here)}`
  const Name = preparedQuerySni(trustDomain, name, datacenter)
  const Protocol = readOpaqueString(config ?? {}, 'protocol') || 'tcp'
  const ConnectTimeoutMs = readOpaqueNumber(config ?? {}, 'connect_timeout_ms') || CONNECT_TIMEOUT_MS
  // Prefer the result's datacenter, because the prepared query may have failed over.
  const where = found?.Datacenter || datacenter
  // Treat all endpoints as healthy: the query has already filtered by health, and may be configured to ignore a failing
  // check. The endpoints are sorted because the query shuffles its results.
  const Endpoints = instancesToEndpoints(found?.Nodes ?? [], where === here ? 'plain' : 'wan', false)
    .map((each) => ({ ...each, Healthy: true }))
    .sort((a, b) => (a.Address < b.Address ? -1 : a.Address > b.Address ? 1 : a.Port - b.Port))
  // While the query result is pending, make Envoy expect a placeholder SPIFFE ID. Envoy may receive the endpoints
  // before it receives the cluster with the real ID, and with an empty list of IDs it would accept any identity.
  const service = found?.Service ?? (Pending ? ID : undefined)
  const SpiffeIDs = service === undefined ? [] : [serviceSpiffeId(trustDomain, where, service)]
  // If the results include pods, send the service's SNI instead of the query's. A pod's sidecar may serve several
  // services, and selects the service by SNI.
  const hasPods = found?.Nodes?.some(({ Service }) => Service?.Meta?.[POD_UID_META_KEY] !== undefined)
  const ofService = serviceSni(trustDomain, { service: found?.Service ?? '', subset: '', datacenter: where })
  const SNI = hasPods ? ofService : Name
  const InstanceSNI = directInstanceSni(
    { SNI: ofService, Service: found?.Service ?? '', ServiceSubset: '', Datacenter: where },
    found?.Nodes ?? [],
  )
  const ForwardsMarks = forwardsMarks({ Name, SNI: Name, Peer: '' }, { Protocol }, { instances: found?.Nodes ?? [] })
  const target = { Name, TargetID: ID, Datacenter: where, SNI, SpiffeIDs, Gateway: 'none' as const, ForwardsMarks }
  const node = `resolver:${ID}`
  const Resolver = DiscoveryResolver.of({ ConnectTimeout: ConnectTimeoutMs * NS_PER_MS, Default: true, Target: ID })
  const Config = msgpackToJsonObject(config ?? {})
  return deepFreeze({
    upstream: {
      ID,
      Name: name,
      Datacenter: datacenter,
      Listener: toUpstreamListener(ID, upstream),
      Protocol,
      Chain: CompiledDiscoveryChain.of({
        ...{ ServiceName: name, Datacenter: datacenter, Default: true, Protocol, StartNode: node },
        Nodes: { [node]: DiscoveryGraphNode.of({ Type: 'resolver', Name: ID, Resolver }) },
      }),
      ClusterOfNode: { [node]: Name },
      Splits: [{ Weight: 100, Cluster: Name }],
      Limits: parseUpstreamLimits(Config),
      Config,
    },
    clusters: [
      {
        Name,
        ConnectTimeoutMs,
        Targets: [{ ...target, ...(InstanceSNI && { InstanceSNI }), ConnectTimeoutMs, Endpoints, Pending }],
      },
    ],
    // A prepared query upstream is reachable only through its listener, not by virtual IP.
    addresses: () => ({ shared: [], own: [] }),
    podPorts: () => [],
  })
}
