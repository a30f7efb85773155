/**
 * The spellings of a key in user-written configuration, which may differ in case and in underscores.
 */
import { isDeepStrictEqual } from 'node:util'

/** Normalizes a key so that MeshGateway, meshGateway and mesh_gateway are equal. */
export const normalizeKey = (key: string): string => key.replaceAll('_', '').toLowerCase()

/**
 * Describes each field that an object sets to different values in several spellings. A decoder can keep only one of the
 * values, and which one depends on the order of the keys. The text does not depend on that order.
 */
export function findConflictingSpellings(object: unknown, path: string): readonly string[] {
  if (typeof object !== 'object' || object === null) return []
  return [...Map.groupBy(Object.entries(object), ([key]) => normalizeKey(key)).values()]
    .filter((same) => same.some(([, value]) => !isDeepStrictEqual(value, same[0]?.[1])))
    .map((same) => same.map(([key]) => JSON.stringify(path === '' ? key : `${path}.${key}`)).sort())
    .map(([one, other]) => `${one} and ${other} set the same field to different values`)
}
