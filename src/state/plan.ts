/**
 * The write plan: the changes, encoded values and commit conditions that are collected while a write's callback runs.
 * Changes are applied tentatively to the tables and rolled back afterwards.
 *
 * Every key is written by compare-and-set against the revision that was read. A bulk deletion (a node with its
 * children, a KV tree) may exceed one transaction. It is then committed in rounds, and the callback runs again on what
 * remains. A callback must therefore not bulk-delete records that it has read in order to write them elsewhere.
 */
import { type KeyWrite, MAX_KEY_BYTES, MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS, type Transaction } from '#store'
import { stateError } from './errors.ts'
import { isSameRecord } from './records.ts'
import type { Row, Table } from './table.ts'
import type { Tables } from './tables.ts'
import type { RecordVersion, WatchTopic } from './watches.ts'

/**
 * Maximum keys per round (one transaction) of a bulk deletion. The limit leaves room in the transaction for the write's
 * other keys.
 */
const MAX_ROUND_KEYS = 96
/**
 * Maximum bytes of keys and values per round (one transaction) of a bulk deletion. A record that exceeds this limit is
 * committed in a separate round.
 */
const MAX_ROUND_BYTES = MAX_TRANSACTION_BYTES - 4 * MAX_KEY_BYTES

/** The placeholder value of tombstone slots and guards. Only their revision matters. */
const PLACEHOLDER = { value: Buffer.from([1]) }
const DELETED = { value: null }

/** Thrown to abort the callback when a round of a bulk deletion is full. */
const ROUND_FULL = Symbol('round full')

/** The encoded value and its decoded record. Tombstone slots and guards have no record. */
type Stored = Pick<KeyWrite, 'value' | 'record'>

interface Planned extends Stored {
  readonly expect?: number | undefined
}

/** A transaction that is ready for the store, with the keys that it locks in the KeyWriteLocks. */
export interface PlannedTransaction {
  readonly transaction: Transaction
  /** Whether the callback must run again after this transaction. */
  readonly partial: boolean
  /** Keys that no other write may change until the commit. */
  readonly exclusive: readonly string[]
  /** All keys of the transaction, including those that are only compared. */
  readonly keys: readonly string[]
}

interface PlanOptions {
  readonly resumed?: boolean
  readonly whole?: boolean
  readonly preconditions?: readonly RecordVersion[] | undefined
}

interface PutOptions {
  /** The CreateIndex that a renamed node inherits from its old record. */
  readonly inherit?: number | undefined
  /** Whether the change is part of a bulk change that may span several transactions. */
  readonly bulk?: boolean
}

/** Collects one write's changes. The instance is reused across writes, because its WriteTx is expensive to create. */
export class WritePlan {
  #resumed = false
  #whole = false
  #tables: Tables
  #revision = 0
  #writes = new Map<string, Planned>()
  #bulk = new Map<string, Planned>()
  #conditions = new Map<string, number>()
  /**
   * The versions of the ACL records that authorized this write. The records must be unchanged at the commit. Many
   * writes depend on the same ACL records, so their keys are not locked in the KeyWriteLocks.
   */
  #preconditions: readonly RecordVersion[] = []
  /**
   * One entry per existing record that this write changes. The entry's function returns the tombstone slots to update.
   * There is one slot for each query result that the record drops out of.
   */
  #tombstones = new Map<string, () => Iterable<string>>()
  #undo: (() => void)[] = []
  /** An upper estimate of the current round's size in bytes. */
  #roundBytes = 0
  #roundFull = false
  /** Whether the current changes must be committed in the same transaction. See together(). */
  #together = false
  #closed = true

  constructor(tables: Tables) {
    this.#tables = tables
  }

