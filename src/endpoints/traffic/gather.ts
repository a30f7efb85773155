/**
 * Asks every datacenter for its part of a query, and keeps of each response only what that datacenter can know.
 *
 * A datacenter that fails is marked in the result. It never fails the query, and delays it by a few seconds at most.
 */
import { messageOf } from '#base'
import { type DatacenterTrafficPart, type EdgeTally, TrafficCoverage, TrafficPartRequest } from '#codec'
import { isValidEnd, talliesOfDatacenter } from '#traffic'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import { datacenterPart, datacenterTraffic, SERVER_TIMEOUT_MS } from './parts.ts'
import { asDetail, isUnknownOperation, queriesOf, within } from './queries.ts'
import { MAX_SILENT_SERVICES, MAX_TALLIES_PER_PART } from './query-limits.ts'
import { HIDDEN_SOURCE, type TrafficFilter, Visibility } from './visibility.ts'

/** Leaves a datacenter time to respond after it has given up on one of its servers. */
export const DATACENTER_TIMEOUT_MS = SERVER_TIMEOUT_MS + 1_500
/**
 * The call is cancelled long before this. If it timed out instead, the router would take one slow query for an outage,
 * and fail all other calls to that datacenter.
 */
const RPC_TIMEOUT_MS = 30_000
/** The tallies of one query are divided equally among the datacenters, but each may send the minimum. */
const MAX_TALLIES = 100_000
const MIN_TALLIES_PER_PART = 2_000
/** The decoder counts each field as a value. This leaves room for the fields of later releases. */
const MAX_VALUES_PER_RECORD = 32
const STATUSES = ['ok', 'partial', 'disabled']
const NOT_ACCEPTED = 'the token is local to another datacenter, so only what the anonymous token may read is shown'

interface Contribution {
  readonly coverage: TrafficCoverage
  readonly tallies: readonly EdgeTally[]
  readonly firstSinceMs?: number
}

/** What all datacenters have contributed, as far as the token may see it. */
export interface Gathered {
  readonly coverage: readonly TrafficCoverage[]
  /** One for each edge and step. */
  readonly tallies: readonly EdgeTally[]
  readonly view: Visibility
  /** When each datacenter that responded began to collect. */
  readonly firstSinceMs: ReadonlyMap<string, number | undefined>
}

/** @throws HanseError TOO_MANY_TRAFFIC_QUERIES; ACL_NOT_FOUND if the token was deleted meanwhile */
export async function gather(
  context: CallContext,
  query: TrafficFilter & { readonly Token: string },
  bounds: readonly number[],
): Promise<Gathered> {
  const { Token, Service, Namespace, InDatacenter } = query
  const datacenters = knownDatacenters(context)
  const share = Math.floor(MAX_TALLIES / datacenters.length)
  const MaxTallies = Math.min(Math.max(share, MIN_TALLIES_PER_PART), MAX_TALLIES_PER_PART)
  const args = TrafficPartRequest.of({ Token, Service, Namespace, InDatacenter, BoundsMs: bounds, MaxTallies })
  const contributions = await Promise.all(
    datacenters.map(async (datacenter) =>
      datacenter === context.datacenter
        ? accepted(context, datacenter, args, await datacenterPart(context, args))
        : askDatacenter(context, datacenter, args),
    ),
  )
  // Another datacenter may grant the token more than this one does, and the permissions may have changed meanwhile.
  const permissions = await context.currentPermissions()
  const view = new Visibility(permissions, query)
  const coverage = contributions.map(({ coverage: each }) => ({
    ...each,
    IsFiltered: each.IsFiltered || !permissions.allows.serviceReadAll(),
    SilentServices: (each.SilentServices ?? []).filter((service) => view.canRead(service)),
  }))
  const firstSinceMs = new Map(contributions.map((each) => [each.coverage.Datacenter, each.firstSinceMs]))
  return { coverage, tallies: view.apply(contributions.flatMap(({ tallies }) => tallies)), view, firstSinceMs }
}

