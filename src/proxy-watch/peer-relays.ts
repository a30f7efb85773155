/**
 * Watches the routes on which a mesh gateway passes calls in the mode `local` on to the gateways of peers.
 *
 * Any client of the gateway can use such a route, and the peer chooses where it leads. So the routes exist only for
 * peerings that ask for them, and never lead to an address that is known to be this datacenter's.
 */
import { BlockList, isIP } from 'node:net'
import { canonicalHost, isLoopback, ObjectIdentityMemo, withoutIPv4Mapping } from '#base'
import type { ImportedService, Peering } from '#codec'
import { callableImportOf, type MeshGatewayServiceTarget, relaysToPeer } from '#mesh'
import type { ReadTx } from '#state'
import type { WatchFactory } from './watch-factory.ts'
import { DistinctStateWatch, reuseIfEqual, type StateWatch, type WatchHandle } from './watches.ts'

const UNROUTABLE = new BlockList()
for (const prefix of ['0.0.0.0', '127.0.0.0']) UNROUTABLE.addSubnet(prefix, 8)
UNROUTABLE.addSubnet('169.254.0.0', 16)
UNROUTABLE.addSubnet('224.0.0.0', 3)
UNROUTABLE.addSubnet('::', 96, 'ipv6')
UNROUTABLE.addSubnet('fe80::', 10, 'ipv6')

/** Names that a resolver completes, reads as a number, or finds on this host or in this cluster. */
const LOCAL_NAME = /^[^.]*\.?$|\.(?:\d+|0x[0-9a-f]*|localhost|local|svc|consul)\.?$/i

const normalized = (host: string) => withoutIPv4Mapping(canonicalHost(host))

/** Whether a host that a peer announces lies outside this datacenter, as far as that is known. */
export function mayRelayTo(host: string, own: ReadonlySet<string>, isOnLoopback: boolean): boolean {
  if (isLoopback(host)) return isOnLoopback
  if (own.has(normalized(host))) return false
  return isIP(host) === 0 ? !LOCAL_NAME.test(host) : !UNROUTABLE.check(host, isIP(host) === 6 ? 'ipv6' : 'ipv4')
}

/** Returns the addresses of the datacenter's nodes, for mayRelayTo(). */
export const readNodeAddresses = (tx: ReadTx): ReadonlySet<string> =>
  new Set(tx.nodes.all().map(({ Address }) => normalized(Address)))

/** Undefined if the datacenter needs no routes. */
const readOwnAddresses = (tx: ReadTx): ReadonlySet<string> | undefined =>
  tx.peerings.all().some(relaysToPeer) ? readNodeAddresses(tx) : undefined

const NO_ROUTES: readonly MeshGatewayServiceTarget[] = []

/** The watches for one mesh gateway. */
export class PeerRelaysWatch implements WatchHandle {
  readonly #own: DistinctStateWatch<ReadonlySet<string> | undefined>
  readonly #routes: StateWatch<readonly MeshGatewayServiceTarget[]>
  readonly #built = new ObjectIdentityMemo<readonly MeshGatewayServiceTarget[]>()
  /** By SNI. An equal route stays the same object, so that it is not rendered again. */
  #last = new Map<string, MeshGatewayServiceTarget>()

  constructor(factory: WatchFactory) {
    this.#own = new DistinctStateWatch(factory.dependencies.state, readOwnAddresses, () => factory.notify())
    this.#routes = factory.stateWatch()
  }

  /**
   * Returns one route for each announced SNI. Each ends in its peer's trust domain, so it is no other route's.
   *
   * @param address - the gateway's own
   */
  get(address: string): readonly MeshGatewayServiceTarget[] {
    const own = this.#own.get()
    return this.#routes.get([own, address], (tx) => {
      if (!own) return NO_ROUTES
      const routeOf = (peering: Peering, service: ImportedService) => {
        const { sni, gateways = [] } = callableImportOf(peering, service) ?? {}
        const Endpoints = gateways.filter(({ Address }) => mayRelayTo(Address, own, isLoopback(address)))
        const SNI = sni?.toLowerCase()
        return SNI ? [reuseIfEqual(this.#last.get(SNI), { SNI, InstanceSNI: '', Endpoints, SlowStart: null })] : []
      }
      const routes = tx.peerings
        .all()
        .filter(relaysToPeer)
        .flatMap((peering) =>
          tx.importedServices
            .ofPeer(peering.Name)
            .flatMap((service) => this.#built.get([own, peering, service], () => routeOf(peering, service))),
        )
      this.#last = new Map(routes.map((route) => [route.SNI, route]))
      return [...this.#last.values()]
    })
  }

  end(): void {
    this.#own.end()
    this.#routes.end()
  }
}
