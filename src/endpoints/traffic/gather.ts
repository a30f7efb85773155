/**
 * Fans a traffic query out to every datacenter and merges the responses. From each response, only the traffic that the
 * responding datacenter's own proxies could have observed is accepted.
 *
 * If a datacenter fails to respond, the query still succeeds after a few seconds at most, and the result's coverage
 * list reports the failure.
 */
import { errorMessageOf, isUnknownRpcMethod } from '#base'
import {
  type DatacenterTrafficResult,
  type EgressCall,
  type OutsideCaller,
  type RateLimitRecord,
  TrafficCoverage,
  type TrafficEdgeCounters,
  TrafficSubqueryRequest,
} from '#codec'
import {
  isValidEgressCall,
  isValidOutsideCaller,
  isValidRateLimitRecord,
  isValidTrafficPeer,
  MAX_CONNECTION_RECORDS_PER_RESPONSE,
  sanitizeDatacenterCounters,
} from '#traffic'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import { collectDatacenterTraffic, queryDatacenterTraffic, SERVER_QUERY_TIMEOUT_MS } from './partial-results.ts'
import { requireTrafficQueryState, runWithTimeout, sanitizeRemoteMessage } from './queries.ts'
import { MAX_EDGE_COUNTERS_PER_RESPONSE, MAX_NON_REPORTING_SERVICES } from './query-limits.ts'
import { REDACTED_SOURCE_SERVICE, TrafficEdgeFilter, type TrafficQueryFilter } from './visibility.ts'

/**
 * Timeout for one datacenter's response. It exceeds the per-server timeout, so that the datacenter can still return a
 * partial result if one of its servers times out.
 */
export const DATACENTER_QUERY_TIMEOUT_MS = SERVER_QUERY_TIMEOUT_MS + 1_500
/**
 * An RPC timeout that should never fire, because the call is cancelled after DATACENTER_QUERY_TIMEOUT_MS. The router treats
 * an RPC timeout as an outage, so one slow query would fail all other calls to that datacenter.
 */
const RPC_TIMEOUT_MS = 30_000
/**
 * Maximum tallies (per-edge traffic counts) in one query. The budget is split equally among the datacenters, but each
 * datacenter gets at least MIN_TALLIES_PER_DATACENTER.
 */
const MAX_TALLIES = 100_000
const MIN_TALLIES_PER_DATACENTER = 2_000
/**
 * Decoding budget per reply record, where each field is one msgpack value. It leaves room for fields that later
 * releases may add.
 */
const MAX_VALUES_PER_RECORD = 32
const STATUSES = ['ok', 'partial', 'disabled']
const NOT_ACCEPTED =
  'the token is local to another datacenter, so this datacenter returned only the traffic that the anonymous token may read'

interface Contribution {
  readonly coverage: TrafficCoverage
  readonly tallies: readonly TrafficEdgeCounters[]
  readonly instances?: readonly TrafficEdgeCounters[]
  readonly outside?: readonly OutsideCaller[]
  readonly egress?: readonly EgressCall[]
  readonly limited?: readonly RateLimitRecord[]
  readonly firstSinceMs?: number
}

/** The merged traffic data from all datacenters, filtered by the token's ACLs. */
export interface MergedTraffic {
  readonly coverage: readonly TrafficCoverage[]
  /** The traffic counts, one per source-destination edge and time step. */
  readonly tallies: readonly TrafficEdgeCounters[]
  readonly instances: readonly TrafficEdgeCounters[]
  readonly outside: readonly OutsideCaller[]
  readonly egress: readonly EgressCall[]
  readonly limited: readonly RateLimitRecord[]
  readonly view: TrafficEdgeFilter
  /** The time at which each responding datacenter started collecting traffic data. */
  readonly firstSinceMs: ReadonlyMap<string, number | undefined>
}

/**
 * Queries every datacenter for its traffic data and merges the results.
 * @throws HanseError TOO_MANY_TRAFFIC_QUERIES; ACL_NOT_FOUND if the token was deleted meanwhile
 */
