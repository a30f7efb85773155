/**
 * Merges the trees of several configuration sources as Consul does: later scalars win, lists are concatenated, and
 * objects are merged.
 */
import { type ConfigTree, type ConfigTreeValue, describeConfigKeySource, setConfigKeySource } from './tree.ts'

/** Merges `from` into `into`, in place. */
export function mergeConfigTreeInto(into: ConfigTree, from: ConfigTree): void {
  for (const [key, value] of Object.entries(from)) {
    into[key] = mergeConfigValue(Object.hasOwn(into, key) ? into[key] : undefined, value)
    setConfigKeySource(into, key, describeConfigKeySource(from, key))
  }
}

/** Merges a key's value from a later configuration source into the key's earlier value, in place, and returns the result. */
export function mergeConfigValue(before: ConfigTreeValue | undefined, value: ConfigTreeValue): ConfigTreeValue {
  if (typeof value !== 'object') return value
  if (Array.isArray(value)) {
    const list = Array.isArray(before) ? before : []
    for (const item of value) list.push(item)
    return list
  }
  const merged = typeof before === 'object' && !Array.isArray(before) ? before : {}
  mergeConfigTreeInto(merged, value)
  return merged
}

/** Returns the paths of the values in `before` that `mergeConfigValue()` would lose. */
export function overriddenKeys(before: ConfigTreeValue | undefined, value: ConfigTreeValue, path: string): string[] {
  if (before === undefined || before === value || (Array.isArray(before) && Array.isArray(value))) return []
  if (typeof before !== 'object' || typeof value !== 'object' || Array.isArray(before) || Array.isArray(value))
    return [path]
  return Object.entries(value).flatMap(([key, inner]) =>
    Object.hasOwn(before, key) ? overriddenKeys(before[key], inner, `${path}.${key}`) : [],
  )
}
