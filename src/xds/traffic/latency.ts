/**
 * Converts the quantiles of one flush interval to latency points, which can be merged with those of other intervals.
 */
import type { LatencyPoint } from '#codec'

/**
 * Adjacent quantiles are not interpolated if they differ by more than this factor. Such a gap suggests two distinct
 * groups of requests, such as fast and delayed ones.
 */
const MAX_SMOOTH_RATIO = 4

/**
 * Compensates for Envoy's rounding of short response times. Envoy truncates to whole milliseconds, and its histogram
 * reports a value `n` below 10 as between `n` and `n + 0.1`. This function stretches that to the true range, `n` to
 * `n + 1`.
 */
function unrounded(ms: number): number {
  if (ms === 0) return 0.5
  const whole = Math.floor(ms)
  return ms < 10 ? whole + Math.min(1, (ms - whole) * 10) : ms
}

/**
 * Approximates a latency distribution as (time, request count) points. The requests between two adjacent quantiles are
 * distributed over the two quantiles' times and their geometric mean.
 *
 * @param quantiles - pairs of a quantile and its time, in ascending order
 * @returns points whose counts add up to `count`; none without quantiles
 */
export function quantilesToLatencyPoints(count: number, quantiles: readonly number[]): LatencyPoint[] {
  const points: LatencyPoint[] = []
  let last: { Ms: number; Count: number } | undefined
  let lastRank = 0
  for (let at = 0; at < quantiles.length && lastRank < count; at += 2) {
    const rank = Math.max(1, Math.ceil(quantiles[at]! * count - 1e-9))
    if (rank <= lastRank) continue
    const point = { Ms: unrounded(quantiles[at + 1]!), Count: rank - lastRank }
    const between = point.Count - 1
    if (last !== undefined && between > 0) {
      const middle = point.Ms <= last.Ms * MAX_SMOOTH_RATIO ? between / 2 : 0
      const share = (between - middle) / 2
      last.Count += share
      point.Count = 1 + share
      if (middle > 0) points.push({ Ms: Math.sqrt(last.Ms * point.Ms), Count: middle })
    }
    points.push(point)
    last = point
    lastRank = rank
  }
  if (last !== undefined) last.Count += count - lastRank
  return points
}
