/**
 * Lets the stages of the outbound listeners process each filter chain and route table once, however many listeners and
 * upstream sets contain it. One memo belongs to one value of the outbound settings.
 */
import { hash } from 'node:crypto'
import { WeakValueMap } from '#base'

/** The results of each step, by its input object. */
export class StageMemo {
  readonly #interned = new WeakValueMap<object>()
  readonly #steps = new Map<string, WeakMap<object, object>>()
  /** Keeps an input alive, and so its result findable, while a listener has that result. */
  readonly #inputs = new WeakMap<object, object>()

  /** Returns the first live object that had the same content. */
  intern<T extends object>(item: T, content: unknown): T {
    return this.#interned.get(hash('sha256', JSON.stringify(content), 'base64'), () => item) as T
  }

  /** See {@link memoized}. */
  wrap<I extends object, O extends object>(step: string, compute: (input: I) => O): (input: I) => O {
    const results = this.#steps.get(step) ?? new WeakMap<object, object>()
    this.#steps.set(step, results)
    return (input) => {
      // The cast is safe, because each step has one function.
      const known = results.get(input) as O | undefined
      if (known) return known
      const result = compute(input)
      results.set(input, result)
      if (!Object.is(result, input)) this.#inputs.set(result, input)
      return result
    }
  }
}

/**
 * Memoizes one step of a stage, if the resources are shared.
 *
 * @param step - a unique name, from a fixed list
 * @param compute - may read its input, the outbound settings and the context, but not the upstream set
 */
export const memoized = <I extends object, O extends object>(
  { memo }: { readonly memo?: StageMemo },
  step: string,
  compute: (input: I) => O,
): ((input: I) => O) => memo?.wrap(step, compute) ?? compute
