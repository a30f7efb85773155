/**
 * Judges the calls of a sequence by what happened to its instances. The invariants:
 *
 * - Only a GET may arrive twice.
 * - An unready instance gets no calls.
 * - No call fails while an instance has been accepting calls for five seconds, unless it was in flight to an instance
 *   that failed, or went to a silent one before that could be detected.
 *
 * The last has one known limit, which is counted separately: Envoy cannot retry an upload that exceeds its buffer.
 */

/** The time that proxies get to learn that an instance is back, or unready. */
export const SETTLE_MS = 5_000
/** The time that a close takes to reach the caller. A call that starts meanwhile is in flight. */
export const CLOSE_MS = 250
/** The limits of "Dead peers" in docs/reference/connection-settings.md, and 3 s for the next call and for a busy machine. */
export const DETECTION_MS = { http1: 25_000, http2: 10_000 }

/** The largest request that every proxy can retry. */
export const RETRY_BUFFER_BYTES = 1 << 20

/** A time in which an instance did not accept calls. */
export interface Outage {
  readonly instance: string
  /** After a `shutdown`, the application finishes its calls. During a `pause`, its sidecar holds them. */
  readonly effect: 'crash' | 'shutdown' | 'pause' | 'silence' | 'unready'
  /** The outage began between this time and `appliedMs`. */
  readonly fromMs: number
  readonly appliedMs: number
  /** It ended between this time and `untilMs`. */
  readonly repairMs: number
  readonly untilMs: number
}

/** A call, as its client and the applications saw it. */
export interface ObservedCall {
  readonly startMs: number
  readonly endMs: number
  readonly error?: string
  readonly uploadBytes?: number
  readonly isSafe: boolean
  readonly version: keyof typeof DETECTION_MS
  /** The instance of each arrival. */
  readonly receivers: readonly string[]
}

/** The verdicts that break an invariant. */
export const VIOLATIONS = ['repeated', 'sent to an unready instance', 'failed'] as const
/** The reasons for which a call may fail. */
export const EXCUSES = ['no instance', 'in flight', 'undetected silence', 'too large to retry'] as const

/** The outcome of a call. */
export type Verdict = 'ok' | (typeof VIOLATIONS)[number] | (typeof EXCUSES)[number]

/** Judges a call. Every instance needs an outage for the time before its start, and for that after its removal. */
export function judge(call: ObservedCall, outages: readonly Outage[]): Verdict {
  const { startMs, endMs, receivers, version, uploadBytes = 0 } = call
  if (receivers.length > 1 && !call.isSafe) return 'repeated'
  const wasUnready = ({ instance, effect, appliedMs, repairMs }: Outage) =>
    effect === 'unready' && receivers.includes(instance) && appliedMs + SETTLE_MS <= startMs && endMs < repairMs
  if (outages.some(wasUnready)) return 'sent to an unready instance'
  if (call.error === undefined) return 'ok'

  const duringCall = outages.filter(({ fromMs }) => startMs < fromMs && fromMs <= endMs)
  const byInstance = [...Map.groupBy(outages, ({ instance }) => instance).values()]
  const hasInstance = (ms: number) =>
    byInstance.some((own) => own.every(({ fromMs, untilMs }) => ms < fromMs || untilMs + SETTLE_MS <= ms))
  if (![startMs, ...duringCall.map(({ fromMs }) => fromMs)].every(hasInstance)) return 'no instance'

  // A call that arrived nowhere may have been on its way to any instance.
  const suspects = outages.filter(
    ({ instance, fromMs }) => fromMs <= endMs && (receivers.length === 0 || receivers.includes(instance)),
  )
  // With HTTP/1.1, a request can meet the close of an idle connection.
  const isLostByShutdown = version === 'http1' && receivers.length === 0
  const wasInFlight = ({ effect, appliedMs }: Outage) =>
    (effect === 'crash' || (effect === 'shutdown' && isLostByShutdown)) && startMs <= appliedMs + CLOSE_MS
  if (suspects.some(wasInFlight)) return 'in flight'
  const wasUndetected = ({ effect, appliedMs, untilMs }: Outage) =>
    effect === 'silence' && startMs <= Math.min(appliedMs + DETECTION_MS[version], untilMs + SETTLE_MS)
  if (suspects.some(wasUndetected)) return 'undetected silence'
  const neededRetry = ({ effect, untilMs }: Outage) =>
    effect !== 'pause' && effect !== 'unready' && startMs <= untilMs && receivers.length === 0
  return uploadBytes > RETRY_BUFFER_BYTES && suspects.some(neededRetry) ? 'too large to retry' : 'failed'
}
