/**
 * Tombstones and guard keys, stored in a fixed number of hash slots. A tombstone slot holds the revision of the last
 * deletion that hashed to it.
 *
 * A query's index must not decrease when the record with the highest index is deleted or stops matching (a check that
 * turns critical leaves the passing list). Each deletion therefore also writes a small key `meta/left/<slot>` in the
 * same transaction, and only that key's revision matters. The index of a watch topic (watches.ts) is the highest index
 * among the topic's records and its tombstone slot, so the index is the same on every server and after every restart.
 * If two topics share a slot, a deletion from one topic raises the other topic's index. The raised index fires no watch
 * and costs at most one extra poll.
 *
 * A guard key, `meta/guard/<slot>`, makes two transactions conflict even though they share no record. One transaction
 * writes the guard key, and the other transaction requires the key's revision to be unchanged.
 */
import { STORE_META_PREFIX } from '#store'

/**
 * Name of the catch-all slot. Writing this slot has the same effect as writing every slot. A transaction writes the
 * catch-all slot when it has no room for all of its tombstones. A restore also writes the catch-all slot, because the
 * restore may have deleted any record.
 */
const CATCH_ALL_SLOT = 'all'

/** The number of slots of each type. It bounds both memory use and the number of store keys. */
export const REVISION_SLOT_COUNT = 4096

const SLOT_BITS = 12

/** FNV-1a over UTF-16 code units, XOR-folded. Part of the storage format, so it must never change. */
function slotOf(name: string): number {
  let hash = 0x811c9dc5
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193)
  return ((hash >>> 0) ^ (hash >>> SLOT_BITS)) & (REVISION_SLOT_COUNT - 1)
}

/** The in-memory slots of one type: `left` for tombstones, `guard` for guards. */
export class RevisionSlots {
  readonly #prefix: string
  readonly #revisions = new Float64Array(REVISION_SLOT_COUNT)
  #every = 0

  constructor(sort: 'left' | 'guard') {
    this.#prefix = `${STORE_META_PREFIX}${sort}/`
  }

  keyOf(name: string): string {
    return `${this.#prefix}${slotOf(name).toString(16).padStart(3, '0')}`
  }

  /** The store key of the catch-all slot, whose revision is a lower bound for every slot. */
  get catchAllKey(): string {
    return `${this.#prefix}${CATCH_ALL_SLOT}`
  }

  has(key: string): boolean {
    return key.startsWith(this.#prefix)
  }

  /** Returns the revision of the slot that `name` hashes to, or 0 if that slot was never written. */
  revisionOf(name: string): number {
    return Math.max(this.#every, this.#revisions[slotOf(name)] ?? 0)
  }

  raise(name: string, revision: number): void {
    this.#raise(slotOf(name), revision)
  }

  #raise(slot: number, revision: number): void {
    if (revision > (this.#revisions[slot] ?? 0)) this.#revisions[slot] = revision
  }

  /** Records the revision of a slot's store key. Returns false if the key does not belong to these slots. */
  take(key: string, revision: number): boolean {
    if (!this.has(key)) return false
    const text = key.slice(this.#prefix.length)
    if (text === CATCH_ALL_SLOT) {
      this.#every = Math.max(this.#every, revision)
      return true
    }
    if (!/^[0-9a-f]{3}$/.test(text)) return false
    this.#raise(Number.parseInt(text, 16), revision)
    return true
  }
}
