/**
 * Escapes untrusted text for a terminal, since names, addresses and check output may contain control characters.
 */

/** Escapes control characters other than newlines and tabs, in the form `\u001b`. */
export function escapeControlCharacters(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}
