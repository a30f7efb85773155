/**
 * An in-memory table: rows by key, buckets of rows by secondary index, and watch topics for both.
 *
 * A table is declared by its name, key, schema and secondary indexes. Its stored form, topics and tombstones are
 * derived from that declaration.
 *
 * `set()` changes only rows and buckets. The Raft-style index of a change is recorded separately, by `touch()` and
 * `leave()`. A write can therefore apply changes tentatively and roll them back without a trace. Most writes read only
 * single records, so tentative changes are applied to the buckets lazily, when a bucket is read.
 */
import { shareEqualFields } from '#base'
import type { CheckServiceNode } from '#codec'
import { stateError } from './errors.ts'
import { toUtf8SortKey } from './keys.ts'
import {
  decodeRecord,
  encodeRecord,
  freezeFields,
  getCreateIndex,
  getModifyIndex,
  type RecordSchema,
  withIndexFields,
} from './records.ts'
import type { RevisionSlots } from './slots.ts'
import { SortedRows } from './sorted-rows.ts'
import type { RecordVersion, WatchTopic } from './watches.ts'

/** An in-memory record, with its key and the store revisions from which its CreateIndex and ModifyIndex are derived. */
export interface Row<T> {
  readonly key: string
  readonly order: string
  /** The record, which is frozen. */
  readonly value: T
  /** The revision of the last write. Adding the index base gives the ModifyIndex. */
  readonly revision: number
  /** The CreateIndex as stored. It is 0 unless a renamed record inherited the CreateIndex of its predecessor. */
  readonly inherited: number
  /**
   * A memoized service instance with its node and checks. Invalidated when the instance, its node or a check changes.
   */
  instance: CheckServiceNode | undefined
}

export interface IndexDeclaration<T> {
  /** Returns the values under which the record is indexed. */
  of(record: T, key: string): readonly string[]
  /**
   * Returns the name of the tombstone slot for an indexed value. If several values share a slot, a deletion writes
   * fewer keys.
   */
  slot?(value: string): string
  /**
   * The name of a second watch topic for the same secondary index. The second topic also fires when related records
   * change, such as an instance's checks.
   */
  readonly wider?: string
}

export interface TableDeclaration<T extends object> {
  /** The table's name, as used in store keys. */
  readonly name: string
  readonly schema: RecordSchema<T>
  /** Whether the record's fields match its key. A stored record that does not match its key is corrupt. */
  matchesKey(record: T, key: string): boolean
  readonly indexes: Readonly<Record<string, IndexDeclaration<T>>>
  /**
   * The tombstone slots to update when a record is deleted. A later read of the deleted key takes its index from the
   * first of these slots. By default, the slot is chosen by hashing the key.
   */
  slots?(key: string): readonly string[]
  /** Returns a decoded record in a form that takes less memory. */
  compact?(record: T): T
  /** The secondary indexes in which to look for a similar record, best first. A new record shares its equal parts. */
  readonly similarBy?: readonly string[]
}

/** The rows that share the same value in a secondary index. */
class Bucket<T> extends SortedRows<Row<T>> {
  /**
   * The Raft-style index of the last change to the bucket's query result. After a load, the index is undefined until it
   * is first requested.
   */
  index: number | undefined
  /** Like `index`, but also counts changes to related records (see IndexDeclaration.wider). */
  widerIndex: number | undefined

  constructor(first: Row<T>, index: number | undefined) {
    super(first)
    this.index = index
    this.widerIndex = index
  }
}

interface Index<T> {
  readonly name: string
  readonly declaration: IndexDeclaration<T>
  readonly buckets: Map<string, Bucket<T>>
}

/**
 * A watchable view of a secondary index. `changed` names the Bucket field that holds the index of the view's last
 * change.
 */
interface List<T> {
  readonly of: Index<T>
  readonly changed: 'index' | 'widerIndex'
}

interface TableOptions<T> {
  readonly slots: RevisionSlots
  /** The index base: the offset that is added to a store revision to form a Raft-style index. */
  readonly base: number
  /** Whether a stored ModifyIndex applies. Watches and queries always use the index of the row's revision. */
  readonly hasOwnIndexes?: boolean
  /** Called for every row that is added or removed, tentatively or permanently. */
  readonly onSet?: ((row: Row<T>) => void) | undefined
  /**
   * Returns the index of the last change to a row or to its related records. The related records are those that queries
   * on `list` return together with the row. Defaults to the row's ModifyIndex.
   */
  readonly lastChange?: ((row: Row<T>, list: string) => number) | undefined
}

