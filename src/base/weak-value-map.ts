/**
 * Interns objects by a text, for as long as something else refers to them.
 */

/** A reference that can remove itself from its map, so that the registry needs no further object for each entry. */
class Entry<V extends object> extends WeakRef<V> {
  readonly #entries: Map<string, WeakRef<V>>
  readonly #key: string

  constructor(entries: Map<string, WeakRef<V>>, key: string, value: V) {
    super(value)
    this.#entries = entries
    this.#key = key
  }

  remove(): void {
    if (this.#entries.get(this.#key) === this) this.#entries.delete(this.#key)
  }
}

/** A map that does not keep its values alive. */
export class WeakValueMap<V extends object> {
  static readonly #collected = new FinalizationRegistry<Entry<object>>((entry) => entry.remove())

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
    const entry = new Entry(this.#entries, key, made)
    this.#entries.set(key, entry)
    WeakValueMap.#collected.register(made, entry)
    return made
  }
}
