/**
 * Parses the query parameters common to all reads into the operation's query options.
 *
 * These are `index` and `wait` (blocking queries), `stale`, `consistent`, `leader`, `max_stale`, `cached`, `filter`,
 * `near`, `node-meta` and `tag`.
 */
import { parseDuration } from '#base'
import { QuerySource } from '#codec'
import { apiError } from '../errors.ts'
import { hasQueryFlag } from './request.ts'

/** Fields of `queryOptions` that come from parameters. */
export interface ReadOptions {
  readonly MinQueryIndex: number
  readonly MaxQueryTime: number
  readonly AllowStale: boolean
  readonly RequireConsistent: boolean
  readonly UseCache: boolean
  readonly MaxStaleDuration: number
  readonly Filter: string
}

/**
 * Parses the blocking, consistency and filter parameters of a read.
 * @throws HanseError BAD_PARAMETER with Consul's text
 */
export function parseReadOptions(query: URLSearchParams): ReadOptions {
  const stale = hasQueryFlag(query, 'stale')
  const consistent = hasQueryFlag(query, 'consistent')
  const MinQueryIndex = indexOf(query.get('index'))
  const MaxQueryTime = waitOf(query.get('wait'))
  const MaxStaleDuration = maxStaleOf(query.get('max_stale'))
  if (stale && consistent) throw bad('Cannot specify ?stale with ?consistent, conflicting semantics.')
  return {
    MinQueryIndex,
    MaxQueryTime,
    AllowStale: stale,
    RequireConsistent: consistent,
    UseCache: hasQueryFlag(query, 'cached'),
    MaxStaleDuration,
    Filter: query.get('filter') ?? '',
  }
}

function bad(text: string): Error {
  return apiError('BAD_PARAMETER', { text })
}

/** Parses `?index=`. The index of an event list can exceed 2^53, so values are clamped to the largest safe integer. */
function indexOf(text: string | null): number {
  if (text === null || text === '') return 0
  if (!/^\d{1,20}$/.test(text)) throw bad('Invalid index')
  return Math.min(Number(text), Number.MAX_SAFE_INTEGER)
}

function waitOf(text: string | null): number {
  if (text === null || text === '') return 0
  const ns = parseDuration(text)
  if (ns === undefined) throw bad('Invalid wait time')
  return Math.min(Math.max(ns, 0), Number.MAX_SAFE_INTEGER)
}

function maxStaleOf(text: string | null): number {
  if (text === null || text === '') return 0
  const ns = parseDuration(text)
  if (ns === undefined) throw bad(`Invalid max_stale value ${JSON.stringify(text)}`)
  return ns
}

/** Parses `?near=`, which sorts by distance from a node. `_agent` means the agent that received the request. */
export function parseNearParam(
  query: URLSearchParams,
  datacenter: string,
  agentNode: string,
): ReturnType<typeof QuerySource.of> {
  const near = query.get('near') ?? ''
  if (near === '') return QuerySource.of()
  return QuerySource.of({ Datacenter: datacenter, Node: near === '_agent' ? agentNode : near })
}

/** Parses all `?node-meta=key:value` parameters. Returns null if there are none. */
export function parseNodeMetaParams(query: URLSearchParams): Readonly<Record<string, string>> | null {
  const pairs = query.getAll('node-meta')
  if (pairs.length === 0) return null
  return Object.fromEntries(
    pairs.map((pair): [string, string] => {
      const colon = pair.indexOf(':')
      return colon === -1 ? [pair, ''] : [pair.slice(0, colon), pair.slice(colon + 1)]
    }),
  )
}
