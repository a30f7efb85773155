/**
 * What the steps of a traffic query have in common.
 */
import { type Clock, credentialHash, escapeControlCharacters, messageOf, untilAborted } from '#base'
import { netError } from '#net'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import { trafficError } from './errors.ts'
import type { TrafficQueries } from './query-state.ts'

const MAX_DETAIL_CHARACTERS = 500

/** @throws HanseError TRAFFIC_QUERY_INVALID */
export function queriesOf({ ports }: CallContext): TrafficQueries {
  if (ports.trafficQueries) return ports.trafficQueries
  throw trafficError('TRAFFIC_QUERY_INVALID', { problem: 'this server does not answer traffic queries' })
}

/** Returns the key of a shared result. Tokens with equal permissions here may have different ones elsewhere. */
export function resultKey({ permissions }: CallContext, args: { readonly Token: string }): string {
  return JSON.stringify([permissions.key, { ...args, Token: credentialHash(args.Token) }])
}

/** Runs `task`, and aborts it and rejects after `timeoutMs`. */
export async function within<R>(clock: Clock, timeoutMs: number, task: (signal: AbortSignal) => Promise<R>) {
  const deadline = new AbortController()
  const timer = clock.after(timeoutMs, () => deadline.abort(new Error(`no response within ${timeoutMs / 1000}s`)))
  try {
    return await untilAborted(task(deadline.signal), deadline.signal)
  } finally {
    timer.cancel()
  }
}

/** Whether a server responded that it does not know the operation. */
export function isUnknownOperation(error: unknown): boolean {
  const isResponse = netError.is(error, 'RPC_REMOTE') || endpointError.is(error, 'REMOTE_ERROR')
  return isResponse && messageOf(error).includes("rpc: can't find ")
}

/** Makes another datacenter's text safe for one line of a terminal. */
export const asDetail = (text: string): string =>
  escapeControlCharacters(text.slice(0, MAX_DETAIL_CHARACTERS).replace(/\s+/g, ' '))
