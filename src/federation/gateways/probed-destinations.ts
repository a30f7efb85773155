/**
 * Lists what a server probes: its own mesh gateways, those of other datacenters, and the addresses of its peers.
 */
import { formatHostPort, type HostPort, parseHostPort } from '#base'
import type { Peering } from '#codec'
import { acceptorAddressesOf } from '#endpoints'
import { instancesToEndpoints, relaysToPeer } from '#mesh'
import { mayRelayTo, readNodeAddresses } from '#proxy-watch'
import type { ReadTx } from '#state'
import type { FederationDependencies, FederationOptions } from '../dependencies.ts'
import type { WanRouter } from '../wan/router.ts'
import { MAX_PROBED_ADDRESSES, type ProbedDestination } from './address-monitor.ts'
import { type ProbeResult, probeResultOf } from './address-probe.ts'
import { isConnectFailure } from './reachability.ts'

/** The key of a datacenter's mesh gateways. */
export const gatewaysKey = (datacenter: string): string => `gateways ${datacenter}`
/** The key of a datacenter's servers, in a federation without gateways. */
export const serversKey = (datacenter: string): string => `servers ${datacenter}`
/** The key of a peer. */
export const peerKey = ({ ID }: Peering): string => `peer ${ID}`

/** An address of a peer. Calls use a `gateway`, and only the stream uses a `server`. */
export interface PeerAddress extends HostPort {
  readonly source: 'gateway' | 'server'
}

/** Returns the healthy gateways of a peer's exports and, in a dialer, the addresses for the stream, by `host:port`. */
export function readPeerAddresses(tx: ReadTx, peering: Peering): ReadonlyMap<string, PeerAddress> {
  if (peering.IsTerminated) return new Map()
  const addresses = new Map<string, PeerAddress>()
  const add = ({ host, port }: HostPort, source: PeerAddress['source']) => {
    const key = formatHostPort(host, port)
    if (!addresses.has(key) && addresses.size < MAX_PROBED_ADDRESSES) addresses.set(key, { host, port, source })
  }
  for (const { Gateways } of tx.importedServices.ofPeer(peering.Name))
    for (const { Address, Port, Healthy } of instancesToEndpoints(Gateways ?? [], 'wan', false))
      if (Healthy) add({ host: Address, port: Port }, 'gateway')
  const isDialer = Boolean(tx.peerings.secretsOf(peering.ID)?.StreamSecret)
  for (const server of isDialer ? acceptorAddressesOf(peering).flatMap((text) => parseHostPort(text) ?? []) : [])
    add(server, 'server')
  return addresses
}

/**
 * Returns the peers to probe. A peer chooses its gateways' addresses, so one that is known to be in this datacenter stays
 * unknown. Imports are on loopback only if their peering is, and a dialer connects to the stream's addresses anyway.
 */
export function readProbedPeers(tx: ReadTx): readonly ProbedDestination[] {
  const peerings = tx.peerings.all()
  if (peerings.length === 0) return []
  const own = readNodeAddresses(tx)
  const mayProbe = ({ host, source }: PeerAddress) => source === 'server' || mayRelayTo(host, own, true)
  return peerings.map((peering) => ({
    key: peerKey(peering),
    addresses: [...readPeerAddresses(tx, peering).values()].filter(mayProbe),
    route: relaysToPeer(peering) ? 'doubtful' : 'likely',
  }))
}

type Sources = Pick<FederationDependencies, 'link' | 'state'> & { readonly router: WanRouter }

function datacenterDestinations(datacenter: string, { link, router }: Sources): readonly ProbedDestination[] {
  const { locator, dialer, reachability } = link
  const published = new Set(locator.published(datacenter).map(({ host, port }) => formatHostPort(host, port)))
  const addresses = locator.all(datacenter).map((gateway) => ({
    host: gateway.host,
    port: gateway.port,
    proxy: dialer.proxyFor(gateway),
    isSpare: !published.has(formatHostPort(gateway.host, gateway.port)),
  }))
  const connect = async (attempt: number, signal: AbortSignal): Promise<ProbeResult> => {
    const alive = router.servers(datacenter).filter(({ status }) => status === 'alive')
    const server = alive[attempt % alive.length]
    try {
      return server && (await dialer.handshake(server, attempt, signal)) ? 'succeeded' : 'untried'
    } catch (error) {
      // The probe of the local gateway reports that.
      return isConnectFailure(error) && !dialer.isDirect ? 'untried' : probeResultOf(error)
    }
  }
  // The pings of an unreachable datacenter open new connections themselves.
  const handshake = reachability.path(datacenter)?.reachable ? connect : undefined
  const key = gatewaysKey(datacenter)
  if (dialer.isDirect)
    return [
      { key, addresses, route: 'likely' },
      { key: serversKey(datacenter), addresses: [], route: 'certain', handshake },
    ]
  // An outbound-only datacenter has no address, and its tunnel agents probe with new connections.
  if (addresses.length === 0) return []
  return [{ key, addresses, route: 'doubtful', handshake, isOnPath: !dialer.isOutboundOnly }]
}

/** Returns a function that lists the current destinations. */
export function probedDestinations(options: FederationOptions, sources: Sources): () => readonly ProbedDestination[] {
  const { link, router, state } = sources
  // Cached, because a peer can export thousands of services.
  let peers: readonly ProbedDestination[] | undefined
  const currentPeers = () => {
    if (peers) return peers
    const { value, watch } = state.read(readProbedPeers)
    peers = value
    watch.onFire(() => {
      peers = undefined
    })
    return value
  }
  return () => {
    const datacenters = new Set(link.activation.isActive ? router.servers().map(({ datacenter }) => datacenter) : [])
    const others = [...datacenters].filter((name) => name !== options.datacenter && !link.gate.refuses(name))
    const local = link.direct ? [] : link.locator.local()
    return [
      { key: gatewaysKey(options.datacenter), addresses: local, route: 'certain' },
      ...others.flatMap((name) => datacenterDestinations(name, sources)),
      ...currentPeers(),
    ]
  }
}
