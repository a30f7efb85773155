/**
 * Merges the trees of several configuration sources as Consul does: later scalars win, lists are concatenated, and
 * objects are merged.
 */
import { setKeySource, sourceOfKey, type Tree, type TreeValue } from './tree.ts'

/** Merges `from` into `into`, in place. */
export function mergeInto(into: Tree, from: Tree): void {
  for (const [key, value] of Object.entries(from)) {
    into[key] = mergeValue(into[key], value)
    setKeySource(into, key, sourceOfKey(from, key))
  }
}

/** Merges a key's value from a later configuration source into the key's earlier value, and returns the result. */
export function mergeValue(before: TreeValue | undefined, value: TreeValue): TreeValue {
  if (Array.isArray(value)) return Array.isArray(before) ? [...before, ...value] : [...value]
  if (typeof value !== 'object') return value
  const merged: Tree = {}
  if (typeof before === 'object' && !Array.isArray(before)) mergeInto(merged, before)
  mergeInto(merged, value)
  return merged
}
