/**
 * Where peers reach this datacenter's servers, and whether peering streams pass through mesh gateways.
 */
import { formatHostPort } from '#base'
import type { CheckServiceNode, ConfigEntry, Peering } from '#codec'
import {
  findIgnoredGatewayModes,
  GATEWAY_MODE_KINDS,
  instancesToEndpoints,
  isControllerNode,
  relaysToPeer,
} from '#mesh'
import type { ReadTx } from '#state'
import { listLocalMeshGateways } from '../catalog/local-mesh-gateways.ts'
import { configEntrySourceForReads } from '../config/entry-source.ts'

const MAX_ADDRESSES = 32

const configuredChoice = (tx: ReadTx): boolean | undefined =>
  configEntrySourceForReads(tx).get('mesh', 'mesh')?.Peering?.PeerThroughMeshGateways

/**
 * Whether peers reach the servers through mesh gateways. Unless the `mesh` entry decides, they do if the gateways run on
 * Kubernetes, where nothing else has an address outside the cluster.
 */
export const peersThroughMeshGateways = (tx: ReadTx): boolean =>
  configuredChoice(tx) ?? tx.services.ofKind('mesh-gateway').some(({ node }) => isControllerNode(node))

/** Returns the healthy instances' addresses, or all if none is healthy: a check may lag behind a start. */
function addressesOf(instances: readonly CheckServiceNode[], side: 'lan' | 'wan'): readonly string[] {
  const all = instancesToEndpoints(instances, side, false)
  const usable = all.some(({ Healthy }) => Healthy) ? all.filter(({ Healthy }) => Healthy) : all
  const addresses = usable.map(({ Address, Port }) => formatHostPort(Address, Port))
  return addresses.sort().slice(0, MAX_ADDRESSES)
}

/** Returns the addresses that an acceptor announces: the WAN addresses of its mesh gateways, or of its server ports. */
export function peeringServerAddresses(tx: ReadTx): readonly string[] {
  if (peersThroughMeshGateways(tx)) return addressesOf(listLocalMeshGateways(tx), 'wan')
  const servers = tx.services.named('consul').map(({ node, service }) => ({ Node: node, Service: service, Checks: [] }))
  return addressesOf(servers, 'wan')
}

/**
 * Whether a dialer leaves through mesh gateways. The acceptor chooses where that route leads, and can use it itself, so
 * it is a relay like those for calls.
 */
export const dialsThroughMeshGateways = (tx: ReadTx, peering: Peering): boolean =>
  relaysToPeer(peering) && configuredChoice(tx) === true

/** Warns of the settings that need a relay, if the peering has none. */
export function readIgnoredGatewayModes(tx: ReadTx, peering: Peering): readonly string[] {
  const source = configEntrySourceForReads(tx)
  const entries = GATEWAY_MODE_KINDS.flatMap((kind): readonly ConfigEntry[] => source.all(kind))
  const sidecars = tx.services.ofKind('connect-proxy').map(({ service }) => service)
  return findIgnoredGatewayModes(peering, entries, sidecars)
}

/** Returns the local mesh gateways through which a dialer leaves. */
export const peeringExitAddresses = (tx: ReadTx, peering: Peering): readonly string[] =>
  dialsThroughMeshGateways(tx, peering) ? addressesOf(listLocalMeshGateways(tx), 'lan') : []

/** Returns a dialer's addresses of the acceptor. Those that the token's issuer gave by hand replace all others. */
export const acceptorAddressesOf = ({ ManualServerAddresses, PeerServerAddresses }: Peering): readonly string[] =>
  (ManualServerAddresses?.length ? ManualServerAddresses : PeerServerAddresses) ?? []
