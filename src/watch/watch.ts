/**
 * Runs a watch: calls the handler with the current result and then once per change, one call at a time. Failures are
 * reported and the query is retried.
 *
 * An event watch passes only the events since the last call, and none on the first call, because existing events may
 * already have been handled.
 */
import { type BackoffLimits, type Clock, errorMessageOf, type Random } from '#base'
import { type ClientResponse, type SendQuery, watchBlockingQuery, watchWithRetry } from '#client'
import { encodeGoJson, type JsonValue } from '#codec'
import type { WatchQuery } from './watch-types.ts'

/** A long backoff, as in Consul's watches, since handlers are not latency-sensitive. */
const RETRY: BackoffLimits = { minMs: 5_000, maxMs: 180_000 }

const picked = ({ pick }: WatchQuery, { status, body }: ClientResponse): JsonValue =>
  pick(status === 404 ? undefined : body.toString('utf8'))

/**
 * Queries once and returns the handler's input. @param ask - returns a response with status 200, or 404 if the resource
 * does not exist
 */
export async function runWatchQueryOnce(ask: SendQuery, query: WatchQuery): Promise<JsonValue> {
  return picked(query, await ask(query.path, query.query))
}

/** The request function and callbacks of a watch. */
export interface WatchOptions {
  readonly ask: SendQuery
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  /** Runs the handler, which reports its own failures. @param text - the result as JSON */
  handle(text: string, index: string): Promise<void>
  warn(line: string): void
  /** Called when the watch recovers from a failure. */
  onRecovery(): void
}

/** Calls the handler for each change. Resolves once the signal is aborted and the handler has finished. */
export async function runWatch(query: WatchQuery, options: WatchOptions): Promise<void> {
  const { handle, warn } = options
  let shown: string | undefined
  const newEventsOf = newEventsFilter(query.newsBy)
  await watchWithRetry(() => watchBlockingQuery(query, options), {
    ...options,
    retry: RETRY,
    onValue: async ({ response, version }) => {
      const value = newEventsOf(picked(query, response))
      if (value === undefined) return
      const text = encodeGoJson(value)
      if (text === shown) return
      shown = text
      await handle(text, version)
    },
    onFailure: (error, pauseMs) => warn(`${errorMessageOf(error)}, retry in ${Math.ceil(pauseMs / 1_000)}s`),
  })
}

/**
 * Returns a filter that keeps only the events that were not in the previous result. The filter returns undefined if
 * there are no new events.
 */
function newEventsFilter(key: string | undefined): (response: JsonValue) => JsonValue | undefined {
  if (key === undefined) return (response) => response
  let known: ReadonlySet<JsonValue | undefined> | undefined
  const nameOf = (entry: JsonValue) =>
    typeof entry === 'object' && entry !== null && !Array.isArray(entry) && key in entry
      ? (entry as Readonly<Record<string, JsonValue>>)[key]
      : undefined
  return (response) => {
    const entries = Array.isArray(response) ? response : []
    const before = known
    // Do not let an empty list clear the set of handled events, because the list is also empty after an agent restart.
    if (before === undefined || entries.length > 0) known = new Set(entries.map(nameOf))
    if (before === undefined) return []
    const news = entries.filter((entry) => !before.has(nameOf(entry)))
    return news.length === 0 ? undefined : news
  }
}
