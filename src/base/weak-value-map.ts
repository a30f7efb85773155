/**
 * Interns objects by a text, for as long as something else refers to them.
 */

/** A map that does not keep its values alive, and so needs no size limit. */
export class WeakValueMap<V extends object> {
  static readonly #collected = new FinalizationRegistry<readonly [Map<string, WeakRef<object>>, string]>(
    ([entries, key]) => {
      if (!entries.get(key)?.deref()) entries.delete(key)
    },
  )

  readonly #entries = new Map<string, WeakRef<V>>()

  /** Returns the value for a key, calling `make` if there is none or it was garbage collected. */
  get(key: string, make: () => V): V {
    const known = this.#entries.get(key)?.deref()
    if (known) return known
    const made = make()
    this.#entries.set(key, new WeakRef(made))
    WeakValueMap.#collected.register(made, [this.#entries, key])
    return made
  }
}
