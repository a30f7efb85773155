/**
 * What a write will commit, gathered while its work runs: changes, which are tried out in the tables and taken back at the end,
 * their stored bytes, and the conditions for them.
 *
 * Each key is written on the condition that it is as it was seen. Deletions in bulk (a node with all that is on it, a tree of
 * keys) may be more than one transaction holds; then they are committed alone, and the work runs again on what is left. So
 * nothing may be deleted in bulk that the same work has read in order to write it elsewhere.
 */
import { MAX_KEY_BYTES, MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS, type Transaction, type Write } from '#store'
import { stateError } from './errors.ts'
import { isSameRecord } from './records.ts'
import type { Row, Table } from './table.ts'
import type { Tables } from './tables.ts'
import type { RecordVersion, Topic } from './watches.ts'

/** How many keys one round of a bulk deletion deletes; it leaves room in the transaction for what goes with them. */
const MAX_ROUND_KEYS = 96
/** Most bytes of keys and values in a round; a larger record is a round of its own. */
const MAX_ROUND_BYTES = MAX_TRANSACTION_BYTES - 4 * MAX_KEY_BYTES

/** What slots and guards hold: only their revision counts. */
const MARK = { value: Buffer.from([1]) }
const DELETED = { value: null }

/** Thrown through the work when a round of a bulk deletion is full. */
const ROUND_FULL = Symbol('round full')

/** The bytes to store and the record that they are; slots and guards have none. */
type Stored = Pick<Write, 'value' | 'record'>

interface Planned extends Stored {
  readonly expect?: number | undefined
}

/** A transaction that is ready for the store, with the keys that it locks in the WriteGate. */
export interface PlannedTransaction {
  readonly transaction: Transaction
  /** The work has to run again after it. */
  readonly partial: boolean
  /** Keys that nobody else may write meanwhile. */
  readonly exclusive: readonly string[]
  /** All keys of the transaction, including those that the work relies on. */
  readonly keys: readonly string[]
}

interface PlanOptions {
  readonly resumed?: boolean
  readonly whole?: boolean
  readonly grounds?: readonly RecordVersion[] | undefined
}

interface PutOptions {
  /** The CreateIndex that a renamed node keeps. */
  readonly inherit?: number | undefined
  /** Whether the change is one of many, which may be more than one transaction holds. */
  readonly bulk?: boolean
}

/** Used for one write after the other, because the WriteTx that works on it is costly to make. */
export class Plan {
  #resumed = false
  #whole = false
  #tables: Tables
  #revision = 0
  #writes = new Map<string, Planned>()
  #bulk = new Map<string, Planned>()
  #conditions = new Map<string, number>()
  /** Conditions of the whole write. Many writes may share them, so writers do not take turns there. */
  #grounds: readonly RecordVersion[] = []
  /** Maps each record that was there before to the slots of the lists that it has left. */
  #tombstones = new Map<string, () => Iterable<string>>()
  #undo: (() => void)[] = []
  /** Bytes of all that a round would commit by now, or a little more. */
  #roundBytes = 0
  #roundFull = false
  /** Whether the changes being made must be in one round. */
  #together = false
  #over = true

  constructor(tables: Tables) {
    this.#tables = tables
  }

