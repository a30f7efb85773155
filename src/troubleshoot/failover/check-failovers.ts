/**
 * Says for each failover of a datacenter whether it would work now, and finds the missing backends of its routes.
 *
 * A broken target has a `Doubt` unless a failover would make calls fail: those of the last hour, or those that could
 * not be observed.
 */
import { type Clock, SECOND_MS } from '#base'
import type { FailoverReport, FailoverTargetDiagnosis } from '#client'
import { DCSpecificRequest, type DiscoveryTarget, ServiceSpecificRequest } from '#codec'
import { catalog, preparedQuery } from '#endpoints'
import type { TroubleshootClient } from '../client.ts'
import { type FetchResult, fetchedValueOr } from '../facts.ts'
import { brokenHop, doubted, type HopDiagnosis, type HopState, pluralize, workingHop } from '../hop.ts'
import { describeTarget } from '../peers/peer-names.ts'
import { StandbyDiagnoser } from './diagnose-standby.ts'
import { changesTargets, type Failover, fetchRoutingEntries, findFailovers } from './find-failovers.ts'
import { fetchObservedCalls, type ObservedCalls } from './observed-calls.ts'
import { diagnoseQueryTargets, hasQueryFailover } from './query-failovers.ts'
import { diagnoseBackends, routedLegsOf } from './split-backends.ts'
import { nameSome } from './standby-intentions.ts'

const CONCURRENT_FAILOVERS = 16
/** The report is sent after this, finished or not, so that it arrives within a client's default timeout. */
const TIME_LIMIT_MS = 40 * SECOND_MS

const WORST_FIRST: readonly HopState[] = ['broken', 'unknown', 'warning']

/** Checks the failovers of the datacenter's service-resolvers and prepared queries, and the backends of its chains. */
export async function checkFailovers(
  client: TroubleshootClient,
  datacenter: string,
  clock: Clock,
): Promise<FailoverReport> {
  const endMs = clock.nowMs() + TIME_LIMIT_MS
  const [entries, queries] = await Promise.all([
    fetchRoutingEntries(client, datacenter),
    client.read(preparedQuery.list, DCSpecificRequest.of({ Datacenter: datacenter }), ({ Queries }) =>
      (Queries ?? []).flatMap((query) => (query && hasQueryFailover(query) ? query : [])),
    ),
  ])
  const Unchecked = [...unlisted('config entries', entries), ...unlisted('prepared queries', queries)]
  const [routing, failing] = [fetchedValueOr(entries, []), fetchedValueOr(queries, [])]
  if (!routing.some(changesTargets) && failing.length === 0) return { Targets: [], Backends: [], Unchecked }
  const calls = await fetchObservedCalls(client, datacenter)
  const { failovers, chains, unread } = await findFailovers(client, datacenter, routing, calls)
  const destinations = failovers.flatMap(({ standbys }) => standbys.map(({ Datacenter }) => Datacenter))
  const diagnoser = await StandbyDiagnoser.for(client, datacenter, destinations)
  const routed = chains.filter((chain) => routedLegsOf(chain, datacenter).length > 0)
  const locations = routed.length > 0 ? await fetchLocations(client, datacenter) : undefined
  const ofFailovers = [
    ...failovers.map((failover) => () => diagnoseFailover(failover, datacenter, diagnoser, calls)),
    ...failing.map((query) => async () => {
      const targets = await diagnoseQueryTargets(client, datacenter, query, diagnoser)
      // Whoever knows the whole ID of a query can run it.
      return conclude(`prepared query ${query.Name || query.ID.slice(0, 8)}`, [...targets], '')
    }),
  ]
  const tasks = [
    ...ofFailovers,
    ...routed.map((chain) => () => diagnoseBackends(chain, { datacenter, diagnoser, calls, locations })),
  ]
  const results: (readonly FailoverTargetDiagnosis[])[] = []
  const queue = tasks.entries()
  const work = async () => {
    for (const [at, task] of queue) {
      results[at] = await task()
      if (clock.nowMs() >= endMs) return
    }
  }
  const limit = Promise.withResolvers<void>()
  const timer = clock.after(Math.max(0, endMs - clock.nowMs()), limit.resolve)
  const workers = Promise.all(Array.from({ length: CONCURRENT_FAILOVERS }, work))
  await Promise.race([workers, limit.promise]).finally(() => timer.cancel())
  const [targets, backends] = [results.slice(0, ofFailovers.length), results.slice(ofFailovers.length)]
  const late = [
    ...unfinished('failover', ofFailovers.length, targets),
    ...unfinished('discovery chain', routed.length, backends),
  ]
  const isBlind = failovers.length > 0 && calls.silent.length > 0
  const unseen = isBlind ? [`callers with an instance that reports no traffic: ${nameSome(calls.silent)}`] : []
  return {
    Targets: targets.flat(),
    Backends: backends.flat(),
    Unchecked: [...Unchecked, ...unread, ...late, ...unseen],
  }
}

