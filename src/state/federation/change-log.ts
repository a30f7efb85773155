/**
 * The keys of a table's recent changes, from which the primary answers replicas. The log is only in memory: a replica
 * whose index it does not cover resyncs.
 */

/** The log holds at least this many changes, and at most twice as many. */
const RETAINED_CHANGES = 4_096

/** Recent changes, in the order of their indexes. */
export class ChangeLog<K> {
  readonly #entries: { readonly index: number; readonly key: K }[] = []
  #completeAfter = 0

  /** Declares that the changes up to an index are unknown. */
  startAt(index: number): void {
    this.#completeAfter = index
  }

  add(index: number, key: K): void {
    if (this.#entries.push({ index, key }) <= 2 * RETAINED_CHANGES) return
    this.startAt(this.#entries.splice(0, RETAINED_CHANGES).at(-1)?.index ?? index)
  }

  /** Returns the keys that changed after an index, with repetitions; undefined if the log does not reach that far. */
  since(index: number): readonly K[] | undefined {
    if (index < this.#completeAfter) return undefined
    return this.#entries.slice(this.#entries.findLastIndex((each) => each.index <= index) + 1).map(({ key }) => key)
  }
}
