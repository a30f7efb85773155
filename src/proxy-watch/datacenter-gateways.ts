/**
 * Reads and watches the mesh gateways of a datacenter.
 */

import { isIP } from 'node:net'
import { isDeepStrictEqual } from 'node:util'
import { hostAddresses, withoutMissingFamily } from '#base'
import type { CheckServiceNode } from '#codec'
import { listLocalMeshGateways } from '#endpoints'
import {
  advertisedAddress,
  furtherGatewayAddresses,
  gatewaysToDial,
  isHealthyGateway,
  routeWithTunnels,
  TunnelTopology,
  tunnelRoleOf,
} from '#mesh'
import type { ReadTx, State } from '#state'
import { readIssuerPolicy } from './issuer-policy.ts'
import { StateWatch, type WatchHandle } from './watches.ts'

/** With more, a sidecar could spend all its connect attempts on an unreachable datacenter instead of failing over. */
const MAX_SIDECAR_ADDRESSES_PER_GATEWAY = 2

/** Returns the names of this datacenter and of all others that have a federation state and are not revoked. */
export function readMembers(state: State, tx: ReadTx, here: string): readonly string[] {
  const revoked = readIssuerPolicy(state, tx, here)?.RevokedDatacenters ?? []
  const names = tx.federationStates.all().map(({ Datacenter }) => Datacenter)
  return [here, ...names.filter((name) => name !== here && !revoked.includes(name.toLowerCase()))]
}

/** Returns the former primaries that were replaced as lost, and have not returned. */
export const readLostPrimaries = (tx: ReadTx): readonly string[] =>
  (tx.federationTrust()?.Members ?? []).flatMap(({ Datacenter, Lost }) => (Lost ? Datacenter : []))

/**
 * Returns a view of all gateways that is valid during `tx`.
 *
 * Local gateways come from the catalog. A secondary gets its own federation state back from the primary, so that state
 * lists stopped gateways for as long as the primary is slow or unreachable.
 */
export const readTunnelTopology = (
  state: State,
  tx: ReadTx,
  here: string,
  addressesPerGateway = MAX_SIDECAR_ADDRESSES_PER_GATEWAY,
): TunnelTopology =>
  new TunnelTopology({
    primary: tx.federationTrust()?.Primary ?? '',
    lost: readLostPrimaries(tx),
    datacenters: () => readMembers(state, tx, here),
    gateways: (datacenter) =>
      datacenter === here
        ? listLocalMeshGateways(tx)
        : (tx.federationStates.get(datacenter)?.MeshGateways ?? []).flatMap((gateway) =>
            // The search for hubs passes every member, and most have no WAN address.
            tunnelRoleOf(gateway.Service) === 'outbound'
              ? gateway
              : onePerWanAddress([gateway]).slice(0, addressesPerGateway),
          ),
  })

/**
 * Returns the gateways that a sidecar in the mode `remote` dials, at their WAN addresses. Those of this datacenter or
 * of a hub stand in for the destination's, so that a tunnel changes only a sidecar's endpoints.
 */
function remoteModeGateways(here: string, to: string, topology: TunnelTopology): readonly CheckServiceNode[] {
  const [next] = routeWithTunnels(here, to, 'remote', topology).hops
  const destination = topology.gateways(to)
  if (!next || destination.length === 0) return []
  const gateways = gatewaysToDial(next, topology)
  if (next.datacenter === to) return gateways
  // Sidecars must still fail over when the destination has no healthy gateway.
  const failing = destination.some(isHealthyGateway) ? [] : (destination[0]?.Checks ?? [])
  return gateways.map(({ Node, Service, Checks }) => ({
    Node,
    Service:
      Service && next.side === 'lan'
        ? { ...Service, TaggedAddresses: { wan: advertisedAddress(Service, 'lan', Node?.Address ?? '') } }
        : Service,
    Checks: [...(Checks ?? []), ...failing],
  }))
}

/**
 * Repeats each gateway for each of its WAN addresses in one IP family: that of its first address, unless this server
 * lacks it. Proxies are assumed to have the families of their servers.
 */
export function onePerWanAddress(
  gateways: readonly CheckServiceNode[],
  ownAddresses = hostAddresses,
): readonly CheckServiceNode[] {
  return gateways.flatMap((gateway) => {
    const { Service } = gateway
    const first = Service?.TaggedAddresses?.['wan']
    if (!first) return gateway
    const all = [first, ...furtherGatewayAddresses(Service, 'wan')]
    if (all.length === 1) return gateway
    const usable = withoutMissingFamily(all, ({ Address }) => Address, ownAddresses)
    const family = usable.map(({ Address }) => isIP(Address)).find(Boolean)
    return usable
      .filter(({ Address }) => [0, family].includes(isIP(Address)))
      .map((wan) => ({ ...gateway, Service: { ...Service, TaggedAddresses: { ...Service.TaggedAddresses, wan } } }))
  })
}

/** The gateways to dial for one datacenter, shared by all proxies. */
export class DatacenterGatewaysWatch implements WatchHandle {
  /** Keeps its identity while the gateways are unchanged, because clusters are memoized by it. */
  gateways: readonly CheckServiceNode[]
  readonly #watch: StateWatch<readonly CheckServiceNode[]>

  constructor(state: State, datacenter: string, here: string, onChange: () => void) {
    const read = () =>
      this.#watch.get([], (tx) =>
        datacenter === here
          ? listLocalMeshGateways(tx)
          : remoteModeGateways(here, datacenter, readTunnelTopology(state, tx, here)),
      )
    this.#watch = new StateWatch(state, () => {
      const gateways = read()
      if (isDeepStrictEqual(gateways, this.gateways)) return
      this.gateways = gateways
      onChange()
    })
    this.gateways = read()
  }

  end(): void {
    this.#watch.end()
  }
}
