/**
 * Timeouts and jitter for blocking queries and for calls to other datacenters.
 */
import { NS_PER_MS, type Random } from '#base'

/** The configured timeouts. */
export interface QueryTimeouts {
  /** `default_query_time`: the wait time of a blocking query without MaxQueryTime. */
  readonly defaultMs: number
  /** `max_query_time`: the cap on a requested wait time. */
  readonly maxMs: number
  /** `limits.rpc_client_timeout`: the timeout of a non-blocking call to another datacenter. */
  readonly callMs: number
}

export const DEFAULT_QUERY_TIMEOUTS: QueryTimeouts = { defaultMs: 300_000, maxMs: 600_000, callMs: 60_000 }
/** Maximum jitter as a fraction of the wait time, so that blocking queries do not all time out at once. */
const JITTER_FRACTION = 1 / 16
/** Jitter is quantized because Node.js keeps one timer list per duration, and thousands of lists are expensive. */
const JITTER_STEPS = 16
/** Extra time for the round trip when a blocking query is forwarded to another datacenter. */
const FORWARD_MARGIN_MS = 7_000

/** Returns the requested wait time in milliseconds, with the default and the cap applied but no jitter. */
export function blockingQueryWaitMs({ defaultMs, maxMs }: QueryTimeouts, maxQueryTimeNs: number): number {
  const requestedMs = maxQueryTimeNs / NS_PER_MS
  return Math.min(requestedMs > 0 ? requestedMs : defaultMs, maxMs)
}

/** Adds jitter to a wait time and rounds it up to whole milliseconds. */
export function withJitterMs(waitMs: number, random: Random): number {
  return Math.ceil(waitMs * (1 + (JITTER_FRACTION * random.int(JITTER_STEPS)) / JITTER_STEPS))
}

/** Returns the arguments and timeout for a forwarded call. A blocking query (`blocks`) gets a longer timeout. */
export function forwardedArgsAndTimeout<A extends object>(
  waits: QueryTimeouts,
  args: A,
): { readonly args: A; readonly timeoutMs: number; readonly blocks: boolean } {
  const blocks = 'MinQueryIndex' in args && args.MinQueryIndex !== 0
  if (!blocks || !('MaxQueryTime' in args) || typeof args.MaxQueryTime !== 'number') {
    return { args, timeoutMs: waits.callMs, blocks: false }
  }
  const waitMs = blockingQueryWaitMs(waits, args.MaxQueryTime)
  return {
    // Send the wait time explicitly, because the other datacenter may have different defaults.
    args: { ...args, MaxQueryTime: Math.round(waitMs * NS_PER_MS) },
    timeoutMs: waitMs * (1 + JITTER_FRACTION) + FORWARD_MARGIN_MS,
    blocks: true,
  }
}
