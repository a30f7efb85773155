/**
 * Helpers shared by the federation, datacenter and server stages of a traffic query.
 */
import { type Clock, credentialHash, escapeControlCharacters, raceWithAbort } from '#base'
import type { CallContext } from '../operation.ts'
import { trafficError } from './errors.ts'
import type { TrafficQueryState } from './query-state.ts'

const MAX_DETAIL_CHARACTERS = 500

/** Returns this server's traffic query queues and caches. @throws HanseError TRAFFIC_QUERY_INVALID if it has none */
export function requireTrafficQueryState({ ports }: CallContext): TrafficQueryState {
  if (ports.trafficQueries) return ports.trafficQueries
  throw trafficError('TRAFFIC_QUERY_INVALID', { problem: 'this server does not serve traffic queries' })
}

/**
 * Returns the cache key of a traffic query. The key includes a hash of the token, because two tokens with equal
 * permissions in this datacenter may have different permissions in others.
 */
export function trafficQueryCacheKey({ permissions }: CallContext, args: { readonly Token: string }): string {
  return JSON.stringify([permissions.key, { ...args, Token: credentialHash(args.Token) }])
}

/** Runs `task` with a timeout. After `timeoutMs`, aborts the task's signal and rejects. */
export async function runWithTimeout<R>(clock: Clock, timeoutMs: number, task: (signal: AbortSignal) => Promise<R>) {
  const deadline = new AbortController()
  const timer = clock.after(timeoutMs, () => deadline.abort(new Error(`no response within ${timeoutMs / 1000}s`)))
  try {
    return await raceWithAbort(task(deadline.signal), deadline.signal)
  } finally {
    timer.cancel()
  }
}

/** Truncates and escapes a message from another datacenter, so that it is safe to print on one terminal line. */
export const sanitizeRemoteMessage = (text: string): string =>
  escapeControlCharacters(text.slice(0, MAX_DETAIL_CHARACTERS).replace(/\s+/g, ' '))
