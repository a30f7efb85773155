/**
 * Deduplicates strings that are stored for long.
 */

/**
 * Returns V8's one shared copy of a string, which is freed with its last user. Unlike a substring, it keeps no larger
 * string in memory, and a Map finds it without comparing characters.
 */
export function internString(text: string): string {
  // V8 interns property names. An object without a prototype is a dictionary, so no hidden class retains the name.
  const holder: Record<string, true> = Object.create(null)
  holder[text] = true
  return Object.keys(holder)[0] ?? text
}