async function fetchLocations(client: TroubleshootClient, Datacenter: string) {
  const listed = await client.read(
    catalog.listServiceLocations,
    ServiceSpecificRequest.of({ Datacenter }),
    ({ Services }) => new Map(Services?.map((location) => [location.Service, location])),
  )
  return fetchedValueOr(listed, undefined)
}

function unfinished(what: string, count: number, results: readonly unknown[]): readonly string[] {
  const left = count - results.filter(Boolean).length
  return left > 0 ? [`${pluralize(left, what)}: the check took over ${TIME_LIMIT_MS / SECOND_MS} s`] : []
}

function unlisted(what: string, list: FetchResult<unknown>): readonly string[] {
  if ('error' in list) return [`the ${what}: ${list.error.message}`]
  return list.isPartial ? [`the ${what} that the token may not read`] : []
}

async function diagnoseFailover(
  { primary, standbys, skipped }: Failover,
  datacenter: string,
  diagnoser: StandbyDiagnoser,
  calls: ObservedCalls,
): Promise<readonly FailoverTargetDiagnosis[]> {
  const callers = calls.callersOf([primary, ...standbys])
  const nameOf = (target: DiscoveryTarget) =>
    target.Peer === '' && target.Service === primary.Service && target.ServiceSubset === primary.ServiceSubset
      ? target.Datacenter
      : describeTarget(target)
  const targets: [string, readonly HopDiagnosis[]][] = []
  for (const standby of standbys) targets.push([nameOf(standby), await diagnoser.diagnose(primary, standby, callers)])
  for (const target of skipped) {
    const text = `the mesh gateways of ${target.Datacenter} do not know the subset "${target.ServiceSubset}" of ${target.Service}`
    targets.push([nameOf(target), [brokenHop('chain', text, { Hint: 'define the subset in that datacenter too' })]])
  }
  const isUnused = callers.names.length === 0 && callers.gap === ''
  const { Service, ServiceSubset, Datacenter } = primary
  const subject = `${Service}${ServiceSubset && ` (${ServiceSubset})`}${Datacenter === datacenter ? '' : ` in ${Datacenter}`}`
  return conclude(subject, targets, isUnused ? `no call from ${datacenter} was observed in the last hour` : '')
}

/** Reduces each target's hops to the worst. @param targets - in failover order */
function conclude(
  Subject: string,
  targets: readonly (readonly [string, readonly HopDiagnosis[]])[],
  unusedDoubt: string,
): readonly FailoverTargetDiagnosis[] {
  const worst = targets.map(([Target, hops]) => {
    const [Hop = workingHop('endpoints', 'the failover would work')] = WORST_FIRST.flatMap((state) =>
      hops.filter(({ State }) => State === state),
    )
    return { Subject, Target, Hop }
  })
  // A proxy passes over a target that is down, but not over one that denies it.
  const receiver = worst.find(({ Hop }) => Hop.State !== 'broken' || Hop.Name === 'intention')
  const isCovered = receiver !== undefined && receiver.Hop.State !== 'broken'
  const verb = receiver?.Hop.State === 'unknown' ? 'may' : 'would'
  const doubt = isCovered ? `the calls ${verb} go to ${receiver.Target}` : unusedDoubt
  return worst.map((each) => ({ ...each, Hop: doubted(each.Hop, doubt) }))
}
