/**
 * Calls to etcd's members: one after the other is asked until one answers, within a time that the caller sets.
 *
 * Every call that goes through here may be sent twice: reads change nothing, and writes carry comparisons by which a
 * second sending has no effect (see commits.ts). So an answer that was lost is asked for again, and callers never have
 * to wonder which member is alive.
 *
 * The first answer says which etcd it is. A member of another one, or one that has gone back to an older state, is passed
 * over; where all are such, the call fails with STORE_OTHER_ETCD.
 */
import {
  ChannelCredentials,
  Client,
  type ClientDuplexStream,
  type ClientOptions,
  credentials,
  Metadata,
  type ServiceError,
  status,
} from '@grpc/grpc-js'
import { type BackoffLimits, backoffMs, type Clock, messageOf, type Random, sleep } from '#base'
import type { ProtobufMessage } from '#codec'
import { storeError } from '../errors.ts'
import { type EtcdHeader, type EtcdMethod, status as statusMethod } from './methods.ts'

/** How long one member is given for an answer, before the next is asked; doubled from attempt to attempt. */
const ATTEMPT_MS = 2_000
/** After all members were asked, which happens without a pause: callers wait, and a new leader is there within a second. */
const RETRY: BackoffLimits = { minMs: 50, maxMs: 500 }
/** How long a member may take to say whether it leads. */
const LEADER_MS = 1_000
/** The largest answer: a page of records. */
const MAX_REPLY_BYTES = 64 * 1024 * 1024

/** The certificates and the key that mutual TLS with etcd needs, as PEM texts. */
export interface EtcdIdentity {
  /** The CAs that sign etcd's certificates; undefined stands for those that the system trusts. */
  readonly ca?: Buffer
  readonly cert?: Buffer
  readonly key?: Buffer
  /** The name that the members' certificates must have; undefined: that of the endpoint's host. */
  readonly serverName?: string
}

export interface EtcdClientOptions {
  /** "https://10.0.0.1:2379", or "http://…" where no identity is given; the nearest first. */
  readonly endpoints: readonly string[]
  /** Returns the certificates for new connections. */
  readonly identity: () => EtcdIdentity | undefined
  readonly clock: Clock
  readonly random: Random
  /** A larger answer is refused as soon as it begins. */
  readonly maxReplyBytes?: number
}

export interface CallLimits {
  /** How long all attempts together may take, in milliseconds. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
  /** Whether the call must not be sent twice: then one member is asked, once, and has all the time. */
  readonly once?: boolean
}

interface Member {
  readonly endpoint: string
  client: Client | undefined
  identity: EtcdIdentity | undefined
}

/** Answers that another attempt, or another member, may change. */
const RETRIED: ReadonlySet<number> = new Set([
  status.UNAVAILABLE,
  status.DEADLINE_EXCEEDED,
  status.CANCELLED,
  status.INTERNAL,
  status.UNKNOWN,
  status.ABORTED,
])

/** Whether a question was refused because the revision that it names was compacted away: it may be asked anew. */
export function isCompacted(error: unknown): boolean {
  return storeError.is(error, 'STORE_REFUSED') && /compacted/.test(messageOf(error))
}

export class EtcdClient {
  readonly #options: EtcdClientOptions
  #members: readonly Member[]
  #current = 0
  /** The one that leads in the newest term that any answer has named; undefined while that is not known. */
  #leader: Member | undefined
  #term = 0
  #closed = false
  /** The etcd that was reached first, and a revision that it has reached. */
  #cluster: bigint | undefined
  #revision = 0

  constructor(options: EtcdClientOptions) {
    this.#options = options
    this.#members = options.endpoints.map(memberOf)
  }

  /** Returns the members' addresses, by which errors name this etcd. */
  get place(): string {
    return this.#members.map(({ endpoint }) => endpoint).join(',')
  }

