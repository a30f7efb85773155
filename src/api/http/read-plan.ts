/**
 * A read plan, built once per URL: the operation, its arguments, and how to render its reply as an HTTP response.
 *
 * Until the result is invalidated, serving it again costs one validity check and reuses the same bytes. Blocking
 * queries wait on the cached result. Uncacheable reads (another datacenter, consistent mode) call the operation every
 * time.
 */
import { HanseError, NS_PER_MS } from '#base'
import { type BlockingQueryCallbacks, type CachedResult, type CacheValidity, unpooled } from '#cache'
import type { QueryMeta, QueryOptions } from '#codec'
import {
  type Endpoints,
  type LeaderContact,
  type ReadOperation,
  type ServedResult,
  UP_TO_DATE_LEADER_CONTACT,
} from '#endpoints'
import { cacheHeaders } from './cache-control.ts'
import { GZIP_MIN_BYTES, gzipIncrementally, withGzipHeaders } from './gzip.ts'
import { encodeJsonBytes, encodeJsonListIncrementally } from './json-bytes.ts'
import { withOwnStrings } from './own-strings.ts'
import type { RequestLatencyMetric } from './request-latency.ts'
import { type ApiResponse, COMMON_RESPONSE_HEADERS, errorResponse, type HeaderList } from './response.ts'
import { chainMaybePromise, type TimeSlicer } from './time-slicer.ts'

type ReadArgs = QueryOptions & { readonly Datacenter: string }

export type ReadResponseContent =
  | { readonly kind: 'json'; readonly write: (pretty: boolean, work: TimeSlicer) => Buffer | Promise<Buffer> }
  | { readonly kind: 'bytes'; readonly status?: number; readonly headers: HeaderList; readonly body: Buffer }
  | { readonly kind: 'bare'; readonly status: number; readonly meta: boolean }

/** Renders a reply as the JSON of a lazily computed value. */
export const lazyJsonContent = (value: () => unknown): ReadResponseContent => ({
  kind: 'json',
  write: (pretty) => encodeJsonBytes(value(), pretty),
})

/** Renders a reply as a JSON list. Long lists are time-sliced so that other requests can proceed. */
export const lazyJsonListContent = <T>(
  items: () => readonly T[] | null,
  show: (item: T) => unknown,
): ReadResponseContent => ({
  kind: 'json',
  write: (pretty, work) => work.run(encodeJsonListIncrementally(items() ?? [], show, pretty)),
})

export interface ReadHeaderOptions {
  /**
   * Whether error responses have the headers `X-Consul-Index: 1` and `X-Consul-Knownleader: false`, as Consul's catalog
   * errors do.
   */
  readonly metaOnError?: boolean
  /** Whether to send `X-Consul-Effective-Consistency`. */
  readonly showsConsistency?: boolean
  /** Whether to send the index, leader and last-contact headers. False for the few reads without an index. */
  readonly showsMeta?: boolean
}

export interface ReadPlanContext {
  readonly endpoints: Endpoints
  readonly work: TimeSlicer
}

export interface ReadRequestClient {
  readonly remoteAddress: string
  /** Calls back if the connection closes before the response is sent. */
  onGone(callback: () => void): void
  /** Aborts when the client disconnects. The signal is created lazily. */
  readonly signal: AbortSignal
  /**
   * Signals that the response is being rendered, so that a client that has half-closed the connection still receives
   * it.
   */
  deferHalfCloseFor(work: Promise<unknown>): void
  /** Sends a response that was not available synchronously. */
  deliver(response: ApiResponse): void
}

