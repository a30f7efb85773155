/**
 * Memoization keyed by the identity of immutable inputs: the same inputs give the same result object.
 */

/** Memoizes a function's result for as long as its input objects are alive. */
export class MadeOnce<T> {
  #byNext: WeakMap<object, MadeOnce<T>> | undefined
  #made: { readonly value: T } | undefined

  /** @param inputs - everything that `make` reads and that can differ between calls */
  get(inputs: readonly object[], make: () => T): T {
    let place: MadeOnce<T> = this
    for (const input of inputs) place = place.#after(input)
    place.#made ??= { value: make() }
    return place.#made.value
  }

  #after(input: object): MadeOnce<T> {
    this.#byNext ??= new WeakMap()
    const known = this.#byNext.get(input)
    if (known) return known
    const next = new MadeOnce<T>()
    this.#byNext.set(input, next)
    return next
  }
}
