/**
 * Selects the mesh gateways to dial for a datacenter, in order of preference.
 *
 * Connections normally leave through a local gateway, which knows the remote gateways. A secondary that has lost its
 * primary, or has no local gateway yet, dials the primary's gateways directly. Their addresses come from the replicated
 * federation state, a push from the primary, or the configuration.
 *
 * Source: docs/protocol/federation.md §3. Hanse extends this in two ways. The result is a list of gateways, so that a
 * dead gateway costs one refused connection instead of a failed call. And the primary can push its gateways
 * (primary-gateways.ts).
 */
import { formatHostPort, type Random, shuffled, withoutMissingFamily } from '#base'
import type { CheckServiceNode, FederationState } from '#codec'
import { advertisedAddress, carriesServers, datacenterRoute, furtherGatewayAddresses, tunnelRoleOf } from '#mesh'
import { type GatewayDialResult, sortByLastDialResult } from './gateway-order.ts'

export interface MeshGatewayAddress {
  readonly host: string
  readonly port: number
  readonly source: 'federation-state' | 'pushed' | 'configured' | 'local'
}

export interface GatewayLocatorOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** The parsed `primary_gateways` setting. */
  readonly configured: readonly { readonly host: string; readonly port: number }[]
}

/** Maximum number of gateway addresses accepted in one push from the primary; the rest are ignored. */
export const MAX_GATEWAY_ADDRESSES_PER_PUSH = 64

/** Consecutive replication failures after which the leader dials the primary's gateways directly. */
export const FAILURES_BEFORE_DIRECT_DIAL = 3

/** The addresses of the gateways that carry server traffic and have no critical check. Outbound ones have no WAN address. */
export function usableGatewayAddresses(
  gateways: readonly CheckServiceNode[] | null | undefined,
  tag: 'lan' | 'wan',
  source: MeshGatewayAddress['source'],
): readonly MeshGatewayAddress[] {
  return gatewayAddresses(
    gateways?.filter(({ Service }) => carriesServers(Service)),
    tag,
    source,
  )
}

function gatewayAddresses(
  gateways: readonly CheckServiceNode[] | null | undefined,
  tag: 'lan' | 'wan',
  source: MeshGatewayAddress['source'],
): readonly MeshGatewayAddress[] {
  return (gateways ?? []).flatMap(({ Node, Service, Checks }) => {
    if (!Service || Checks?.some(({ Status }) => Status === 'critical')) return []
    if (tag === 'wan' && tunnelRoleOf(Service) === 'outbound') return []
    const first = advertisedAddress(Service, tag, Node?.Address ?? '')
    const all = [first, ...(tag === 'wan' ? furtherGatewayAddresses(Service, tag) : [])]
    return all.flatMap(({ Address: host, Port: port }) => (host === '' ? [] : { host, port, source }))
  })
}

/** Deduplicates gateways by host:port, retaining the first occurrence. */
function distinct(gateways: readonly MeshGatewayAddress[]): readonly MeshGatewayAddress[] {
  const seen = new Set<string>()
  return gateways.filter(({ host, port }) => {
    const key = formatHostPort(host, port)
    if (seen.has(key)) return false
    seen.add(key)
    return true
  })
}

/** Tracks the mesh gateways of all datacenters, and picks the ones to dial. */
export class GatewayLocator {
  readonly #options: GatewayLocatorOptions
  #states: ReadonlyMap<string, FederationState> = new Map()
  /** Cached, because the status and the probes list the gateways of all datacenters every few seconds. */
  readonly #addresses = new WeakMap<FederationState, Record<'forServers' | 'forCalls', readonly MeshGatewayAddress[]>>()
  #own: readonly CheckServiceNode[] = []
  #pushed: readonly MeshGatewayAddress[] = []
  #configured: GatewayLocatorOptions['configured']
  /** Consecutive replication failures. */
  #failures = 0

  constructor(options: GatewayLocatorOptions) {
    this.#options = options
    this.#configured = options.configured
  }

  /** Replaces the configured `primary_gateways` after a configuration reload. */
  setConfigured(gateways: GatewayLocatorOptions['configured']): void {
    this.#configured = gateways
  }

