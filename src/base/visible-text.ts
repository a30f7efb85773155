/**
 * Escapes untrusted text for a terminal, since names, addresses and check output may contain control characters.
 */

/** Escapes control characters other than newlines and tabs, in the form `\u001b`. */
export function escapeControlCharacters(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`)
}

/** Also escapes line breaks, so that the text cannot add a line to a listing. */
export const escapeLine = (text: string): string =>
  escapeControlCharacters(text).replaceAll('\n', '\\n').replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029')

/** Joins the lines of a listing. Each item stays one line, whatever text it quotes. */
export const joinLines = (lines: readonly string[]): string => lines.map(escapeLine).join('\n')

/** For text that is expected to have several lines, such as another program's error: marks all lines but the first. */
export const continueLines = (text: string, indent: string): string =>
  text.split(/\r?\n/).map(escapeLine).join(`\n${indent}| `)
