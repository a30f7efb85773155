/**
 * Lets a new record share its strings, lists and objects with a similar record. The pods of a Service differ in
 * only a few fields, and records are immutable.
 */

type Container = Record<string, unknown>

const isContainer = (value: unknown): value is Container =>
  typeof value === 'object' &&
  value !== null &&
  (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)

/**
 * Replaces each part of a new record with the equal part of `similar`, at any depth. No value changes.
 *
 * @returns whether the two are equal as a whole, including the order of their keys
 */
export function shareEqualFields(record: unknown, similar: unknown): boolean {
  if (Object.is(record, similar)) return true
  if (!isContainer(record) || !isContainer(similar) || Array.isArray(record) !== Array.isArray(similar)) return false
  // Zero values are frozen, and already shared.
  if (Object.isFrozen(record)) return false
  const names = Object.keys(similar)
  let count = 0
  let isEqual = true
  for (const name in record) {
    const isInPlace = name === names[count++]
    const part = record[name]
    const other = isInPlace || Object.hasOwn(similar, name) ? similar[name] : undefined
    const isSame = shareEqualFields(part, other)
    // Equal strings are separate copies, although JavaScript cannot tell them apart.
    if (isSame && part) record[name] = other
    isEqual &&= isSame && isInPlace
  }
  return isEqual && count === names.length && hasSymbolsOf(record, similar) && hasSymbolsOf(similar, record)
}

const hasSymbolsOf = (one: object, other: object): boolean =>
  Object.getOwnPropertySymbols(other).every((key) => Reflect.get(one, key) === Reflect.get(other, key))
