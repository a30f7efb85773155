/**
 * Brings the servers of our own datacenter into the WAN pool. Each announces its WAN port in its LAN tags, and any server that
 * misses it in the WAN pool joins it there: so one that only its siblings can reach is known everywhere.
 *
 * Where none is missing, member lists are exchanged with one sibling after the other: gossip that was lost on its way through the
 * gateways then reaches all servers of a datacenter soon after the first.
 *
 * Source: docs/protocol/gossip.md §15 (`wan_join_port`).
 */
import { type Clock, formatHostPort, type Logger, messageOf, type Timer } from '#base'
import type { GossipPool, Member } from '#gossip'
import { asServer, concernsServers } from './servers.ts'

/** Wait after a change, so that servers that start together are one look. */
const SETTLE_MS = 200
/** Between two looks while nothing changes. */
const INTERVAL_MS = 10_000
/** Wait after a join that failed. */
const RETRY_MS = 3_000
/** Servers that are joined in one look. */
const MAX_AT_A_TIME = 8

export interface WanFloodDependencies {
  readonly lan: Pick<GossipPool, 'members' | 'on' | 'localName'>
  readonly wan: Pick<GossipPool, 'members' | 'join'>
  readonly clock: Clock
  readonly log: Logger
}

/** The other servers of our datacenter: their names in the WAN pool, and the addresses to join them by. */
function siblings(datacenter: string, self: string, lan: readonly Member[]): { name: string; address: string }[] {
  return lan.flatMap((member) => {
    const port = Number(member.tags.wan_join_port)
    if (member.status !== 'alive' || member.name === self || !asServer(member)) return []
    if (!Number.isInteger(port) || port <= 0 || port > 65_535) return []
    const name = `${member.name}.${datacenter}`
    return [{ name, address: `${name}/${formatHostPort(member.address, port)}` }]
  })
}

/** The servers of our datacenter that the WAN pool lacks, as addresses to join. */
export function missingInWan(
  datacenter: string,
  self: string,
  lan: readonly Member[],
  wan: readonly Pick<Member, 'name' | 'status'>[],
): readonly string[] {
  const there = new Set(wan.filter(({ status }) => status === 'alive').map(({ name }) => name.toLowerCase()))
  return siblings(datacenter, self, lan).flatMap(({ name, address }) =>
    there.has(name.toLowerCase()) ? [] : [address],
  )
}

/** Keeps the servers of our own datacenter in the WAN pool. */
export class WanFlood {
  readonly #datacenter: string
  readonly #dependencies: WanFloodDependencies
  #timer: Timer | undefined
  #cancel: () => void = () => {}
  #stopped = false
  #looks = 0

  constructor(datacenter: string, dependencies: WanFloodDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  start(): void {
    this.#cancel = this.#dependencies.lan.on((event) => {
      const isNews = event.type === 'member-join' || event.type === 'member-update'
      if (isNews && concernsServers(event)) this.#schedule(SETTLE_MS)
    })
    this.#schedule(SETTLE_MS)
  }

  stop(): void {
    this.#stopped = true
    this.#cancel()
    this.#timer?.cancel()
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    if (!this.#stopped) this.#timer = this.#dependencies.clock.after(delayMs, () => void this.#look())
  }

  async #look(): Promise<void> {
    const { lan, wan, log } = this.#dependencies
    const missing = missingInWan(this.#datacenter, lan.localName, lan.members(), wan.members()).slice(0, MAX_AT_A_TIME)
    let failed = false
    for (const address of missing) {
      if (this.#stopped) return
      try {
        const { joined, errors } = await wan.join([address], { ignoreOld: true })
        if (joined > 0) log.info('brought a server of our datacenter into the WAN pool', { server: address })
        else throw new Error(errors.join('; '))
      } catch (error) {
        failed = true
        log.debug('a server of our datacenter could not be brought into the WAN pool', {
          server: address,
          error: messageOf(error),
        })
      }
    }
    if (missing.length === 0) await this.#compare()
    this.#schedule(failed ? RETRY_MS : INTERVAL_MS)
  }

  /** Joining a member again exchanges the member lists. */
  async #compare(): Promise<void> {
    const { lan, wan, log } = this.#dependencies
    const all = siblings(this.#datacenter, lan.localName, lan.members())
    const sibling = all[this.#looks++ % Math.max(1, all.length)]
    if (sibling === undefined) return
    try {
      const { joined, errors } = await wan.join([sibling.address], { ignoreOld: true })
      if (joined === 0) throw new Error(errors.join('; '))
    } catch (error) {
      log.debug('the WAN pool was not compared with that of a server of our datacenter', {
        server: sibling.address,
        error: messageOf(error),
      })
    }
  }
}
