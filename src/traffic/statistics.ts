/**
 * Merges the traffic counters from several servers and datacenters, and computes the statistics that users
 * see: request rates, success rates and latency percentiles.
 */
import { SECOND_MS } from '#base'
import { peerOfLocation, type TrafficEdgeCounters, type TrafficStats } from '#codec'
import { CALLEE_COUNTER_FIELDS, CALLER_COUNTER_FIELDS, COUNTER_FIELDS } from './edge-counters.ts'
import { VarintWriter } from './packing.ts'
import { isValidTrafficPeer } from './samples.ts'
import { LatencySketch, MAX_SKETCH_BYTES } from './sketch.ts'
import { MAX_STATUS_BYTES, StatusCounts } from './statuses.ts'

const sketch = new LatencySketch()
const statuses = new StatusCounts()

/**
 * Adds two counts, capped at the largest safe integer, so that the sum can be encoded even if another datacenter
 * reports huge values.
 */
const plus = (left: number, right: number): number => Math.min(left + right, Number.MAX_SAFE_INTEGER)

/**
 * Sums the counters that have the same source, destination and time interval. The counts and percentiles do not depend
 * on the order of the input.
 */
export function mergeEdgeCounters(tallies: Iterable<TrafficEdgeCounters>): TrafficEdgeCounters[] {
  const groups = Map.groupBy(
    tallies,
    (each) =>
      `${each.Step}\0${each.Source}\0${each.SourceDatacenter}\0${each.Destination}\0${each.DestinationDatacenter}`,
  )
  const packer = new VarintWriter()
  return [...groups.values()].map((group) => {
    const [first, ...others] = group as [TrafficEdgeCounters, ...TrafficEdgeCounters[]]
    if (others.length === 0) return first
    const sum = { ...first }
    for (const other of others) for (const name of COUNTER_FIELDS) sum[name] = plus(sum[name], other[name])
    statuses.clear()
    for (const { Statuses } of group) statuses.merge(Statuses)
    sum.Statuses = statuses.toBytes(packer)
    sketch.clear()
    for (const { Latency } of group) sketch.merge(Latency)
    packer.length = 0
    sketch.pack(packer)
    return { ...sum, Latency: packer.length === 0 ? null : Buffer.from(packer.bytes.subarray(0, packer.length)) }
  })
}

/**
 * Sanitizes the traffic counters that a datacenter returned. A datacenter may report only the calls that its own
 * services made or denied, so all other counts are removed. Malformed records are dropped too.
 *
 * @param datacenter - the queried datacenter; never take this name from the response
 * @param steps - the number of time intervals in the query
 */
export function sanitizeDatacenterCounters(
  tallies: readonly TrafficEdgeCounters[],
  datacenter: string,
  steps: number,
): TrafficEdgeCounters[] {
  return tallies.flatMap((tally) => {
    const isCallee = tally.DestinationDatacenter === datacenter
    // The callee's proxy counts a cluster peer's calls.
    const isCaller =
      tally.SourceDatacenter === datacenter || (isCallee && peerOfLocation(tally.SourceDatacenter) !== '')
    const isValid =
      isValidTrafficPeer(tally.Source, tally.SourceDatacenter) &&
      isValidTrafficPeer(tally.Destination, tally.DestinationDatacenter) &&
      Number.isInteger(tally.Step) &&
      tally.Step >= 0 &&
      tally.Step < steps &&
      (tally.Latency?.length ?? 0) <= MAX_SKETCH_BYTES &&
      (tally.Statuses?.length ?? 0) <= MAX_STATUS_BYTES &&
      COUNTER_FIELDS.every((name) => Number.isSafeInteger(tally[name]) && tally[name] >= 0)
    if (!isValid || !(isCaller || (isCallee && tally.DeniedAtCallee > 0))) return []
    if (isCaller && isCallee) return [tally]
    const own = isCaller ? { ...tally } : { ...tally, Latency: null, Statuses: null }
    for (const name of isCaller ? CALLEE_COUNTER_FIELDS : CALLER_COUNTER_FIELDS) own[name] = 0
    return [own]
  })
}

/**
 * Computes the combined statistics of one or more edges (source and destination pairs) for one time interval.
 *
 * @param edges - must come from `mergeEdgeCounters`. Both proxies can report the same denial, and it is counted once
 *   only if both reports are in the same record.
 */
export function computeTrafficStats(edges: Iterable<TrafficEdgeCounters>, durationMs: number): TrafficStats {
  const sum = {
    Requests: 0,
    Errors: 0,
    Denied: 0,
    Connections: 0,
    FailedConnections: 0,
    ProtocolErrors: 0,
    OpenConnections: 0,
    BytesSent: 0,
    BytesReceived: 0,
  }
  let successes = 0
  statuses.clear()
  sketch.clear()
  for (const edge of edges) {
    const isHttp = edge.Requests > 0 || edge.DeniedRequests > 0
    // Avoid counting a denied request twice. The caller's proxy already includes the request in `Requests`, unless its
    // report is late or missing. If the callee closed the connection instead of responding with 403, the request is in
    // the caller's `Errors` too.
    const denied = isHttp ? edge.DeniedAtCallee : 0
    const sent = Math.max(edge.Requests, denied)
    const closed = Math.max(0, denied - edge.DeniedRequests)
    const errors = Math.min(Math.max(0, edge.Errors - closed), sent - denied)
    successes += sent - denied - errors
    // Use the maximum instead of the sum, because both proxies may report a connection that the callee refused during
    // the TLS handshake.
    const deniedInAll = Math.max(edge.DeniedAtCallee, edge.DeniedAtCaller)
    sum.Requests = plus(sum.Requests, isHttp ? sent - denied + deniedInAll : 0)
    sum.Errors = plus(sum.Errors, errors)
    sum.Denied = plus(sum.Denied, deniedInAll)
    sum.Connections = plus(sum.Connections, edge.Connections)
    sum.FailedConnections = plus(sum.FailedConnections, edge.FailedConnections)
    sum.ProtocolErrors = plus(sum.ProtocolErrors, edge.ProtocolErrors)
    sum.OpenConnections = plus(sum.OpenConnections, edge.OpenConnections)
    sum.BytesSent = plus(sum.BytesSent, edge.BytesSent)
    sum.BytesReceived = plus(sum.BytesReceived, edge.BytesReceived)
    sketch.merge(edge.Latency)
    statuses.merge(edge.Statuses)
  }
  return {
    ...sum,
    DurationMs: durationMs,
    RequestsPerSecond: durationMs > 0 ? (sum.Requests * SECOND_MS) / durationMs : 0,
    SuccessRate: sum.Requests > 0 ? Math.min(1, successes / sum.Requests) : null,
    P50Ms: sketch.quantile(0.5),
    P95Ms: sketch.quantile(0.95),
    P99Ms: sketch.quantile(0.99),
    Statuses: statuses.byName(),
  }
}
