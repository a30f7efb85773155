/**
 * Hanse.ServerTraffic and Hanse.DatacenterTraffic: the partial results of a traffic query. The first returns the
 * traffic that one server has collected. The second merges the results of all servers in a datacenter.
 *
 * Every server enforces the ACLs of the client's token itself. A caller gets no extra access for being a server,
 * because a secondary datacenter may be compromised, and because any client can pose as a server if `verify_incoming`
 * is off.
 */
import { messageOf } from '#base'
import { clientKeyOf } from '#cache'
import { DatacenterTrafficPart, decode, encode, ServerTrafficPart, TrafficPartRequest } from '#codec'
import { MAX_STEPS, mergeTallies } from '#traffic'
import { ANY_DATACENTER, type CallContext, callOperation } from '../operation.ts'
import type { DatacenterServer, ServersPort } from '../ports.ts'
import { proxyCoverage, reportingServices } from './coverage.ts'
import { trafficError } from './errors.ts'
import { isUnknownOperation, queriesOf, resultKey, within } from './queries.ts'
import { MAX_SILENT_SERVICES, MAX_TALLIES_PER_PART } from './query-limits.ts'
import { checkFilter, requireFilteredService, Visibility } from './visibility.ts'

/** Timeout for each server's response when a traffic query fans out within a datacenter. */
export const SERVER_TIMEOUT_MS = 2_000
const DISABLED = 'traffic.enabled is false'

/** Returns the matching traffic data that this server has collected. */
export const serverTraffic = callOperation({
  name: 'Hanse.ServerTraffic',
  args: TrafficPartRequest,
  reply: ServerTrafficPart,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  authorize: (args: TrafficPartRequest, permissions) => requireFilteredService(args, permissions),
  run: async (context, args) => ownPart(context, checked(args)),
})

/** Returns the matching traffic data from all servers in this datacenter. */
export const datacenterTraffic = callOperation({
  name: 'Hanse.DatacenterTraffic',
  args: TrafficPartRequest,
  reply: DatacenterTrafficPart,
  scope: 'here',
  callers: () => ANY_DATACENTER,
  authorize: (args: TrafficPartRequest, permissions) => requireFilteredService(args, permissions),
  run: async (context, args) => datacenterPart(context, checked(args)),
})

/** Validates a request and caps its `MaxTallies`. @throws HanseError TRAFFIC_QUERY_INVALID */
function checked(args: TrafficPartRequest): TrafficPartRequest {
  checkFilter(args)
  const bounds = args.BoundsMs ?? []
  const ascend = bounds.every((ms, at) => ms > (bounds[at - 1] ?? -1))
  if (bounds.length < 2 || bounds.length > MAX_STEPS + 1 || !ascend) {
    throw trafficError('TRAFFIC_QUERY_INVALID', {
      problem: `the time range (BoundsMs) must define 1 to ${MAX_STEPS} ascending steps`,
    })
  }
  return { ...args, MaxTallies: Math.min(args.MaxTallies, MAX_TALLIES_PER_PART) }
}

/**
 * Returns the client key for fair queuing. A remote server is identified by its datacenter instead of its address,
 * because remote requests may all arrive from the same mesh gateway address.
 */
export const clientOf = ({ callerDatacenter, remoteAddress, permissions }: CallContext): string =>
  callerDatacenter === undefined
    ? clientKeyOf(remoteAddress, permissions.accessor)
    : `${callerDatacenter} ${permissions.accessor}`

async function ownPart(context: CallContext, args: TrafficPartRequest): Promise<ServerTrafficPart> {
  const { ports, state, permissions } = context
  const { traffic } = ports
  if (!traffic) return ServerTrafficPart.of({ IsDisabled: true })
  const { reads, sinceMs } = queriesOf(context)
  return reads.run(clientOf(context), () => {
    const view = new Visibility(permissions, args)
    const { tallies, isTruncated } = traffic.read(args.BoundsMs ?? [], (edge) => view.shows(edge), args.MaxTallies)
    const reporting = state.read((tx) => reportingServices(tx, traffic.reporters())).value
    return ServerTrafficPart.of({
      SinceMs: sinceMs,
      Reporting: reporting.filter(({ Service }) => view.canRead(Service)),
      Tallies: view.apply(tallies),
      IsTruncated: isTruncated,
    })
  })
}

