/**
 * Decoded settings, and beside them where each came from.
 */

/** A value after decoding: kinds are as the table says, `null` is gone. */
export type TreeValue = string | number | boolean | TreeValue[] | Tree
/** Settings as they are written, by their names; what they mean is decided when the configuration is built. */
export interface Tree {
  [key: string]: TreeValue
}

const places = new WeakMap<object, Map<string, string>>()

/** Where a key of a tree came from: `server.hcl:3`, `flag -bind`; `its default` when nothing set it. */
export function placeOf(tree: Tree, key: string): string {
  return places.get(tree)?.get(key) ?? 'its default'
}

export function setPlace(tree: Tree, key: string, place: string): void {
  const known = places.get(tree) ?? new Map<string, string>()
  known.set(key, place)
  places.set(tree, known)
}
