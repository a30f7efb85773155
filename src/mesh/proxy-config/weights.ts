/**
 * Divides an integer by weights, without losing any of it to rounding. Pure.
 */

/** Scales weights to integers that add up to exactly `total`. If all are zero, they become equal. */
export function scaleWeights(weights: readonly number[], total: number): readonly number[] {
  const sum = weights.reduce((a, b) => a + b, 0)
  const given = sum > 0 ? weights : weights.map(() => 1)
  const all = sum > 0 ? sum : weights.length
  let before = 0
  let shared = 0
  return given.map((weight) => {
    before += weight
    const upTo = Math.round((before / all) * total)
    const share = upTo - shared
    shared = upTo
    return share
  })
}
