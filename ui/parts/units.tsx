/**
 * Formatting of latencies, data rates and durations.
 */
import { reactiveNowMs } from '../server/clock.ts'
import { formatExactTime, toLargestTimeUnit } from './parts.tsx'

/** Formats a duration in milliseconds. Values below 10 ms get one decimal place. */
export function formatMilliseconds(ms: number): string {
  return ms < 10 ? `${ms.toFixed(1)} ms` : `${Math.round(ms)} ms`
}

const RATES = ['B/s', 'kB/s', 'MB/s', 'GB/s', 'TB/s'] as const

/** Formats bytes per second with two or three significant digits. */
export function formatByteRate(bytesPerSecond: number): string {
  const step = Math.min(RATES.length - 1, Math.floor(Math.log10(Math.max(bytesPerSecond, 1)) / 3))
  const value = bytesPerSecond / 1_000 ** step
  return `${value < 10 && step > 0 ? value.toFixed(1) : Math.round(value)} ${RATES[step]}`
}

/**
 * The time elapsed since a moment, e.g. "3 minutes", with the exact start as a tooltip.
 * @param props.since - RFC 3339
 */
export function ElapsedTime({ since }: { readonly since: string }) {
  const [count, unit] = toLargestTimeUnit(new Date(since).getTime() - reactiveNowMs())
  const text = new Intl.NumberFormat('en', { style: 'unit', unit, unitDisplay: 'long' }).format(Math.abs(count))
  return (
    <time dateTime={since} title={`since ${formatExactTime(since)}`}>
      {text}
    </time>
  )
}
