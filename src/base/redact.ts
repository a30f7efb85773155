/**
 * Prepares untrusted text for a log line: removes what is or looks like a secret, and limits the length.
 */

export const HIDDEN_TEXT = '<hidden>'
const MAX_LOGGED_CHARACTERS = 512
/** Bounds the time that the patterns take. */
const MAX_SCANNED_CHARACTERS = 2 * MAX_LOGGED_CHARACTERS
/** Removing a shorter secret would garble the text, and reveal the secret by the gaps. */
const MIN_SECRET_CHARACTERS = 4

const SECRET_PATTERNS: readonly (readonly [RegExp, string])[] = [
  [/-----BEGIN [^-]*PRIVATE KEY-----[\s\S]*/g, HIDDEN_TEXT],
  // A URL's credentials and query.
  [/(:\/\/)[^\s/]*@/g, `$1${HIDDEN_TEXT}@`],
  [/(:\/\/[^\s?]*\?)[^\s"]+/g, `$1${HIDDEN_TEXT}`],
  [/\b(Bearer|Basic) +(?!token\b)[\w.~+/=-]+/g, `$1 ${HIDDEN_TEXT}`],
  [/((?:token|secret|secretid|password|passwd|pwd|api[_-]?key|access[_-]?key)(?:=|\\?":\s*))\S+/gi, `$1${HIDDEN_TEXT}`],
  [/((?:-token|password|secret|api[_-]?key|cookie):\s*)\S+/gi, `$1${HIDDEN_TEXT}`],
  [/\beyJ[\w-]+\.[\w.-]+/g, HIDDEN_TEXT],
  // Tokens, sessions and prepared queries are UUIDs. One inside a longer name, as in Nomad's service IDs, is none.
  [/(?<![\w-]|AccessorID ')[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}(?![\w-])/gi, HIDDEN_TEXT],
  // Gossip keys.
  [/(?<![\w+/])[A-Za-z\d+/]{22,}={1,2}/g, HIDDEN_TEXT],
]

/**
 * Hides everything in a text that looks like a credential.
 *
 * @param secrets - known secrets, which may have any form
 */
export function redactSecrets(text: string, secrets: readonly string[] = []): string {
  let shown = text
  for (const secret of secrets) {
    if (secret.length >= MIN_SECRET_CHARACTERS) shown = shown.replaceAll(secret, HIDDEN_TEXT)
  }
  const isLong = shown.length > MAX_SCANNED_CHARACTERS
  shown = shown.slice(0, MAX_SCANNED_CHARACTERS)
  for (const [pattern, replacement] of SECRET_PATTERNS) shown = shown.replace(pattern, replacement)
  // The patterns miss a secret that the cut has split, so the end of a cut text is dropped too.
  const length = Math.min(MAX_LOGGED_CHARACTERS, isLong ? Math.max(0, shown.length - 64) : shown.length)
  return length < shown.length ? `${shown.slice(0, length)}…` : shown
}
