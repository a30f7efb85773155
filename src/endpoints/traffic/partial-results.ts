/**
 * Hanse.ServerTraffic and Hanse.DatacenterTraffic: the partial results of a traffic query. The first returns the
 * traffic that one server has collected. The second merges the results of all servers in a datacenter.
 *
 * Every server enforces the ACLs of the client's token itself. A caller gets no extra access for being a server,
 * because a secondary datacenter may be compromised, and because any client can pose as a server if `verify_incoming`
 * is off.
 */
import { errorMessageOf } from '#base'
import { blockingQueryClientKey } from '#cache'
import {
  DatacenterTrafficResult,
  decode,
  encode,
  type ReachedLimit,
  ServerTrafficResult,
  TrafficSubqueryRequest,
} from '#codec'
import {
  limitConnectionRecords,
  MAX_CONNECTION_RECORDS_PER_RESPONSE,
  MAX_SERIES_STEPS,
  mergeEdgeCounters,
  mergeEgressCalls,
  mergeOutsideCallers,
  mergeRateLimitRecords,
  mergeReachedLimits,
} from '#traffic'
import { ANY_DATACENTER, type CallContext, defineCallOperation } from '../operation.ts'
import type { DatacenterServer, ServerCluster } from '../operation-dependencies.ts'
import { computeTrafficReportCoverage, countReportingProxiesByService } from './coverage.ts'
import { trafficError } from './errors.ts'
import { requireTrafficQueryState, runWithTimeout, trafficQueryCacheKey } from './queries.ts'
import { MAX_EDGE_COUNTERS_PER_RESPONSE, MAX_NON_REPORTING_SERVICES } from './query-limits.ts'
import { authorizeServiceFilter, TrafficEdgeFilter, validateTrafficQueryFilter } from './visibility.ts'

/** Timeout for each server's response when a traffic query fans out within a datacenter. */
export const SERVER_QUERY_TIMEOUT_MS = 2_000
const DISABLED = 'traffic.enabled is false'

