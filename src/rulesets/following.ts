/**
 * Tracks the proxies that are watching their config on this server, that is, waiting in a blocking query with the hash
 * of their current config.
 */
import type { Clock, Timer } from '#base'
import type { ProxyRuleset } from '#mesh'

/**
 * How long a proxy stays listed after its last request. Longer than an authorized proxy's longest pause between
 * requests.
 */
export const ABSENT_MS = 15_000

/** A proxy that is watching this server, and its current config. */
export interface RulesetFollower {
  readonly id: string
  readonly node: string
  readonly sinceMs: number
  readonly ruleset: ProxyRuleset
  /** An Envoy is connected only while its xDS stream is open, even if it is still listed here. */
  readonly isEnvoy: boolean
}

interface Follower extends RulesetFollower {
  ruleset: ProxyRuleset
  isEnvoy: boolean
  questions: number
  timer: Timer | undefined
}

export class Following {
  readonly #clock: Clock
  readonly #followers = new Map<string, Follower>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  list(): readonly RulesetFollower[] {
    return [...this.#followers.values()]
  }

  /**
   * Records that a proxy has this config and is waiting for the next.
   *
   * @returns a function to call when the request finishes
   */
  waits(id: string, node: string, ruleset: ProxyRuleset, isEnvoy = false): () => void {
    const key = keyOf(id, node)
    const known = this.#followers.get(key)
    const follower = known ?? {
      id,
      node,
      sinceMs: this.#clock.wallMs(),
      ruleset,
      isEnvoy,
      questions: 0,
      timer: undefined,
    }
    follower.ruleset = ruleset
    follower.isEnvoy = isEnvoy
    follower.questions++
    follower.timer?.cancel()
    this.#followers.set(key, follower)
    return () => {
      if (--follower.questions > 0 || this.#followers.get(key) !== follower) return
      follower.timer = this.#clock.after(ABSENT_MS, () => this.#followers.delete(key))
    }
  }

  /** Removes a proxy that reports that it is shutting down. */
  stops(id: string, node: string): void {
    const key = keyOf(id, node)
    this.#followers.get(key)?.timer?.cancel()
    this.#followers.delete(key)
  }

  close(): void {
    for (const { timer } of this.#followers.values()) timer?.cancel()
    this.#followers.clear()
  }
}

const keyOf = (id: string, node: string): string => JSON.stringify([node, id])
