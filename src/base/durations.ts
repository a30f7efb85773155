/**
 * Time units, and Go durations ("1h30m", "500ms", "1m0s"). Durations are in nanoseconds, as on the wire.
 */

export const NS_PER_MS = 1e6
export const NS_PER_SECOND = 1e9
export const SECOND_MS = 1_000
export const MINUTE_MS = 60 * SECOND_MS
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS

/**
 * A duration in nanoseconds. It is a number up to 2^53 (104 days) and a bigint above that, so that stored values
 * round-trip unchanged.
 */
export type Nanoseconds = number | bigint

const UNIT_NS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n,
  μs: 1_000n,
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
}

/** The longest duration that Go and the wire format can represent: 292 years. */
const MAX_NS = 2n ** 63n - 1n
/**
 * Maximum length of a duration string. No valid duration needs more characters, and longer input would only waste
 * parsing time.
 */
const MAX_TEXT = 128

/**
 * Parses a Go duration with nanosecond precision.
 *
 * @returns undefined if `text` is not a duration (a unit is required, except for "0") or exceeds 292 years
 */
export function parseNanoseconds(text: string): Nanoseconds | undefined {
  const negative = text.startsWith('-')
  const body = negative || text.startsWith('+') ? text.slice(1) : text
  if (body === '0') return 0
  if (body === '' || body.length > MAX_TEXT) return undefined
  let rest = body
  let total = 0n
  while (rest !== '') {
    const part = /^(?:(\d+)\.?(\d*)|\.(\d+))(ns|us|µs|μs|ms|s|m|h)/.exec(rest)
    const unit = UNIT_NS[part?.[4] ?? '']
    if (!part || unit === undefined) return undefined
    const fraction = part[2] ?? part[3] ?? ''
    total += BigInt(part[1] ?? 0) * unit + (BigInt(fraction || 0) * unit) / 10n ** BigInt(fraction.length)
    rest = rest.slice(part[0].length)
  }
  if (total > MAX_NS) return undefined
  const signed = negative ? -total : total
  return total > Number.MAX_SAFE_INTEGER ? signed : Number(signed)
}

/**
 * Like `parseNanoseconds()`, but always returns a number. A number is precise enough for settings and timeouts: a
 * duration above 104 days is off by at most 512 ns.
 */
export function parseDuration(text: string): number | undefined {
  const ns = parseNanoseconds(text)
  return ns === undefined ? undefined : Number(ns)
}

/** Formats `value` with its last `digits` digits after the decimal point, without trailing zeros. */
function decimal(value: bigint, digits: number): string {
  const text = value.toString().padStart(digits + 1, '0')
  const fraction = text.slice(-digits).replace(/0+$/, '')
  return fraction === '' ? text.slice(0, -digits) : `${text.slice(0, -digits)}.${fraction}`
}

/** Formats nanoseconds as Go does: "0s", "1.5ms", "1m0s", "72h0m0s". */
export function formatDuration(ns: Nanoseconds): string {
  const signed = typeof ns === 'bigint' ? ns : BigInt(Math.round(ns))
  if (signed === 0n) return '0s'
  const sign = signed < 0n ? '-' : ''
  const abs = signed < 0n ? -signed : signed
  if (abs < 1_000n) return `${sign}${abs}ns`
  if (abs < 1_000_000n) return `${sign}${decimal(abs, 3)}µs`
  if (abs < 1_000_000_000n) return `${sign}${decimal(abs, 6)}ms`
  const minutes = abs / 60_000_000_000n
  const seconds = `${decimal(abs % 60_000_000_000n, 9)}s`
  if (minutes >= 60n) return `${sign}${minutes / 60n}h${minutes % 60n}m${seconds}`
  return minutes > 0n ? `${sign}${minutes}m${seconds}` : `${sign}${seconds}`
}
