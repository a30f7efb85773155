/**
 * Diagnoses a peering, and a call to a service that the peer exports. All facts come from the datacenter's status.
 */
import { foldCase } from '#base'
import type { FederationStatus, PeeringStatus } from '#client'
import type { DiscoveryTarget } from '#codec'
import { PEER_RELAY_HINT } from '#mesh'
import { diagnoseFailedQuery } from '../diagnose-service.ts'
import { type FetchResult, fetchedValueOr } from '../facts.ts'
import {
  brokenHop,
  type HopDiagnosis,
  observed,
  pluralize,
  SEE_FEDERATION_STATUS,
  unknownHop,
  warningHop,
  workingHop,
} from '../hop.ts'

type Status = FetchResult<FederationStatus>

const findPeering = (status: Status, peer: string) =>
  fetchedValueOr(status, undefined)?.Peerings?.find(({ Name }) => Name === peer)

/** Returns what a peer has announced of a service. */
export const findImport = (status: Status, { Peer, Service }: Pick<DiscoveryTarget, 'Peer' | 'Service'>) =>
  findPeering(status, Peer)?.Imports.find(({ Name }) => foldCase(Name) === foldCase(Service))

/** Whether a peer's service receives calls, instead of the next failover target. True if that cannot be read. */
export function isImportHealthy(status: Status, target: DiscoveryTarget): boolean {
  if (!('value' in status) || status.value.Unknown.includes('Peerings')) return true
  const imported = findImport(status, target)
  return (
    imported !== undefined && (imported.IsRedirected || imported.HealthyInstances > 0) && imported.HealthyGateways > 0
  )
}

/** Checks a peering. Returns it only if calls can pass. */
export function diagnosePeering(status: Status, peer: string): { hop: HopDiagnosis; peering?: PeeringStatus } {
  const what = `the peering "${peer}"`
  if (!('value' in status)) return { hop: diagnoseFailedQuery('peering', what, status) }
  if (status.value.Unknown.includes('Peerings'))
    return { hop: unknownHop('peering', `cannot check ${what}: the token lacks peering:read`) }
  const peering = findPeering(status, peer)
  if (!peering) {
    const text = `${status.value.Datacenter} has no peering "${peer}"`
    return {
      hop: brokenHop('peering', text, { Hint: 'a peering belongs to one datacenter', Command: 'hanse peering list' }),
    }
  }
  const { State, ImportsAgeSeconds: age, LastError } = peering
  if (State === 'ACTIVE') return { peering, hop: observed(workingHop('peering', `${what} is active`)) }
  if (State === 'FAILING' && age !== null) {
    const text = `the stream of ${what} is down, so each side has the other's services as they were ${age} s ago`
    return { peering, hop: observed(warningHop('peering', text, { ...SEE_FEDERATION_STATUS, Hint: LastError })) }
  }
  const text = State === 'TERMINATED' ? `the peer has deleted ${what}` : `${what} has not been established yet`
  return { hop: brokenHop('peering', text, { ...SEE_FEDERATION_STATUS, Hint: LastError }) }
}

/** Checks that this datacenter has a mesh gateway for a peering's calls. */
export const diagnoseLocalGateways = ({ LocalGateways }: PeeringStatus, datacenter: string): HopDiagnosis =>
  LocalGateways > 0
    ? workingHop('gateway', `${datacenter} has ${pluralize(LocalGateways, 'healthy mesh gateway')}`)
    : brokenHop('gateway', `${datacenter} has no healthy mesh gateway`, {
        Code: 'GATEWAY_DOWN',
        Command: 'hanse connect envoy -gateway=mesh -register -address LAN-ADDRESS:8443 -wan-address WAN-ADDRESS:8443',
      })

function diagnoseRelay(peering: PeeringStatus, source: string, datacenter: string): HopDiagnosis {
  if (peering.HasRelay) return diagnoseLocalGateways(peering, datacenter)
  const text = `the mesh gateway mode "local" does not apply to peer "${peering.Name}", so ${source} must reach the peer's gateways itself`
  return warningHop('gateway', text, { Hint: PEER_RELAY_HINT })
}

/** Diagnoses a discovery chain target in a peer. */
export function diagnosePeerTarget(status: Status, target: DiscoveryTarget, source: string, datacenter: string) {
  const { Peer, Service } = target
  const { hop, peering } = diagnosePeering(status, Peer)
  if (!peering) return [hop]
  const local = target.MeshGateway.Mode === 'local' ? [diagnoseRelay(peering, source, datacenter)] : []
  const text = `the intentions of peer "${Peer}" cannot be seen from here`
  const Hint = `its operator can run: hanse troubleshoot call peer:NAME/${source} ${Service}, where NAME is the peer's name for this mesh`
  const hops = [hop, ...local, ...importHops(findImport(status, target), target), ...addressHops(peering)]
  if (hops.some(({ State }) => State === 'broken')) return hops
  const allowed = unknownHop('intention', text, { Code: 'PEER_INTENTIONS', Hint })
  return [...hops, allowed]
}

/** Reports the peer's mesh gateways that accept no new connection, whatever health the peer announces. */
function addressHops({ Name, Addresses }: PeeringStatus): readonly HopDiagnosis[] {
  const gateways = Addresses.filter(({ Source }) => Source === 'gateway')
  const closed = gateways.filter(({ Healthy, Unknown }) => !Healthy && !Unknown.includes('Healthy'))
  const [first] = closed
  if (!first) return []
  const [hopOf, which] = closed.length === gateways.length ? [brokenHop, 'the'] : [warningHop, 'some']
  const text = `new connections to ${which} mesh gateways of peer "${Name}" fail: ${first.LastError}`
  return [observed(hopOf('gateway', text, SEE_FEDERATION_STATUS))]
}

function importHops(imported: ReturnType<typeof findImport>, { Peer, Service }: DiscoveryTarget): HopDiagnosis[] {
  const peer = `peer "${Peer}"`
  if (!imported) {
    const Hint = `the peer's operator must list ${Service} for this mesh in the exported-services entry`
    return [brokenHop('peering', `${peer} does not export ${Service}`, { Hint })]
  }
  const { Instances, HealthyInstances, Gateways, HealthyGateways, IsRedirected } = imported
  const health = `${peer} announces ${HealthyInstances} healthy of ${pluralize(Instances, 'instance')} of ${Service}`
  const Hint = "only the peer's operator can fix this"
  if (HealthyInstances === 0 && !IsRedirected) return [brokenHop('endpoints', health, { Hint })]
  const gateways = `${peer} announces ${HealthyGateways} healthy of ${pluralize(Gateways, 'mesh gateway')} for ${Service}`
  // A peer also marks healthy gateways as critical if no instance behind them admits the call.
  const closed = `${peer} announces no working route to ${Service} through its mesh gateways`
  const remedy = {
    Hint: `the peer needs a healthy mesh gateway, and ${Service} a healthy Envoy sidecar. The peer's status tells which is missing`,
  }
  return [
    workingHop('endpoints', IsRedirected ? `${peer} redirects ${Service} to another of its services` : health),
    HealthyGateways > 0 ? workingHop('gateway', gateways) : brokenHop('gateway', closed, remedy),
  ]
}
