/**
 * Finds the backends of splits, routes and redirects that have no healthy instance. An entry that one cluster publishes
 * also routes the calls of the others, which may lack its backends.
 */
import { foldCase } from '#base'
import type { FailoverTargetDiagnosis } from '#client'
import { type CompiledDiscoveryChain, DiscoveryTarget, type ServiceLocation } from '#codec'
import { clustersFrom } from '../gather-call.ts'
import { doubted, type HopDiagnosis } from '../hop.ts'
import { describeTarget } from '../peers/peer-names.ts'
import type { StandbyDiagnoser } from './diagnose-standby.ts'
import type { ObservedCalls } from './observed-calls.ts'

/** What the diagnoses of a datacenter's chains share. */
export interface BackendContext {
  readonly datacenter: string
  readonly diagnoser: StandbyDiagnoser
  readonly calls: ObservedCalls
  /** By case-folded name; undefined if they could not be read. */
  readonly locations: ReadonlyMap<string, ServiceLocation> | undefined
}

/** Returns the legs of each route of a chain, except for a route that leads to the service itself. */
export function routedLegsOf(chain: CompiledDiscoveryChain, datacenter: string) {
  const starts = chain.Nodes?.[chain.StartNode]?.Routes?.flatMap((route) => route?.NextNode ?? []) ?? [chain.StartNode]
  const isItself = (target: DiscoveryTarget) => isOwn(chain, target, datacenter) && target.ServiceSubset === ''
  return [...new Set(starts)]
    .map((start) => ({
      isDefault: start === starts.at(-1),
      legs: clustersFrom(chain, start).map(({ targets }) => targets),
    }))
    .filter(({ legs }) => !legs.every(([first]) => first && isItself(first)))
}

/** Whether a target is the chain's own service in this datacenter, or a subset of it. */
const isOwn = (chain: CompiledDiscoveryChain, { Service, Datacenter }: DiscoveryTarget, datacenter: string) =>
  foldCase(Service) === foldCase(chain.ServiceName) && Datacenter === datacenter

/** Returns the backends of a chain that have no healthy instance, or that could not be checked. */
export async function diagnoseBackends(
  chain: CompiledDiscoveryChain,
  context: BackendContext,
): Promise<readonly FailoverTargetDiagnosis[]> {
  const { datacenter, calls, locations } = context
  const routes = routedLegsOf(chain, datacenter)
  const own = DiscoveryTarget.of({ Service: chain.ServiceName, Datacenter: datacenter })
  const ends = [own, ...routes.flatMap(({ legs }) => legs.flat())]
  const callers = calls.callersOf(ends)
  const isHere = ({ Service }: DiscoveryTarget) => locations?.get(foldCase(Service))?.Datacenters?.includes(datacenter)
  // The federation's entries include those of services that only other clusters run.
  if (locations && callers.names.length === 0 && !ends.some(isHere)) return []
  const isUnused = callers.names.length === 0 && callers.gap === ''
  const unused = isUnused ? `no call from ${datacenter} was observed in the last hour` : ''
  const found: FailoverTargetDiagnosis[] = []
  for (const route of routes) {
    const legs = []
    for (const targets of route.legs)
      legs.push({ targets, name: describeTarget(targets[0]!), fault: await faultOf(targets, context) })
    const heir = legs.find(({ fault }) => !fault) ?? legs.find(({ fault }) => fault?.State === 'unknown')
    const shifted = heir && `its share ${heir.fault ? 'may go' : 'goes'} to ${heir.name}`
    // Without any instance, the service's calls would fail without the entry too.
    const isIdle = legs.some(
      ({ targets, fault }) =>
        isOwn(chain, targets[0]!, datacenter) && fault?.State === 'broken' && fault.Name === 'registration',
    )
    // A route by header often outlives its canary. The traffic shows services, but neither subsets nor routes.
    const others = route.legs.flat().filter((target) => !isOwn(chain, target, datacenter))
    const isUnmatched = !route.isDefault && calls.callersOf(others).names.length === 0
    const doubt =
      unused ||
      (isIdle ? `${chain.ServiceName} may be scaled to zero` : '') ||
      (isUnmatched ? 'only the requests that match this route fail' : '')
    const Subject = `${legs.length > 1 ? 'split' : 'route'} of ${chain.ServiceName}`
    for (const { targets, name, fault } of legs) {
      const gives = targets.every((target) => context.diagnoser.isKnownToProxies(target))
      if (fault) found.push({ Subject, Target: name, Hop: doubted(fault, (gives && shifted) || doubt) })
    }
  }
  return found
}

/** Returns why a leg and its failover targets have no healthy instance; undefined if one of them has. */
async function faultOf(targets: readonly DiscoveryTarget[], { diagnoser, locations }: BackendContext) {
  const faults: HopDiagnosis[] = []
  for (const target of targets) {
    // A Destination has no instances.
    if (target.Peer === '' && locations?.get(foldCase(target.Service))?.IsExternal) return undefined
    const fault = await diagnoser.diagnoseAbsence(target)
    if (!fault) return undefined
    faults.push(fault)
  }
  return faults.find(({ State }) => State === 'unknown') ?? faults[0]
}
