/**
 * The order in which waiting xDS streams start: changed intentions, new proxies, changed upstreams, and then the rest.
 * Every stream starts in the end, so a wrong guess only delays it. Pure.
 */
import { OrderedMap } from '@js-sdsl/ordered-map'
import type { InputIndexes } from '#proxy-watch'

/**
 * A server does not know what a proxy has missed until it has built its config, and the store records no times. So the
 * changes of this many writes before a proxy connects count as possibly missed, the newest first.
 */
export const RECENT_WRITES = 500

type Input = 'intentions' | 'inbound' | 'upstreams'

/** What is known about a stream's proxy. */
export interface StartFacts {
  /** Whether Envoy has no configuration yet. */
  readonly isNew: boolean
  readonly inputs: InputIndexes
}

/** A stream in the queue. */
export interface WaitingStart {
  /** Grows with each stream that joins the queue. */
  readonly arrival: number
  /** Each further stream of a client is in a later round, so that one client cannot delay the others. */
  readonly round: number
  /** Undefined until the stream has named a proxy that its token may act as. */
  readonly facts: StartFacts | undefined
}

/** The stream with the highest score goes first, and the oldest of those with equal scores. 0 excludes a stream. */
type Score = (start: WaitingStart) => number

const recent =
  (input: Input): Score =>
  ({ facts }) => {
    const index = facts?.inputs[input].value ?? 0
    return facts && index > facts.inputs.connected - RECENT_WRITES ? index : 0
  }

const SCORES = {
  intentions: recent('intentions'),
  inbound: recent('inbound'),
  new: ({ facts }) => (facts?.isNew ? 1 : 0),
  upstreams: recent('upstreams'),
  /** After a long partition, a missed deny may not be recent any more. */
  rest: ({ facts }) => facts?.inputs.inbound.value ?? 0,
  oldest: ({ round }) => 1 / round,
} satisfies Record<string, Score>

/** Why a stream was chosen. */
export type StartReason = keyof typeof SCORES

const URGENT: readonly StartReason[] = ['intentions', 'inbound', 'new', 'upstreams']
const ORDER: readonly StartReason[] = [...URGENT, 'rest', 'oldest']
/** A wildcard intention concerns every proxy, so the lower priorities go first in some turns of each cycle. */
export const TURNS_PER_CYCLE = 8
const RESERVED_TURNS: Readonly<Record<number, readonly StartReason[]>> = {
  2: ['inbound'],
  3: ['new', 'upstreams'],
  5: ['upstreams'],
  7: ['oldest'],
}

interface Rank {
  readonly score: number
  readonly arrival: number
}

/** The streams by one score. Scores are computed only when the best stream is needed, because indexes are costly. */
class Ranking<T extends WaitingStart> {
  readonly #score: Score
  /** A tree and not a heap, because streams also leave from the middle. */
  readonly #sorted = new OrderedMap<Rank, T>([], (a, b) => b.score - a.score || a.arrival - b.arrival)
  readonly #ranks = new Map<T, Rank>()
  readonly #outdated = new Set<T>()

  constructor(score: Score) {
    this.#score = score
  }

  outdate(start: T): void {
    this.#outdated.add(start)
  }

  delete(start: T): void {
    const rank = this.#ranks.get(start)
    if (rank) this.#sorted.eraseElementByKey(rank)
    this.#ranks.delete(start)
    this.#outdated.delete(start)
  }

  best(): T | undefined {
    for (const start of [...this.#outdated]) {
      const rank = { score: this.#score(start), arrival: start.arrival }
      this.delete(start)
      if (rank.score <= 0) continue
      this.#ranks.set(start, rank)
      this.#sorted.setElement(rank, start)
    }
    return this.#sorted.front()?.[1]
  }
}

/** The waiting streams. */
export class StartOrder<T extends WaitingStart> {
  readonly #waiting = new Set<T>()
  readonly #rankings = new Map(ORDER.map((reason) => [reason, new Ranking<T>(SCORES[reason])]))

  get size(): number {
    return this.#waiting.size
  }

  /** Lists the streams, oldest first. */
  list(): T[] {
    return [...this.#waiting]
  }

  add(start: T): void {
    this.#waiting.add(start)
    this.outdate(start)
  }

  /** Must be called when a stream's facts or indexes have changed. */
  outdate(start: T): void {
    if (this.#waiting.has(start)) for (const ranking of this.#rankings.values()) ranking.outdate(start)
  }

  delete(start: T): void {
    if (this.#waiting.delete(start)) for (const ranking of this.#rankings.values()) ranking.delete(start)
  }

  /** Chooses the stream that starts in a turn. */
  choose(turn: number): { readonly start: T; readonly reason: StartReason } | undefined {
    // A single stream needs no indexes.
    const order = this.size === 1 ? ['oldest' as const] : [...(RESERVED_TURNS[turn % TURNS_PER_CYCLE] ?? []), ...ORDER]
    for (const reason of order) {
      const start = this.#rankings.get(reason)?.best()
      if (start) return { start, reason }
    }
    return undefined
  }
}

/** Chooses the stream that a full queue refuses: the last one of the lowest priority. @param waiting - oldest first */
export function chooseRefused<T extends WaitingStart>(waiting: readonly T[]): T | undefined {
  const lowness: Score = (start) => {
    const priority = URGENT.findIndex((reason) => SCORES[reason](start) > 0)
    return priority < 0 ? URGENT.length + start.round : priority + 1
  }
  const scores = waiting.map(lowness)
  return waiting[scores.lastIndexOf(scores.reduce((a, b) => Math.max(a, b), 0))]
}
