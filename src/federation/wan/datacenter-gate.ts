/**
 * Refuses connections to and from the datacenters that are no longer members, and closes their open connections.
 */
import type { Duplex } from 'node:stream'
import { type Clock, foldCase } from '#base'

/** Delay before closing a leaving datacenter's connections, so that it receives the response to its leave request. */
export const LEAVE_GRACE_MS = 4_000

export class RemovedDatacenterBlocker {
  readonly #clock: Clock
  readonly #open = new Map<string, Set<Duplex>>()
  #refused: ReadonlySet<string> | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Whether the list of blocked datacenters has been loaded from the store. False right after startup. */
  get isInformed(): boolean {
    return this.#refused !== undefined
  }

  refuses(datacenter: string): boolean {
    return this.#refused?.has(foldCase(datacenter)) ?? false
  }

  /** Tracks a connection until it closes. @returns false if the caller must close the connection instead */
  admit(stream: Duplex, datacenter: string): boolean {
    if (this.refuses(datacenter)) return false
    const name = foldCase(datacenter)
    const streams = this.#open.get(name) ?? new Set()
    this.#open.set(name, streams.add(stream))
    stream.once('close', () => {
      streams.delete(stream)
      if (streams.size === 0 && this.#open.get(name) === streams) this.#open.delete(name)
    })
    return true
  }

  set({ evicted, left }: { readonly evicted: readonly string[]; readonly left: readonly string[] }): void {
    const before = this.#refused
    this.#refused = new Set([...evicted, ...left].map(foldCase))
    const openOf = (name: string) => [...(this.#open.get(foldCase(name)) ?? [])]
    for (const stream of evicted.flatMap(openOf)) stream.destroy()
    for (const stream of left.filter((name) => !before?.has(foldCase(name))).flatMap(openOf)) {
      const timer = this.#clock.after(LEAVE_GRACE_MS, () => stream.destroy())
      stream.once('close', () => timer.cancel())
    }
  }
}