/** A server that has started during an outage knows the failed datacenter only from the federation states. */
function knownDatacenters({ router, state, datacenter, primaryDatacenter, isFederated }: CallContext): string[] {
  const stored = isFederated ? state.read((tx) => tx.federationStates.all()).value : []
  const names = [datacenter, primaryDatacenter, ...router.datacenters(), ...stored.map(({ Datacenter }) => Datacenter)]
  return [...new Set(names)].sort()
}

function marked(Datacenter: string, Status: string, detail: string): Contribution {
  return {
    coverage: TrafficCoverage.of({ Datacenter, Status, Detail: asDetail(detail), SilentServices: [] }),
    tallies: [],
  }
}

async function askDatacenter(
  context: CallContext,
  datacenter: string,
  args: TrafficPartRequest,
): Promise<Contribution> {
  // Consul's servers would log each call as an error.
  if (queriesOf(context).runsConsul(datacenter)) return marked(datacenter, 'unsupported', 'its servers run Consul')
  const records = args.MaxTallies + 1
  const replyLimits = { records, values: records * MAX_VALUES_PER_RECORD + MAX_SILENT_SERVICES }
  const to = { datacenter, timeoutMs: RPC_TIMEOUT_MS, repeatable: true, replyLimits }
  try {
    const part = await within(context.clock, DATACENTER_TIMEOUT_MS, (signal) =>
      context.callRemote(datacenterTraffic, args, { ...to, signal }),
    )
    return accepted(context, datacenter, args, part)
  } catch (error) {
    if (isUnknownOperation(error)) return marked(datacenter, 'unsupported', 'it runs an earlier release of Hanse')
    return marked(datacenter, endpointError.is(error, 'REMOTE_REFUSED') ? 'forbidden' : 'unreachable', messageOf(error))
  }
}

function accepted(
  { datacenter: here, permissions, wallMs }: CallContext,
  datacenter: string,
  { BoundsMs }: TrafficPartRequest,
  part: DatacenterTrafficPart,
): Contribution {
  const isForbidden = part.IsFiltered && part.IsAnonymous && permissions.authenticated
  const status = STATUSES.includes(part.Status) ? part.Status : 'partial'
  const silent = (part.SilentServices ?? []).filter((service) => isValidEnd(service, datacenter))
  const coverage = TrafficCoverage.of({
    Datacenter: datacenter,
    Status: isForbidden ? 'forbidden' : status,
    Detail: isForbidden ? NOT_ACCEPTED : asDetail(part.Detail),
    SinceMs: Math.min(part.SinceMs, Math.floor(wallMs())),
    Proxies: part.Proxies,
    SilentServices: silent.slice(0, MAX_SILENT_SERVICES),
    IsTruncated: part.IsTruncated,
    IsFiltered: part.IsFiltered,
    IsLocal: datacenter === here,
    DefaultIntentionPolicy: part.AllowsWithoutIntention ? 'allow' : 'deny',
  })
  const tallies = ownTallies(part.Tallies ?? [], datacenter, (BoundsMs ?? []).length - 1)
  return { coverage, tallies, firstSinceMs: part.FirstSinceMs }
}

/** Validates tallies. That of the hidden callers has no source name, so it is validated under a stand-in. */
function ownTallies(tallies: readonly EdgeTally[], datacenter: string, steps: number): EdgeTally[] {
  const withSource = (Source: string) => (tally: EdgeTally) => ({ ...tally, Source })
  const named = tallies.filter(({ Source }) => Source !== HIDDEN_SOURCE)
  const hidden = tallies.filter(({ Source }) => Source === HIDDEN_SOURCE).map(withSource('hidden'))
  return [
    ...talliesOfDatacenter(named, datacenter, steps),
    ...talliesOfDatacenter(hidden, datacenter, steps).map(withSource(HIDDEN_SOURCE)),
  ]
}
