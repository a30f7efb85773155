/**
 * Reports which records of a table a batch has changed. A watch only says that something changed, so an index over a
 * whole table would have to read the table again.
 */
import type { Table } from './table.ts'
import type { Tables } from './tables.ts'

/** The name under which `Tables` holds a table. */
export type TableName = { [K in keyof Tables]: Tables[K] extends Table<infer _> ? K : never }[keyof Tables]
/** The type of a table's records. */
export type RecordOf<K extends TableName> = Tables[K] extends Table<infer T> ? T : never

/** One record that was created, replaced or deleted. */
export interface RecordChange<T> {
  readonly key: string
  readonly before: T | undefined
  readonly after: T | undefined
}

/** Receives the changes of one batch, or undefined after a reload, when any record may have changed. */
export type ChangeListener<T> = (changes: readonly RecordChange<T>[] | undefined) => void

/** Collects the changes of a batch for the tables that have listeners. */
export class ChangeFeed {
  readonly #listeners = new Map<string, Set<ChangeListener<unknown>>>()
  readonly #pending = new Map<string, RecordChange<unknown>[]>()
  readonly #onError: (error: unknown) => void

  constructor(onError: (error: unknown) => void) {
    this.#onError = onError
  }

  /** Returns a function that unsubscribes. */
  subscribe<T>(table: string, listener: ChangeListener<T>): () => void {
    // The cast is safe: a table has records of one type.
    const own: ChangeListener<unknown> = (changes) => listener(changes as readonly RecordChange<T>[] | undefined)
    const listeners = this.#listeners.get(table) ?? new Set()
    this.#listeners.set(table, listeners.add(own))
    return () => void listeners.delete(own)
  }

  add(table: string, key: string, before: unknown, after: unknown): void {
    if (!this.#listeners.get(table)?.size) return
    const changes = this.#pending.get(table) ?? []
    changes.push({ key, before, after })
    this.#pending.set(table, changes)
  }

  publishBatch(): void {
    for (const [table, changes] of this.#pending) {
      this.#pending.delete(table)
      this.#publish(table, changes)
    }
  }

  publishReload(): void {
    this.#pending.clear()
    for (const table of this.#listeners.keys()) this.#publish(table, undefined)
  }

  #publish(table: string, changes: readonly RecordChange<unknown>[] | undefined): void {
    for (const listener of [...(this.#listeners.get(table) ?? [])]) {
      try {
        listener(changes)
      } catch (error) {
        this.#onError(error)
      }
    }
  }
}
