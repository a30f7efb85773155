/**
 * Formats several errors as one message, in the format of Consul's servers and tools.
 */

/** Returns `2 errors occurred:`, one line per error, and a trailing blank line. */
export function formatErrorList(lines: readonly string[]): string {
  const head = lines.length === 1 ? '1 error occurred:' : `${lines.length} errors occurred:`
  return `${head}\n${lines.map((line) => `\t* ${line}\n`).join('')}\n`
}