/** Returns the matching traffic data that this server has collected. */
export const queryServerTraffic = defineCallOperation({
  name: 'Hanse.ServerTraffic',
  args: TrafficSubqueryRequest,
  reply: ServerTrafficResult,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  authorize: (args: TrafficSubqueryRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: async (context, args) => readLocalTraffic(context, validateRequest(args)),
})

/** Returns the matching traffic data from all servers in this datacenter. */
export const queryDatacenterTraffic = defineCallOperation({
  name: 'Hanse.DatacenterTraffic',
  args: TrafficSubqueryRequest,
  reply: DatacenterTrafficResult,
  scope: 'here',
  callers: () => ANY_DATACENTER,
  authorize: (args: TrafficSubqueryRequest, permissions) => authorizeServiceFilter(args, permissions),
  run: async (context, args) => collectDatacenterTraffic(context, validateRequest(args)),
})

/** Validates a request and caps its `MaxTallies`. @throws HanseError TRAFFIC_QUERY_INVALID */
function validateRequest(args: TrafficSubqueryRequest): TrafficSubqueryRequest {
  validateTrafficQueryFilter(args)
  const bounds = args.BoundsMs ?? []
  const ascend = bounds.every((ms, at) => ms > (bounds[at - 1] ?? -1))
  if (bounds.length < 2 || bounds.length > MAX_SERIES_STEPS + 1 || !ascend) {
    throw trafficError('TRAFFIC_QUERY_INVALID', {
      problem: `the time range (BoundsMs) must define 1 to ${MAX_SERIES_STEPS} ascending steps`,
    })
  }
  return { ...args, MaxTallies: Math.min(args.MaxTallies, MAX_EDGE_COUNTERS_PER_RESPONSE) }
}

/**
 * Returns the client key for fair queuing. A remote server is identified by its datacenter instead of its address,
 * because remote requests may all arrive from the same mesh gateway address.
 */
export const fairQueueClientKey = ({ callerDatacenter, remoteAddress, permissions }: CallContext): string =>
  callerDatacenter === undefined
    ? blockingQueryClientKey(remoteAddress, permissions.accessor)
    : `${callerDatacenter} ${permissions.accessor}`

async function readLocalTraffic(context: CallContext, args: TrafficSubqueryRequest): Promise<ServerTrafficResult> {
  const { ports, state, permissions } = context
  const { traffic } = ports
  if (!traffic) return ServerTrafficResult.of({ IsDisabled: true })
  if (args.WantsReachedLimits) {
    const ReachedLimits = traffic.reachedLimits.read((service) => permissions.allows.serviceRead(service))
    return ServerTrafficResult.of({ ReachedLimits })
  }
  const { reads, sinceMs } = requireTrafficQueryState(context)
  return reads.run(fairQueueClientKey(context), () => {
    const view = new TrafficEdgeFilter(permissions, args)
    const { tallies, isTruncated } = traffic.read(args.BoundsMs ?? [], (edge) => view.shows(edge), args.MaxTallies)
    const instances = args.WantsInstances
      ? traffic.instances.read(args.BoundsMs ?? [], (row) => view.showsInstance(row), args.MaxTallies)
      : undefined
    const outside = traffic.outsideCallers.read(
      args.BoundsMs ?? [],
      (service) => args.WantsOutsideCallers && view.canRead(service) && view.matches(service, context.datacenter),
    )
    const egress = traffic.egress.read(
      args.BoundsMs ?? [],
      (service) => args.WantsEgress && view.showsEgress(service, context.datacenter),
    )
    const limited = traffic.limitedCallers.read(args.BoundsMs ?? [], () => args.WantsRateLimited).records
    const reporting = state.read((tx) => countReportingProxiesByService(tx, traffic.reporters())).value
    return ServerTrafficResult.of({
      SinceMs: sinceMs,
      Instances: instances?.tallies ?? null,
      HasAllInstances: instances?.isTruncated === false,
      Reporting: reporting.filter(({ Service }) => view.canRead(Service)),
      Tallies: view.apply(tallies),
      OutsideCallers: view.outsideCallers(outside.records),
      RateLimited: limited.filter((each) => view.showsRateLimited(each)),
      Egress: egress.records,
      IsEgressTruncated: egress.isTruncated,
      IsTruncated: isTruncated || outside.isTruncated,
    })
  })
}

/** One server's partial result, or the reason why the server returned none. */
type Outcome = { readonly server: string } & ({ readonly part: ServerTrafficResult } | { readonly problem: string })

async function outcomeOf(
  context: CallContext,
  server: string,
  ask: () => Promise<ServerTrafficResult>,
): Promise<Outcome> {
  try {
    const part = await runWithTimeout(context.clock, SERVER_QUERY_TIMEOUT_MS, ask)
    return part.IsDisabled ? { server, problem: DISABLED } : { server, part }
  } catch (error) {
    return { server, problem: errorMessageOf(error) }
  }
}

function queryPeerServer(
  context: CallContext,
  servers: ServerCluster,
  peer: DatacenterServer,
  args: TrafficSubqueryRequest,
) {
  if (peer.status !== 'alive') return { server: peer.name, problem: 'not alive' }
  return outcomeOf(context, peer.name, async () =>
    decode(
      ServerTrafficResult,
      await servers.call(peer, queryServerTraffic.name, encode(TrafficSubqueryRequest, args)),
    ),
  )
}

function queryAllServers(context: CallContext, args: TrafficSubqueryRequest): Promise<Outcome[]> {
  const { servers } = context.ports
  const known = servers?.now() ?? []
  const own = known.find((server) => servers?.isOwn(server))
  // Query the other servers first, so that their reads run in parallel with the local read.
  const peers = servers
    ? known.filter((each) => each !== own).map((peer) => queryPeerServer(context, servers, peer, args))
    : []
  return Promise.all([
    ...peers,
    outcomeOf(context, own?.name ?? context.datacenter, () => readLocalTraffic(context, args)),
  ])
}

/** Queries all servers in this datacenter and merges their traffic data. @throws HanseError TOO_MANY_TRAFFIC_QUERIES */
export function collectDatacenterTraffic(
  context: CallContext,
  args: TrafficSubqueryRequest,
): Promise<DatacenterTrafficResult> {
  return requireTrafficQueryState(context).datacenterParts.run(
    trafficQueryCacheKey(context, args),
    fairQueueClientKey(context),
    async () => {
      const { state, permissions, allowsWithoutIntention: AllowsWithoutIntention } = context
      // Sort by server name, so that truncation drops the same tallies no matter which server coordinates the query.
      const outcomes = (await queryAllServers(context, args)).sort((one, other) => (one.server < other.server ? -1 : 1))
      const parts = outcomes.flatMap((each) => ('part' in each ? [each.part] : []))
      const missing = outcomes.flatMap((each) => ('problem' in each ? [each] : []))
      if (parts.length === 0 && missing.every(({ problem }) => problem === DISABLED)) {
        return DatacenterTrafficResult.of({ Status: 'disabled', Detail: DISABLED, AllowsWithoutIntention })
      }
      const reporting = parts.flatMap(({ Reporting }) => Reporting ?? [])
      const canRead = (service: string) => permissions.allows.serviceRead(service)
      const { proxies, silent } = state.read((tx) => computeTrafficReportCoverage(tx, reporting, canRead)).value
      const tallies = mergeEdgeCounters(parts.flatMap(({ Tallies }) => Tallies ?? []))
      const outside = mergeOutsideCallers(parts.flatMap(({ OutsideCallers }) => OutsideCallers ?? []))
      const egress = mergeEgressCalls(parts.flatMap(({ Egress }) => Egress ?? []))
      const isTooLarge =
        outside.length > MAX_CONNECTION_RECORDS_PER_RESPONSE ||
        tallies.length > args.MaxTallies ||
        silent.length > MAX_NON_REPORTING_SERVICES
      const instances = mergeEdgeCounters(parts.flatMap(({ Instances }) => Instances ?? []))
      const problems = missing.map(({ server, problem }) => `server ${server}: ${problem}`)
      return DatacenterTrafficResult.of({
        Status: missing.length === 0 ? 'ok' : 'partial',
        Detail: problems.join('; '),
        SinceMs: Math.max(0, ...parts.map(({ SinceMs }) => SinceMs)),
        FirstSinceMs: parts.length === 0 ? 0 : Math.min(...parts.map(({ SinceMs }) => SinceMs)),
        Proxies: proxies,
        OutsideCallers: limitConnectionRecords(outside),
        RateLimited: limitConnectionRecords(mergeRateLimitRecords(parts.flatMap((each) => each.RateLimited ?? []))),
        Egress: limitConnectionRecords(egress),
        IsEgressTruncated:
          egress.length > MAX_CONNECTION_RECORDS_PER_RESPONSE ||
          parts.some(({ IsEgressTruncated }) => IsEgressTruncated),
        Instances: instances.slice(0, args.MaxTallies),
        HasAllInstances: instances.length <= args.MaxTallies && parts.every(({ HasAllInstances }) => HasAllInstances),
        SilentServices: silent.slice(0, MAX_NON_REPORTING_SERVICES),
        IsTruncated: isTooLarge || parts.some(({ IsTruncated }) => IsTruncated),
        AllowsWithoutIntention,
        IsFiltered: !permissions.allows.serviceReadAll(),
        IsAnonymous: !permissions.authenticated,
        Tallies: tallies.slice(0, args.MaxTallies),
      })
    },
  )
}

/** Returns the limits that this datacenter's proxies have recently reached, from the servers that respond. */
export async function collectReachedLimits(context: CallContext, Token: string): Promise<readonly ReachedLimit[]> {
  const args = TrafficSubqueryRequest.of({ Token, WantsReachedLimits: true, BoundsMs: [0, 1] })
  const outcomes = await queryAllServers(context, args)
  return mergeReachedLimits(outcomes.flatMap((each) => ('part' in each ? (each.part.ReachedLimits ?? []) : [])))
}
