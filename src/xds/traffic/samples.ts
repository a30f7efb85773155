/**
 * Converts the cluster statistics of one report to traffic samples.
 *
 * Envoy counts connections and attempts on the cluster of the endpoint, but responses and their times on the cluster
 * that the route points to. With failover or a ServiceImport, the route points to an aggregate cluster. The aggregate's
 * responses are then attributed to its members in proportion to their attempts.
 */
import { TrafficSample } from '#codec'
import { CLUSTER_SET_DOMAIN } from '#mesh'
import { GRPC_SERVER_ERRORS, isGrpcStatus } from '#traffic'
import { LOCAL_APP_CLUSTER } from '../resources/inbound/local-cluster.ts'
import type { CalledService } from './callees.ts'
import { quantilesToLatencyPoints } from './latency.ts'
import type { ClusterStats, ProtocolErrors } from './metrics-report.ts'

const GRPC_UNAVAILABLE = 14

type Sample = { -readonly [Field in keyof TrafficSample]: TrafficSample[Field] }

interface Member {
  readonly stats: ClusterStats
  readonly sample: Sample
}

/** Returns one sample for each cluster that calls a service. Several samples may have the same peer. */
export function clusterStatsToSamples(
  clusters: readonly ClusterStats[],
  calleeOf: (cluster: string, index: number) => CalledService | undefined,
): TrafficSample[] {
  const samples: Sample[] = []
  const routed: (Member & { readonly group: string })[] = []
  let groups: Map<string, Member[]> | undefined
  for (let index = 0; index < clusters.length; index++) {
    const stats = clusters[index]!
    const callee = calleeOf(stats.name, index)
    if (callee === undefined) continue
    const sample = connectionSample(callee, stats)
    samples.push(sample)
    if (!callee.isMember) routed.push({ stats, sample, group: callee.group })
    else if (groups?.get(callee.group)?.push({ stats, sample }) === undefined)
      groups = (groups ?? new Map()).set(callee.group, [{ stats, sample }])
  }
  for (const cluster of routed) shareResponses(cluster, groups?.get(cluster.group) ?? [])
  return samples
}

/**
 * Returns one sample for each of the application's clusters, with the service that it belongs to as the peer.
 *
 * @param services - the sidecar's services. Clusters whose names include none of them belong to the first.
 */
export function receivedSamples(clusters: readonly ClusterStats[], services: readonly string[]): TrafficSample[] {
  const local = clusters.filter(({ name }) => name.startsWith(LOCAL_APP_CLUSTER) && !name.includes('.'))
  return clusterStatsToSamples(local, (name) => {
    const named = /^_(.+)_\d+_[^_]+$/.exec(name.slice(LOCAL_APP_CLUSTER.length))?.[1]
    const service = services.find((each) => each === named) ?? services[0] ?? ''
    return { service, datacenter: '', group: name, isMember: false }
  })
}

/** An upstream's stat prefix: `<service>.<namespace>.<partition>.<datacenter>`. */
const UPSTREAM = /^(.+)\.default\.default\.([^.]+|clusterset\.local)$/

/**
 * Returns a sample for each upstream whose listener closed connections that were not HTTP. No route was chosen, so the
 * peer is the service that the application dialed.
 *
 * @param calleeOf - resolves an external destination, whose stat prefix is the name of its cluster
 */
export const protocolErrorSamples = (
  errors: readonly ProtocolErrors[],
  calleeOf: (cluster: string) => CalledService | undefined,
): TrafficSample[] =>
  errors.flatMap(({ upstream, count }) => {
    const [, named, inDatacenter] = UPSTREAM.exec(upstream) ?? []
    const callee = named && inDatacenter ? { service: named, datacenter: inDatacenter } : calleeOf(upstream)
    if (callee === undefined) return []
    const counts = { FailedConnections: count, ProtocolErrors: count }
    // No exporter of a ServiceImport was chosen either. An empty datacenter is the caller's.
    const PeerDatacenter = callee.datacenter === CLUSTER_SET_DOMAIN ? '' : callee.datacenter
    return TrafficSample.of({ Peer: callee.service, PeerDatacenter, ...counts })
  })

