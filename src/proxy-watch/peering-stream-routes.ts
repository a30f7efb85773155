/**
 * A mesh gateway's routes for peering streams: inwards to this datacenter's servers, and outwards to acceptors.
 */
import { parseHostPort } from '#base'
import type { CheckServiceNode } from '#codec'
import { acceptorAddressesOf, dialsThroughMeshGateways, peersThroughMeshGateways } from '#endpoints'
import { instancesToEndpoints, type MeshGatewayServiceTarget, peeringServerSni } from '#mesh'
import type { ReadTx } from '#state'

interface PeeringStreamRoutes {
  readonly accepts: boolean
  readonly dialed: readonly MeshGatewayServiceTarget[]
}

export function readPeeringStreamRoutes(tx: ReadTx): PeeringStreamRoutes {
  const live = tx.peerings.all().filter(({ IsTerminated }) => !IsTerminated)
  const peerings = live.length > 0 && peersThroughMeshGateways(tx) ? live : []
  const dialed = peerings
    .filter((peering) => peering.PeerID !== '' && dialsThroughMeshGateways(tx, peering))
    .map((peering) => ({
      SNI: peering.PeerServerName,
      Endpoints: acceptorAddressesOf(peering)
        .flatMap((address) => parseHostPort(address) ?? [])
        .map(({ host, port }) => ({ Address: host, Port: port, Healthy: true, Weight: 1 })),
      SlowStart: null,
    }))
  return { accepts: peerings.some(({ PeerID }) => PeerID === ''), dialed }
}

/** A server gives a connection with the peering SNI to the two peering methods, so the route reaches no RPC. */
export function peeringStreamTargets(
  { accepts, dialed }: PeeringStreamRoutes,
  here: { readonly trustDomain: string; readonly datacenter: string; readonly servers: readonly CheckServiceNode[] },
): readonly MeshGatewayServiceTarget[] {
  if (!accepts) return dialed
  const SNI = peeringServerSni(here.trustDomain, here.datacenter)
  return [{ SNI, Endpoints: instancesToEndpoints(here.servers, 'plain', false), SlowStart: null }, ...dialed]
}