export interface ReadPlan {
  /** Returns the cached response if it is still valid. */
  cachedResponse(gzip: boolean): ApiResponse | undefined
  /**
   * Returns the response if it is available synchronously. Otherwise returns undefined and passes the response to
   * `caller.deliver()` later. Never throws: errors become responses.
   */
  serve(gzip: boolean, caller: ReadRequestClient): ApiResponse | undefined
  /**
   * Returns the cached response for worker threads to serve until it is invalidated. Does not update the response's
   * leader and last-contact headers.
   */
  share(
    gzip: boolean,
  ): { readonly answer: ApiResponse; readonly onInvalidated: CacheValidity['onInvalidated'] } | undefined
  /** The size of the response bodies that the plan retains, in bytes. */
  readonly heldBytes: number
}

/** A parsed read request, as the request cache stores it. */
export interface CachedRequest {
  readonly plan: ReadPlan
  readonly times: RequestLatencyMetric
  readonly gzip: boolean
  /** The agent's default token, if the plan uses it because the request has no token. */
  readonly defaultToken: string | undefined
  readonly logged: LoggedRequest
}

/** What identifies a request in the log. */
export interface LoggedRequest {
  readonly method: string
  readonly target: string
  /** The token in effect, which may be the agent's default token. */
  readonly token: string
}

/** Headers of a read's error response. */
export const READ_ERROR_HEADERS: HeaderList = [
  'X-Consul-Index',
  '1',
  'X-Consul-Knownleader',
  'false',
  'X-Consul-Lastcontact',
  '0',
  'X-Consul-Query-Backend',
  'blocking-query',
]

/**
 * Response header of a cross-datacenter read with a local ACL token. The header explains that the target datacenter
 * treated the request as anonymous.
 */
const LOCAL_TOKEN_HEADER = 'X-Hanse-Local-Token'
/** Marks a response as filtered by ACLs. */
export const ACL_FILTERED_HEADER: HeaderList = ['X-Consul-Results-Filtered-By-Acls', 'true']

/**
 * Maximum size of a rendered reply that a plan keeps between calls. The request cache counts the bytes only when the
 * request repeats.
 */
const MAX_RETAINED_RENDERING_BYTES = 1024 * 1024

/** The results that a request with `?cached` has received. Requests with different plans share a result. */
const servedResults = new WeakSet<CacheValidity>()

interface Prepared {
  readonly validity: CacheValidity
  readonly plain: ApiResponse
  readonly zipped: ApiResponse | undefined
}

export interface ReadPlanOptions<A, R> extends ReadHeaderOptions {
  readonly context: ReadPlanContext
  readonly operation: ReadOperation<A & ReadArgs, R & QueryMeta>
  readonly args: A & ReadArgs
  readonly pretty: boolean
  /** The cache key of the rendered response. It distinguishes routes that render the same reply differently. */
  readonly format: string
  readonly present: (reply: R & QueryMeta) => ReadResponseContent
}

export function createReadPlan<A, R>(options: ReadPlanOptions<A, R>): ReadPlan {
  // The arguments are substrings of the request, and cached query results outlive their request.
  return new Plan({ ...options, args: withOwnStrings(options.args) })
}

class Plan<A, R> implements ReadPlan {
  readonly #options: ReadPlanOptions<A, R>
  readonly #consistency: HeaderList
  readonly #minIndex: number
  readonly #cached: boolean
  #prepared: Prepared | undefined
  #rendered: { readonly reply: WeakRef<object>; readonly gzip: boolean; readonly response: ApiResponse } | undefined

  constructor(options: ReadPlanOptions<A, R>) {
    this.#options = options
    const { args } = options
    this.#consistency = options.showsConsistency ? consistencyHeader(args) : []
    this.#minIndex = args.MinQueryIndex
    this.#cached = args.UseCache
  }

