/**
 * Suggests corrections for mistyped names.
 */

/** Minimum length of a mistyped word for `closestMatch()` to suggest a known word that starts with it. */
const MIN_PREFIX_CHARACTERS = 3

/**
 * Suggests a correction for a typo: the known word with the smallest edit distance or, if none is close enough, a known
 * word that starts with `word`.
 */
export function closestMatch(word: string, known: readonly string[]): string {
  const begins = word.length < MIN_PREFIX_CHARACTERS ? undefined : known.find((each) => each.startsWith(word))
  let best = begins ?? ''
  // Accept only edit distances that are small relative to the length of the word.
  let bestDistance = Math.min(Math.max(2, Math.floor(word.length / 3)) + 1, word.length)
  for (const candidate of known) {
    if (Math.abs(candidate.length - word.length) >= bestDistance) continue
    const distance = editDistance(word, candidate)
    if (distance < bestDistance) {
      best = candidate
      bestDistance = distance
    }
  }
  return best
}

function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const swap = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1)
      next.push(Math.min(swap, (row[j] ?? 0) + 1, (next[j - 1] ?? 0) + 1))
    }
    row = next
  }
  return row[b.length] ?? 0
}