  setStates(states: readonly FederationState[]): void {
    this.#states = new Map(states.map((state) => [state.Datacenter, state]))
  }

  /** Sets the mesh gateways from this datacenter's catalog. */
  setOwn(gateways: readonly CheckServiceNode[]): void {
    this.#own = gateways
  }

  /** Sets the gateways that the primary pushed. */
  setPushed(gateways: readonly CheckServiceNode[]): void {
    this.#pushed = distinct(usableGatewayAddresses(gateways, 'wan', 'pushed')).slice(0, MAX_GATEWAY_ADDRESSES_PER_PUSH)
  }

  replicationSucceeded(): void {
    this.#failures = 0
  }

  replicationFailed(): void {
    this.#failures++
  }

  get dialsThroughLocal(): boolean {
    return this.#failures < FAILURES_BEFORE_DIRECT_DIAL
  }

  /** The LAN addresses of the local gateways. */
  local(): readonly MeshGatewayAddress[] {
    return usableGatewayAddresses(this.#own, 'lan', 'local')
  }

  /** The addresses from `primary_gateways` and from the invitation. Empty for any datacenter but the primary. */
  configured(datacenter: string): GatewayLocatorOptions['configured'] {
    return datacenter === this.#options.primaryDatacenter ? this.#configured : []
  }

  /** The WAN addresses of another datacenter's gateways, unordered. */
  of(datacenter: string): readonly MeshGatewayAddress[] {
    const known = this.#addressesOf(datacenter)?.forServers ?? []
    const configured = this.#configured.map((at): MeshGatewayAddress => ({ ...at, source: 'configured' }))
    const isPrimary = datacenter === this.#options.primaryDatacenter
    return withoutMissingFamily(
      isPrimary ? distinct([...this.#pushed, ...known, ...configured]) : known,
      ({ host }) => host,
    )
  }

  /** The WAN addresses that proxies and gateways dial for another datacenter, also those that carry no server traffic. */
  published(datacenter: string): readonly MeshGatewayAddress[] {
    return withoutMissingFamily(this.#addressesOf(datacenter)?.forCalls ?? [], ({ host }) => host)
  }

  /** All WAN addresses of another datacenter's gateways, each once. */
  all(datacenter: string): readonly MeshGatewayAddress[] {
    return distinct([...this.of(datacenter), ...this.published(datacenter)])
  }

  #addressesOf(datacenter: string) {
    const state = this.#states.get(datacenter)
    if (!state) return undefined
    const addresses = this.#addresses.get(state) ?? {
      forServers: usableGatewayAddresses(state.MeshGateways, 'wan', 'federation-state'),
      forCalls: distinct(gatewayAddresses(state.MeshGateways, 'wan', 'federation-state')),
    }
    this.#addresses.set(state, addresses)
    return addresses
  }

  /**
   * The gateways to dial for a server in `datacenter`, in order of preference; empty if none is known.
   *
   * @param outcomeOf - the result of the last dial to that datacenter through a gateway address
   */
  candidates(
    datacenter: string,
    random: Random,
    outcomeOf: (address: string) => GatewayDialResult | undefined = () => undefined,
  ): readonly MeshGatewayAddress[] {
    const { datacenter: own, primaryDatacenter } = this.#options
    const firstHop = (mode: 'local' | 'remote') => {
      const [next] = datacenterRoute(own, datacenter, mode).hops
      const gateways = next?.side === 'wan' ? this.of(next.datacenter) : this.local()
      return sortByLastDialResult(shuffled(gateways, random), outcomeOf)
    }
    const local = firstHop('local')
    if (own === primaryDatacenter || datacenter !== primaryDatacenter) return local
    const primary = firstHop('remote')
    const hasFailed = ({ host, port }: MeshGatewayAddress) => outcomeOf(formatHostPort(host, port))?.answered === false
    const all = distinct(this.dialsThroughLocal ? [...local, ...primary] : [...primary, ...local])
    return [...all.filter((gateway) => !hasFailed(gateway)), ...sortByLastDialResult(all.filter(hasFailed), outcomeOf)]
  }
}
