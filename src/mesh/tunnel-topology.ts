/**
 * Which datacenters are outbound-only and which are hubs, according to their mesh gateways. Pure.
 */
import type { CheckServiceNode } from '#codec'
import { MAX_HUBS, tunnelRoleOf } from './tunnels.ts'

/** Whether a gateway has no critical check. */
export const isHealthyGateway = ({ Checks }: CheckServiceNode): boolean =>
  !Checks?.some(({ Status }) => Status === 'critical')

const isOutbound = ({ Service }: CheckServiceNode) => tunnelRoleOf(Service) === 'outbound'

interface Sources {
  readonly primary: string
  /** The current members. Called only for a route with a tunnel, so that other routes do not watch every datacenter. */
  readonly datacenters: () => readonly string[]
  readonly gateways: (datacenter: string) => readonly CheckServiceNode[]
  /** Former primaries that were replaced as lost. Nobody updates their gateways' health. */
  readonly lost?: readonly string[] | undefined
}

/** The mesh gateways of a federation at one moment. */
export class TunnelTopology {
  readonly #primary: string
  readonly #lost: readonly string[]
  readonly datacenters: Sources['datacenters']
  readonly gateways: Sources['gateways']
  #hubs: readonly string[] | undefined

  constructor({ primary, datacenters, gateways, lost = [] }: Sources) {
    this.#lost = lost
    this.#primary = primary
    this.datacenters = datacenters
    this.gateways = gateways
  }

  /** The primary is first, so that a secondary cannot attract others' traffic by declaring itself a hub. */
  get hubs(): readonly string[] {
    if (this.#hubs) return this.#hubs
    const all = this.datacenters().filter((name) => this.accepting(name).length > 0 && !this.isOutboundOnly(name))
    const present = all.filter((name) => !this.#lost.includes(name))
    // A lost primary is better than no hub, because its gateways may have outlived its servers.
    this.#hubs = (present.length > 0 ? present : all)
      .sort()
      .sort((a, b) => Number(b === this.#primary) - Number(a === this.#primary))
      .slice(0, MAX_HUBS)
    return this.#hubs
  }

  /**
   * A datacenter that is being converted has both kinds of gateways. The outbound ones count unless only the others
   * are healthy, because its load balancer may be gone already, or not be ready yet.
   */
  isOutboundOnly(datacenter: string): boolean {
    const all = this.gateways(datacenter)
    const healthy = all.filter(isHealthyGateway)
    return datacenter !== this.#primary && (healthy.length > 0 ? healthy : all).some(isOutbound)
  }

  /** Returns the hub that relays a datacenter's connections: itself if it is one, or else the first healthy one. */
  hubFor(from: string): string | undefined {
    const hubs = this.hubs.includes(from) ? [from, ...this.hubs] : this.hubs
    return hubs.find((name) => this.accepting(name).some(isHealthyGateway)) ?? hubs[0]
  }

  /** Returns the gateways that accept tunnels. */
  accepting(datacenter: string): readonly CheckServiceNode[] {
    return this.gateways(datacenter).filter(({ Service }) => tunnelRoleOf(Service) === 'accept')
  }

  /** Returns the gateways that another datacenter may dial. */
  dialable(datacenter: string): readonly CheckServiceNode[] {
    return this.gateways(datacenter).filter((each) => !isOutbound(each))
  }
}
