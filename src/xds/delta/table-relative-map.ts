/**
 * A mutable map by resource name that stores only how it differs from a resource table.
 *
 * An Envoy nearly always has either none of its resources or all of them. In both cases the map stores nothing, however
 * large the table is.
 */
import { EMPTY_TABLE, type ResourceTable } from './resource-table.ts'
import type { EncodedResource } from './types.ts'

/** Memory overhead of a map entry, excluding its strings. */
const ENTRY_BYTES = 64

const bytesOf = (name: string, value: unknown): number =>
  value === undefined ? 0 : ENTRY_BYTES + name.length + (typeof value === 'string' ? value.length : 0)

/** Behaves like a Map, in any order. The table affects only the memory that it needs, and `deviations()`. */
export class TableRelativeMap<V extends NonNullable<unknown>> {
  readonly #usualValue: (resource: EncodedResource) => V
  #table: ResourceTable
  /** Whether the table's resources are in the map, with their usual values, unless they have an exception. */
  #includesTable = false
  /** `undefined` marks a resource of the table that is not in the map. */
  #exceptions: Map<string, V | undefined> | undefined
  #size = 0
  #storedBytes = 0

  /** @param usualValue - the value that needs no storage. It must be equivalent for resources of the same version */
  constructor(usualValue: (resource: EncodedResource) => V, table = EMPTY_TABLE) {
    this.#usualValue = usualValue
    this.#table = table
  }

  get size(): number {
    return this.#size
  }

  /** The memory of the entries that the table does not imply. */
  get storedBytes(): number {
    return this.#storedBytes
  }

  /** Whether the map has exactly the table's resources, with their usual values. */
  get matchesTable(): boolean {
    return !this.#exceptions && this.#size === this.#table.size
  }

  get(name: string): V | undefined {
    if (!this.#includesTable || this.#exceptions?.has(name)) return this.#exceptions?.get(name)
    return this.#implied(name)
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  set(name: string, value: V): void {
    this.#change(name, value)
  }

  delete(name: string): void {
    if (this.#size > 0) this.#change(name, undefined)
  }

  keys(): string[] {
    const names = this.#includesTable ? this.#unexceptedNames() : []
    for (const [name, value] of this.#exceptions ?? []) if (value !== undefined) names.push(name)
    return names
  }

  /** Lists each name that has an unusual value, or is in only one of map and table. It may list others too. */
  deviations(): string[] {
    const names = this.#includesTable ? [] : this.#unexceptedNames()
    for (const name of this.#exceptions?.keys() ?? []) names.push(name)
    return names
  }

  /** Replaces the content with the table's resources, except for some. */
  fill(except: readonly string[] = []): void {
    this.#reset(true)
    this.#size = this.#table.size
    for (const name of except) this.delete(name)
  }

  clear(): void {
    this.#reset(false)
    this.#size = 0
  }

  /** Deletes all entries that have their usual value. */
  deleteUsual(): void {
    const exceptions = this.#exceptions ?? []
    this.#reset(false)
    for (const [name, value] of exceptions) if (value !== this.#usual(name)) this.#store(name, value, undefined)
    this.#size = this.#exceptions?.size ?? 0
  }

  /** Moves to another table without changing the map's content. `changed` lists the differences between the tables. */
  rebase(table: ResourceTable, changed: readonly string[]): void {
    const values = this.#includesTable && changed.length > 0 ? changed.map((name) => this.get(name)) : undefined
    this.#table = table
    if (values)
      for (const [at, value] of values.entries()) this.#store(changed[at]!, value, this.#implied(changed[at]!))
    this.#rebalance()
  }

  #usual(name: string): V | undefined {
    const resource = this.#table.get(name)
    return resource && this.#usualValue(resource)
  }

  #implied(name: string): V | undefined {
    return this.#includesTable ? this.#usual(name) : undefined
  }

  #unexceptedNames(): string[] {
    const names: string[] = []
    this.#table.forEach((_, name) => {
      if (!this.#exceptions?.has(name)) names.push(name)
    })
    return names
  }

  #change(name: string, value: V | undefined): void {
    const implied = this.#implied(name)
    const before = this.#exceptions?.has(name) ? this.#exceptions.get(name) : implied
    if (before === value) return
    this.#size += Number(value !== undefined) - Number(before !== undefined)
    this.#store(name, value, implied)
    this.#rebalance()
  }

  #store(name: string, value: V | undefined, implied: V | undefined): void {
    this.#storedBytes -= bytesOf(name, this.#exceptions?.get(name))
    if (value === implied) {
      if (this.#exceptions?.delete(name) && this.#exceptions.size === 0) this.#exceptions = undefined
      return
    }
    this.#exceptions ??= new Map()
    this.#exceptions.set(name, value)
    this.#storedBytes += bytesOf(name, value)
  }

  /** Switches to the form with fewer exceptions. The gap between the thresholds amortizes the pass over the table. */
  #rebalance(): void {
    const { size } = this.#table
    if (this.#includesTable ? 3 * this.#size >= size : 3 * this.#size <= 2 * size) return
    const [exceptions, others] = [this.#exceptions ?? [], this.#unexceptedNames()]
    this.#reset(!this.#includesTable)
    for (const [name, value] of exceptions) this.#store(name, value, this.#implied(name))
    for (const name of others) {
      const usual = this.#usual(name)
      if (this.#includesTable) this.#store(name, undefined, usual)
      else this.#store(name, usual, undefined)
    }
  }

  #reset(includesTable: boolean): void {
    this.#includesTable = includesTable
    this.#exceptions = undefined
    this.#storedBytes = 0
  }
}
