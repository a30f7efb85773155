/**
 * Which mesh gateways to dial for a datacenter, in the order to try.
 *
 * Connections normally leave through a gateway of our own, which knows those of the other side. A secondary that has lost its
 * primary, or knows no gateway of its own yet, dials the primary's: from the replicated federation state, pushed by the primary,
 * or configured.
 *
 * Source: docs/protocol/federation.md §3. Beyond it, candidates are a list, so that a dead gateway costs one refused connection
 * and not a failed call; and the primary may push its gateways (primary-gateways.ts).
 */
import { formatHostPort, type Random, shuffled } from '#base'
import type { CheckServiceNode, FederationState } from '#codec'
import { byOutcome, type RouteOutcome } from './gateway-order.ts'

export interface Gateway {
  readonly host: string
  readonly port: number
  readonly source: 'federation-state' | 'pushed' | 'configured' | 'local'
}

export interface LocatorOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** `primary_gateways` of the configuration, "host:port" parsed. */
  readonly configured: readonly { readonly host: string; readonly port: number }[]
}

/** Most pushed gateways that are kept; further ones are ignored. */
export const MAX_PUSHED = 64

/** Replication failures in a row after which the leader dials the primary's gateways itself. */
export const FAILURES_BEFORE_DIRECT = 3

function taggedAddress(entry: CheckServiceNode, tag: 'lan' | 'wan'): { host: string; port: number } | undefined {
  const service = entry.Service
  if (!service) return undefined
  const tagged = service.TaggedAddresses?.[tag]
  if (tagged && tagged.Address !== '') return { host: tagged.Address, port: tagged.Port }
  const host = service.Address !== '' ? service.Address : (entry.Node?.Address ?? '')
  return host === '' ? undefined : { host, port: service.Port }
}

/** Gateways that may carry federation: marked for it, and without a critical check. */
function usable(entry: CheckServiceNode): boolean {
  const marked = entry.Service?.Meta?.['consul-wan-federation'] === '1'
  return marked && !(entry.Checks ?? []).some((check) => check.Status === 'critical')
}

/** Addresses of the usable ones among `gateways`: `lan` as their own datacenter reaches them, `wan` as others do. */
export function gatewayAddresses(
  gateways: readonly CheckServiceNode[] | null | undefined,
  tag: 'lan' | 'wan',
  source: Gateway['source'],
): readonly Gateway[] {
  return (gateways ?? []).filter(usable).flatMap((entry) => {
    const at = taggedAddress(entry, tag)
    return at ? [{ ...at, source }] : []
  })
}

/** Keeps the first of each address. */
function distinct(gateways: readonly Gateway[]): readonly Gateway[] {
  const seen = new Set<string>()
  return gateways.filter(({ host, port }) => {
    const key = formatHostPort(host, port)
    if (seen.has(key)) return false
    seen.add(key)
    return true
  })
}

/** Knows the mesh gateways of all datacenters, and which of them to try for a server. */
export class GatewayLocator {
  readonly #options: LocatorOptions
  #states: ReadonlyMap<string, FederationState> = new Map()
  #own: readonly CheckServiceNode[] = []
  #pushed: readonly Gateway[] = []
  #configured: LocatorOptions['configured']
  /** Failures of replication since it last worked, or since the start. */
  #failures = 0

  constructor(options: LocatorOptions) {
    this.#options = options
    this.#configured = options.configured
  }

  /** For a configuration that was reloaded. */
  setConfigured(gateways: LocatorOptions['configured']): void {
    this.#configured = gateways
  }

  setStates(states: readonly FederationState[]): void {
    this.#states = new Map(states.map((state) => [state.Datacenter, state]))
  }

  /** The mesh gateways in this datacenter's catalog. */
  setOwn(gateways: readonly CheckServiceNode[]): void {
    this.#own = gateways
  }

  /** Gateways that the primary told us of directly. */
  setPushed(gateways: readonly CheckServiceNode[]): void {
    this.#pushed = distinct(gatewayAddresses(gateways, 'wan', 'pushed')).slice(0, MAX_PUSHED)
  }

  replicationSucceeded(): void {
    this.#failures = 0
  }

  replicationFailed(): void {
    this.#failures++
  }

  get dialsThroughLocal(): boolean {
    return this.#failures < FAILURES_BEFORE_DIRECT
  }

  /** Our own gateways, as this datacenter reaches them. */
  local(): readonly Gateway[] {
    return gatewayAddresses(this.#own, 'lan', 'local')
  }

  /** The gateways of another datacenter, as the outside reaches them, in no order. */
  of(datacenter: string): readonly Gateway[] {
    const known = gatewayAddresses(this.#states.get(datacenter)?.MeshGateways, 'wan', 'federation-state')
    if (datacenter !== this.#options.primaryDatacenter) return known
    const configured = this.#configured.map((at): Gateway => ({ ...at, source: 'configured' }))
    return distinct([...this.#pushed, ...known, ...configured])
  }

  /**
   * Where to dial for a server of `datacenter`, in the order to try; empty when no gateway is known.
   *
   * @param outcomeOf - what became of the last dial there through the gateway at an address
   */
  candidates(
    datacenter: string,
    random: Random,
    outcomeOf: (address: string) => RouteOutcome | undefined = () => undefined,
  ): readonly Gateway[] {
    const local = byOutcome(shuffled(this.local(), random), outcomeOf)
    const { datacenter: own, primaryDatacenter } = this.#options
    if (own === primaryDatacenter || datacenter !== primaryDatacenter) return local
    const primary = byOutcome(shuffled(this.of(datacenter), random), outcomeOf)
    const refuses = ({ host, port }: Gateway) => outcomeOf(formatHostPort(host, port))?.answered === false
    const all = distinct(this.dialsThroughLocal ? [...local, ...primary] : [...primary, ...local])
    return [...all.filter((gateway) => !refuses(gateway)), ...byOutcome(all.filter(refuses), outcomeOf)]
  }
}
