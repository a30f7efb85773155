/**
 * Flood-joins this datacenter's servers to the WAN pool. Each server advertises its WAN port in its LAN tags, and every
 * server joins any other local server that is missing from its WAN pool. So a server that is only reachable from within
 * its datacenter still becomes known everywhere.
 *
 * When no local server is missing, a push/pull sync runs with each local server in turn. If gossip messages were lost
 * in the gateways and only one local server received an update, the others then get the update soon afterwards.
 *
 * Source: docs/protocol/gossip.md §15 (`wan_join_port`).
 */
import { type Clock, errorMessageOf, formatHostPort, type Logger, type Timer } from '#base'
import type { GossipPool, Member } from '#gossip'
import { isServerMemberEvent, parseServerMember } from './servers.ts'

/** Debounce, so that servers that start together are handled in one pass. */
const DEBOUNCE_MS = 200
/** Interval between passes while nothing changes. */
const INTERVAL_MS = 10_000
/** Delay after a failed join. */
const RETRY_MS = 3_000
/** Maximum number of servers joined in one pass. */
const MAX_JOINS_PER_PASS = 8

export interface WanFloodDependencies {
  readonly lan: Pick<GossipPool, 'members' | 'on' | 'localName'>
  readonly wan: Pick<GossipPool, 'members' | 'join'>
  readonly clock: Clock
  readonly log: Logger
}

/** The other servers in this datacenter, with their WAN names and join addresses. */
function siblings(datacenter: string, self: string, lan: readonly Member[]): { name: string; address: string }[] {
  return lan.flatMap((member) => {
    const port = Number(member.tags.wan_join_port)
    if (member.status !== 'alive' || member.name === self || !parseServerMember(member)) return []
    if (!Number.isInteger(port) || port <= 0 || port > 65_535) return []
    const name = `${member.name}.${datacenter}`
    return [{ name, address: `${name}/${formatHostPort(member.address, port)}` }]
  })
}

/** Returns the join addresses of local servers that are missing from the WAN pool. */
export function serversMissingFromWan(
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

/** Ensures that all of this datacenter's servers are in the WAN pool. */
export class WanFloodJoiner {
  readonly #datacenter: string
  readonly #dependencies: WanFloodDependencies
  #timer: Timer | undefined
  #cancel: () => void = () => {}
  #stopped = false
  #passes = 0

  constructor(datacenter: string, dependencies: WanFloodDependencies) {
    this.#datacenter = datacenter
    this.#dependencies = dependencies
  }

  start(): void {
    this.#cancel = this.#dependencies.lan.on((event) => {
      const isNews = event.type === 'member-join' || event.type === 'member-update'
      if (isNews && isServerMemberEvent(event)) this.#schedule(DEBOUNCE_MS)
    })
    this.#schedule(DEBOUNCE_MS)
  }

  stop(): void {
    this.#stopped = true
    this.#cancel()
    this.#timer?.cancel()
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel()
    if (!this.#stopped) this.#timer = this.#dependencies.clock.after(delayMs, () => void this.#flood())
  }

  async #flood(): Promise<void> {
    const { lan, wan, log } = this.#dependencies
    const missing = serversMissingFromWan(this.#datacenter, lan.localName, lan.members(), wan.members()).slice(
      0,
      MAX_JOINS_PER_PASS,
    )
    let failed = false
    for (const address of missing) {
      if (this.#stopped) return
      try {
        const { joined, errors } = await wan.join([address], { ignoreOld: true })
        if (joined > 0) log.info('joined a local server to the WAN pool', { server: address })
        else throw new Error(errors.join('; '))
      } catch (error) {
        failed = true
        log.debug('failed to join a local server to the WAN pool', {
          server: address,
          error: errorMessageOf(error),
        })
      }
    }
    if (missing.length === 0) await this.#syncWithSibling()
    this.#schedule(failed ? RETRY_MS : INTERVAL_MS)
  }

  /**
   * Syncs member lists with another local server by joining it again. Joining an existing member triggers a gossip
   * push/pull.
   */
  async #syncWithSibling(): Promise<void> {
    const { lan, wan, log } = this.#dependencies
    const all = siblings(this.#datacenter, lan.localName, lan.members())
    const sibling = all[this.#passes++ % Math.max(1, all.length)]
    if (sibling === undefined) return
    try {
      const { joined, errors } = await wan.join([sibling.address], { ignoreOld: true })
      if (joined === 0) throw new Error(errors.join('; '))
    } catch (error) {
      log.debug('failed to sync the WAN member list with a local server', {
        server: sibling.address,
        error: errorMessageOf(error),
      })
    }
  }
}
