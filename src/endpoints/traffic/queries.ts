/**
 * What a server keeps between traffic queries, and what the steps of a query have in common.
 */
import { type Clock, credentialHash, escapeControlCharacters, type Metrics, messageOf, untilAborted } from '#base'
import type { DatacenterTrafficPart, TrafficSeries, TrafficSummary } from '#codec'
import { netError } from '#net'
import { endpointError } from '../errors.ts'
import type { CallContext } from '../operation.ts'
import { trafficError } from './errors.ts'
import { PacedReads, SharedQueries } from './query-limits.ts'

const MAX_DETAIL_CHARACTERS = 500

/** The arguments of `TrafficQueries`. */
export interface TrafficQueriesOptions {
  readonly clock: Clock
  readonly metrics: Metrics
  /** Returns whether all known servers of a datacenter are Consul's. */
  readonly runsConsul: (datacenter: string) => boolean
}

/**
 * One server's queues and recent results. Each step of a query has its own queue, so that two servers that ask each
 * other cannot wait for each other's slots.
 */
export class TrafficQueries {
  /** When this server started to collect. */
  readonly sinceMs: number
  readonly runsConsul: TrafficQueriesOptions['runsConsul']
  readonly summaries: SharedQueries<TrafficSummary>
  readonly series: SharedQueries<TrafficSeries>
  readonly datacenterParts: SharedQueries<DatacenterTrafficPart>
  readonly reads: PacedReads

  constructor(options: TrafficQueriesOptions) {
    this.sinceMs = Math.floor(options.clock.wallMs())
    this.runsConsul = options.runsConsul
    this.summaries = new SharedQueries(options)
    this.series = new SharedQueries(options)
    this.datacenterParts = new SharedQueries(options)
    this.reads = new PacedReads(options)
  }
}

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