  /** Replaces the members that are asked. Calls that are under way finish where they are. */
  useEndpoints(endpoints: readonly string[]): void {
    if (endpoints.join() === this.#members.map(({ endpoint }) => endpoint).join()) return
    const known = new Map(this.#members.map((member) => [member.endpoint, member]))
    const current = this.#members[this.#current]?.endpoint
    this.#members = endpoints.map((endpoint) => known.get(endpoint) ?? memberOf(endpoint))
    this.#current = Math.max(0, endpoints.indexOf(current ?? ''))
    this.#leader = this.#members.find((member) => member === this.#leader)
    for (const [endpoint, member] of known) if (!endpoints.includes(endpoint)) member.client?.close()
  }

  /**
   * Asks until a member answers.
   *
   * @throws STORE_UNREACHABLE when none did in time, STORE_OTHER_ETCD, STORE_FULL, STORE_REFUSED, STORE_CLOSED; the reason of the
   *   signal
   */
  async call<Q, R>(method: EtcdMethod<Q, R>, request: Q, { timeoutMs, signal, once = false }: CallLimits): Promise<R> {
    const { clock, random } = this.#options
    const deadline = clock.nowMs() + timeoutMs
    let others = 0
    for (let attempt = 0; ; attempt++) {
      signal?.throwIfAborted()
      if (this.#closed) throw storeError('STORE_CLOSED', { path: this.place })
      const leftMs = deadline - clock.nowMs()
      const member = (method.byLeader && this.#leader) || this.#member()
      try {
        const attemptMs = once ? leftMs : Math.min(leftMs, ATTEMPT_MS * 2 ** attempt)
        return await this.#once(member, method, request, attemptMs, signal)
      } catch (error) {
        const other = storeError.is(error, 'STORE_OTHER_ETCD')
        if (!other && !isServiceError(error)) throw error
        if (isServiceError(error) && (!isRetried(error) || signal?.aborted)) throw this.#refused(error, attempt > 0)
        this.#avoid(member)
        if (other && ++others >= this.#members.length) throw error
        const round = Math.floor((attempt + 1) / this.#members.length)
        const pauseMs = round === 0 ? 0 : backoffMs(RETRY, round - 1, random)
        if (once || clock.nowMs() + pauseMs >= deadline) throw other ? error : this.#unreachable(error)
        await sleep(clock, pauseMs, signal)
      }
    }
  }

  /**
   * Asks all members which of them leads, where that is not known. What goes to the leader goes there from then on, until it
   * fails or another term begins.
   */
  async findLeader(): Promise<void> {
    if (this.#closed || this.#leader !== undefined) return
    const asked = this.#members.map(async (member) => {
      const { header, leader } = await this.#once(member, statusMethod, {}, LEADER_MS)
      if (header === null || header.cluster !== this.#cluster) return undefined
      this.#sawTerm(header.term)
      return header.member === leader ? { member, term: header.term } : undefined
    })
    const answers = await Promise.allSettled(asked)
    // One that led before says so until it hears of its successor, but of an earlier term.
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' && answer.value ? [answer.value] : []))
    const leader = found.find(({ term }) => term === this.#term)?.member
    this.#leader = this.#members.find((member) => member === leader)
  }

  /** Each term has one leader. */
  #sawTerm(term: number): void {
    if (term <= this.#term) return
    this.#term = term
    this.#leader = undefined
  }

  /** Notes a revision that the followed etcd has reached. */
  saw(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /** Throws where an answer is not from the etcd that was reached first. @param least - what it must have reached */
  check({ cluster, revision }: EtcdHeader, least = 0): void {
    this.#cluster ??= cluster
    if (cluster !== this.#cluster) {
      const reason = `it is cluster ${cluster.toString(16)}, not ${this.#cluster.toString(16)}`
      throw storeError('STORE_OTHER_ETCD', { path: this.place, reason })
    }
    if (revision < least) {
      const reason = `it is at revision ${revision}, and was at ${least} before`
      throw storeError('STORE_OTHER_ETCD', { path: this.place, reason })
    }
  }

  /** Opens a stream at the member that answered last. Whoever has it ends it, and calls `avoid()` when it broke. */
  stream<Q, R>(method: EtcdMethod<Q, R>): { stream: ClientDuplexStream<Q, R>; avoid: () => void } {
    if (this.#closed) throw storeError('STORE_CLOSED', { path: this.place })
    const member = this.#member()
    const { path, encode, decode } = wire(method)
    const stream = this.#connected(member).makeBidiStreamRequest(path, encode, decode, requireLeader())
    return { stream, avoid: () => this.#avoid(member) }
  }

  #member(): Member {
    const member = this.#members[this.#current]
    if (member === undefined) throw storeError('STORE_UNREACHABLE', { path: '', reason: 'no member is known' })
    return member
  }

  #avoid(member: Member): void {
    if (member === this.#leader) this.#leader = undefined
    const at = this.#members.indexOf(member)
    if (at === this.#current) this.#current = (at + 1) % this.#members.length
  }

  /** A new connection where there is none, or where the identity has changed since. */
  #connected(member: Member): Client {
    const identity = this.#options.identity()
    if (member.client !== undefined && member.identity === identity) return member.client
    const outdated = member.client
    member.identity = identity
    member.client = connect(member.endpoint, identity, this.#options.maxReplyBytes)
    // Streams and calls that run on the old connection finish first.
    outdated?.close()
    return member.client
  }

  #once<Q, R>(member: Member, method: EtcdMethod<Q, R>, request: Q, timeoutMs: number, signal?: AbortSignal) {
    const { path, encode, decode } = wire(method)
    const { promise, resolve, reject } = Promise.withResolvers<R>()
    // Everything that was seen before this is sent must be in its answer.
    const least = this.#revision
    const options = { deadline: this.#options.clock.wallMs() + Math.max(1, timeoutMs) }
    const done = (error: ServiceError | null, reply?: R) => {
      if (error) reject(error)
      else if (reply === undefined) reject(new Error('etcd answered nothing'))
      else {
        try {
          const header = method.newest?.(reply)
          if (header) {
            this.check(header, least)
            this.#sawTerm(header.term)
          }
          resolve(reply)
        } catch (other) {
          reject(other)
        }
      }
    }
    const client = this.#connected(member)
    const call = withoutStack(() =>
      client.makeUnaryRequest(path, encode, decode, request, new Metadata(), options, done),
    )
    const cancel = () => call.cancel()
    signal?.addEventListener('abort', cancel, { once: true })
    return promise.finally(() => signal?.removeEventListener('abort', cancel))
  }

  #unreachable(error: unknown): Error {
    const reason = isServiceError(error) && error.details ? error.details : messageOf(error)
    return storeError('STORE_UNREACHABLE', { path: this.place, reason }, error)
  }

  /** @param triedBefore - whether it was sent before, and may have happened then */
  #refused(error: ServiceError, triedBefore: boolean): Error {
    const facts = { path: this.place, reason: error.details || error.message }
    if (error.code === status.RESOURCE_EXHAUSTED && /space/.test(facts.reason)) {
      return storeError(triedBefore ? 'STORE_UNREACHABLE' : 'STORE_FULL', facts, error)
    }
    return storeError('STORE_REFUSED', facts, error)
  }

  close(): void {
    this.#closed = true
    for (const { client } of this.#members) client?.close()
  }
}

function isRetried({ code, details }: ServiceError): boolean {
  if (RETRIED.has(code)) return true
  // A member that lags behind in applying its log asks to wait.
  if (code === status.RESOURCE_EXHAUSTED) return /too many requests/.test(details)
  // A learner answers hardly anything; until etcd 3.5 it says that it is unavailable.
  return code === status.FAILED_PRECONDITION && /not supported for learner/.test(details)
}

function memberOf(endpoint: string): Member {
  return { endpoint, client: undefined, identity: undefined }
}

function connect(endpoint: string, identity: EtcdIdentity | undefined, maxReplyBytes = MAX_REPLY_BYTES): Client {
  const { host, protocol } = new URL(endpoint)
  const options: ClientOptions = {
    'grpc.max_receive_message_length': maxReplyBytes,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 1_000,
    // etcd refuses more than one ping in five seconds.
    'grpc.keepalive_time_ms': 10_000,
    'grpc.keepalive_timeout_ms': 5_000,
    'grpc.service_config_disable_resolution': 1,
    // Nobody asks the library for its statistics.
    'grpc.enable_channelz': 0,
    // The proxies in the environment are for the way to the internet.
    'grpc.enable_http_proxy': 0,
    ...(identity?.serverName ? { 'grpc.ssl_target_name_override': identity.serverName } : {}),
  }
  return new Client(host, credentialsFor(protocol, identity), options)
}

/** All clients that show the same identity share one connection to each member: the gRPC library asks for the same object. */
const secured = new WeakMap<EtcdIdentity, ChannelCredentials>()

function credentialsFor(protocol: string, identity: EtcdIdentity | undefined): ChannelCredentials {
  if (protocol !== 'https:') return ChannelCredentials.createInsecure()
  if (identity === undefined) return credentials.createSsl()
  const known = secured.get(identity)
  if (known !== undefined) return known
  const made = credentials.createSsl(identity.ca ?? null, identity.key ?? null, identity.cert ?? null)
  secured.set(identity, made)
  return made
}

/** A member that has lost its leader ends the stream, instead of keeping silent. */
function requireLeader(): Metadata {
  const metadata = new Metadata()
  metadata.set('hasleader', 'true')
  return metadata
}

/** The gRPC library records the stack of each call, a tenth of its cost; its errors are clear without it. */
function withoutStack<T>(begin: () => T): T {
  const frames = Error.stackTraceLimit
  Error.stackTraceLimit = 0
  try {
    return begin()
  } finally {
    Error.stackTraceLimit = frames
  }
}

function wire<Q, R>({ path, request, reply }: EtcdMethod<Q, R>) {
  return {
    path,
    encode: (value: Q) => encodeWith(request, value),
    decode: (bytes: Buffer) => reply.decode(bytes),
  }
}

function encodeWith<Q>(message: ProtobufMessage<Q>, value: Q): Buffer {
  return message.encode(value)
}

function isServiceError(error: unknown): error is ServiceError {
  return error instanceof Error && 'code' in error && typeof error.code === 'number' && 'details' in error
}
