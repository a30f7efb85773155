/**
 * Escapes literal text for regexes, in the syntax that JavaScript and RE2 share.
 */

/** Returns a regex that matches `text` literally. */
export const escapeRegex = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')