const connectionSample = ({ service, datacenter }: CalledService, stats: ClusterStats): Sample => ({
  Peer: service,
  PeerDatacenter: datacenter,
  IsInbound: false,
  Requests: 0,
  Errors: 0,
  Denied: 0,
  Connections: Math.max(0, stats.connections - stats.connectFailures),
  FailedConnections: stats.connectFailures + stats.noEndpoint,
  ProtocolErrors: 0,
  OpenConnections: stats.openConnections,
  BytesSent: stats.bytesSent,
  BytesReceived: stats.bytesReceived,
  Latency: [],
  Statuses: null,
})

/**
 * Estimates the number of failed requests from Envoy's overlapping counters. A 503 or 504 that Envoy generates for a
 * gRPC call is also counted as UNAVAILABLE. A timeout is also counted as a 504, unless the response had begun. If the
 * overlap is unknown, the lower estimate is used.
 */
function errorsOf({ errors, timeouts, statuses }: ClusterStats): number {
  let grpcErrors = 0
  let overlap = 0
  for (const { Code, Count } of statuses) {
    if (isGrpcStatus(Code) && GRPC_SERVER_ERRORS.includes(Code)) grpcErrors += Count
    if (Code === GRPC_UNAVAILABLE) overlap += Math.min(errors, Count)
    if (Code === 504) overlap += Math.min(timeouts, Count)
  }
  return grpcErrors + errors + timeouts - overlap
}

/**
 * The statistics by which an aggregate cluster's responses are attributed to its members; the first nonzero statistic
 * is used. A slow response's attempt was in an earlier report, so only the received bytes show which member sent the
 * response.
 */
const WEIGHTS = ['attempts', 'bytesReceived', 'connectFailures'] as const
/**
 * Replaces `WEIGHTS` for a report that has no responses. A response's latency can be reported one interval after its
 * bytes. By then, only an open connection shows which member cluster sent the response.
 */
const LATE_WEIGHTS = [...WEIGHTS, 'openConnections'] as const

function shareResponses(cluster: Member, members: readonly Member[]): void {
  const { responses, latency, quantiles, statuses } = cluster.stats
  const errors = errorsOf(cluster.stats)
  // Check all counts: Envoy counts a response when it begins, but the latency and the gRPC status may come in a
  // later report.
  if (responses === 0 && errors === 0 && latency === 0 && statuses.length === 0) return
  const points = quantilesToLatencyPoints(latency, quantiles)
  const weight = (responses > 0 ? WEIGHTS : LATE_WEIGHTS).find((each) => members.some(({ stats }) => stats[each] > 0))
  if (weight === undefined) {
    // Drop latencies that cannot be attributed to a member. Recording them on the aggregate cluster would show traffic
    // to a primary target that received no calls.
    const { sample } = cluster
    if (members.length === 0 || responses > 0) sample.Latency = points
    sample.Requests = responses
    sample.Errors = errors
    sample.Statuses = statuses
    return
  }
  const total = members.reduce((sum, { stats }) => sum + stats[weight], 0)
  let before = 0
  for (const { stats, sample } of members) {
    const after = before + stats[weight]
    // Rounding the running sum keeps the total exact.
    const part = (count: number) => Math.round((count * after) / total) - Math.round((count * before) / total)
    sample.Requests = part(responses)
    sample.Errors = part(errors)
    sample.Statuses = statuses.map(({ Code, Count }) => ({ Code, Count: part(Count) }))
    if (after > before) sample.Latency = points.map(({ Ms, Count }) => ({ Ms, Count: (Count * stats[weight]) / total }))
    before = after
  }
}
