/**
 * Defines how traffic data is downsampled as it ages, and aligns query windows to the stored time slots.
 *
 * A report is attributed to the second in which it arrives, so it can be queried within a second. Proxies report every
 * five seconds, so a window whose length is a multiple of five seconds contains the same number of reports from every
 * proxy.
 */
import { MINUTE_MS, SECOND_MS } from '#base'

/** The interval at which proxies report. */
export const TRAFFIC_REPORT_INTERVAL_MS = 5 * SECOND_MS
/** How long a proxy is considered active after its last report. */
export const PROXY_TIMEOUT_MS = 3 * TRAFFIC_REPORT_INTERVAL_MS
/** The longest window of a query. */
export const MAX_QUERY_WINDOW_MS = 60 * MINUTE_MS

const COARSEST = { slotMs: 3 * MINUTE_MS, ageMs: MAX_QUERY_WINDOW_MS }

/**
 * The retention tiers. Traffic up to `ageMs` old is kept in slots of `slotMs`. Each slot length is a multiple of the
 * one before.
 */
export const RETENTION_TIERS = [
  { slotMs: SECOND_MS, ageMs: MINUTE_MS + 2 * SECOND_MS },
  { slotMs: 20 * SECOND_MS, ageMs: 5 * MINUTE_MS + 2 * SECOND_MS },
  { slotMs: MINUTE_MS, ageMs: 15 * MINUTE_MS + 2 * SECOND_MS },
  COARSEST,
] as const

/** Extra retention beyond each tier's `ageMs`, to allow for query latency and clock skew between servers. */
export const RETENTION_MARGIN_MS = 8 * SECOND_MS

/** Maximum number of time intervals that `chartStepBoundaries` returns. */
export const MAX_SERIES_STEPS = 32

/** Rounds a time down to the start of its slot. */
export const floorToTimeSlot = (ms: number, slotMs: number): number => Math.floor(ms / slotMs) * slotMs

const slotMsAt = (ms: number, nowMs: number): number =>
  (RETENTION_TIERS.find(({ ageMs }) => nowMs - ms <= ageMs) ?? COARSEST).slotMs

/**
 * Aligns a query's time window to the boundaries of the stored slots, and returns its start and end. The window is
 * never empty. The server that receives the query computes the window once, so that all servers read the same period.
 */
export function alignQueryWindow(nowMs: number, windowMs: number, endMs = nowMs): [startMs: number, endMs: number] {
  const { start, end } = storedPeriod(nowMs, windowMs, endMs)
  return [start, end]
}

/**
 * Aligns a time window to slot boundaries. The returned `slotMs` is the slot length at the start time before rounding,
 * because rounding down can move the start into a coarser tier.
 */
function storedPeriod(nowMs: number, windowMs: number, endMs: number) {
  const latest = Math.min(endMs, nowMs)
  const end = floorToTimeSlot(latest, slotMsAt(latest, nowMs))
  const start = end - Math.min(Math.max(windowMs, TRAFFIC_REPORT_INTERVAL_MS), MAX_QUERY_WINDOW_MS)
  const slotMs = slotMsAt(start, nowMs)
  return { start: floorToTimeSlot(start, slotMs), end, slotMs }
}

/** Returns the boundaries of consecutive steps for a chart. Only the last step may be shorter than the others. */
export function chartStepBoundaries(nowMs: number, windowMs: number, endMs = nowMs): number[] {
  const { start, end, slotMs } = storedPeriod(nowMs, windowMs, endMs)
  const stepMs = Math.max(TRAFFIC_REPORT_INTERVAL_MS, slotMs)
  const last = start + floorToTimeSlot(end - start, TRAFFIC_REPORT_INTERVAL_MS)
  const bounds = []
  for (let at = start; at < last; at += stepMs) bounds.push(at)
  return [...bounds, last]
}
