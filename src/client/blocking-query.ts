/**
 * Client side of a blocking query: yields the current response, then each changed response.
 *
 * The server holds each request until the result's index or hash differs from the one in the request, or the wait times
 * out. An index lower than before means that the server's state was reset. That response is still current, so the next
 * request blocks on its index as usual.
 */
import { type Clock, sleep } from '#base'
import { clientError } from './errors.ts'
import type { ClientResponse, HttpClient, QueryParams } from './http-client.ts'
import type { ApiResource } from './resources.ts'

const DEFAULT_WAIT = '300s'
/** Minimum interval between requests when the response is unchanged, in case the agent does not block. */
const MIN_POLL_INTERVAL_MS = 1_000

/** Sends one request. Rejects if the response is unusable or the query is cancelled. */
export type SendQuery = (path: string, query: QueryParams) => Promise<ClientResponse>

/** A blocking query: an API path, and how changes to its response are detected. */
export interface BlockingQuery {
  readonly path: string
  readonly query?: QueryParams
  /** Whether the server blocks on the index (the default) or on a content hash. */
  readonly by?: 'index' | 'hash'
  /** The wait time of each request. */
  readonly wait?: string
}

/** A changed response, with the version that the next request blocks on. */
export interface BlockingQueryResponse {
  readonly response: ClientResponse
  /** The index or hash. It is a string because event indexes use all 64 bits. */
  readonly version: string
}

/** The dependencies of a blocking query: the request function, a clock and an abort signal. */
export interface BlockingQueryDependencies {
  readonly ask: SendQuery
  readonly clock: Clock
  /** Cancels the query. The request function (`ask`) must also honor this signal. */
  readonly signal: AbortSignal
}

/**
 * Yields the current response and each changed response. @throws API_NO_INDEX; the signal's reason; errors from `ask`
 */
export async function* watchBlockingQuery(
  { path, query, by = 'index', wait = DEFAULT_WAIT }: BlockingQuery,
  { ask, clock, signal }: BlockingQueryDependencies,
): AsyncGenerator<BlockingQueryResponse, never> {
  let known = ''
  for (;;) {
    const startedMs = clock.nowMs()
    const response = await ask(path, known === '' ? { ...query } : { ...query, [by]: known, wait })
    const version = versionOf(response, by)
    // Fail if the response has no index or hash, because the next request would not block.
    if (version === '') throw clientError('API_NO_INDEX', { path })
    if (version !== known) yield { response, version }
    else await sleep(clock, startedMs + MIN_POLL_INTERVAL_MS - clock.nowMs(), signal)
    known = version
  }
}

/**
 * Yields the decoded current value of a resource and each changed value. @throws like watchBlockingQuery() and
 * HttpClient.get()
 */
export async function* watchApiResource<T>(
  client: HttpClient,
  resource: ApiResource<T>,
  { timeoutMs, ...how }: Omit<BlockingQuery, 'path'> & { readonly timeoutMs?: number },
  { clock, signal }: Omit<BlockingQueryDependencies, 'ask'>,
): AsyncGenerator<T> {
  const ask: SendQuery = (path, query) => client.expect('GET', path, { query, signal, timeoutMs })
  const responses = watchBlockingQuery({ ...how, path: resource.path }, { ask, clock, signal })
  for await (const { response } of responses) yield client.decode(resource, response)
}

function versionOf({ headers }: ClientResponse, by: 'index' | 'hash'): string {
  const version = headers[by === 'hash' ? 'x-consul-contenthash' : 'x-consul-index']
  if (typeof version !== 'string') return ''
  // Index 0 means that nothing has ever been written. A request with index 0 would not block, so use 1.
  return version === '0' ? '1' : version
}
