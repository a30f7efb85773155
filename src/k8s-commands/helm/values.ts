/**
 * Reads and merges Helm values. No I/O.
 */
import { type HelmValues, isHelmValues } from '#kubernetes'

/** Merges like Helm: later layers win, maps are merged and lists are replaced. */
export function merged(...layers: readonly HelmValues[]): HelmValues {
  const all = new Map<string, unknown>()
  for (const [key, value] of layers.flatMap((layer) => Object.entries(layer))) {
    const below = all.get(key)
    all.set(key, isHelmValues(below) && isHelmValues(value) ? merged(below, value) : value)
  }
  return Object.fromEntries(all)
}

/** Splits a path as `helm --set` does, where a backslash escapes a dot. */
const keysOf = (path: string): readonly string[] => path.split(/(?<!\\)\./).map((key) => key.replaceAll('\\.', '.'))

/** Returns the value at a path in the syntax of `helm --set`. */
export const at = (values: unknown, path: string): unknown =>
  keysOf(path).reduce((section, key) => (isHelmValues(section) ? section[key] : undefined), values)

export function withValue(values: HelmValues, path: string, value: unknown): HelmValues {
  const [first = '', ...rest] = keysOf(path)
  return merged(values, { [first]: rest.reduceRight((inner, key) => ({ [key]: inner }), value) })
}

/** Removes the value at a path without escaped dots. */
export function withoutValue(values: HelmValues, path: string): HelmValues {
  const [first = '', ...rest] = path.split('.')
  const { [first]: section, ...others } = values
  if (rest.length === 0) return others
  return isHelmValues(section) ? { ...values, [first]: withoutValue(section, rest.join('.')) } : values
}

/** Whether a boolean value is true. Like the chart, accepts the string "true" too. */
export const isTrue = (values: unknown, path: string): boolean =>
  String(at(values, path)).trim().toLowerCase() === 'true'
