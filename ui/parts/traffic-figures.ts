/**
 * Formats traffic metrics, and derives a health status from the error rate.
 */
import type { TrafficStats } from '../server/traffic.ts'
import type { Health } from './health.tsx'
import type { ListFilter } from './search.tsx'
import { formatMilliseconds } from './units.tsx'

/** Placeholder for a metric that does not apply, such as the latency of TCP traffic. */
export const NO_VALUE_PLACEHOLDER = '–'

/** The dropdown for the time window. The selected value is passed as the API's `window` parameter. */
export const TRAFFIC_WINDOW_FILTER: ListFilter = {
  name: 'window',
  label: 'Period',
  options: { '1m': 'last minute', '5m': 'last 5 minutes', '15m': 'last 15 minutes', '1h': 'last hour' },
}

/** Error rate thresholds for the `warning` and `critical` health states. */
const [WARNING_SHARE, CRITICAL_SHARE] = [0.001, 0.05]

const compact = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })
const small = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

/** Formats a count or a rate in a few characters: "0.25", "12", "1.23k". */
export function formatCompactNumber(amount: number): string {
  if (amount > 0 && amount < 0.01) return '<0.01'
  return amount < 100 ? small.format(amount) : compact.format(amount).replace('K', 'k')
}

/** The length of the measured period in seconds (at least 1), for converting counts to rates. */
export const durationSeconds = ({ DurationMs }: TrafficStats): number => Math.max(1, DurationMs / 1_000)

/** Formats requests per second: "12 req/s". */
export function requestRateText(perSecond: number): string {
  return `${formatCompactNumber(perSecond)} req/s`
}

/**
 * Formats a ratio between 0 and 1 as a percentage. Rounding never hides a failure: only exactly 0 and 1 become "0%" and
 * "100%".
 */
export function percentText(share: number | null): string {
  if (share === null) return NO_VALUE_PLACEHOLDER
  if (share > 0 && share < 0.001) return '<0.1%'
  if (share < 1 && share > 0.999) return '>99.9%'
  return `${Number((share * 100).toFixed(1))}%`
}

/** Formats a latency in milliseconds or, if it is one second or longer, in seconds. */
export function latencyText(ms: number | null): string {
  if (ms === null) return NO_VALUE_PLACEHOLDER
  return ms < 999.5 ? formatMilliseconds(ms) : `${(ms / 1_000).toFixed(1)} s`
}

/**
 * Returns the fraction of requests that failed. If there were no requests, uses TCP connection attempts instead, and
 * returns null if there were none of those either. Denied calls are not failures.
 */
export function errorRate({ Requests, Errors, Connections, FailedConnections }: TrafficStats): number | null {
  if (Requests > 0) return Math.min(1, Errors / Requests)
  const attempts = Connections + FailedConnections
  return attempts === 0 ? null : FailedConnections / attempts
}

/** Whether there were connections but no requests, as with TCP. */
export const hasOnlyConnections = ({ Requests, Connections, OpenConnections }: TrafficStats): boolean =>
  Requests === 0 && Connections + OpenConnections > 0

/** Maps the traffic's error rate to a health status. */
export function trafficHealth(figures: TrafficStats): Health {
  const share = errorRate(figures) ?? 0
  if (share >= CRITICAL_SHARE) return 'critical'
  return share >= WARNING_SHARE ? 'warning' : 'passing'
}

/** The amount of traffic: "12 req/s", or "3 conn" for TCP. Empty if there were only denied connections. */
export function formatTrafficVolume(figures: TrafficStats): string {
  if (figures.Requests > 0) return requestRateText(figures.RequestsPerSecond)
  const connections = Math.max(figures.Connections + figures.FailedConnections, figures.OpenConnections)
  return connections === 0 ? '' : `${formatCompactNumber(connections)} conn`
}

/** The volume, errors and denials in one line: "12 req/s, 2.5% errors, 3 denied". */
export function formatTrafficStats(figures: TrafficStats): string {
  const share = errorRate(figures)
  const parts = [
    formatTrafficVolume(figures),
    share ? `${percentText(share)} errors` : '',
    figures.Denied > 0 ? `${formatCompactNumber(figures.Denied)} denied` : '',
  ]
  return parts.filter((part) => part !== '').join(', ') || 'idle'
}

/**
 * Sums traffic metrics that cover the same period. Percentiles cannot be summed, so the latencies are null unless there
 * is exactly one input.
 */
export function sumTrafficStats(all: readonly TrafficStats[]): TrafficStats {
  if (all.length === 1 && all[0] !== undefined) return all[0]
  const sum = (name: Exclude<keyof TrafficStats, 'Statuses'>) =>
    all.reduce((total, figures) => total + (figures[name] ?? 0), 0)
  const [Requests, Errors] = [sum('Requests'), sum('Errors')]
  const successes = all.reduce((total, figures) => total + figures.Requests * (figures.SuccessRate ?? 0), 0)
  return {
    Requests,
    Errors,
    Denied: sum('Denied'),
    Connections: sum('Connections'),
    FailedConnections: sum('FailedConnections'),
    OpenConnections: sum('OpenConnections'),
    BytesSent: sum('BytesSent'),
    BytesReceived: sum('BytesReceived'),
    DurationMs: all.reduce((longest, { DurationMs }) => Math.max(longest, DurationMs), 0),
    RequestsPerSecond: sum('RequestsPerSecond'),
    SuccessRate: Requests === 0 ? null : successes / Requests,
    P50Ms: null,
    P95Ms: null,
    P99Ms: null,
  }
}
