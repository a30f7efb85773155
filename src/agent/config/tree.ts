/**
 * The tree of decoded settings. The file or flag that set each key is stored separately from the tree.
 */

/**
 * A decoded configuration value. Its type is the type that the key table declares, and `null` values have been removed.
 */
export type ConfigTreeValue = string | number | boolean | ConfigTreeValue[] | ConfigTree
/**
 * Settings by key name, with their values as the user wrote them. The values are interpreted when the runtime
 * configuration is built.
 */
export interface ConfigTree {
  [key: string]: ConfigTreeValue
}

const places = new WeakMap<object, Map<string, string>>()

/**
 * Returns where a key was set, such as `server.hcl:3` or `flag -bind`. Returns the text `its default` if the key is
 * unset.
 */
export function describeConfigKeySource(tree: ConfigTree, key: string): string {
  return places.get(tree)?.get(key) ?? 'its default'
}

export function setConfigKeySource(tree: ConfigTree, key: string, place: string): void {
  const known = places.get(tree) ?? new Map<string, string>()
  known.set(key, place)
  places.set(tree, known)
}
