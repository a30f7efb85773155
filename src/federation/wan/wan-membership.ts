/**
 * Keeps this server in the WAN gossip pool: joins the local servers, the primary, the other secondaries and the
 * configured addresses, and joins again after an outage.
 */

import { formatHostPort, shuffled } from '#base'
import type { FederationState } from '#codec'
import type { Gossip, GossipPool } from '#gossip'
import { type FederationDependencies, type FederationOptions, isPrimary } from '../dependencies.ts'
import { joinConfiguredAddresses } from './configured-join.ts'
import type { WanRouter } from './router.ts'
import { WanFloodJoiner } from './wan-flood.ts'
import { anyServerOf, WanJoiner } from './wan-join.ts'
import { WanRejoiner } from './wan-rejoin.ts'

/** Maximum number of the primary's known servers that one rejoin contacts. */
const MAX_REJOIN_SERVERS = 3

interface WanMembershipDependencies extends FederationDependencies {
  readonly router: WanRouter
}

export class WanMembership {
  readonly #options: FederationOptions
  readonly #dependencies: WanMembershipDependencies
  #primaryJoiner: WanJoiner | undefined
  #secondariesJoiner: WanRejoiner | undefined

  constructor(options: FederationOptions, dependencies: WanMembershipDependencies) {
    this.#options = options
    this.#dependencies = dependencies
  }

  /** Joins the servers of the LAN pool. @returns a function that stops it */
  joinLocalServers(wan: GossipPool): () => void {
    const { lan, clock, log } = this.#dependencies
    const flood = new WanFloodJoiner(this.#options.datacenter, { lan, wan, clock, log: log.named('wan') })
    flood.start()
    return () => flood.stop()
  }

  /** Joins the datacenters from setSecondaries() through their gateways. @returns a function that stops it */
  joinSecondaries(wan: GossipPool): () => void {
    const { clock, random, log, metrics } = this.#dependencies
    const rejoin = new WanRejoiner({ wan, clock, random, metrics, log: log.named('wan') })
    this.#secondariesJoiner = rejoin
    return () => rejoin.stop()
  }

  setSecondaries(states: readonly FederationState[]): void {
    this.#secondariesJoiner?.setDatacenters(states.flatMap((entry) => (this.#isOther(entry) ? [entry.Datacenter] : [])))
  }

  wakeSecondaryJoins(): void {
    this.#secondariesJoiner?.wake()
  }

  /** Joins the configured addresses. @returns a function that stops it */
  joinConfigured(wan: GossipPool): () => void {
    const { join } = this.#options
    const log = this.#dependencies.log.named('wan')
    const joined = () => this.#isJoined()
    return join ? joinConfiguredAddresses(join, { ...this.#dependencies, wan, joined, log }) : () => {}
  }

  /** Joins the current primary, and stops joining a previous one. */
  joinPrimary(wan: GossipPool): void {
    const { clock, random, log, metrics } = this.#dependencies
    const { primaryDatacenter } = this.#options
    this.#primaryJoiner?.stop()
    this.#primaryJoiner = undefined
    if (isPrimary(this.#options)) return
    const wanJoin = new WanJoiner(primaryDatacenter, {
      wan,
      clock,
      random,
      metrics,
      log: log.named('wan'),
      joined: () => this.#isJoined(),
      addresses: this.#dependencies.link.direct && (() => this.#primaryJoinAddresses(wan)),
    })
    this.#primaryJoiner = wanJoin
    wanJoin.start()
  }

  rejoinPrimary(): void {
    this.#primaryJoiner?.rejoin()
  }

  wakePrimaryJoin(): void {
    this.#primaryJoiner?.wake()
  }

  stopPrimaryJoin(): void {
    this.#primaryJoiner?.stop()
  }

  restrict(restrictions: Parameters<Gossip['restrictWan']>[0]): void {
    const { direct } = this.#dependencies.link
    this.#dependencies.restrictWan(restrictions)
    if (!direct || direct.requiresTls === Boolean(restrictions.requiresTls)) return
    direct.requiresTls = !direct.requiresTls
    // The primary has switched first, and has ignored this server's gossip since.
    this.rejoinPrimary()
  }

  /** Whether a server of the primary is alive in the WAN pool or, in a primary, a server of any other datacenter. */
  #isJoined(): boolean {
    const { datacenter, primaryDatacenter } = this.#options
    const servers = this.#dependencies.router.servers(isPrimary(this.#options) ? undefined : primaryDatacenter)
    return servers.some((server) => server.status === 'alive' && server.datacenter !== datacenter)
  }

  /** Returns where a secondary without gateways can rejoin its primary. */
  #primaryJoinAddresses(wan: GossipPool): readonly string[] {
    const { link, random } = this.#dependencies
    const { primaryDatacenter } = this.#options
    if (link.direct?.requiresTls) return [anyServerOf(primaryDatacenter)]
    const known = wan.members().filter(({ tags, status }) => tags.dc === primaryDatacenter && status !== 'left')
    return shuffled(known, random)
      .slice(0, MAX_REJOIN_SERVERS)
      .map(({ name, address, port }) => `${name}/${formatHostPort(address, port)}`)
  }

  /**
   * Whether a federation state belongs to another secondary that has mesh gateways. The primary is excluded, because it
   * is joined to the WAN pool separately.
   */
  #isOther({ Datacenter, MeshGateways }: FederationState): boolean {
    const { datacenter, primaryDatacenter } = this.#options
    return Datacenter !== datacenter && Datacenter !== primaryDatacenter && (MeshGateways?.length ?? 0) > 0
  }
}
