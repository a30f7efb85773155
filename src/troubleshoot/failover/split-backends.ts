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
  const routes = chain.Nodes?.[chain.StartNode]?.Routes
  const starts = new Set(routes?.flatMap((route) => route?.NextNode ?? []) ?? [chain.StartNode])
  const isItself = ({ Service, ServiceSubset, Datacenter }: DiscoveryTarget) =>
    foldCase(Service) === foldCase(chain.ServiceName) && ServiceSubset === '' && Datacenter === datacenter
  return [...starts]
    .map((start) => clustersFrom(chain, start).map(({ targets }) => targets))
    .filter((legs) => !legs.every(([first]) => first && isItself(first)))
}

/** Returns the backends of a chain that have no healthy instance, or that could not be checked. */
export async function diagnoseBackends(
  chain: CompiledDiscoveryChain,
  context: BackendContext,
): Promise<readonly FailoverTargetDiagnosis[]> {
  const { datacenter, calls, locations } = context
  const routes = routedLegsOf(chain, datacenter)
  const ends = [DiscoveryTarget.of({ Service: chain.ServiceName, Datacenter: datacenter }), ...routes.flat(2)]
  const callers = calls.callersOf(ends)
  const isHere = ({ Service }: DiscoveryTarget) => locations?.get(foldCase(Service))?.Datacenters?.includes(datacenter)
  // The federation's entries include those of services that only other clusters run.
  if (locations && callers.names.length === 0 && !ends.some(isHere)) return []
  const isUnused = callers.names.length === 0 && callers.gap === ''
  const found: FailoverTargetDiagnosis[] = []
  for (const route of routes) {
    const legs = []
    for (const targets of route)
      legs.push({ name: describeTarget(targets[0]!), fault: await faultOf(targets, context) })
    const heir = legs.find(({ fault }) => !fault) ?? legs.find(({ fault }) => fault?.State === 'unknown')
    const unused = isUnused ? `no call from ${datacenter} was observed in the last hour` : ''
    const doubt = heir ? `its share ${heir.fault ? 'may go' : 'goes'} to ${heir.name}` : unused
    const Subject = `${legs.length > 1 ? 'split' : 'route'} of ${chain.ServiceName}`
    for (const { name, fault } of legs) if (fault) found.push({ Subject, Target: name, Hop: doubted(fault, doubt) })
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