  /**
   * Resets the plan for a new write.
   *
   * @param revision - the provisional revision of uncommitted records
   * @param resumed - whether an earlier round of the same write was committed
   * @param whole - commit everything in one transaction, never in rounds
   * @param preconditions - records that must be unchanged at the commit
   */
  begin(
    tables: Tables,
    revision: number,
    { resumed = false, whole = false, preconditions = [] }: PlanOptions = {},
  ): void {
    this.#preconditions = preconditions
    this.#tables = tables
    this.#revision = revision
    this.#resumed = resumed
    this.#whole = whole
    // Allocate new Maps instead of calling clear(). V8 links a cleared Map's old storage to its new storage, so every
    // plan's data would be promoted to the old generation.
    this.#writes = new Map()
    this.#conditions = new Map()
    if (this.#bulk.size > 0) this.#bulk = new Map()
    if (this.#tombstones.size > 0) this.#tombstones = new Map()
    this.#roundBytes = 0
    this.#roundFull = false
    this.#together = false
    this.#closed = false
  }

  get resumed(): boolean {
    return this.#resumed
  }

  /**
   * The number of records that a bulk deletion should fetch at a time. It is one more than fits in a round (one
   * transaction), so that the deletion can detect whether another round is needed.
   */
  get bulkLimit(): number {
    return 1 + (this.#whole ? MAX_TRANSACTION_KEYS : MAX_ROUND_KEYS)
  }

  /** The provisional index of uncommitted records. */
  get pendingIndex(): number {
    return this.#revision + this.#tables.base
  }

  /** Returns the tables, including this write's tentative changes. @throws STATE_TRANSACTION_OVER */
  tables(): Tables {
    if (this.#closed) throw stateError('STATE_TRANSACTION_OVER', {})
    return this.#tables
  }

  get trying(): boolean {
    return this.#undo.length > 0
  }

  /** Adds a commit condition for a record that was read by key: the record must be unchanged at the commit. */
  see({ record }: WatchTopic): void {
    if (record) this.#rely(record.key, record.revision)
  }

  #rely(key: string, revision: number): void {
    if (!this.#writes.has(key) && !this.#bulk.has(key) && !this.#conditions.has(key)) {
      this.#conditions.set(key, revision)
      this.#roundBytes += Buffer.byteLength(key)
    }
  }

  /** Whether this write creates the record, on the condition that it does not exist. */
  creates<T extends object>(table: Table<T>, key: string): boolean {
    return this.#writes.get(table.storedKey(key))?.expect === 0
  }

  /** Makes the commit fail if another write has written this guard key (see slots.ts) in the meantime. */
  relyOnGuard(name: string): void {
    const key = this.#tables.guards.keyOf(name)
    const revision = this.#tables.guards.revisionOf(name)
    const touched = this.#writes.get(key)
    if (touched) this.#writes.set(key, { ...touched, expect: revision })
    else this.#conditions.set(key, revision)
  }

  /**
   * Writes a guard key, so that concurrent writes that called relyOnGuard() with the same name fail. Writes that only
   * call touchGuard() do not conflict with each other.
   */
  touchGuard(name: string): void {
    const key = this.#tables.guards.keyOf(name)
    this.#write(this.#writes, key, PLACEHOLDER, this.#conditions.get(key) ?? this.#writes.get(key)?.expect)
  }

  /** Writes a guard key by compare-and-set, so that only one of several concurrent transactions succeeds. */
  takeGuard(name: string): void {
    this.touchGuard(name)
    this.relyOnGuard(name)
  }

  #write(into: Map<string, Planned>, key: string, { value, record }: Stored, expect: number | undefined): void {
    this.#conditions.delete(key)
    const other = into === this.#writes ? this.#bulk : this.#writes
    other.delete(key)
    into.set(key, { value, record, expect })
  }

  /** Puts a record. @returns whether the put changes anything */
  put<T extends object>(table: Table<T>, key: string, given: T, { inherit, bulk }: PutOptions = {}): boolean {
    const old = table.get(key)
    const inherited = inherit ?? old?.inherited ?? 0
    const isThere = (wanted: T) => old?.inherited === inherited && isSameRecord(old.value, wanted)
    if (isThere(given)) return false
    const { bytes, record } = table.encode(given, key, inherited)
    // Compare the records again after normalization, because normalization can make equivalent values equal, such as a
    // missing list and an empty list.
    if (isThere(record)) return false
    const created =
      old && 'CreateIndex' in old.value ? Number(old.value.CreateIndex) - this.#tables.base : this.#revision
    const next = table.stamp(record, key, created, this.#revision)
    this.#plan(this.#targetFor(bulk, table.storedKey(key), bytes), table, key, old, next, { value: bytes, record })
    this.#endFullRound()
    return true
  }

  /** Deletes a record. `bulk` marks the deletion as part of a bulk deletion. @returns whether the record existed */
  delete<T extends object>(table: Table<T>, key: string, bulk = false): boolean {
    const old = table.get(key)
    if (old === undefined) return false
    this.#plan(this.#targetFor(bulk, table.storedKey(key), null), table, key, old, undefined, DELETED)
    this.#endFullRound()
    return true
  }

  /** Runs `changes` and keeps its bulk changes in the same transaction. Use it only for a few changes. */
  together(changes: () => void): void {
    this.#together = true
    changes()
    this.#together = false
    this.#endFullRound()
  }

  /**
   * Returns the map to record a change in: either the ordinary writes or the bulk writes. If a bulk change does not fit
   * in the current round (transaction), throws ROUND_FULL to end the round.
   */
  #targetFor(bulk: boolean | undefined, stored: string, bytes: Buffer | null): Map<string, Planned> {
    if (!bulk || this.#whole) return this.#writes
    const own = Buffer.byteLength(stored) + (bytes?.byteLength ?? 0)
    if (this.#bulk.size > 0 && !this.#together && this.#roundBytes + own > MAX_ROUND_BYTES) this.#endRound()
    this.#roundBytes += own
    return this.#bulk
  }

  #endFullRound(): void {
    // Conditions are committed in the same transaction as the bulk changes, and count against the same key limit.
    if (this.#bulk.size === 0 || this.#together) return
    if (this.#bulk.size + this.#conditions.size + this.#preconditions.length >= MAX_ROUND_KEYS) this.#endRound()
  }

  #endRound(): never {
    this.#roundFull = true
    throw ROUND_FULL
  }

  #plan<T extends object>(
    into: Map<string, Planned>,
    table: Table<T>,
    key: string,
    old: Row<T> | undefined,
    next: Row<T> | undefined,
    stored: Stored,
  ): void {
    table.setTentative(key, next, this.#undo)
    const storedKey = table.storedKey(key)
    const before = this.#writes.get(storedKey) ?? this.#bulk.get(storedKey)
    this.#write(into, storedKey, stored, before ? before.expect : (old?.revision ?? 0))
    if (before || old === undefined) return
    // The tombstones depend on the record's final state, so they are computed when the plan is closed. A bulk change
    // also adds the current tombstones now, so that they count towards the round's size.
    this.#tombstones.set(storedKey, () => table.tombstones(old, table.get(key)))
    if (into === this.#bulk) this.#addTombstones(into, table.tombstones(old, next))
  }

  #addTombstones(into: Map<string, Planned>, slots: Iterable<string>): void {
    for (const slot of slots) into.set(this.#tables.tombstones.keyOf(slot), PLACEHOLDER)
  }

  /** Whether `thrown` is ROUND_FULL, which means that the current transaction of a bulk deletion is full. */
  endedByRound(thrown: unknown): boolean {
    return this.#roundFull && thrown === ROUND_FULL
  }

  /** Rolls back all tentative changes, so that the tables match the store again, and closes the plan. */
  rollback(): void {
    for (const [key, tombstones] of this.#tombstones) {
      this.#addTombstones(this.#bulk.has(key) ? this.#bulk : this.#writes, tombstones())
    }
    for (const undo of this.#undo.reverse()) undo()
    this.#undo = []
    this.#closed = true
  }

  /** Returns the transaction to commit, or undefined if there is nothing to write. */
  transaction(): PlannedTransaction | undefined {
    const whole = this.#fitted(this.#bulk.size === 0 ? this.#writes : new Map([...this.#bulk, ...this.#writes]))
    if (whole.size === 0) return undefined
    const partial = this.#roundFull || (this.#bulk.size > 0 && this.#exceedsLimits(whole))
    const writes: KeyWrite[] = []
    const conditions: { readonly key: string; readonly expect: number }[] = []
    const exclusive: string[] = []
    const keys: string[] = []
    const committed = partial ? this.#bulk : whole
    for (const [key, { value, record, expect }] of committed) {
      writes.push({ key, value, record, expect })
      if (expect !== undefined) exclusive.push(key)
      keys.push(key)
    }
    for (const [key, expect] of this.#conditions) {
      conditions.push({ key, expect })
      keys.push(key)
    }
    for (const { key, revision } of this.#preconditions) {
      if (!this.#conditions.has(key) && !committed.has(key)) conditions.push({ key, expect: revision })
    }
    return { transaction: { writes, conditions }, partial, exclusive, keys }
  }

  /**
   * Shrinks a write that must be committed as a single transaction. If there are too many keys, a single catch-all
   * tombstone replaces the individual tombstones.
   */
  #fitted(writes: Map<string, Planned>): Map<string, Planned> {
    if (this.#bulk.size > 0 || writes.size <= MAX_TRANSACTION_KEYS) return writes
    const { tombstones: left } = this.#tables
    return new Map([...writes].filter(([key]) => !left.has(key))).set(left.catchAllKey, PLACEHOLDER)
  }

  #exceedsLimits(writes: ReadonlyMap<string, Planned>): boolean {
    if (writes.size + this.#conditions.size + this.#preconditions.length > MAX_TRANSACTION_KEYS) return true
    let bytes = 0
    for (const [key, { value }] of writes) bytes += Buffer.byteLength(key) + (value?.byteLength ?? 0)
    for (const key of this.#conditions.keys()) bytes += Buffer.byteLength(key)
    return bytes > MAX_TRANSACTION_BYTES
  }
}

/**
 * Makes concurrent writes to a table conflict, so that they commit one at a time. Used for tables whose records are
 * validated against each other.
 */
export function preventConcurrentTableWrites(
  plan: WritePlan,
  table: 'config-entries' | 'local-entries' | 'virtual-addresses',
  changed: boolean,
): boolean {
  if (changed) plan.takeGuard(table)
  return changed
}
