/**
 * Trims the slashes at the end of a URL or path that a user supplies.
 */

/** Without the lookbehind, a long run of slashes inside the text would take quadratic time. */
export const withoutTrailingSlashes = (text: string): string => text.replace(/(?<!\/)\/+$/, '')
