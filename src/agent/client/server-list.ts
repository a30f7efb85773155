/**
 * The servers that a client agent knows from LAN gossip, in the order in which it tries them.
 *
 * Every call goes to the first server, so that the agent needs one connection. A new server gets a random position
 * behind the first, and the list is shuffled every few minutes, which spreads the agents over the servers.
 *
 * Source: docs/protocol/gossip.md §15.
 */
import { type Clock, formatHostPort, type Logger, MINUTE_MS, type Random, shuffled, type Timer } from '#base'
import { isServerMemberEvent, parseServerMember } from '#federation'
import type { GossipPool } from '#gossip'
import { agentError } from '../agent-errors.ts'

const MIN_REBALANCE_INTERVAL_MS = 2 * MINUTE_MS
const REBALANCE_JITTER_MS = MINUTE_MS
/** In a large pool, the interval grows so that each server gets about this many new connections per second. */
const REBALANCES_PER_SERVER_SECOND = 64

export interface KnownServer {
  readonly node: string
  /** The RPC address, as "ip:port". */
  readonly address: string
  readonly host: string
  readonly port: number
  readonly offersTls: boolean
  readonly isHanse: boolean
}

export interface ServerListDependencies {
  readonly lan: Pick<GossipPool, 'members' | 'on'>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** The servers that joined and those that failed or left. */
export type ServerListListener = (change: {
  readonly added: readonly KnownServer[]
  readonly removed: readonly KnownServer[]
}) => void

const isSameServer = (a: KnownServer, b: KnownServer) => a.node === b.node && a.address === b.address

export class ServerList {
  readonly #dependencies: ServerListDependencies
  readonly #listeners = new Set<ServerListListener>()
  readonly #unsubscribe: () => void
  /** The addresses of the servers that have reported the loss of their store since the last shuffle. */
  readonly #outdated = new Set<string>()
  #servers: readonly KnownServer[] = []
  #rebalance: Timer

  constructor(dependencies: ServerListDependencies) {
    this.#dependencies = dependencies
    this.#unsubscribe = dependencies.lan.on((event) => {
      if (isServerMemberEvent(event)) this.#refresh()
    })
    this.#refresh()
    this.#rebalance = this.#scheduleRebalance()
  }

  stop(): void {
    this.#unsubscribe()
    this.#rebalance.cancel()
  }

  /** Returns the servers, the preferred one first. */
  all(): readonly KnownServer[] {
    return this.#servers
  }

  /** @throws NO_KNOWN_SERVERS if the server has failed or left in the meantime */
  at(address: string): KnownServer {
    const server = this.#servers.find((each) => each.address === address)
    if (!server) throw agentError('NO_KNOWN_SERVERS', {})
    return server
  }

  hasLeft({ node }: KnownServer): boolean {
    return this.#dependencies.lan.members().some(({ name, status }) => name === node && status === 'left')
  }

  /** Moves a server that did not respond to the end. */
  demote(server: KnownServer): void {
    const rank = (each: KnownServer) => Number(isSameServer(each, server))
    this.#servers = this.#servers.toSorted((a, b) => rank(a) - rank(b))
  }

  /**
   * Moves a server that has lost its store to the end, and keeps it there through the next shuffle.
   *
   * @returns false if that was known
   */
  markOutdated(server: KnownServer): boolean {
    this.demote(server)
    const isNew = !this.#outdated.has(server.address)
    this.#outdated.add(server.address)
    return isNew
  }

  /** @returns a function that removes the listener */
  onChange(listener: ServerListListener): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  #refresh(): void {
    const { lan, random, log } = this.#dependencies
    // A leaving server stays, because it serves until it has left, and may be the only one.
    const current = lan.members().flatMap((member): KnownServer[] => {
      const server = member.status === 'alive' || member.status === 'leaving' ? parseServerMember(member) : undefined
      if (!server) return []
      const { address: host, rpcPort: port, isHanse } = server
      const offersTls = member.tags.use_tls !== undefined
      return [{ node: member.name, address: formatHostPort(host, port), host, port, offersTls, isHanse }]
    })
    const before = this.#servers
    const added = current.filter((server) => !before.some((known) => isSameServer(known, server)))
    const removed = before.filter((known) => !current.some((server) => isSameServer(known, server)))
    const next = before.flatMap((known) => current.find((server) => isSameServer(known, server)) ?? [])
    const first = Math.min(1, next.length)
    for (const server of added) next.splice(first + Math.floor(random.float() * (next.length + 1 - first)), 0, server)
    this.#servers = next
    for (const { node, address } of added) log.info('adding a server', { node, address })
    for (const { node, address } of removed) log.info('removing a server', { node, address })
    if (added.length + removed.length === 0) return
    for (const listener of [...this.#listeners]) listener({ added, removed })
  }

  #scheduleRebalance(): Timer {
    const { lan, clock, random } = this.#dependencies
    const spreadMs = (1000 * lan.members().length) / (REBALANCES_PER_SERVER_SECOND * Math.max(1, this.#servers.length))
    return clock.after(Math.max(MIN_REBALANCE_INTERVAL_MS, spreadMs) + random.float() * REBALANCE_JITTER_MS, () => {
      const rank = ({ address }: KnownServer) => Number(this.#outdated.has(address))
      this.#servers = shuffled(this.#servers, random).toSorted((a, b) => rank(a) - rank(b))
      this.#outdated.clear()
      this.#rebalance = this.#scheduleRebalance()
    })
  }
}
