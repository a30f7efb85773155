/**
 * Case folding for case-insensitive names, such as node and service names.
 *
 * The state tables and the ACL rules share this function, so that they always agree on which names are equal.
 */

/** Returns the case-folded form of a name. It preserves prefixes, which ACL prefix rules rely on. */
export function foldCase(name: string): string {
  // Sigma is the only letter whose lower case depends on its position in a word.
  const lower = name.toLowerCase()
  return lower.includes('ς') ? lower.replaceAll('ς', 'σ') : lower
}
