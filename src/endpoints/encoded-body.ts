/**
 * Adapts bodies that are not plain maps on the wire (config entries) to the struct type that operations are declared
 * with.
 */
import type { Kind, Struct } from '#codec'

/** Returns a struct that is encoded like `kind`. `fields` lists the value's field names. */
export function encodedAs<T extends object>(
  kind: Kind<T>,
  fields: Readonly<Record<keyof T & string, true>>,
): Struct<T> {
  const names = Object.keys(fields).map((field): [string, Kind<unknown>] => [field, kind])
  return { ...kind, fields: Object.fromEntries(names), of: (given) => ({ ...kind.zero(), ...given }) }
}

/** The fields of QueryMeta, for `encodedAs`. */
export const META_FIELDS = {
  Index: true,
  LastContact: true,
  KnownLeader: true,
  ConsistencyLevel: true,
  NotModified: true,
  Backend: true,
  ResultsFilteredByACLs: true,
} as const
