/**
 * How names are compared whose case does not matter: those of nodes, services and what is named after them.
 *
 * The tables that find records and the rules that grant access to them share this function: names that are equal to one of
 * them must not differ for the other.
 */

/** Returns the same text for all spellings of a name. Prefixes stay prefixes, because rules have these, too. */
export function foldCase(name: string): string {
  // Sigma is the one letter whose lower case depends on its place in a word.
  const lower = name.toLowerCase()
  return lower.includes('ς') ? lower.replaceAll('ς', 'σ') : lower
}
