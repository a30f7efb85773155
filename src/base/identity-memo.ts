/**
 * Memoization keyed by the identity of immutable inputs: the same inputs give the same result object.
 */

/** Memoizes a function's result for as long as its input objects are alive. */
export class ObjectIdentityMemo<T> {
  #byNext: WeakMap<object, ObjectIdentityMemo<T>> | undefined
  #made: { readonly value: T } | undefined

  /**
   * Returns the memoized result for these inputs, calling `make` on a miss.
   * @param inputs - everything that `make` reads and that can differ between calls
   */
  get(inputs: readonly object[], make: () => T): T {
    let node: ObjectIdentityMemo<T> = this
    for (const input of inputs) node = node.#after(input)
    node.#made ??= { value: make() }
    return node.#made.value
  }

  #after(input: object): ObjectIdentityMemo<T> {
    this.#byNext ??= new WeakMap()
    const known = this.#byNext.get(input)
    if (known) return known
    const next = new ObjectIdentityMemo<T>()
    this.#byNext.set(input, next)
    return next
  }
}
