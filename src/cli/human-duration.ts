/**
 * Formats durations for human readers, such as "4 minutes" or "12.5 s".
 */

/** Units from largest to smallest. A duration uses the largest unit that fits at least twice. */
const UNITS = [
  [86_400, 'days'],
  [3_600, 'hours'],
  [60, 'minutes'],
] as const

/** Formats seconds with at most one decimal place. */
export const formatSeconds = (value: number): string => `${Math.round(value * 10) / 10} s`

export function humanDuration(wholeSeconds: number): string {
  for (const [size, unit] of UNITS) if (wholeSeconds >= 2 * size) return `${Math.floor(wholeSeconds / size)} ${unit}`
  return formatSeconds(wholeSeconds)
}
