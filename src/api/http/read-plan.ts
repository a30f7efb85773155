/**
 * A read plan, built once per URL: the operation, its arguments, and how to render its reply as an HTTP response.
 *
 * Until the result is invalidated, serving it again costs one validity check and reuses the same bytes. Blocking
 * queries wait on the cached result. Uncacheable reads (another datacenter, consistent mode) call the operation every
 * time.
 */
import { HanseError } from '#base'
import type { QueryMeta, QueryOptions } from '#codec'
import {
  ALWAYS_FRESH,
  type Contact,
  type Endpoints,
  type LiveAnswer,
  type ReadOperation,
  type Validity,
  type WaitEnd,
} from '#endpoints'
import { type Answer, API_HEADERS, errorAnswer, type HeaderList } from './answer.ts'
import { GZIP_MIN_BYTES, gzipHeaders, gzipInSteps } from './gzip.ts'
import { jsonBytes, jsonListBytes } from './json-bytes.ts'
import { andThen, type LongWork } from './long-work.ts'

type ReadArgs = QueryOptions & { readonly Datacenter: string }

export type Presented =
  | { readonly kind: 'json'; readonly write: (pretty: boolean, work: LongWork) => Buffer | Promise<Buffer> }
  | { readonly kind: 'bytes'; readonly status?: number; readonly headers: HeaderList; readonly body: Buffer }
  | { readonly kind: 'bare'; readonly status: number; readonly meta: boolean }

/** Renders a reply as the JSON of a lazily computed value. */
export const asJson = (value: () => unknown): Presented => ({
  kind: 'json',
  write: (pretty) => jsonBytes(value(), pretty),
})

/** Renders a reply as a JSON list. Long lists are time-sliced so that other requests can proceed. */
export const asJsonList = <T>(items: () => readonly T[] | null, show: (item: T) => unknown): Presented => ({
  kind: 'json',
  write: (pretty, work) => work.run(jsonListBytes(items() ?? [], show, pretty)),
})

export interface ReadTraits {
  /** Whether error responses carry index 1 and no known leader, as Consul's catalog errors do. */
  readonly metaOnError?: boolean
  /** Whether to send `X-Consul-Effective-Consistency`. */
  readonly showsConsistency?: boolean
  /** Whether to send the index, leader and last-contact headers. False for the few reads without an index. */
  readonly showsMeta?: boolean
}

export interface PlanContext {
  readonly endpoints: Endpoints
  readonly work: LongWork
}

export interface ReadCaller {
  readonly remoteAddress: string
  /** Calls back if the connection closes before the response is sent. */
  onGone(callback: () => void): void
  /** Aborts when the client disconnects. It is created lazily. */
  readonly signal: AbortSignal
  /**
   * Signals that the response is being rendered, so that a client that has half-closed the connection still receives
   * it.
   */
  stayFor(work: Promise<unknown>): void
  /** Sends a response that was not available synchronously. */
  deliver(answer: Answer): void
}

export interface ReadPlan {
  /** Returns the cached response if it is still valid. */
  again(gzip: boolean): Answer | undefined
  /**
   * Returns the response if it is available synchronously. Otherwise returns undefined and delivers it later. Never
   * throws: errors become responses.
   */
  serve(gzip: boolean, caller: ReadCaller): Answer | undefined
  /** Returns the cached response without freshness headers, for worker threads to serve until it is invalidated. */
  lend(gzip: boolean): { readonly answer: Answer; readonly onOutdated: Validity['onOutdated'] } | undefined
  /** The body bytes that the plan retains. */
  readonly heldBytes: number
}

const NS_PER_MS = 1_000_000
/** Headers of a read's error response. */
export const ERROR_META: HeaderList = [
  'X-Consul-Index',
  '1',
  'X-Consul-Knownleader',
  'false',
  'X-Consul-Lastcontact',
  '0',
  'X-Consul-Query-Backend',
  'blocking-query',
]

/** Notes that the target datacenter does not know the request's token. */
const LOCAL_TOKEN_HEADER = 'X-Hanse-Local-Token'
/** Marks a response as filtered by ACLs. */
export const FILTERED_HEADER: HeaderList = ['X-Consul-Results-Filtered-By-Acls', 'true']

interface Prepared {
  readonly validity: Validity
  readonly plain: Answer
  readonly zipped: Answer | undefined
}

export interface ReadPlanOptions<A, R> extends ReadTraits {
  readonly context: PlanContext
  readonly operation: ReadOperation<A & ReadArgs, R & QueryMeta>
  readonly args: A & ReadArgs
  readonly pretty: boolean
  /** Distinguishes routes that render the same reply differently. */
  readonly format: string
  readonly present: (reply: R & QueryMeta) => Presented
}

export function readPlan<A, R>(options: ReadPlanOptions<A, R>): ReadPlan {
  // V8 keeps a whole URL in memory for each substring of it, and cached query results outlive their request.
  return new Plan({ ...options, args: structuredClone(options.args) })
}

