/**
 * Builds cacheable queries from read operations and a token's permissions.
 *
 * A query has two stages. The first reads the data and applies ACL filtering. The second applies the client's filters,
 * sorting and limits to what remains, so that they reveal nothing about hidden records.
 */
import type { QueryMeta } from '#codec'
import type { State, Watch } from '#state'
import type { LiveAnswers, Question } from './live-answers.ts'
import type { ReadArgs, ReadContext, ReadOperation } from './operation.ts'
import { askedOf, askerOf, namedKey, namedOf, questionKey, wantsAll } from './question-key.ts'
import { ALL_RIGHTS, type Rights } from './rights.ts'

export interface QuestionsOptions {
  readonly state: State
  readonly context: ReadContext
  /** The query cache, which lets differently filtered requests share the first stage. */
  readonly answers: LiveAnswers
}

export class Questions {
  readonly #options: QuestionsOptions

  constructor(options: QuestionsOptions) {
    this.#options = options
  }

  /** Returns the query for a read. Tokens with equal permissions share its result. */
  of<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A, rights: Rights): Question<R> {
    operation.check?.(args)
    const { select } = operation
    const seen = this.#seen(operation, args, rights)
    if (select === undefined || wantsAll(args)) return seen
    const { state, answers, context } = this.#options
    return {
      key: questionKey(operation, args) + keyOf(rights),
      operation: operation.name,
      volatile: askerOf(args) !== '',
      args,
      run: () => {
        // The ACL-filtered data are read once, however many different filters clients apply.
        const from = answers.read(seen)
        const narrowed = state.read((tx) => select(from.value, askedOf(args), { ...context, rights, tx }))
        return { ...narrowed, index: Math.max(from.index, narrowed.index), watch: eitherOf(from.watch, narrowed.watch) }
      },
    }
  }

  /** Returns the first-stage query, which reads the data and applies ACL filtering. */
  #seen<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A, rights: Rights): Question<R> {
    const { query, filter, reach: reachOf, among } = operation
    return {
      // Tokens with equal permissions share a result. Without ACL filtering, all tokens do.
      key: namedKey(operation, args) + (filter === undefined ? '' : keyOf(rights)),
      operation: operation.name,
      volatile: false,
      args,
      run: () => {
        const named = namedOf(args)
        const reach = rights === ALL_RIGHTS ? 'all' : (reachOf?.(named, rights) ?? 'all')
        const reading = this.#options.state.read((tx): R => {
          if (reach === 'some') among?.(tx)
          const found = query(tx, named, this.#options.context)
          if (rights === ALL_RIGHTS || filter === undefined) return found
          const { reply, filtered } = filter(found, rights, named)
          return filtered || reach !== 'all' ? { ...reply, ResultsFilteredByACLs: rights.authenticated } : reply
        })
        return reach === 'none' ? { value: reading.value, index: 1, watch: NEVER } : reading
      },
    }
  }
}

/** A watch that never fires, for a token that may see nothing in the query's scope. */
const NEVER: Watch = { fired: false, onFire: () => () => {} }

const keyOf = ({ key }: Rights): string => (key === '' ? '' : ` ${key}`)

/** Returns a watch that fires when either of two watches fires. */
function eitherOf(left: Watch, right: Watch): Watch {
  return {
    get fired() {
      return left.fired || right.fired
    },
    onFire(callback) {
      const ends: (() => void)[] = []
      const once = () => {
        for (const end of ends.splice(0)) end()
        callback()
      }
      ends.push(left.onFire(once), right.onFire(once))
      return () => {
        for (const end of ends.splice(0)) end()
      }
    },
  }
}