  get heldBytes(): number {
    const prepared = (this.#prepared?.plain.body.length ?? 0) + (this.#prepared?.zipped?.body.length ?? 0)
    return prepared + (this.#rendered?.response.body.length ?? 0)
  }

  cachedResponse(gzip: boolean): ApiResponse | undefined {
    const prepared = this.#prepared
    if (
      prepared === undefined ||
      prepared.validity.invalidated ||
      this.#minIndex !== 0 ||
      !this.#options.context.endpoints.isFreshEnough(this.#options.args)
    ) {
      return undefined
    }
    return this.#response(prepared, gzip)
  }

  share(gzip: boolean): ReturnType<ReadPlan['share']> {
    const prepared = this.#prepared
    // Do not share the response with worker threads if the request has `cached` or `max_stale`. The `X-Cache` header
    // depends on which request comes first, and `max_stale` must be checked on every request.
    const isOwn = this.#cached || this.#options.args.MaxStaleDuration > 0
    if (prepared === undefined || isOwn || this.cachedResponse(gzip) === undefined) return undefined
    return {
      answer: this.#shared(prepared, gzip),
      onInvalidated: (callback) => prepared.validity.onInvalidated(callback),
    }
  }

  serve(gzip: boolean, caller: ReadRequestClient): ApiResponse | undefined {
    const cachedResponse = this.cachedResponse(gzip)
    if (cachedResponse !== undefined) return cachedResponse
    this.#prepared = undefined
    return this.#execute(gzip, caller)
  }

  #execute(gzip: boolean, caller: ReadRequestClient): ApiResponse | undefined {
    const { context, operation, args } = this.#options
    try {
      const result = context.endpoints.cachedRead(operation, args)
      if (result && (this.#minIndex === 0 || result.index > this.#minIndex))
        return this.respondWith(result, gzip, caller)
      if (result?.wait === undefined) {
        void this.#call(gzip, caller).then((response) => caller.deliver(response))
        return undefined
      }
      const end = new WaitingCaller(this, gzip, caller)
      const waitMs = context.endpoints.waitMs(args.MaxQueryTime)
      caller.onGone(result.wait(this.#minIndex, waitMs, caller.remoteAddress, end))
      return undefined
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  /** Like `serve()`, for a result that has already been read. */
  respondWith(result: ServedResult<R & QueryMeta>, gzip: boolean, caller: ReadRequestClient): ApiResponse | undefined {
    try {
      const prepared = this.#prepare(result, gzip)
      if (!(prepared instanceof Promise)) {
        this.#prepared = prepared
        return this.#response(prepared, gzip)
      }
      caller.deferHalfCloseFor(prepared)
      // Do not store the prepared response in the plan. The request cache measures a plan's size only while a request
      // is being handled, so the response's bytes would not be counted. The next request finds the rendered bytes in
      // the query cache.
      void prepared
        .then((late) => this.#response(late, gzip))
        .catch((thrown: unknown) => this.#error(thrown))
        .then((response) => caller.deliver(response))
      return undefined
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  failedWait(thrown: unknown): ApiResponse {
    return this.#error(thrown)
  }

  async #call(gzip: boolean, caller: ReadRequestClient): Promise<ApiResponse> {
    const { context, operation, args } = this.#options
    try {
      if (!this.#cached || !context.endpoints.isClientAgent) {
        return await this.#render(await context.endpoints.call(operation, args, caller), gzip, caller)
      }
      let ageMs: number | undefined
      const onHit = (age: number) => {
        ageMs = age
      }
      const { signal, remoteAddress } = caller
      const reply = await context.endpoints.call(operation, args, { signal, remoteAddress, cache: { onHit } })
      return withHeaders(cacheHeaders(ageMs), await this.#render(reply, gzip, caller))
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  /** Renders the reply of a call. An unchanged result is the same frozen object, and is rendered only once. */
  async #render(reply: R & QueryMeta, gzip: boolean, caller: ReadRequestClient): Promise<ApiResponse> {
    const { context, present, pretty } = this.#options
    const last = this.#rendered
    if (last?.gzip === gzip && last.reply.deref() === reply) return last.response
    this.#rendered = undefined
    const presented = present(reply)
    const body = presented.kind === 'json' ? await awaitedBy(caller, presented.write(pretty, context.work)) : undefined
    const plain = this.#compose(presented, reply, body)
    const response = shouldGzip(plain, gzip)
      ? zippedAs(plain, await awaitedBy(caller, context.work.run(gzipIncrementally(plain.body))))
      : plain
    if (Object.isFrozen(reply) && response.body.length <= MAX_RETAINED_RENDERING_BYTES) {
      this.#rendered = { reply: new WeakRef(reply), gzip, response: { ...response, body: unpooled(response.body) } }
    }
    return response
  }

  #prepare(result: ServedResult<R & QueryMeta>, gzip: boolean): Prepared | Promise<Prepared> {
    const { context, present, pretty } = this.#options
    const { validity } = result
    const presented = present(result.reply)
    const format = this.#format()
    const json =
      presented.kind === 'json' ? result.bytes(format, () => presented.write(pretty, context.work)) : undefined
    return chainMaybePromise(json, (body): Prepared | Promise<Prepared> => {
      const plain = this.#compose(presented, result.reply, body)
      if (!shouldGzip(plain, gzip)) return { validity, plain, zipped: undefined }
      const zipped = result.bytes(`gzip ${plain.status} ${format}`, () =>
        context.work.run(gzipIncrementally(plain.body)),
      )
      return chainMaybePromise(zipped, (bytes) => ({ validity, plain, zipped: zippedAs(plain, bytes) }))
    })
  }

  /**
   * Returns the cache key of the rendered bytes. `pretty` is a prefix, not a suffix, because a route's `format` may end
   * with client input. With a suffix, input that ends in "pretty" could collide with another key.
   */
  #format(): string {
    return this.#options.pretty ? `pretty ${this.#options.format}` : this.#options.format
  }

  #response(prepared: Prepared, gzip: boolean): ApiResponse {
    const shared = this.#shared(prepared, gzip)
    const contact = this.#options.context.endpoints.contact()
    const response = contact === UP_TO_DATE_LEADER_CONTACT ? shared : withContact(shared, contact)
    if (!this.#cached) return response
    // A client agent has a result only if an earlier request has cached it.
    const isHit = this.#options.context.endpoints.isClientAgent || servedResults.has(prepared.validity)
    servedResults.add(prepared.validity)
    return withHeaders(cacheHeaders(isHit ? 0 : undefined), response)
  }

  #shared(prepared: Prepared, gzip: boolean): ApiResponse {
    return (gzip ? prepared.zipped : undefined) ?? prepared.plain
  }

  #compose(presented: ReadResponseContent, reply: QueryMeta, body: Buffer | undefined): ApiResponse {
    const { context, operation, args, showsMeta } = this.#options
    const meta = showsMeta === false ? [] : this.#meta(reply)
    const note = context.endpoints.localTokenNote(args.Token, args.Datacenter, operation.name)
    const local = note === undefined ? [] : [LOCAL_TOKEN_HEADER, note]
    if (presented.kind === 'bare') {
      return {
        status: presented.status,
        headers: [...COMMON_RESPONSE_HEADERS, ...(presented.meta ? meta : []), ...local],
        body: Buffer.alloc(0),
      }
    }
    const type = presented.kind === 'json' ? ['Content-Type', 'application/json'] : presented.headers
    const bytes = presented.kind === 'json' ? (body ?? Buffer.alloc(0)) : presented.body
    const status = presented.kind === 'bytes' ? (presented.status ?? 200) : 200
    return { status, headers: [...type, ...COMMON_RESPONSE_HEADERS, ...meta, ...local], body: bytes }
  }

  #meta(reply: QueryMeta): string[] {
    return [...this.#consistency, ...queryMetaHeaders(reply)]
  }

  #error(thrown: unknown): ApiResponse {
    // As in Consul, a 404 has no headers about index and leader.
    const missing = thrown instanceof HanseError && thrown.status === 404
    return errorResponse(thrown, this.#options.metaOnError && !missing ? READ_ERROR_HEADERS : [])
  }
}

function awaitedBy(caller: ReadRequestClient, bytes: Buffer | Promise<Buffer>): Buffer | Promise<Buffer> {
  if (bytes instanceof Promise) caller.deferHalfCloseFor(bytes)
  return bytes
}

const withHeaders = (first: HeaderList, { status, headers, body }: ApiResponse): ApiResponse => ({
  status,
  headers: [...first, ...headers],
  body,
})

const shouldGzip = ({ body }: ApiResponse, gzip: boolean): boolean => gzip && body.length >= GZIP_MIN_BYTES

const zippedAs = ({ status, headers }: ApiResponse, body: Buffer): ApiResponse => ({
  status,
  headers: withGzipHeaders(headers),
  body,
})

class WaitingCaller<A, R> implements BlockingQueryCallbacks<R & QueryMeta> {
  readonly #plan: Plan<A, R>
  readonly #gzip: boolean
  readonly #caller: ReadRequestClient

  constructor(plan: Plan<A, R>, gzip: boolean, caller: ReadRequestClient) {
    this.#plan = plan
    this.#gzip = gzip
    this.#caller = caller
  }

  ended(next: CachedResult<R & QueryMeta>): void {
    const response = this.#plan.respondWith(next, this.#gzip, this.#caller)
    if (response !== undefined) this.#caller.deliver(response)
  }

  failed(error: unknown): void {
    this.#caller.deliver(this.#plan.failedWait(error))
  }
}

type Consistency = Pick<ReadArgs, 'RequireConsistent' | 'AllowStale'>

const levelOf = ({ RequireConsistent, AllowStale }: Consistency) =>
  RequireConsistent ? 'consistent' : AllowStale ? 'stale' : 'leader'

const consistencyHeader = (args: Consistency): HeaderList => ['X-Consul-Effective-Consistency', levelOf(args)]

export function queryMetaHeaders(reply: QueryMeta): HeaderList {
  return [
    'X-Consul-Index',
    String(Math.max(1, reply.Index)),
    'X-Consul-Knownleader',
    String(reply.KnownLeader),
    'X-Consul-Lastcontact',
    String(Math.round(reply.LastContact / NS_PER_MS)),
    'X-Consul-Query-Backend',
    'blocking-query',
    ...(reply.ResultsFilteredByACLs ? ACL_FILTERED_HEADER : []),
  ]
}

/** Returns a copy of the response with up-to-date `X-Consul-Knownleader` and `X-Consul-Lastcontact` headers. */
function withContact(response: ApiResponse, { knownLeader, lastContactMs }: LeaderContact): ApiResponse {
  const headers = [...response.headers]
  const put = (name: string, value: string) => {
    const at = headers.indexOf(name)
    if (at >= 0) headers[at + 1] = value
  }
  put('X-Consul-Knownleader', String(knownLeader))
  put('X-Consul-Lastcontact', String(lastContactMs))
  return { status: response.status, headers, body: response.body }
}

/** Returns the query metadata headers (consistency, index, leader), for reads that do not use a `ReadPlan`. */
export function queryMetaAndConsistencyHeaders(reply: QueryMeta, args: Consistency): HeaderList {
  return [...consistencyHeader(args), ...queryMetaHeaders(reply)]
}

/**
 * Returns the metadata of `queryMetaAndConsistencyHeaders()` as fields, for the few responses that repeat it in the
 * body.
 */
export function queryMetaFields(reply: QueryMeta, args: Consistency): object {
  const { Index, LastContact, KnownLeader, ResultsFilteredByACLs } = reply
  const freshness = { Index: Math.max(1, Index), LastContact, KnownLeader, ConsistencyLevel: levelOf(args) }
  return { ...freshness, NotModified: false, Backend: 0, ResultsFilteredByACLs }
}
