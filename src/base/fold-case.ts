/**
 * Case folding for case-insensitive names, such as node and service names.
 *
 * The state tables and the ACL rules share this function, so that they always agree on which names are equal.
 */

/**
 * Returns the case-folded form of a name. A prefix of a name is still a prefix after both are folded; ACL prefix rules
 * rely on this.
 */
export function foldCase(name: string): string {
  // Normalize the Greek final sigma. Sigma is the only letter whose lower case depends on its position in a word.
  const lower = name.toLowerCase()
  return lower.includes('ς') ? lower.replaceAll('ς', 'σ') : lower
}
