/**
 * Runs a watch: calls the handler with the current result and then once per change, one call at a time. Failures are
 * reported and the query is retried.
 *
 * An event watch passes only the events since the last call, and none on the first call, because existing events may
 * already have been handled.
 */
import { type BackoffLimits, type Clock, messageOf, type Random } from '#base'
import { type ApiAnswer, type Ask, blockingAnswers, follow } from '#client'
import { goJson, type JsonValue } from '#codec'
import type { WatchedQuestion } from './question.ts'

/** A long backoff, as in Consul's watches, since handlers are not latency-sensitive. */
const RETRY: BackoffLimits = { minMs: 5_000, maxMs: 180_000 }

const picked = ({ pick }: WatchedQuestion, { status, body }: ApiAnswer): JsonValue =>
  pick(status === 404 ? undefined : body.toString('utf8'))

/**
 * Queries once and returns the handler's input. @param ask - returns a response with status 200, or 404 if the resource
 * does not exist
 */
export async function watched(ask: Ask, question: WatchedQuestion): Promise<JsonValue> {
  return picked(question, await ask(question.path, question.query))
}

/** The request function and callbacks of a watch. */
export interface WatchOptions {
  readonly ask: Ask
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
export async function runWatch(question: WatchedQuestion, options: WatchOptions): Promise<void> {
  const { handle, warn } = options
  let shown: string | undefined
  const newsOf = newsFilter(question.newsBy)
  await follow(() => blockingAnswers(question, options), {
    ...options,
    retry: RETRY,
    onAnswer: async ({ answer, version }) => {
      const value = newsOf(picked(question, answer))
      if (value === undefined) return
      const text = goJson(value)
      if (text === shown) return
      shown = text
      await handle(text, version)
    },
    onFailure: (error, pauseMs) => warn(`${messageOf(error)}, retry in ${Math.ceil(pauseMs / 1_000)}s`),
  })
}

/** Returns a filter that removes the entries of the previous result. The filter returns undefined if none remain. */
function newsFilter(key: string | undefined): (answer: JsonValue) => JsonValue | undefined {
  if (key === undefined) return (answer) => answer
  let known: ReadonlySet<JsonValue | undefined> | undefined
  const nameOf = (entry: JsonValue) =>
    typeof entry === 'object' && entry !== null && !Array.isArray(entry) && key in entry
      ? (entry as Readonly<Record<string, JsonValue>>)[key]
      : undefined
  return (answer) => {
    const entries = Array.isArray(answer) ? answer : []
    const before = known
    // A restarted agent lists no events. Keep remembering the events that were already handled.
    if (before === undefined || entries.length > 0) known = new Set(entries.map(nameOf))
    if (before === undefined) return []
    const news = entries.filter((entry) => !before.has(nameOf(entry)))
    return news.length === 0 ? undefined : news
  }
}
