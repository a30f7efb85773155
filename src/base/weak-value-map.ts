/**
 * Interns objects by a text, for as long as something else refers to them.
 */

/** A map that does not keep its values alive. */
export class WeakValueMap<V extends object> {
  static readonly #collected = new FinalizationRegistry<readonly [Map<string, WeakRef<object>>, string]>(
    ([entries, key]) => {
      if (!entries.get(key)?.deref()) entries.delete(key)
    },
  )

  readonly #entries = new Map<string, WeakRef<V>>()
  readonly #maxEntries: number

  /** @param maxEntries - needed only if many keys can have the same value. Further results are not stored. */
  constructor(maxEntries = Infinity) {
    this.#maxEntries = maxEntries
  }

  /** Returns the value for a key, calling `make` if there is none or it was garbage collected. */
  get(key: string, make: () => V): V {
    const known = this.#entries.get(key)?.deref()
    if (known) return known
    const made = make()
    if (this.#entries.size >= this.#maxEntries) return made
    this.#entries.set(key, new WeakRef(made))
    WeakValueMap.#collected.register(made, [this.#entries, key])
    return made
  }
}
