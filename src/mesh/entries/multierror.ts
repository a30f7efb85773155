/**
 * Formats several errors as one message, in the format that Consul uses.
 */

/** Produces `1 error occurred:`, one line per error, and a trailing empty line. */
export function formatMultiError(errors: readonly string[]): string {
  const head = errors.length === 1 ? '1 error occurred:' : `${errors.length} errors occurred:`
  return `${head}\n${errors.map((error) => `\t* ${error}`).join('\n')}\n\n`
}
