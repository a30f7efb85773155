/**
 * How a restarted server finds the datacenters that it knew, by the stored federation states.
 *
 * The WAN pool is empty after a start. A secondary learns of the others from its primary, but not while that is down; and nobody
 * finds a restarted primary whose gateway has another address. So each known datacenter is joined through its stored gateways
 * until one of its servers is in the pool.
 */
import type { Clock, Logger, Random, Timer } from '#base'
import type { GossipPool, Member } from '#gossip'
import { WanJoin } from './wan-join.ts'

/** How often it looks whether one is missing. */
const WATCH_MS = 1_000
/** Gossip tells of a new datacenter within this time. Without it, a thousand others would all join a new one. */
const GOSSIP_MS = 5_000
/** The most datacenters that are joined anew in one look. */
const MAX_AT_A_TIME = 16

export interface WanRejoinDependencies {
  /** Its list is the same array until a member changes. */
  readonly wan: Pick<GossipPool, 'join'> & { members(): readonly Pick<Member, 'tags'>[] }
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
}

/** Joins datacenters that are known and missing in the pool. */
export class WanRejoin {
  readonly #dependencies: WanRejoinDependencies
  /** Only for those that are missing: a large federation has a thousand others. */
  readonly #joins = new Map<string, WanJoin>()
  /** Since when each of those is missing that are not joined yet, monotonic. */
  #missing: ReadonlyMap<string, number> = new Map()
  readonly #watch: Timer
  #datacenters: ReadonlySet<string> = new Set()
  /** The members at the last look, and those that `#there` was made from. */
  #looked: readonly Pick<Member, 'tags'>[] = []
  #members: readonly Pick<Member, 'tags'>[] = []
  #there: ReadonlySet<string | undefined> = new Set()

  constructor(dependencies: WanRejoinDependencies) {
    this.#dependencies = dependencies
    this.#watch = dependencies.clock.every(WATCH_MS, () => {
      if (this.#missing.size > 0 || dependencies.wan.members() !== this.#looked) this.#look()
    })
  }

  /** Joins these datacenters only. One with a member in the pool, even one that has left, is not tried. */
  follow(datacenters: readonly string[]): void {
    this.#datacenters = new Set(datacenters)
    this.#look()
  }

  #look(): void {
    this.#looked = this.#dependencies.wan.members()
    for (const [name, join] of this.#joins) {
      if (this.#datacenters.has(name) && !this.#isThere(name)) continue
      join.stop()
      this.#joins.delete(name)
    }
    const nowMs = this.#dependencies.clock.nowMs()
    const missing = new Map<string, number>()
    // Alone in the pool, nobody can tell us.
    const isAlone = this.#inPool().size <= 1
    // One answer mostly tells of all others, and each carries the whole pool: more are asked only as those before stay unanswered.
    let left = isAlone ? MAX_AT_A_TIME : Math.min(MAX_AT_A_TIME, 1 + this.#joins.size)
    for (const name of this.#datacenters) {
      if (this.#joins.has(name) || this.#isThere(name)) continue
      const sinceMs = this.#missing.get(name) ?? nowMs
      const isDue = isAlone || nowMs - sinceMs >= GOSSIP_MS
      if (isDue && left-- > 0) this.#join(name)
      else missing.set(name, sinceMs)
    }
    this.#missing = missing
  }

  #join(name: string): void {
    const join = new WanJoin(name, { ...this.#dependencies, joined: () => this.#isThere(name) })
    this.#joins.set(name, join)
    join.start()
  }

  #isThere(datacenter: string): boolean {
    return this.#inPool().has(datacenter)
  }

  /** The datacenters that have a member in the pool. */
  #inPool(): ReadonlySet<string | undefined> {
    const members = this.#dependencies.wan.members()
    if (members !== this.#members) {
      this.#members = members
      this.#there = new Set(members.map(({ tags }) => tags.dc))
    }
    return this.#there
  }

  /** Tries all that are missing at once: gateways have changed. */
  wake(): void {
    for (const join of this.#joins.values()) join.wake()
  }

  stop(): void {
    this.#watch.cancel()
    this.#datacenters = new Set()
    this.#look()
  }
}
