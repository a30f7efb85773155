/**
 * Reports this datacenter's peerings: their state, what they import and export, and their problems.
 */
import { SECOND_MS } from '#base'
import type { PeeringStatus } from '#client'
import type { CheckServiceNode, Peering, UncallableExport } from '#codec'
import { listLocalMeshGateways, readIgnoredGatewayModes, readUncallableExports, servicesExportedTo } from '#endpoints'
import { isRedirectedImport, peeringStateOf, relaysToPeer } from '#mesh'
import type { ReadTx } from '#state'
import type { AddressMonitor } from '../gateways/address-monitor.ts'
import { peerKey, readPeerAddresses } from '../gateways/probed-destinations.ts'
import { CLOSED_ADDRESS_HINT } from './closed-addresses.ts'
import type { FederationProblem } from './status.ts'

const MAX_NAMES = 3

const countHealthy = (instances: readonly CheckServiceNode[] | null): number =>
  (instances ?? []).filter(({ Checks }) => !Checks?.some(({ Status }) => Status === 'critical')).length

/** Returns one text for each reason. */
function describeUncallable(peer: string, exports: readonly UncallableExport[]): readonly string[] {
  return [...Map.groupBy(exports, ({ Reason }) => Reason)].map(([reason, all]) => {
    const names = all.slice(0, MAX_NAMES).map(({ Name }) => JSON.stringify(Name))
    const more = all.length > names.length ? ` and ${all.length - names.length} more` : ''
    return `Peer "${peer}" cannot call ${names.join(', ')}${more}: ${reason}`
  })
}

function readAddressStatuses(tx: ReadTx, peering: Peering, addresses: AddressMonitor): PeeringStatus['Addresses'] {
  return [...readPeerAddresses(tx, peering)].map(([Address, { source }]) => {
    const { state, failure } = addresses.health(peerKey(peering), Address)
    const Unknown = state === 'unknown' ? ['Healthy'] : []
    return { Address, Healthy: state === 'healthy', Source: source, LastError: failure?.error ?? '', Unknown }
  })
}

/**
 * Returns the status of each peering, by name.
 * @param refusing - the keys of the sidecars that admit no peer
 */
export function readPeeringStatuses(
  tx: ReadTx,
  nowMs: number,
  refusing: ReadonlySet<string>,
  addresses: AddressMonitor,
): readonly PeeringStatus[] {
  return tx.peerings
    .all()
    .toSorted((one, other) => (one.Name < other.Name ? -1 : 1))
    .map((peering) => {
      const stream = tx.peerings.streamOf(peering.ID)
      const receivedMs = peering.IsTerminated ? 0 : Date.parse(stream?.LastReceive ?? '')
      const UncallableExports = peering.IsTerminated ? [] : readUncallableExports(tx, peering.Name, refusing)
      const byWildcard = UncallableExports.filter(({ IsNamed }) => !IsNamed)
      return {
        Name: peering.Name,
        State: peeringStateOf(peering, stream, nowMs),
        LastError: stream?.LastError ?? '',
        Imports: tx.importedServices
          .ofPeer(peering.Name)
          .map((service) => ({
            Name: service.Name,
            Protocol: service.Protocol,
            Instances: service.Instances?.length ?? 0,
            HealthyInstances: countHealthy(service.Instances),
            Gateways: service.Gateways?.length ?? 0,
            HealthyGateways: countHealthy(service.Gateways),
            IsRedirected: isRedirectedImport(service),
          }))
          .sort((one, other) => (one.Name < other.Name ? -1 : 1)),
        ImportsAgeSeconds: receivedMs > 0 ? Math.max(0, Math.round((nowMs - receivedMs) / SECOND_MS)) : null,
        Exports: peering.IsTerminated ? [] : servicesExportedTo(tx, peering.Name),
        LocalGateways: countHealthy(listLocalMeshGateways(tx)),
        HasRelay: relaysToPeer(peering),
        Addresses: readAddressStatuses(tx, peering, addresses),
        UncallableExports,
        Warnings: peering.IsTerminated
          ? []
          : [...describeUncallable(peering.Name, byWildcard), ...readIgnoredGatewayModes(tx, peering)],
      }
    })
}

/** A peering that waits for the other side to use its token has no problem. */
export function findPeeringProblems(peering: PeeringStatus): readonly FederationProblem[] {
  const { Name, State, LastError, Imports, Exports, LocalGateways } = peering
  const problems: FederationProblem[] = []
  if (State === 'TERMINATED')
    problems.push({
      Code: 'PEERING_TERMINATED',
      Message: `Peer "${Name}" has deleted the peering, so no calls pass in either direction`,
      Hint: `to remove it, run: hanse peering delete -name ${Name}. To peer again, exchange a new token afterwards`,
    })
  if (State === 'FAILING' || (State === 'ESTABLISHING' && LastError !== '')) {
    const effect = Imports.length > 0 ? '. Calls continue to the instances and gateways that it last announced' : ''
    problems.push({
      Code: 'PEERING_FAILING',
      Message: `The stream of peer "${Name}" is down: ${LastError || 'nothing has arrived on it recently'}${effect}`,
      Hint: "check that both meshes have a leader, and that the dialer's servers reach the acceptor's servers or mesh gateways. If the acceptor's addresses or secrets are lost, generate a new token there, and establish the peering with it",
    })
  }
  const closed = peering.Addresses.filter(({ Healthy, Unknown }) => !Healthy && Unknown.length === 0)
  for (const { Address, Source, LastError: error } of State === 'ACTIVE' ? closed : [])
    problems.push({
      Code: 'PEERING_ADDRESS_CLOSED',
      Peer: Name,
      Address,
      Message: `New connections to a ${Source === 'gateway' ? 'mesh gateway' : 'server address'} of peer "${Name}" fail, although its stream is open: ${error}`,
      Hint: `with the peer's operator, ${CLOSED_ADDRESS_HINT}`,
    })
  if (Exports.length > 0 && LocalGateways === 0)
    problems.push({
      Code: 'PEERING_GATEWAY_MISSING',
      Message: `Peer "${Name}" cannot call the services that are exported to it: this datacenter has no healthy mesh gateway`,
      Hint: 'start one: hanse connect envoy -gateway=mesh -register -address LAN-ADDRESS:8443 -wan-address WAN-ADDRESS:8443',
    })
  const named = peering.UncallableExports.filter(({ IsNamed }) => IsNamed)
  for (const Message of describeUncallable(Name, named))
    problems.push({
      Code: 'PEERING_EXPORT_UNCALLABLE',
      Message,
      Hint: 'remove the cause, or remove the service from the exported-services entry',
    })
  return problems
}
