/**
 * Rejoins previously known datacenters after a restart, using the stored federation states.
 *
 * The WAN pool is empty at startup, and joining through the primary is not always enough. While the primary is down, a
 * secondary cannot learn of other datacenters from the primary. And no datacenter can find a restarted primary whose
 * gateway address has changed. So each known datacenter is joined through its stored mesh gateways until one of that
 * datacenter's servers is in the pool.
 */
import type { Logger, RetryDependencies, Timer } from '#base'
import type { GossipPool, Member } from '#gossip'
import { WanJoiner } from './wan-join.ts'

/** How often to check for missing datacenters. */
const CHECK_INTERVAL_MS = 1_000
/**
 * How long to wait for gossip to announce a new datacenter before joining it directly. Without this delay, a thousand
 * datacenters could all join the new datacenter at once.
 */
const GOSSIP_GRACE_MS = 5_000
/** Maximum number of joins started per check. */
const MAX_JOINS_PER_CHECK = 16

export interface WanRejoinDependencies extends RetryDependencies {
  /** The WAN gossip pool. Its `members()` must return the same array until a member changes. */
  readonly wan: Pick<GossipPool, 'join'> & { members(): readonly Pick<Member, 'tags'>[] }
  readonly log: Logger
}

/** Joins known datacenters that are missing from the pool. */
export class WanRejoiner {
  readonly #dependencies: WanRejoinDependencies
  /**
   * The running join loops, by datacenter. A loop exists only while its datacenter is missing from the pool, since a
   * large federation has a thousand datacenters.
   */
  readonly #joins = new Map<string, WanJoiner>()
  /**
   * Maps each missing datacenter that has no join loop yet to the monotonic time at which it was first found missing.
   */
  #missing: ReadonlyMap<string, number> = new Map()
  readonly #watch: Timer
  #datacenters: ReadonlySet<string> = new Set()
  /**
   * `#checkedMembers` is the member list at the last check. `#members` is the list from which `#present` was derived.
   */
  #checkedMembers: readonly Pick<Member, 'tags'>[] = []
  #members: readonly Pick<Member, 'tags'>[] = []
  #present: ReadonlySet<string | undefined> = new Set()

  constructor(dependencies: WanRejoinDependencies) {
    this.#dependencies = dependencies
    this.#watch = dependencies.clock.every(CHECK_INTERVAL_MS, () => {
      if (this.#missing.size > 0 || dependencies.wan.members() !== this.#checkedMembers) this.#check()
    })
  }

  /**
   * Sets the datacenters to join. A datacenter that has a member in the WAN pool is skipped, even if that member has
   * left.
   */
  setDatacenters(datacenters: readonly string[]): void {
    this.#datacenters = new Set(datacenters)
    this.#check()
  }

  #check(): void {
    this.#checkedMembers = this.#dependencies.wan.members()
    for (const [name, join] of this.#joins) {
      if (this.#datacenters.has(name) && !this.#isPresent(name)) continue
      join.stop()
      this.#joins.delete(name)
    }
    const nowMs = this.#dependencies.clock.nowMs()
    const missing = new Map<string, number>()
    // If no other datacenter is in the WAN pool, gossip cannot announce the missing datacenters, so there is no reason
    // to wait.
    const isAlone = this.#inPool().size <= 1
    // One successful join usually reveals all other datacenters, and every join transfers the whole member list. So
    // start more joins only while earlier ones have not succeeded.
    let left = isAlone ? MAX_JOINS_PER_CHECK : Math.min(MAX_JOINS_PER_CHECK, 1 + this.#joins.size)
    for (const name of this.#datacenters) {
      if (this.#joins.has(name) || this.#isPresent(name)) continue
      const sinceMs = this.#missing.get(name) ?? nowMs
      const isDue = isAlone || nowMs - sinceMs >= GOSSIP_GRACE_MS
      if (isDue && left-- > 0) this.#join(name)
      else missing.set(name, sinceMs)
    }
    this.#missing = missing
  }

  #join(name: string): void {
    const join = new WanJoiner(name, { ...this.#dependencies, joined: () => this.#isPresent(name) })
    this.#joins.set(name, join)
    join.start()
  }

  #isPresent(datacenter: string): boolean {
    return this.#inPool().has(datacenter)
  }

  /** The datacenters that have a member in the pool. */
  #inPool(): ReadonlySet<string | undefined> {
    const members = this.#dependencies.wan.members()
    if (members !== this.#members) {
      this.#members = members
      this.#present = new Set(members.map(({ tags }) => tags.dc))
    }
    return this.#present
  }

  /** Retries all missing datacenters immediately, because gateways have changed. */
  wake(): void {
    for (const join of this.#joins.values()) join.wake()
  }

  stop(): void {
    this.#watch.cancel()
    this.#datacenters = new Set()
    this.#check()
  }
}
