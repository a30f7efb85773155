/**
 * Fits service names into the graph without cutting a word.
 */

/** The positions at which a browser may break a name: after a hyphen, unless a digit follows. */
const breaksOf = (name: string): number[] => [...name.matchAll(/-(?!\d)/g)].map(({ index }) => index + 1)

/** The number of characters that a line must hold, so that a name fits on two lines. */
export const lineLengthFor = (name: string): number =>
  Math.min(name.length, ...breaksOf(name).map((at) => Math.max(at, name.length - at)))

/** Shortens a name to the words that fit in a number of characters; empty if not even the first does. */
export function wordsWithin(name: string, length: number): string {
  if (name.length <= length) return name
  const end = name.lastIndexOf('-', length - 1)
  return end > 0 ? `${name.slice(0, end)}…` : ''
}
