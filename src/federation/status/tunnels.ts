/**
 * Adds the tunnels and their problems to a view of the federation. Only an agent's report makes a tunnel "up". Pure.
 */
import { DatacenterTunnel, type TunnelObservation } from '#client'
import type { DatacenterStatus, FederationProblem, FederationView } from './status.ts'
import type { TunnelPlan } from './tunnel-plan.ts'
import {
  diagnoseClosedPrimary,
  diagnoseDegradedAgent,
  diagnoseFailingTunnel,
  diagnoseMissingGateway,
  diagnoseMissingTunnel,
  diagnoseSilentAgents,
  diagnoseTunnelDown,
  diagnoseUnsupported,
  type TunnelEnds,
  withTunnelPath,
} from './tunnel-problems.ts'

/** Returns the view itself if the federation has no hub and no outbound-only member. */
export function withTunnels(
  view: FederationView,
  plan: TunnelPlan,
  observations: readonly TunnelObservation[],
): FederationView {
  const { members, hubs, isPrimaryClosed, unsupported } = plan
  if (members.length === 0 && hubs.length === 0) return view
  const Problems = [...view.Problems]
  const silent = observations.filter(({ IsSilent }) => IsSilent).map(({ Address }) => Address)
  if (silent.length > 0) Problems.push(diagnoseSilentAgents(silent))
  const degraded = observations.find((each) => each.Error !== '')
  if (degraded) Problems.push(diagnoseDegradedAgent(degraded.Address, degraded.Error))
  if (members.length > 0 && isPrimaryClosed) Problems.push(diagnoseClosedPrimary(view.PrimaryDatacenter, members))
  if (members.length > 0) Problems.push(...unsupported.map((name) => diagnoseUnsupported(name, members)))
  const Datacenters = view.Datacenters.map((each) => withTunnel(each, view, plan, observations))
  return { ...view, Problems, Datacenters }
}

function withTunnel(
  status: DatacenterStatus,
  view: FederationView,
  plan: TunnelPlan,
  observations: readonly TunnelObservation[],
): DatacenterStatus {
  const { Name, Local, RPC } = status
  const { members, hubs, peers, withoutGateway } = plan
  const isMember = members.includes(Name)
  const ends = isMember
    ? { member: Name, hub: view.Datacenter, isAtHub: true }
    : { member: view.Datacenter, hub: Name, isAtHub: false }
  const { problem, ...observed } = peers.includes(Name) ? judge(status, ends, observations) : {}
  const found = problem ? [problem] : []
  // A datacenter that responds has a gateway, whatever its replicated state says.
  if (withoutGateway.includes(Name) && (Local || !RPC.OK)) found.unshift(diagnoseMissingGateway(Name))
  const Role = isMember ? 'outbound' : hubs.includes(Name) ? 'accept' : ''
  const IsRelayed = reportsAbout(Name, observations).some((each) => each.IsRelayed)
  const Tunnel = DatacenterTunnel.of({ ...observed, Role, Hubs: isMember ? hubs : [], IsRelayed })
  return {
    ...status,
    ...((Role !== '' || IsRelayed) && { Tunnel }),
    State: ['ok', 'unknown'].includes(status.State) && found.length > 0 ? 'degraded' : status.State,
    Gateways: isMember && !Local ? [] : status.Gateways,
    Problems: [...found, ...status.Problems.map((each) => withTunnelPath(each, status, view, plan))],
  }
}

const reportsAbout = (name: string, observations: readonly TunnelObservation[]) =>
  observations.flatMap(({ Peers }) => Peers.find(({ Datacenter }) => Datacenter === name) ?? [])

/** Sums up the local gateways' tunnels to or from one datacenter. */
function judge(
  { Name, RPC }: DatacenterStatus,
  ends: TunnelEnds,
  observations: readonly TunnelObservation[],
): Partial<DatacenterTunnel> & { readonly problem?: FederationProblem } {
  const reports = reportsAbout(Name, observations)
  const sum = (field: 'Open' | 'Serving' | 'Streams') => reports.reduce((total, each) => total + each[field], 0)
  const isUnhealthy = reports.some(({ Open, Serving }) => Open > 0 && Serving === 0)
  const LastError =
    reports.find((each) => each.Error !== '')?.Error ?? (isUnhealthy ? `the gateway of "${Name}" is not healthy` : '')
  const RoundTripMs = Math.max(0, ...reports.map((each) => each.RoundTripMs))
  const figures = { Open: sum('Open'), Streams: sum('Streams'), RoundTripMs, LastError }
  const overdue = observations.filter(({ Overdue }) => Overdue.includes(Name)).map(({ Address }) => Address)
  const isUp = sum('Serving') > 0
  if (!isUp && observations.length > 0 && observations.every(({ HasReport }) => HasReport)) {
    // If calls already fail, there is no reason to wait for the end of the grace period.
    if (RPC.OK && overdue.length === 0) return { ...figures, State: 'connecting' }
    return { ...figures, State: 'down', problem: diagnoseTunnelDown(ends, LastError) }
  }
  const failing = reports.find(({ Failing }) => Failing > 0)
  if (failing) {
    const problem = diagnoseFailingTunnel(ends, failing.Error)
    return {
      ...figures,
      State: 'failing',
      LastError: failing.Error,
      ...((overdue.length > 0 || !RPC.OK) && { problem }),
    }
  }
  if (overdue.length === 0) return { ...figures, State: isUp ? 'up' : 'unknown' }
  return { ...figures, State: isUp ? 'partial' : 'unknown', problem: diagnoseMissingTunnel(ends, overdue, LastError) }
}
