/**
 * Which proxies have the ruleset that this server made for them: they ask again with its hash, and wait for another.
 */
import type { Clock, Timer } from '#base'
import type { ProxyRuleset } from '#mesh'

/** Longer than the longest pause between two questions of a proxy that may ask. */
export const ABSENT_MS = 15_000

/** A proxy that follows this server, and what it has. */
export interface RulesetFollower {
  readonly id: string
  readonly node: string
  readonly sinceMs: number
  readonly ruleset: ProxyRuleset
  /** An Envoy is connected only for as long as it has a stream, whatever is listed here. */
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

  /** A proxy has a ruleset, and waits for the next. @returns what to call when its question is over */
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

  /** A proxy says that it stops. */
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