/** One server's partial result, or the reason why the server returned none. */
type Outcome = { readonly server: string } & ({ readonly part: ServerTrafficPart } | { readonly problem: string })

async function outcomeOf(
  context: CallContext,
  server: string,
  ask: () => Promise<ServerTrafficPart>,
): Promise<Outcome> {
  try {
    const part = await within(context.clock, SERVER_TIMEOUT_MS, ask)
    return part.IsDisabled ? { server, problem: DISABLED } : { server, part }
  } catch (error) {
    return { server, problem: isUnknownOperation(error) ? 'runs an earlier release' : messageOf(error) }
  }
}

function askPeer(context: CallContext, servers: ServersPort, peer: DatacenterServer, args: TrafficPartRequest) {
  if (peer.status !== 'alive') return { server: peer.name, problem: 'not alive' }
  return outcomeOf(context, peer.name, async () =>
    decode(ServerTrafficPart, await servers.call(peer, serverTraffic.name, encode(TrafficPartRequest, args))),
  )
}

function askServers(context: CallContext, args: TrafficPartRequest): Promise<Outcome[]> {
  const { servers } = context.ports
  const known = servers?.now() ?? []
  const own = known.find((server) => servers?.isOwn(server))
  // Query the other servers first, so that their reads run in parallel with the local read.
  const peers = servers ? known.filter((each) => each !== own).map((peer) => askPeer(context, servers, peer, args)) : []
  return Promise.all([...peers, outcomeOf(context, own?.name ?? context.datacenter, () => ownPart(context, args))])
}

/** Queries all servers in this datacenter and merges their traffic data. @throws HanseError TOO_MANY_TRAFFIC_QUERIES */
export function datacenterPart(context: CallContext, args: TrafficPartRequest): Promise<DatacenterTrafficPart> {
  return queriesOf(context).datacenterParts.run(resultKey(context, args), clientOf(context), async () => {
    const { state, permissions, allowsWithoutIntention: AllowsWithoutIntention } = context
    // Sort by server name, so that truncation drops the same tallies no matter which server coordinates the query.
    const outcomes = (await askServers(context, args)).sort((one, other) => (one.server < other.server ? -1 : 1))
    const parts = outcomes.flatMap((each) => ('part' in each ? [each.part] : []))
    const missing = outcomes.flatMap((each) => ('problem' in each ? [each] : []))
    if (parts.length === 0 && missing.every(({ problem }) => problem === DISABLED)) {
      return DatacenterTrafficPart.of({ Status: 'disabled', Detail: DISABLED, AllowsWithoutIntention })
    }
    const reporting = parts.flatMap(({ Reporting }) => Reporting ?? [])
    const canRead = (service: string) => permissions.allows.serviceRead(service)
    const { proxies, silent } = state.read((tx) => proxyCoverage(tx, reporting, canRead)).value
    const tallies = mergeTallies(parts.flatMap(({ Tallies }) => Tallies ?? []))
    const isTooLarge = tallies.length > args.MaxTallies || silent.length > MAX_SILENT_SERVICES
    const problems = missing.map(({ server, problem }) => `server ${server}: ${problem}`)
    return DatacenterTrafficPart.of({
      Status: missing.length === 0 ? 'ok' : 'partial',
      Detail: problems.join('; '),
      SinceMs: Math.max(0, ...parts.map(({ SinceMs }) => SinceMs)),
      FirstSinceMs: parts.length === 0 ? 0 : Math.min(...parts.map(({ SinceMs }) => SinceMs)),
      Proxies: proxies,
      SilentServices: silent.slice(0, MAX_SILENT_SERVICES),
      IsTruncated: isTooLarge || parts.some(({ IsTruncated }) => IsTruncated),
      AllowsWithoutIntention,
      IsFiltered: !permissions.allows.serviceReadAll(),
      IsAnonymous: !permissions.authenticated,
      Tallies: tallies.slice(0, args.MaxTallies),
    })
  })
}
