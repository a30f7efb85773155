/**
 * Copies the strings in a value. V8 keeps a whole string in memory as long as any substring of it exists.
 */

/** V8 copies a shorter substring by itself. */
const MIN_SLICED_LENGTH = 13

/** Like `structuredClone()`, which takes several times as long, for a value that consists of JSON's types. */
export const withOwnStrings = <T>(value: T): T => copyOf(value) as T

function copyOf(value: unknown): unknown {
  if (typeof value === 'string') return value.length < MIN_SLICED_LENGTH ? value : JSON.parse(JSON.stringify(value))
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(copyOf)
  if (Object.getPrototypeOf(value) !== Object.prototype) return structuredClone(value)
  const copy: Record<string, unknown> = { ...value }
  for (const key in copy) copy[key] = copyOf(copy[key])
  return copy
}