class Plan<A, R> implements ReadPlan {
  readonly #options: ReadPlanOptions<A, R>
  readonly #consistency: HeaderList
  readonly #minIndex: number
  readonly #cached: boolean
  #prepared: Prepared | undefined

  constructor(options: ReadPlanOptions<A, R>) {
    this.#options = options
    const { args } = options
    this.#consistency = options.showsConsistency ? consistencyHeader(args) : []
    this.#minIndex = args.MinQueryIndex
    this.#cached = args.UseCache
  }

  get heldBytes(): number {
    return (this.#prepared?.plain.body.length ?? 0) + (this.#prepared?.zipped?.body.length ?? 0)
  }

  again(gzip: boolean): Answer | undefined {
    const prepared = this.#prepared
    if (
      prepared === undefined ||
      prepared.validity.outdated ||
      this.#minIndex !== 0 ||
      !this.#options.context.endpoints.fresh(this.#options.args)
    ) {
      return undefined
    }
    return this.#answer(prepared, gzip, true)
  }

  lend(gzip: boolean): ReturnType<ReadPlan['lend']> {
    const prepared = this.#prepared
    // Not shareable: the `X-Cache` header depends on which request comes first, and a request's own `max_stale` must be
    // checked every time.
    const isOwn = this.#cached || this.#options.args.MaxStaleDuration > 0
    if (prepared === undefined || isOwn || this.again(gzip) === undefined) return undefined
    return { answer: this.#shared(prepared, gzip), onOutdated: (callback) => prepared.validity.onOutdated(callback) }
  }

  serve(gzip: boolean, caller: ReadCaller): Answer | undefined {
    const again = this.again(gzip)
    if (again !== undefined) return again
    this.#prepared = undefined
    return this.#answerAnew(gzip, caller)
  }

  #answerAnew(gzip: boolean, caller: ReadCaller): Answer | undefined {
    const { context, operation, args } = this.#options
    try {
      const live = context.endpoints.live(operation, args)
      if (live === undefined) {
        void this.#call(gzip, caller).then((answer) => caller.deliver(answer))
        return undefined
      }
      if (this.#minIndex === 0 || live.index > this.#minIndex) return this.answerWith(live, gzip, caller)
      const end = new WaitingCaller(this, gzip, caller)
      const waitMs = context.endpoints.waitMs(args.MaxQueryTime)
      caller.onGone(live.wait(this.#minIndex, waitMs, caller.remoteAddress, end))
      return undefined
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  /** Like `serve()`, for a result that has already been read. */
  answerWith(live: LiveAnswer<R & QueryMeta>, gzip: boolean, caller: ReadCaller): Answer | undefined {
    try {
      const prepared = this.#prepare(live, gzip)
      if (!(prepared instanceof Promise)) {
        this.#prepared = prepared
        return this.#answer(prepared, gzip, false)
      }
      caller.stayFor(prepared)
      // Do not store this in the plan, whose size is accounted only at request time. The next request finds the bytes
      // in the query cache.
      void prepared
        .then((late) => this.#answer(late, gzip, false))
        .catch((thrown: unknown) => this.#error(thrown))
        .then((answer) => caller.deliver(answer))
      return undefined
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  failedWait(thrown: unknown): Answer {
    return this.#error(thrown)
  }

  async #call(gzip: boolean, caller: ReadCaller): Promise<Answer> {
    const { context, operation, args, present, pretty } = this.#options
    try {
      const reply = await context.endpoints.call(operation, args, caller)
      const presented = present(reply)
      const body =
        presented.kind === 'json' ? await awaitedBy(caller, presented.write(pretty, context.work)) : undefined
      const note = context.endpoints.localTokenNote(args.Token, args.Datacenter)
      const plain = this.#compose(presented, reply, body)
      const answer = note === undefined ? plain : { ...plain, headers: [...plain.headers, LOCAL_TOKEN_HEADER, note] }
      if (!isToZip(answer, gzip)) return answer
      return zippedAs(answer, await awaitedBy(caller, context.work.run(gzipInSteps(answer.body))))
    } catch (thrown) {
      return this.#error(thrown)
    }
  }

  #prepare(live: LiveAnswer<R & QueryMeta>, gzip: boolean): Prepared | Promise<Prepared> {
    const { context, present, pretty } = this.#options
    const { validity } = live
    const presented = present(live.reply)
    const format = this.#format()
    const json = presented.kind === 'json' ? live.bytes(format, () => presented.write(pretty, context.work)) : undefined
    return andThen(json, (body): Prepared | Promise<Prepared> => {
      const plain = this.#compose(presented, live.reply, body)
      if (!isToZip(plain, gzip)) return { validity, plain, zipped: undefined }
      const zipped = live.bytes(`gzip ${plain.status} ${format}`, () => context.work.run(gzipInSteps(plain.body)))
      return andThen(zipped, (bytes) => ({ validity, plain, zipped: zippedAs(plain, bytes) }))
    })
  }

  /** A route's format starts with its name and may end with client input, so any other qualifier must be a prefix. */
  #format(): string {
    return this.#options.pretty ? `pretty ${this.#options.format}` : this.#options.format
  }

  #answer(prepared: Prepared, gzip: boolean, known: boolean): Answer {
    const shared = this.#shared(prepared, gzip)
    const contact = this.#options.context.endpoints.contact()
    const answer = contact === ALWAYS_FRESH ? shared : withContact(shared, contact)
    if (!this.#cached) return answer
    const cache = known ? ['Age', '0', 'X-Cache', 'HIT'] : ['X-Cache', 'MISS']
    return { status: answer.status, headers: [...cache, ...answer.headers], body: answer.body }
  }

  #shared(prepared: Prepared, gzip: boolean): Answer {
    return (gzip ? prepared.zipped : undefined) ?? prepared.plain
  }

  #compose(presented: Presented, reply: QueryMeta, body: Buffer | undefined): Answer {
    const meta = this.#options.showsMeta === false ? [] : this.#meta(reply)
    if (presented.kind === 'bare') {
      return {
        status: presented.status,
        headers: [...API_HEADERS, ...(presented.meta ? meta : [])],
        body: Buffer.alloc(0),
      }
    }
    const type = presented.kind === 'json' ? ['Content-Type', 'application/json'] : presented.headers
    const bytes = presented.kind === 'json' ? (body ?? Buffer.alloc(0)) : presented.body
    const status = presented.kind === 'bytes' ? (presented.status ?? 200) : 200
    return { status, headers: [...type, ...API_HEADERS, ...meta], body: bytes }
  }

  #meta(reply: QueryMeta): string[] {
    return [...this.#consistency, ...factHeaders(reply)]
  }

  #error(thrown: unknown): Answer {
    // As in Consul, a 404 has no headers about index and leader.
    const missing = thrown instanceof HanseError && thrown.status === 404
    return errorAnswer(thrown, this.#options.metaOnError && !missing ? ERROR_META : [])
  }
}

function awaitedBy(caller: ReadCaller, bytes: Buffer | Promise<Buffer>): Buffer | Promise<Buffer> {
  if (bytes instanceof Promise) caller.stayFor(bytes)
  return bytes
}

const isToZip = ({ body }: Answer, gzip: boolean): boolean => gzip && body.length >= GZIP_MIN_BYTES

const zippedAs = ({ status, headers }: Answer, body: Buffer): Answer => ({
  status,
  headers: gzipHeaders(headers),
  body,
})

class WaitingCaller<A, R> implements WaitEnd<R & QueryMeta> {
  readonly #plan: Plan<A, R>
  readonly #gzip: boolean
  readonly #caller: ReadCaller

  constructor(plan: Plan<A, R>, gzip: boolean, caller: ReadCaller) {
    this.#plan = plan
    this.#gzip = gzip
    this.#caller = caller
  }

  ended(next: LiveAnswer<R & QueryMeta>): void {
    const answer = this.#plan.answerWith(next, this.#gzip, this.#caller)
    if (answer !== undefined) this.#caller.deliver(answer)
  }

  failed(error: unknown): void {
    this.#caller.deliver(this.#plan.failedWait(error))
  }
}

type Consistency = Pick<ReadArgs, 'RequireConsistent' | 'AllowStale'>

const levelOf = ({ RequireConsistent, AllowStale }: Consistency) =>
  RequireConsistent ? 'consistent' : AllowStale ? 'stale' : 'leader'

const consistencyHeader = (args: Consistency): HeaderList => ['X-Consul-Effective-Consistency', levelOf(args)]

export function factHeaders(reply: QueryMeta): HeaderList {
  return [
    'X-Consul-Index',
    String(Math.max(1, reply.Index)),
    'X-Consul-Knownleader',
    String(reply.KnownLeader),
    'X-Consul-Lastcontact',
    String(Math.round(reply.LastContact / NS_PER_MS)),
    'X-Consul-Query-Backend',
    'blocking-query',
    ...(reply.ResultsFilteredByACLs ? FILTERED_HEADER : []),
  ]
}

/** Returns a copy of the response with the current freshness headers. */
function withContact(answer: Answer, { knownLeader, lastContactMs }: Contact): Answer {
  const headers = [...answer.headers]
  const put = (name: string, value: string) => {
    const at = headers.indexOf(name)
    if (at >= 0) headers[at + 1] = value
  }
  put('X-Consul-Knownleader', String(knownLeader))
  put('X-Consul-Lastcontact', String(lastContactMs))
  return { status: answer.status, headers, body: answer.body }
}

/** Returns the query metadata headers, for reads without a plan. */
export function metaHeaders(reply: QueryMeta, args: Consistency): HeaderList {
  return [...consistencyHeader(args), ...factHeaders(reply)]
}

/** Returns the metadata of `metaHeaders()` as fields, for the few responses that repeat it in the body. */
export function metaFields(reply: QueryMeta, args: Consistency): object {
  const { Index, LastContact, KnownLeader, ResultsFilteredByACLs } = reply
  const freshness = { Index: Math.max(1, Index), LastContact, KnownLeader, ConsistencyLevel: levelOf(args) }
  return { ...freshness, NotModified: false, Backend: 0, ResultsFilteredByACLs }
}
