/**
 * The tree of decoded settings. The file or flag that set each key is stored separately from the tree.
 */

/** A decoded value. Its type matches the key table, and `null` has been removed. */
export type TreeValue = string | number | boolean | TreeValue[] | Tree
/** Settings by key name, as written. They are interpreted when the runtime configuration is built. */
export interface Tree {
  [key: string]: TreeValue
}

const places = new WeakMap<object, Map<string, string>>()

/** Returns the source of a key, such as `server.hcl:3` or `flag -bind`, or `its default` if it is unset. */
export function sourceOfKey(tree: Tree, key: string): string {
  return places.get(tree)?.get(key) ?? 'its default'
}

export function setKeySource(tree: Tree, key: string, place: string): void {
  const known = places.get(tree) ?? new Map<string, string>()
  known.set(key, place)
  places.set(tree, known)
}
