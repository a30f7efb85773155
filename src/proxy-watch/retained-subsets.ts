/**
 * Keeps a gateway routing to subsets that were removed from their resolvers, because callers in other datacenters may
 * learn of the removal later. A retained subset keeps its filter, so its endpoints still follow the catalog.
 */
import type { Clock } from '#base'
import type { ServiceResolver } from '#codec'
import type { WatchFactory } from './watch-factory.ts'
import type { Alarm, WatchHandle } from './watches.ts'

/** How long a gateway keeps the SNIs of a removed subset. */
export const SUBSET_RETENTION_MS = 300_000
/** Maximum number of removed subsets per service. The oldest are dropped first. */
const MAX_RETAINED_SUBSETS = 64

/** Subset definitions by name. */
export type Subsets = NonNullable<ServiceResolver['Subsets']>
const NONE: Subsets = {}

/** The current and recently removed subsets of one service. */
export class RetainedSubsets implements WatchHandle {
  readonly #clock: Clock
  readonly #alarm: Alarm
  #current = NONE
  #all = NONE
  /** Oldest first. */
  #removed: readonly { readonly name: string; readonly subset: Subsets[string]; readonly untilMs: number }[] = []

  constructor(factory: WatchFactory) {
    this.#clock = factory.dependencies.clock
    this.#alarm = factory.alarm()
  }

  /**
   * Returns the resolver's subsets and the retained ones. The result keeps its identity while it is unchanged.
   *
   * @param isTaken - whether another service now has the SNI of a removed subset, as `v1.wiki` has for `v1` of `wiki`
   */
  get(resolver: ServiceResolver | undefined, isTaken: (subset: string) => boolean): Subsets {
    const current = resolver?.Subsets ?? NONE
    const nowMs = this.#clock.nowMs()
    const kept = this.#removed.filter(({ untilMs, name }) => untilMs > nowMs && !isTaken(name))
    if (current === this.#current && kept.length === this.#removed.length) return this.#all
    const untilMs = nowMs + SUBSET_RETENTION_MS
    this.#removed = [...kept, ...Object.entries(this.#current).map(([name, subset]) => ({ name, subset, untilMs }))]
      .filter(({ name }) => !Object.hasOwn(current, name) && !isTaken(name))
      .slice(-MAX_RETAINED_SUBSETS)
    this.#current = current
    this.#all = { ...current, ...Object.fromEntries(this.#removed.map(({ name, subset }) => [name, subset])) }
    this.#alarm.set(this.#removed[0]?.untilMs)
    return this.#all
  }

  end(): void {
    this.#alarm.end()
  }
}