  /**
   * Begins anew, with nothing planned.
   *
   * @param revision - what records show as theirs until they are committed
   * @param resumed - whether a round of the same work was committed before
   * @param whole - nothing may be committed in rounds: all of it or none
   * @param grounds - records that must be as they are here at the commit
   */
  begin(tables: Tables, revision: number, { resumed = false, whole = false, grounds = [] }: PlanOptions = {}): void {
    this.#grounds = grounds
    this.#tables = tables
    this.#revision = revision
    this.#resumed = resumed
    this.#whole = whole
    // Not by clear(): V8 links what a Map held to what it holds next, so all plans would outlive the young generation.
    this.#writes = new Map()
    this.#conditions = new Map()
    if (this.#bulk.size > 0) this.#bulk = new Map()
    if (this.#tombstones.size > 0) this.#tombstones = new Map()
    this.#roundBytes = 0
    this.#roundFull = false
    this.#together = false
    this.#over = false
  }

  get resumed(): boolean {
    return this.#resumed
  }

  /** Deletions in bulk to try at a time: one more than fit, to see whether any are left. */
  get bulkLimit(): number {
    return 1 + (this.#whole ? MAX_TRANSACTION_KEYS : MAX_ROUND_KEYS)
  }

  /** The index that records have until they are committed. */
  get pendingIndex(): number {
    return this.#revision + this.#tables.base
  }

  /** @throws STATE_TRANSACTION_OVER */
  tables(): Tables {
    if (this.#over) throw stateError('STATE_TRANSACTION_OVER', {})
    return this.#tables
  }

  get trying(): boolean {
    return this.#undo.length > 0
  }

  /** A point read must still hold at the commit. */
  see({ record }: Topic): void {
    if (record) this.#rely(record.key, record.revision)
  }

  #rely(key: string, revision: number): void {
    if (!this.#writes.has(key) && !this.#bulk.has(key) && !this.#conditions.has(key)) {
      this.#conditions.set(key, revision)
      this.#roundBytes += Buffer.byteLength(key)
    }
  }

  /** Whether a record is written on the condition that it is not there. */
  creates<T extends object>(table: Table<T>, key: string): boolean {
    return this.#writes.get(table.storedKey(key))?.expect === 0
  }

  /** Makes the commit fail when another write has touched this guard since. */
  relyOnGuard(name: string): void {
    const key = this.#tables.guards.keyOf(name)
    const revision = this.#tables.guards.revisionOf(name)
    const touched = this.#writes.get(key)
    if (touched) this.#writes.set(key, { ...touched, expect: revision })
    else this.#conditions.set(key, revision)
  }

  /** Makes writes fail that rely on this guard; any number may touch it at a time. */
  touchGuard(name: string): void {
    const key = this.#tables.guards.keyOf(name)
    this.#write(this.#writes, key, MARK, this.#conditions.get(key) ?? this.#writes.get(key)?.expect)
  }

  /** Touches a guard that only one transaction may touch at a time. */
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

  /** Puts a record. @returns whether that changes anything */
  put<T extends object>(table: Table<T>, key: string, given: T, { inherit, bulk }: PutOptions = {}): boolean {
    const old = table.get(key)
    const inherited = inherit ?? old?.inherited ?? 0
    const isThere = (wanted: T) => old?.inherited === inherited && isSameRecord(old.value, wanted)
    if (isThere(given)) return false
    const { bytes, record } = table.encode(given, key, inherited)
    // What was given may say the same in another way, as a list that is missing or empty.
    if (isThere(record)) return false
    const created =
      old && 'CreateIndex' in old.value ? Number(old.value.CreateIndex) - this.#tables.base : this.#revision
    const next = table.stamp(record, key, created, this.#revision)
    this.#plan(this.#placeFor(bulk, table.storedKey(key), bytes), table, key, old, next, { value: bytes, record })
    this.#endFullRound()
    return true
  }

  /** Deletes a record. `bulk`: it is one of many. @returns whether it was there */
  delete<T extends object>(table: Table<T>, key: string, bulk = false): boolean {
    const old = table.get(key)
    if (old === undefined) return false
    this.#plan(this.#placeFor(bulk, table.storedKey(key), null), table, key, old, undefined, DELETED)
    this.#endFullRound()
    return true
  }

  /** Makes small changes in bulk that are committed in one round, or not at all. */
  together(changes: () => void): void {
    this.#together = true
    changes()
    this.#together = false
    this.#endFullRound()
  }

  /** Where a change is planned; the round ends before one in bulk that it has no room for. */
  #placeFor(bulk: boolean | undefined, stored: string, bytes: Buffer | null): Map<string, Planned> {
    if (!bulk || this.#whole) return this.#writes
    const own = Buffer.byteLength(stored) + (bytes?.byteLength ?? 0)
    if (this.#bulk.size > 0 && !this.#together && this.#roundBytes + own > MAX_ROUND_BYTES) this.#endRound()
    this.#roundBytes += own
    return this.#bulk
  }

  #endFullRound(): void {
    // What it relies on is committed with the round, and counted against the same limit.
    if (this.#bulk.size === 0 || this.#together) return
    if (this.#bulk.size + this.#conditions.size + this.#grounds.length >= MAX_ROUND_KEYS) this.#endRound()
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
    table.tryOut(key, next, this.#undo)
    const storedKey = table.storedKey(key)
    const before = this.#writes.get(storedKey) ?? this.#bulk.get(storedKey)
    this.#write(into, storedKey, stored, before ? before.expect : (old?.revision ?? 0))
    if (before || old === undefined) return
    // The final record decides which slots are left; until then these count towards the size of the round.
    this.#tombstones.set(storedKey, () => table.tombstones(old, table.get(key)))
    if (into === this.#bulk) this.#addTombstones(into, table.tombstones(old, next))
  }

  #addTombstones(into: Map<string, Planned>, slots: Iterable<string>): void {
    for (const slot of slots) into.set(this.#tables.left.keyOf(slot), MARK)
  }

  /** Whether the work was ended because a round is full, by what it threw. */
  endedByRound(thrown: unknown): boolean {
    return this.#roundFull && thrown === ROUND_FULL
  }

  /** Takes everything back, so that the tables are what the store says. The plan is over. */
  rollback(): void {
    for (const [key, tombstones] of this.#tombstones) {
      this.#addTombstones(this.#bulk.has(key) ? this.#bulk : this.#writes, tombstones())
    }
    for (const undo of this.#undo.reverse()) undo()
    this.#undo = []
    this.#over = true
  }

  /** Returns what to commit, or undefined where nothing is to be written. */
  transaction(): PlannedTransaction | undefined {
    const whole = this.#fitted(this.#bulk.size === 0 ? this.#writes : new Map([...this.#bulk, ...this.#writes]))
    if (whole.size === 0) return undefined
    const partial = this.#roundFull || (this.#bulk.size > 0 && this.#isTooMuch(whole))
    const writes: Write[] = []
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
    for (const { key, revision } of this.#grounds) {
      if (!this.#conditions.has(key) && !committed.has(key)) conditions.push({ key, expect: revision })
    }
    return { transaction: { writes, conditions }, partial, exclusive, keys }
  }

  /**
   * Fits changes that cannot be parted into one transaction: where they are too many, one record takes the place of all
   * tombstones.
   */
  #fitted(writes: Map<string, Planned>): Map<string, Planned> {
    if (this.#bulk.size > 0 || writes.size <= MAX_TRANSACTION_KEYS) return writes
    const { left } = this.#tables
    return new Map([...writes].filter(([key]) => !left.has(key))).set(left.keyOfEvery, MARK)
  }

  #isTooMuch(writes: ReadonlyMap<string, Planned>): boolean {
    if (writes.size + this.#conditions.size + this.#grounds.length > MAX_TRANSACTION_KEYS) return true
    let bytes = 0
    for (const [key, { value }] of writes) bytes += Buffer.byteLength(key) + (value?.byteLength ?? 0)
    for (const key of this.#conditions.keys()) bytes += Buffer.byteLength(key)
    return bytes > MAX_TRANSACTION_BYTES
  }
}

/** Some tables are written one record at a time, because records are validated against each other. */
export function oneAtATime(plan: Plan, table: 'config-entries' | 'virtual-addresses', changed: boolean): boolean {
  if (changed) plan.takeGuard(table)
  return changed
}