/** Collects the watch topics that a batch changed, and holds the batch's index. */
export interface ChangeTracker {
  readonly index: number
  readonly revision: number
  /** The IDs of the changed watch topics. Undefined during a load, when there are no watches yet. */
  readonly touched?: Set<string>
  /** Finds the watched prefixes of `key` and marks them as changed. */
  touchPrefixes?(table: string, key: string): void
  readonly feed?: { add(table: string, key: string, before: unknown, after: unknown): void }
}

export class Table<T extends object> {
  readonly declaration: TableDeclaration<T>
  readonly name: string
  readonly #slots: RevisionSlots
  readonly #base: number
  readonly #hasOwnIndexes: boolean
  readonly #onSet: TableOptions<T>['onSet']
  readonly #lastChange: NonNullable<TableOptions<T>['lastChange']>
  readonly #rows = new Map<string, Row<T>>()
  readonly #sorted = new SortedRows<Row<T>>()
  /**
   * Uncommitted changes that are not yet in the sorted rows or the secondary indexes; flushTentative() applies them.
   * A key that maps to undefined is a deletion.
   */
  #tentative: Map<string, Row<T> | undefined> | undefined
  readonly #indexes: readonly Index<T>[]
  readonly #lists = new Map<string, List<T>>()
  #index = 0
  #undo: (() => void)[] = []

