/**
 * Quotes the names in the commands that the UI shows.
 */

export const shellWord = (text: string): string =>
  /^[\w.-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`
