/**
 * The order in which waiting xDS streams start: changed intentions, new proxies, changed upstreams, and then the rest.
 * Every stream starts in the end, so a wrong guess only delays it. Pure.
 */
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

function best<T extends WaitingStart>(waiting: Iterable<T>, score: Score): T | undefined {
  let found: T | undefined
  let highest = 0
  for (const start of waiting) {
    const value = score(start)
    if (value <= highest) continue
    found = start
    highest = value
  }
  return found
}

/** Chooses the stream that starts in a turn. @param waiting - oldest first */
export function chooseStart<T extends WaitingStart>(
  waiting: ReadonlySet<T>,
  turn: number,
): { readonly start: T; readonly reason: StartReason } | undefined {
  // The indexes are computed on demand, and a single stream needs none.
  const order = waiting.size === 1 ? ['oldest' as const] : [...(RESERVED_TURNS[turn % TURNS_PER_CYCLE] ?? []), ...ORDER]
  for (const reason of order) {
    const start = best(waiting, SCORES[reason])
    if (start) return { start, reason }
  }
  return undefined
}

/** Chooses the stream that a full queue refuses: the last one of the lowest priority. @param waiting - oldest first */
export function chooseRefused<T extends WaitingStart>(waiting: readonly T[]): T | undefined {
  const lowness: Score = (start) => {
    const priority = URGENT.findIndex((reason) => SCORES[reason](start) > 0)
    return priority < 0 ? URGENT.length + start.round : priority + 1
  }
  return best(waiting.toReversed(), lowness)
}
