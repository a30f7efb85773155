/**
 * Hanse.ServerTraffic and Hanse.DatacenterTraffic: the part of a query that one server knows, and the parts of all
 * servers of a datacenter together.
 *
 * Every server applies the client's token itself. Being a server grants nothing here, because a secondary may be
 * hostile, and because without `verify_incoming` any client counts as a server.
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

/** How long a datacenter waits for each of its servers. */
export const SERVER_TIMEOUT_MS = 2_000
const DISABLED = 'traffic.enabled is false'

/** Returns this server's part of a query. */
export const serverTraffic = callOperation({
  name: 'Hanse.ServerTraffic',
  args: TrafficPartRequest,
  reply: ServerTrafficPart,
  scope: 'here',
  callers: (_, { datacenter }) => datacenter,
  authorize: (args: TrafficPartRequest, permissions) => requireFilteredService(args, permissions),
  run: async (context, args) => ownPart(context, checked(args)),
})

/** Returns this datacenter's part of a query. */
export const datacenterTraffic = callOperation({
  name: 'Hanse.DatacenterTraffic',
  args: TrafficPartRequest,
  reply: DatacenterTrafficPart,
  scope: 'here',
  callers: () => ANY_DATACENTER,
  authorize: (args: TrafficPartRequest, permissions) => requireFilteredService(args, permissions),
  run: async (context, args) => datacenterPart(context, checked(args)),
})

/** @throws HanseError TRAFFIC_QUERY_INVALID */
function checked(args: TrafficPartRequest): TrafficPartRequest {
  checkFilter(args)
  const bounds = args.BoundsMs ?? []
  const ascend = bounds.every((ms, at) => ms > (bounds[at - 1] ?? -1))
  if (bounds.length < 2 || bounds.length > MAX_STEPS + 1 || !ascend) {
    throw trafficError('TRAFFIC_QUERY_INVALID', { problem: `the period must have 1 to ${MAX_STEPS} ascending steps` })
  }
  return { ...args, MaxTallies: Math.min(args.MaxTallies, MAX_TALLIES_PER_PART) }
}

/** Returns whose turn a query takes in a queue. All requests of another datacenter may come from one gateway. */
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

/** A server's part, or why it is missing. */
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
  // The peers are asked first, so that they read while this server does.
  const peers = servers ? known.filter((each) => each !== own).map((peer) => askPeer(context, servers, peer, args)) : []
  return Promise.all([...peers, outcomeOf(context, own?.name ?? context.datacenter, () => ownPart(context, args))])
}

/** Merges the parts of this datacenter's servers. @throws HanseError TOO_MANY_TRAFFIC_QUERIES */
export function datacenterPart(context: CallContext, args: TrafficPartRequest): Promise<DatacenterTrafficPart> {
  return queriesOf(context).datacenterParts.run(resultKey(context, args), clientOf(context), async () => {
    const { state, permissions, allowsWithoutIntention: AllowsWithoutIntention } = context
    // The order decides which tallies a limit drops, so it must not depend on which server asks.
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
