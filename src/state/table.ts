/**
 * A table: rows by key, buckets of rows by secondary index, and the topics of both.
 *
 * Declared by name, key, shape and indexes; everything else (stored form, topics, the index of what is no longer there)
 * follows. `set()` changes rows and buckets only; `touch()` and `leave()` say at which index they changed, so that a
 * write can try its changes out and take them back without a trace. Most writes look at single records only, so what is
 * tried out comes into the buckets when one is read.
 */
import type { CheckServiceNode } from '#codec'
import { stateError } from './errors.ts'
import { orderOf } from './keys.ts'
import { createIndexOf, decodeRecord, encodeRecord, freezeParts, type RecordShape, withIndexes } from './records.ts'
import type { Slots } from './slots.ts'
import { SortedRows } from './sorted-rows.ts'
import type { Topic } from './watches.ts'

/** A record in memory, with its place in the table and the revisions that its indexes are made from. */
export interface Row<T> {
  readonly key: string
  readonly order: string
  /** The record, which is frozen. */
  readonly value: T
  /** The revision that wrote it last; with the base added, this is its ModifyIndex. */
  readonly revision: number
  /** The CreateIndex as stored, which is 0 unless it was inherited. */
  readonly inherited: number
  /** A service instance with its node and its checks, as it was last read; until one of these changes. */
  instance: CheckServiceNode | undefined
}

export interface IndexDeclaration<T> {
  /** Returns the values under which the record is found. */
  of(record: T, key: string): readonly string[]
  /** The slot of a value, by name: where a coarser one than its own will do, a deletion writes fewer keys. */
  slot?(value: string): string
  /** The name of a second list of the same rows, for those who read more of them than the first one shows. */
  readonly wider?: string
}

export interface TableDeclaration<T extends object> {
  /** The table's name, as it stands in the stored keys. */
  readonly name: string
  readonly shape: RecordShape<T>
  /** Whether the record may stand under this key; what is stored otherwise is corrupt. */
  fits(record: T, key: string): boolean
  readonly indexes: Readonly<Record<string, IndexDeclaration<T>>>
  /** Slots that a departed record leaves its index in: first that of the record, by default one of its own. */
  slots?(key: string): readonly string[]
  /** Returns a decoded record in a form that takes less memory. */
  compact?(record: T): T
}

/** The rows under one value of an index. */
class Bucket<T> extends SortedRows<Row<T>> {
  /** Highest index that changed what is read through it; undefined since a load, until it is asked for. */
  index: number | undefined
  /** The same of the wider list. */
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

/** What is read of the buckets of an index under one name. */
interface List<T> {
  readonly of: Index<T>
  readonly changed: 'index' | 'widerIndex'
}

interface TableOptions<T> {
  readonly slots: Slots
  /** What is added to a revision to make an index. */
  readonly base: number
  /** Hears of every row that comes or goes, tried out or real. */
  readonly onSet?: ((row: Row<T>) => void) | undefined
  /** The highest index of a row and of what a list shows with it; by default that of the row. */
  readonly lastChange?: ((row: Row<T>, list: string) => number) | undefined
}

/** Where the topics that changed are collected, and at which index. */
export interface Touch {
  readonly index: number
  readonly revision: number
  /** This is undefined while loading, when nobody waits yet. */
  readonly touched?: Set<string>
  /** Adds the prefixes of a key that somebody waits for. */
  touchPrefixes?(table: string, key: string): void
}

export class Table<T extends object> {
  readonly declaration: TableDeclaration<T>
  readonly name: string
  readonly #slots: Slots
  readonly #base: number
  readonly #onSet: TableOptions<T>['onSet']
  readonly #lastChange: NonNullable<TableOptions<T>['lastChange']>
  readonly #rows = new Map<string, Row<T>>()
  readonly #sorted = new SortedRows<Row<T>>()
  /** What a write tries out and no list shows yet, while there is such. A key without a row is deleted. */
  #tried: Map<string, Row<T> | undefined> | undefined
  readonly #indexes: readonly Index<T>[]
  readonly #lists = new Map<string, List<T>>()
  #index = 0
  #undo: (() => void)[] = []

  constructor(declaration: TableDeclaration<T>, { slots, base, onSet, lastChange }: TableOptions<T>) {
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
    return this.#tried?.has(key) ? this.#tried.get(key) : this.#rows.get(key)
  }

  get rows(): SortedRows<Row<T>> {
    this.listTried()
    return this.#sorted
  }

  bucket(list: string, value: string): SortedRows<Row<T>> | undefined {
    this.listTried()
    return this.#lists.get(list)?.of.buckets.get(value)
  }

  /** The values of an index that rows stand under. */
  valuesOf(index: string): readonly string[] {
    this.listTried()
    const buckets = this.#lists.get(index)?.of.buckets ?? new Map<string, Bucket<T>>()
    return [...buckets].filter(([, { size }]) => size > 0).map(([value]) => value)
  }

  storedKey(key: string): string {
    return `${this.name}/${key}`
  }

  /** The record that stored bytes are. @throws STATE_RECORD_CORRUPT */
  decode(key: string, bytes: Uint8Array): T {
    const { shape, compact } = this.declaration
    const decoded = decodeRecord(shape, this.name, key, bytes)
    if (!this.declaration.fits(decoded, key)) {
      throw stateError('STATE_RECORD_CORRUPT', { table: this.name, key, reason: 'it is stored under another key' })
    }
    return freezeParts(compact ? compact(decoded) : decoded)
  }