export async function queryTrafficInAllDatacenters(
  context: CallContext,
  query: TrafficQueryFilter & { readonly Token: string; readonly WantsInstances: boolean },
  bounds: readonly number[],
): Promise<MergedTraffic> {
  const { Token, Service, Namespace, InDatacenter, WantsInstances } = query
  const datacenters = knownDatacenters(context)
  const share = Math.floor(MAX_TALLIES / datacenters.length)
  const MaxTallies = Math.min(Math.max(share, MIN_TALLIES_PER_DATACENTER), MAX_EDGE_COUNTERS_PER_RESPONSE)
  const args = TrafficSubqueryRequest.of({
    Token,
    Service,
    Namespace,
    InDatacenter,
    BoundsMs: bounds,
    WantsOutsideCallers: bounds.length === 2,
    WantsEgress: bounds.length === 2,
    WantsRateLimited: bounds.length === 2,
    WantsInstances,
    MaxTallies,
  })
  const contributions = await Promise.all(
    datacenters.map(async (datacenter) =>
      datacenter === context.datacenter
        ? validatedContribution(context, datacenter, args, await collectDatacenterTraffic(context, args))
        : queryDatacenter(context, datacenter, args),
    ),
  )
  // Filter the merged result with the token's current local permissions. The token may have more permissions in another
  // datacenter, or may have lost permissions during the query.
  const permissions = await context.currentPermissions()
  const view = new TrafficEdgeFilter(permissions, query)
  const coverage = contributions.map(({ coverage: each }) => ({
    ...each,
    IsFiltered: each.IsFiltered || !permissions.allows.serviceReadAll(),
    SilentServices: (each.SilentServices ?? []).filter((service) => view.canRead(service)),
  }))
  const firstSinceMs = new Map(contributions.map((each) => [each.coverage.Datacenter, each.firstSinceMs]))
  const instances = contributions.flatMap((each) => each.instances ?? []).filter((row) => view.showsInstance(row))
  return {
    coverage,
    instances,
    outside: view.outsideCallers(contributions.flatMap((each) => each.outside ?? [])),
    egress: contributions
      .flatMap((each) => each.egress ?? [])
      .filter(({ Service, Datacenter }) => view.showsEgress(Service, Datacenter)),
    limited: contributions.flatMap((each) => each.limited ?? []).filter((each) => view.showsRateLimited(each)),
    tallies: view.apply(contributions.flatMap(({ tallies }) => tallies)),
    view,
    firstSinceMs,
  }
}

/**
 * Lists the datacenters to query. Also uses the stored federation states, because the router does not know a datacenter
 * that has been down since before this server started.
 */
function knownDatacenters({ router, state, datacenter, primaryDatacenter, isFederated }: CallContext): string[] {
  const stored = isFederated() ? state.read((tx) => tx.federationStates.all()).value : []
  const names = [datacenter, primaryDatacenter, ...router.datacenters(), ...stored.map(({ Datacenter }) => Datacenter)]
  return [...new Set(names)].sort()
}

function failedContribution(Datacenter: string, Status: string, detail: string): Contribution {
  return {
    coverage: TrafficCoverage.of({ Datacenter, Status, Detail: sanitizeRemoteMessage(detail), SilentServices: [] }),
    tallies: [],
  }
}

async function queryDatacenter(
  context: CallContext,
  datacenter: string,
  args: TrafficSubqueryRequest,
): Promise<Contribution> {
  // Skip Consul datacenters, whose servers would log an error for each call to this unknown RPC method.
  if (requireTrafficQueryState(context).runsConsul(datacenter))
    return failedContribution(datacenter, 'unsupported', 'its servers run Consul')
  const records = (args.WantsInstances ? 2 : 1) * args.MaxTallies + 3 * MAX_CONNECTION_RECORDS_PER_RESPONSE + 1
  const replyLimits = { records, values: records * MAX_VALUES_PER_RECORD + MAX_NON_REPORTING_SERVICES }
  const to = { datacenter, timeoutMs: RPC_TIMEOUT_MS, repeatable: true, replyLimits }
  try {
    const part = await runWithTimeout(context.clock, DATACENTER_QUERY_TIMEOUT_MS, (signal) =>
      context.callRemote(queryDatacenterTraffic, args, { ...to, signal }),
    )
    if ((part.Tallies?.length ?? 0) > args.MaxTallies) throw new Error('the response has more edges than requested')
    return validatedContribution(context, datacenter, args, part)
  } catch (error) {
    if (isUnknownRpcMethod(error)) return failedContribution(datacenter, 'unsupported', 'its servers run Consul')
    return failedContribution(
      datacenter,
      endpointError.is(error, 'REMOTE_REFUSED') ? 'forbidden' : 'unreachable',
      errorMessageOf(error),
    )
  }
}

