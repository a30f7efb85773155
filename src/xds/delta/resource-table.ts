/**
 * Immutable tables of encoded resources. A proxy's table is a large one that it shares with other proxies, plus a few
 * resources of its own. The difference between two shared tables is computed once, however many streams need it.
 */
import type { EncodedResource } from './types.ts'

/** The resources of one type, by name: a plain Map or a LayeredTable. It must not change once a stream has seen it. */
export type ResourceTable = ReadonlyMap<string, EncodedResource>

/** Resources that are added to a table or replace its own. `undefined` hides the table's resource. */
export type ResourceOverrides = ReadonlyMap<string, EncodedResource | undefined>

/** A table without resources. */
export const EMPTY_TABLE: ResourceTable = new Map()

function sizeOf(base: ResourceTable, overrides: ResourceOverrides): number {
  let { size } = base
  for (const [name, resource] of overrides) size += Number(resource !== undefined) - Number(base.has(name))
  return size
}

/** A view of `base` with some overrides. It copies neither, and `base` may be layered itself. */
export class LayeredTable implements ResourceTable {
  readonly base: ResourceTable
  readonly overrides: ResourceOverrides
  readonly size: number

  constructor(base: ResourceTable, overrides: ResourceOverrides, size = sizeOf(base, overrides)) {
    this.base = base
    this.overrides = overrides
    this.size = size
  }

  /** Returns a view of another base with the same overrides. It costs in proportion to the difference of the bases. */
  withBase(base: ResourceTable): LayeredTable {
    if (base === this.base) return this
    const hidesChange = changedNames(this.base, base).some((name) => this.overrides.has(name))
    return new LayeredTable(base, this.overrides, hidesChange ? undefined : this.size + base.size - this.base.size)
  }

  get(name: string): EncodedResource | undefined {
    return this.overrides.has(name) ? this.overrides.get(name) : this.base.get(name)
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  /** Visits the overrides first. This is faster than the iterators. */
  forEach(visit: (resource: EncodedResource, name: string, table: ResourceTable) => void): void {
    for (const [name, resource] of this.overrides) if (resource) visit(resource, name, this)
    this.base.forEach((resource, name) => {
      if (!this.overrides.has(name)) visit(resource, name, this)
    })
  }

  keys() {
    return this.#list((_, name) => name)
  }

  values() {
    return this.#list((resource) => resource)
  }

  entries() {
    return this.#list((resource, name): [string, EncodedResource] => [name, resource])
  }

  [Symbol.iterator]() {
    return this.entries()
  }

  #list<T>(itemOf: (resource: EncodedResource, name: string) => T) {
    const items: T[] = []
    this.forEach((resource, name) => void items.push(itemOf(resource, name)))
    return items.values()
  }
}

/** Smaller tables are compared again for each stream, which costs less than a memo's memory. */
const MIN_MEMOIZED_SIZE = 32
/** The differences by old and new table. An entry keeps neither table alive. */
const differences = new WeakMap<ResourceOverrides, WeakMap<ResourceOverrides, readonly string[]>>()

/** Returns the names of the resources that were added, removed or given another version. */
export function changedNames(before: ResourceTable, after: ResourceTable): readonly string[] {
  if (before === after) return []
  if (before.size === 0) return [...after.keys()]
  if (!(before instanceof LayeredTable || after instanceof LayeredTable)) return changesInLayer(before, after)
  if (before instanceof LayeredTable && after instanceof LayeredTable && before.overrides === after.overrides)
    return changedNames(before.base, after.base).filter((name) => !after.overrides.has(name))
  const suspects = [...new Set(changesInLayers(before, after))]
  return suspects.filter((name) => before.get(name)?.version !== after.get(name)?.version)
}

const depthOf = (table: ResourceTable): number => (table instanceof LayeredTable ? 1 + depthOf(table.base) : 0)

/** Pairs the layers from the bottom up, where the shared ones are. A higher layer may hide a change that is listed. */
function changesInLayers(before: ResourceTable, after: ResourceTable): readonly string[] {
  if (before === after) return []
  const growth = depthOf(after) - depthOf(before)
  const [oldBase, oldTop] = growth <= 0 && before instanceof LayeredTable ? [before.base, before.overrides] : [before]
  const [newBase, newTop] = growth >= 0 && after instanceof LayeredTable ? [after.base, after.overrides] : [after]
  if (!oldTop && !newTop) return changesInLayer(before, after)
  return changesInLayer(oldTop ?? EMPTY_TABLE, newTop ?? EMPTY_TABLE).concat(changesInLayers(oldBase, newBase))
}

function changesInLayer(before: ResourceOverrides, after: ResourceOverrides): readonly string[] {
  if (before === after) return []
  if (Math.min(before.size, after.size) < MIN_MEMOIZED_SIZE) return compare(before, after)
  const known = differences.get(before) ?? new WeakMap<ResourceOverrides, readonly string[]>()
  const names = known.get(after) ?? compare(before, after)
  differences.set(before, known.set(after, names))
  return names
}

function compare(before: ResourceOverrides, after: ResourceOverrides): readonly string[] {
  const names: string[] = []
  after.forEach((resource, name) => {
    if (before.get(name)?.version !== resource?.version || (!resource && !before.has(name))) names.push(name)
  })
  for (const name of before.keys()) if (!after.has(name)) names.push(name)
  return names
}
