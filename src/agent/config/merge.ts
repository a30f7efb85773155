/**
 * Merges the trees of several configuration sources as Consul does: later scalars win, lists are concatenated, and
 * objects are merged.
 */
import { type ConfigTree, type ConfigTreeValue, describeConfigKeySource, setConfigKeySource } from './tree.ts'

/** Merges `from` into `into`, in place. */
export function mergeConfigTreeInto(into: ConfigTree, from: ConfigTree): void {
  for (const [key, value] of Object.entries(from)) {
    into[key] = mergeConfigValue(into[key], value)
    setConfigKeySource(into, key, describeConfigKeySource(from, key))
  }
}

/** Merges a key's value from a later configuration source into the key's earlier value, and returns the result. */
export function mergeConfigValue(before: ConfigTreeValue | undefined, value: ConfigTreeValue): ConfigTreeValue {
  if (Array.isArray(value)) return Array.isArray(before) ? [...before, ...value] : [...value]
  if (typeof value !== 'object') return value
  const merged: ConfigTree = {}
  if (typeof before === 'object' && !Array.isArray(before)) mergeConfigTreeInto(merged, before)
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