function validatedContribution(
  { datacenter: here, permissions, wallMs }: CallContext,
  datacenter: string,
  { BoundsMs, WantsInstances }: TrafficSubqueryRequest,
  part: DatacenterTrafficResult,
): Contribution {
  const isForbidden = part.IsFiltered && part.IsAnonymous && permissions.authenticated
  const status = STATUSES.includes(part.Status) ? part.Status : 'partial'
  const silent = (part.SilentServices ?? []).filter((service) => isValidTrafficPeer(service, datacenter))
  const coverage = TrafficCoverage.of({
    Datacenter: datacenter,
    Status: isForbidden ? 'forbidden' : status,
    Detail: isForbidden ? NOT_ACCEPTED : sanitizeRemoteMessage(part.Detail),
    SinceMs: Math.min(part.SinceMs, Math.floor(wallMs())),
    Proxies: part.Proxies,
    SilentServices: silent.slice(0, MAX_NON_REPORTING_SERVICES),
    IsTruncated: part.IsTruncated,
    IsEgressTruncated: part.IsEgressTruncated,
    IsFiltered: part.IsFiltered,
    LacksInstances: WantsInstances && !part.HasAllInstances && status !== 'disabled',
    IsLocal: datacenter === here,
    DefaultIntentionPolicy: part.AllowsWithoutIntention ? 'allow' : 'deny',
  })
  const tallies = ownTallies(part.Tallies ?? [], datacenter, (BoundsMs ?? []).length - 1)
  const own = (part.Instances ?? []).filter((row) => WantsInstances && row.DestinationDatacenter === datacenter)
  const instances = sanitizeDatacenterCounters(own, datacenter, 1)
  const outside = (part.OutsideCallers ?? [])
    .filter((each) => each.Datacenter === datacenter && isValidOutsideCaller(each))
    .slice(0, MAX_CONNECTION_RECORDS_PER_RESPONSE)
  const egress = (part.Egress ?? [])
    .filter((each) => each.Datacenter === datacenter && isValidEgressCall(each))
    .slice(0, MAX_CONNECTION_RECORDS_PER_RESPONSE)
  const limited = (part.RateLimited ?? [])
    .filter((each) => each.Datacenter === datacenter && isValidRateLimitRecord(each))
    .slice(0, MAX_CONNECTION_RECORDS_PER_RESPONSE)
  return { coverage, tallies, outside, egress, limited, instances, firstSinceMs: part.FirstSinceMs }
}

/**
 * Returns the valid tallies that `datacenter` could have observed. Tallies for callers hidden by ACLs have no source
 * name, so they get a placeholder name during validation.
 */
function ownTallies(tallies: readonly TrafficEdgeCounters[], datacenter: string, steps: number): TrafficEdgeCounters[] {
  const withSource = (Source: string) => (tally: TrafficEdgeCounters) => ({ ...tally, Source })
  const named = tallies.filter(({ Source }) => Source !== REDACTED_SOURCE_SERVICE)
  const hidden = tallies.filter(({ Source }) => Source === REDACTED_SOURCE_SERVICE).map(withSource('hidden'))
  return [
    ...sanitizeDatacenterCounters(named, datacenter, steps),
    ...sanitizeDatacenterCounters(hidden, datacenter, steps).map(withSource(REDACTED_SOURCE_SERVICE)),
  ]
}