  constructor(
    declaration: TableDeclaration<T>,
    { slots, base, hasOwnIndexes = false, onSet, lastChange }: TableOptions<T>,
  ) {
    this.#hasOwnIndexes = hasOwnIndexes
    this.#onSet = onSet
    this.#lastChange = lastChange ?? (({ revision }) => revision + base)
    this.declaration = declaration
    this.name = declaration.name
    this.#slots = slots
    this.#base = base
    this.#indexes = Object.entries(declaration.indexes).map(([name, index]) => ({
      name,
      declaration: index,
      buckets: new Map(),
    }))
    for (const index of this.#indexes) {
      this.#lists.set(index.name, { of: index, changed: 'index' })
      const { wider } = index.declaration
      if (wider) this.#lists.set(wider, { of: index, changed: 'widerIndex' })
    }
  }

  get(key: string): Row<T> | undefined {
    return this.#tentative?.has(key) ? this.#tentative.get(key) : this.#rows.get(key)
  }

  get rows(): SortedRows<Row<T>> {
    this.flushTentative()
    return this.#sorted
  }

  bucket(list: string, value: string): SortedRows<Row<T>> | undefined {
    this.flushTentative()
    return this.#lists.get(list)?.of.buckets.get(value)
  }

  /** Returns the values of a secondary index that have at least one row. */
  valuesOf(index: string): readonly string[] {
    this.flushTentative()
    const buckets = this.#lists.get(index)?.of.buckets ?? new Map<string, Bucket<T>>()
    return [...buckets].filter(([, { size }]) => size > 0).map(([value]) => value)
  }

  storedKey(key: string): string {
    return `${this.name}/${key}`
  }

  /** Decodes a stored record. @throws STATE_RECORD_CORRUPT */
  decode(key: string, bytes: Uint8Array): T {
    const { schema, compact } = this.declaration
    const decoded = decodeRecord(schema, this.name, key, bytes)
    if (!this.declaration.matchesKey(decoded, key)) {
      throw stateError('STATE_RECORD_CORRUPT', { table: this.name, key, reason: 'it is stored under the wrong key' })
    }
    const record = compact ? compact(decoded) : decoded
    const similar = this.#findSimilar(record, key)
    if (similar) shareEqualFields(record, similar)
    return freezeFields(record)
  }

  #findSimilar(record: T, key: string): T | undefined {
    for (const name of this.declaration.similarBy ?? []) {
      const index = this.#lists.get(name)?.of
      const value = index?.declaration.of(record, key)[0]
      const row = value === undefined ? undefined : index?.buckets.get(value)?.first
      if (row) return row.value
    }
    return undefined
  }

  /**
   * Returns the encoded bytes of a record, and the normalized record that results from decoding those bytes. For
   * `inherited`, see Row.
   */
  encode(record: T, key: string, inherited: number): { bytes: Buffer; record: T } {
    const bytes = encodeRecord(this.declaration.schema, record, inherited)
    return { bytes, record: this.decode(key, bytes) }
  }

  /** Creates a row from a decoded record, and sets the record's CreateIndex and ModifyIndex. */
  stamp(record: T, key: string, createRevision: number, revision: number): Row<T> {
    const inherited = getCreateIndex(record)
    const indexes = {
      CreateIndex: inherited > 0 ? inherited : createRevision + this.#base,
      ModifyIndex: (this.#hasOwnIndexes && getModifyIndex(record)) || revision + this.#base,
    }
    const value = Object.freeze(withIndexFields(this.declaration.schema, record, indexes))
    return { key, order: toUtf8SortKey(key), value, revision, inherited, instance: undefined }
  }

  /**
   * Tentatively sets or deletes a row until it is rolled back.
   *
   * @param undo - collects the rollback functions, which must all be called together in reverse order
   */
  setTentative(key: string, row: Row<T> | undefined, undo: (() => void)[]): void {
    if (this.#tentative === undefined) {
      this.#tentative = new Map()
      this.#undo = undo
      undo.push(() => {
        this.#tentative = undefined
      })
    }
    this.#tentative.set(key, row)
  }

  /** Applies the tentative changes to the sorted list and the buckets. */
  flushTentative(): void {
    const tried = this.#tentative
    if (tried === undefined) return
    this.#tentative = undefined
    for (const [key, row] of tried) {
      const old = this.set(key, row)
      this.#undo.push(() => this.set(key, old))
    }
  }

  /** Adds a row during a load. Rows arrive in key order, and the change indexes of their lists are computed lazily. */
  load(row: Row<T>): void {
    this.#index = Math.max(this.#index, row.revision + this.#base)
    this.#link(row, undefined)
  }

  /**
   * Adds a row to the table and its secondary indexes.
   * @param index - the initial change index of any bucket created for the row
   */
  #link(row: Row<T>, index: number | undefined): void {
    this.#rows.set(row.key, row)
    this.#sorted.put(row)
    for (const { declaration, buckets } of this.#indexes) {
      for (const value of declaration.of(row.value, row.key)) {
        const bucket = buckets.get(value)
        if (bucket) bucket.put(row)
        else buckets.set(value, new Bucket(row, index))
      }
    }
  }

  /**
   * Sets a row, or removes it if `row` is undefined, and returns the previous row. Buckets that become empty are not
   * dropped until leave() is called.
   */
  set(key: string, row: Row<T> | undefined): Row<T> | undefined {
    const old = this.#rows.get(key)
    if (old) {
      this.#onSet?.(old)
      this.#unlink(old, row)
    }
    if (row) {
      this.#link(row, 0)
    } else if (old) {
      this.#rows.delete(key)
      this.#sorted.delete(old.order)
    }
    if (row) this.#onSet?.(row)
    return old
  }

  #unlink(old: Row<T>, next: Row<T> | undefined): void {
    for (const { declaration, buckets } of this.#indexes) {
      const left = declaration.of(old.value, old.key)
      if (left.length === 0) continue
      const stay = next ? declaration.of(next.value, next.key) : []
      for (const value of left) {
        if (stay.includes(value)) continue
        const bucket = buckets.get(value)
        bucket?.delete(old.order)
        // An empty bucket with index 0 was created by a write that is being rolled back. No query has read it, so it
        // can be dropped immediately.
        if (bucket?.size === 0 && bucket.index === 0) buckets.delete(value)
      }
    }
  }

  /** Marks every topic that includes the row as changed at `touch.index`. */
  touch(row: Row<T>, touch: ChangeTracker): void {
    touch.touched?.add(recordTopicId(this.name, row.key))
    this.touchAll(touch)
    this.touchLists(row, touch, this.#lists.keys())
  }

  touchAll(touch: ChangeTracker): void {
    touch.touched?.add(this.name)
    this.#index = Math.max(this.#index, touch.index)
  }

  /** Marks the buckets that contain the row as changed, in the given lists. */
  touchLists(row: Row<T>, touch: ChangeTracker, lists: Iterable<string>): void {
    for (const name of lists) {
      const list = this.#lists.get(name)
      if (list === undefined) continue
      for (const value of list.of.declaration.of(row.value, row.key)) {
        touch.touched?.add(bucketTopicId(this.name, name, value))
        const bucket = list.of.buckets.get(value)
        // An unset change index can count as 0, because no loaded row has a higher index than this change.
        if (bucket) bucket[list.changed] = Math.max(bucket[list.changed] ?? 0, touch.index)
      }
    }
  }

  /**
   * Updates the tombstone slots of the lists that no longer contain a row, and drops the buckets that are now empty.
   */
  leave(old: Row<T>, next: Row<T> | undefined, revision: number): void {
    for (const slot of this.tombstones(old, next)) this.#slots.raise(slot, revision)
    for (const { declaration, buckets } of this.#indexes) {
      for (const value of declaration.of(old.value, old.key)) {
        if (buckets.get(value)?.size === 0) buckets.delete(value)
      }
    }
  }

  /**
   * Returns the tombstone slots to raise when `old` is replaced by `next` or deleted. The result may contain
   * duplicates.
   */
  tombstones(old: Row<T>, next: { readonly value: T; readonly key: string } | undefined): readonly string[] {
    const slots = next ? [] : [this.name, ...this.#recordSlots(old.key)]
    for (const { name, declaration } of this.#indexes) {
      const left = declaration.of(old.value, old.key)
      if (left.length === 0) continue
      const stay = next ? declaration.of(next.value, next.key) : []
      for (const value of left) if (!stay.includes(value)) slots.push(this.#bucketSlot(name, value))
    }
    return slots
  }

  #recordSlots(key: string): readonly string[] {
    return this.declaration.slots?.(key) ?? [recordTopicId(this.name, key)]
  }

  #bucketSlot(index: string, value: string): string {
    return this.declaration.indexes[index]?.slot?.(value) ?? bucketTopicId(this.name, index, value)
  }

  #departedIndex(key: string): number {
    return this.slotIndex(this.#recordSlots(key)[0] ?? this.name)
  }

  slotIndex(slot: string): number {
    const revision = this.#slots.revisionOf(slot)
    return revision === 0 ? 0 : revision + this.#base
  }

  /** Returns the watch topic of one record, whether or not the record exists. */
  recordTopic(key: string): WatchTopic {
    return new RecordTopic(this, key, this.#rows.get(key)?.revision ?? 0)
  }

  /** Returns the index of a record's last change, including its deletion. */
  recordIndex(key: string): number {
    const row = this.#rows.get(key)
    return row ? row.revision + this.#base : this.#departedIndex(key)
  }

  bucketTopic(name: string, value: string): WatchTopic {
    return new BucketTopic(this, name, value)
  }

  /** Returns the index of a bucket's last change, including the removal of a row. */
  bucketIndex(name: string, value: string): number {
    const list = this.#lists.get(name)
    const slot = this.#bucketSlot(list?.of.name ?? name, value)
    return Math.max(list ? this.#listIndex(name, list, value) : 0, this.slotIndex(slot))
  }

  #listIndex(name: string, { of, changed }: List<T>, value: string): number {
    const bucket = of.buckets.get(value)
    if (bucket === undefined) return 0
    bucket[changed] ??= bucket.map((row) => this.#lastChange(row, name)).reduce((a, b) => Math.max(a, b), 0)
    return bucket[changed]
  }

  allTopic(): WatchTopic {
    return { id: this.name, index: () => Math.max(this.#index, this.slotIndex(this.name)) }
  }
}

/** A class, because the watches of proxies hold dozens of these for each service, and closures take more memory. */
class RecordTopic implements WatchTopic {
  readonly id: string
  readonly #table: Pick<Table<object>, 'name' | 'recordIndex'>
  readonly #key: string
  readonly #revision: number

  constructor(table: Pick<Table<object>, 'name' | 'recordIndex'>, key: string, revision: number) {
    this.id = recordTopicId(table.name, key)
    this.#table = table
    this.#key = key
    this.#revision = revision
  }

  /** The topic's ID is also the record's key in the store. */
  get record(): RecordVersion {
    return { key: this.id, revision: this.#revision }
  }

  index(): number {
    return this.#table.recordIndex(this.#key)
  }
}

class BucketTopic implements WatchTopic {
  readonly id: string
  readonly #table: Pick<Table<object>, 'name' | 'bucketIndex'>
  readonly #list: string
  readonly #value: string

  constructor(table: Pick<Table<object>, 'name' | 'bucketIndex'>, list: string, value: string) {
    this.id = bucketTopicId(table.name, list, value)
    this.#table = table
    this.#list = list
    this.#value = value
  }

  index(): number {
    return this.#table.bucketIndex(this.#list, this.#value)
  }
}

function recordTopicId(table: string, key: string): string {
  return `${table}/${key}`
}

function bucketTopicId(table: string, index: string, value: string): string {
  return `${table}.${index}:${value}`
}

export function rowValues<T>(rows: SortedRows<Row<T>> | undefined): readonly T[] {
  return rows?.map((row) => row.value) ?? []
}

interface TopicTracker {
  see(topic: WatchTopic): void
}

/** Returns a record, and makes the read depend on its key. */
export function readRecord<T extends object>(source: TopicTracker, table: Table<T>, key: string): T | undefined {
  source.see(table.recordTopic(key))
  return table.get(key)?.value
}

/** Returns all records in key order, and makes the read depend on the whole table. */
export function readAll<T extends object>(source: TopicTracker, table: Table<T>): readonly T[] {
  source.see(table.allTopic())
  return rowValues(table.rows)
}

/**
 * Declares the index of the records that several clusters have under one ID. It uses the tombstone slot of the record that
 * earlier releases stored under that ID, so that no query's index decreases with an upgrade.
 */
export const indexAcrossClusters = <T>(table: string, idOf: (record: T) => string): IndexDeclaration<T> => ({
  of: (record) => [idOf(record)],
  slot: (id) => recordTopicId(table, id),
})