  /** The bytes to store, and the record as every reader of them will see it. `inherited`: see Row. */
  encode(record: T, key: string, inherited: number): { bytes: Buffer; record: T } {
    const bytes = encodeRecord(this.declaration.shape, record, inherited)
    return { bytes, record: this.decode(key, bytes) }
  }

  /** The row that a decoded record makes. */
  stamp(record: T, key: string, createRevision: number, revision: number): Row<T> {
    const inherited = createIndexOf(record)
    const indexes = {
      CreateIndex: inherited > 0 ? inherited : createRevision + this.#base,
      ModifyIndex: revision + this.#base,
    }
    const value = Object.freeze(withIndexes(this.declaration.shape, record, indexes))
    return { key, order: orderOf(key), value, revision, inherited, instance: undefined }
  }

  /**
   * Shows a row, or that there is none, until it is taken back.
   *
   * @param undo - gets what takes it back; all of it is to be called at once, in reverse order
   */
  tryOut(key: string, row: Row<T> | undefined, undo: (() => void)[]): void {
    if (this.#tried === undefined) {
      this.#tried = new Map()
      this.#undo = undo
      undo.push(() => {
        this.#tried = undefined
      })
    }
    this.#tried.set(key, row)
  }

  /** Brings what is tried out into the lists. */
  listTried(): void {
    const tried = this.#tried
    if (tried === undefined) return
    this.#tried = undefined
    for (const [key, row] of tried) {
      const old = this.set(key, row)
      this.#undo.push(() => this.set(key, old))
    }
  }

  /** Takes in a row of a load, which come in order. When its lists changed last is found out when somebody asks. */
  load(row: Row<T>): void {
    this.#index = Math.max(this.#index, row.revision + this.#base)
    this.#link(row, undefined)
  }

  /** @param index - when the buckets changed that are made for it */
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

  /** Puts a row or takes it away (undefined); returns the one that was there. Buckets that empty stay until leave(). */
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
        // Made by a write that is taken back: nothing was ever read through it.
        if (bucket?.size === 0 && bucket.index === 0) buckets.delete(value)
      }
    }
  }

  /** Says that everything a row can be read through changed at `touch.index`. */
  touch(row: Row<T>, touch: Touch): void {
    touch.touched?.add(recordTopicId(this.name, row.key))
    this.touchAll(touch)
    this.touchLists(row, touch, this.#lists.keys())
  }

  touchAll(touch: Touch): void {
    touch.touched?.add(this.name)
    this.#index = Math.max(this.#index, touch.index)
  }

  /** Notes that these lists have changed, where they show the row. */
  touchLists(row: Row<T>, touch: Touch, lists: Iterable<string>): void {
    for (const name of lists) {
      const list = this.#lists.get(name)
      if (list === undefined) continue
      for (const value of list.of.declaration.of(row.value, row.key)) {
        touch.touched?.add(bucketTopicId(this.name, name, value))
        const bucket = list.of.buckets.get(value)
        // Nothing that was loaded has a higher index.
        if (bucket) bucket[list.changed] = Math.max(bucket[list.changed] ?? 0, touch.index)
      }
    }
  }

  /** Keeps the index of what a row departed from, and drops the buckets that it left empty. */
  leave(old: Row<T>, next: Row<T> | undefined, revision: number): void {
    for (const slot of this.tombstones(old, next)) this.#slots.raise(slot, revision)
    for (const { declaration, buckets } of this.#indexes) {
      for (const value of declaration.of(old.value, old.key)) {
        if (buckets.get(value)?.size === 0) buckets.delete(value)
      }
    }
  }

  /** Names of the slots that keep the index of what a row departs from, when `next` takes its place or nothing does. One may come twice. */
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

  /** The topic of one record, there or not. */
  recordTopic(key: string): Topic {
    const revision = this.#rows.get(key)?.revision ?? 0
    return {
      id: recordTopicId(this.name, key),
      index: () => {
        const row = this.#rows.get(key)
        return row ? row.revision + this.#base : this.#departedIndex(key)
      },
      record: { key: this.storedKey(key), revision },
    }
  }

  bucketTopic(name: string, value: string): Topic {
    const list = this.#lists.get(name)
    const slot = this.#bucketSlot(list?.of.name ?? name, value)
    return {
      id: bucketTopicId(this.name, name, value),
      index: () => Math.max(list ? this.#listIndex(name, list, value) : 0, this.slotIndex(slot)),
    }
  }

  #listIndex(name: string, { of, changed }: List<T>, value: string): number {
    const bucket = of.buckets.get(value)
    if (bucket === undefined) return 0
    bucket[changed] ??= bucket.map((row) => this.#lastChange(row, name)).reduce((a, b) => Math.max(a, b), 0)
    return bucket[changed]
  }

  allTopic(): Topic {
    return { id: this.name, index: () => Math.max(this.#index, this.slotIndex(this.name)) }
  }
}

function recordTopicId(table: string, key: string): string {
  return `${table}/${key}`
}

function bucketTopicId(table: string, index: string, value: string): string {
  return `${table}.${index}:${value}`
}

export function values<T>(rows: SortedRows<Row<T>> | undefined): readonly T[] {
  return rows?.map((row) => row.value) ?? []
}
