/**
 * Adapts RPC bodies with a custom wire encoding, such as config entries, to the struct schema type that operation
 * declarations require.
 */
import type { Kind, Struct } from '#codec'

/** Returns a struct schema that encodes its values with the schema `kind`. `fields` lists the value's field names. */
export function structWithCustomEncoding<T extends object>(
  kind: Kind<T>,
  fields: Readonly<Record<keyof T & string, true>>,
): Struct<T> {
  const names = Object.keys(fields).map((field): [string, Kind<unknown>] => [field, kind])
  return { ...kind, fields: Object.fromEntries(names), of: (given) => ({ ...kind.zero(), ...given }) }
}

/** The fields of QueryMeta, for `structWithCustomEncoding`. */
export const QUERY_META_FIELDS = {
  Index: true,
  LastContact: true,
  KnownLeader: true,
  ConsistencyLevel: true,
  NotModified: true,
  Backend: true,
  ResultsFilteredByACLs: true,
} as const
