/**
 * Questions: what a read asks of the state, as far as its caller may see it.
 *
 * A question has two parts. What the arguments name is looked up and filtered by rights; how it is then narrowed (filters,
 * sorting, limits) works on what is left, so that a wish tells nothing of what is hidden.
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
  /** Keeps the answers, so that one look serves all who narrow it in their own way. */
  readonly answers: LiveAnswers
}

export class Questions {
  readonly #options: QuestionsOptions

  constructor(options: QuestionsOptions) {
    this.#options = options
  }

  /** The question that a read asks, of which everyone with equal rights gets the same answer. */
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
        // However many ways there are to narrow it, what a caller may see is looked up once.
        const from = answers.read(seen)
        const narrowed = state.read((tx) => select(from.value, askedOf(args), { ...context, rights, tx }))
        return { ...narrowed, index: Math.max(from.index, narrowed.index), watch: eitherOf(from.watch, narrowed.watch) }
      },
    }
  }

  /** What the arguments name, as far as the caller may see it. */
  #seen<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A, rights: Rights): Question<R> {
    const { query, filter, reach: reachOf, among } = operation
    return {
      // Those with equal rights share an answer, everyone where nothing depends on them.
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

/** The watch of an answer to someone who may see nothing of what it is about; it never fires. */
const NEVER: Watch = { fired: false, onFire: () => () => {} }

const keyOf = ({ key }: Rights): string => (key === '' ? '' : ` ${key}`)

/** Fires with the first of two. */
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
