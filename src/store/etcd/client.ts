/**
 * The etcd gRPC client. It fails over from member to member until one responds or the caller's deadline passes.
 *
 * Every call is safe to retry: reads have no effect, and writes carry comparisons that make a duplicate a no-op (see
 * committer.ts). A request whose response is lost is therefore retried here, and calling code need not track which
 * member is alive.
 *
 * The first response pins the etcd cluster ID. A member is skipped if it belongs to another cluster or its data has
 * been rolled back. If all members are skipped, the call fails with STORE_OTHER_ETCD.
 */
import { isIP } from 'node:net'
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
import {
  type BackoffLimits,
  backoffMs,
  type Clock,
  errorMessageOf,
  type Random,
  sleep,
  tlsServerName,
  trustSystemCas,
  withoutBrackets,
} from '#base'
import type { ProtobufMessage } from '#codec'
import { storeError } from '../errors.ts'
import { type EtcdHeader, type EtcdMethod, statusRpc } from './methods.ts'

/** Timeout of the first attempt, after which the next member is tried. It doubles whenever it expires. */
const ATTEMPT_TIMEOUT = { minMs: 2_000, maxMs: 5_000, timesLatency: 6 }
/** The weight of the latest response in the average latency. */
const LATENCY_WEIGHT = 0.25
/**
 * Backoff between retries, applied once every member has been tried. It is short because requests are waiting and an
 * etcd election takes about a second.
 */
const RETRY_BACKOFF: BackoffLimits = { minMs: 50, maxMs: 500 }
/** Maximum response size, which must fit one page of records. */
const MAX_REPLY_BYTES = 64 * 1024 * 1024

/** PEM certificates and key for mTLS with etcd. */
export interface EtcdTlsCredentials {
  /** The CAs that sign etcd's certificates. Undefined means the system trust store. */
  readonly ca?: Buffer
  readonly cert?: Buffer
  readonly key?: Buffer
  /** The TLS server name that the members' certificates must match. Defaults to the endpoint's host. */
  readonly serverName?: string
}

export interface EtcdClientOptions {
  /**
   * Client URLs of the etcd members, nearest first, such as "https://10.0.0.1:2379". Without a TLS identity, the URLs
   * use "http://".
   */
  readonly endpoints: readonly string[]
  /** Returns the certificates for new connections. */
  readonly identity: () => EtcdTlsCredentials | undefined
  readonly clock: Clock
  readonly random: Random
  /** Maximum response size. A larger response is rejected as soon as its header arrives. */
  readonly maxReplyBytes?: number
}

export interface EtcdCallOptions {
  /** Total timeout across all attempts, in milliseconds. */
  readonly timeoutMs: number
  readonly signal?: AbortSignal
  /** Disables retries, for calls that must not be sent twice. One member is tried once, with the full timeout. */
  readonly once?: boolean
}

interface Member {
  readonly endpoint: string
  client: Client | undefined
  identity: EtcdTlsCredentials | undefined
}

/** Status codes that are worth retrying, on the same or another member. */
const RETRYABLE_CODES: ReadonlySet<number> = new Set([
  status.UNAVAILABLE,
  status.DEADLINE_EXCEEDED,
  status.CANCELLED,
  status.INTERNAL,
  status.UNKNOWN,
  status.ABORTED,
])

/**
 * Whether a request failed because its revision has been compacted. Such a request can be retried at a newer revision.
 */
export function isCompactedRevisionError(error: unknown): boolean {
  return storeError.is(error, 'STORE_REFUSED') && /compacted/.test(errorMessageOf(error))
}

export class EtcdClient {
  readonly #options: EtcdClientOptions
  #members: readonly Member[]
  #current = 0
  /** The etcd leader of the latest Raft term seen in any response, or undefined if unknown. */
  #leader: Member | undefined
  #term = 0
  #closed = false
  /**
   * The ID of the first etcd cluster that responded, and the highest revision that this cluster is known to have
   * reached.
   */
  #cluster: bigint | undefined
  #revision = 0
  /** The moving average of the latency of reads and writes. */
  #latencyMs = 0

  constructor(options: EtcdClientOptions) {
    this.#options = options
    this.#members = options.endpoints.map(memberOf)
  }

  /** The member endpoints, which identify this etcd in error messages. */
  get endpointList(): string {
    return this.#members.map(({ endpoint }) => endpoint).join(',')
  }

  /** Grows while etcd is slow. Giving up on a slow member discards its work, and the next member is no faster. */
  get #attemptTimeoutMs(): number {
    const { minMs, maxMs, timesLatency } = ATTEMPT_TIMEOUT
    return Math.min(maxMs, Math.max(minMs, timesLatency * this.#latencyMs))
  }

  /** How long a member may take for something that needs no quorum: its status, or the next event of a watch. */
  get stallTimeoutMs(): number {
    return this.#attemptTimeoutMs / 2
  }

  /** Replaces the member list. In-flight calls finish on their current member. */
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
   * Sends a request, retrying on other members until one responds.
   *
   * @throws STORE_UNREACHABLE on timeout, STORE_OTHER_ETCD, STORE_FULL, STORE_REFUSED, STORE_CLOSED; the signal's abort
   *   reason
   */
  async call<Q, R>(
    method: EtcdMethod<Q, R>,
    request: Q,
    { timeoutMs, signal, once = false }: EtcdCallOptions,
  ): Promise<R> {
    const { clock, random } = this.#options
    const deadline = clock.nowMs() + timeoutMs
    let others = 0
    let timeouts = 0
    for (let attempt = 0; ; attempt++) {
      signal?.throwIfAborted()
      if (this.#closed) throw storeError('STORE_CLOSED', { path: this.endpointList })
      const leftMs = deadline - clock.nowMs()
      const member = (method.preferLeader && this.#leader) || this.#member()
      try {
        const attemptMs = once ? leftMs : Math.min(leftMs, this.#attemptTimeoutMs * 2 ** timeouts)
        return await this.#attempt(member, method, request, attemptMs, signal)
      } catch (error) {
        const other = storeError.is(error, 'STORE_OTHER_ETCD')
        if (!other && !isServiceError(error)) throw error
        if (isServiceError(error) && (!isRetryable(error) || signal?.aborted)) throw this.#rejected(error, attempt > 0)
        this.#avoid(member)
        if (other && ++others >= this.#members.length) throw error
        const round = Math.floor((attempt + 1) / this.#members.length)
        const pauseMs = round === 0 ? 0 : backoffMs(RETRY_BACKOFF, round - 1, random)
        if (once || clock.nowMs() + pauseMs >= deadline) throw other ? error : this.#unreachable(error)
        await sleep(clock, pauseMs, signal)
        if (isServiceError(error) && error.code === status.DEADLINE_EXCEEDED) timeouts++
      }
    }
  }

  /**
   * Queries all members to discover the etcd leader, if it is unknown. Calls that prefer the leader then go to that
   * member until it fails or a new Raft term begins.
   */
  async findLeader(): Promise<void> {
    if (this.#closed || this.#leader !== undefined) return
    const asked = this.#members.map(async (member) => {
      const { header, leader } = await this.#attempt(member, statusRpc, {}, this.stallTimeoutMs)
      if (header === null || header.cluster !== this.#cluster) return undefined
      this.#observeTerm(header.term)
      return header.member === leader ? { member, term: header.term } : undefined
    })
    const answers = await Promise.allSettled(asked)
    // Accept only a leader in the latest Raft term: a deposed leader still claims leadership, with an older term, until
    // it learns of its successor.
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' && answer.value ? [answer.value] : []))
    const leader = found.find(({ term }) => term === this.#term)?.member
    this.#leader = this.#members.find((member) => member === leader)
  }

  /** Records the Raft term of a response. A new term invalidates the known leader. */
  #observeTerm(term: number): void {
    if (term <= this.#term) return
    this.#term = term
    this.#leader = undefined
  }

  /** Records a revision that the etcd cluster is known to have reached. */
  observeRevision(revision: number): void {
    this.#revision = Math.max(this.#revision, revision)
  }

  /**
   * Throws if a response comes from a different or rolled-back cluster.
   *
   * @param least - the minimum expected revision
   */
  check({ cluster, revision }: EtcdHeader, least = 0): void {
    this.#cluster ??= cluster
    if (cluster !== this.#cluster) {
      const reason = `it is cluster ${cluster.toString(16)}, not ${this.#cluster.toString(16)}`
      throw storeError('STORE_OTHER_ETCD', { path: this.endpointList, reason })
    }
    if (revision < least) {
      const reason = `it is at revision ${revision}, but was previously at ${least}`
      throw storeError('STORE_OTHER_ETCD', { path: this.endpointList, reason })
    }
  }

  /** Opens a stream to the member that last responded. The caller must close it, and call `avoid()` if it breaks. */
  stream<Q, R>(method: EtcdMethod<Q, R>): { stream: ClientDuplexStream<Q, R>; avoid: () => void } {
    if (this.#closed) throw storeError('STORE_CLOSED', { path: this.endpointList })
    const member = this.#member()
    const { path, encode, decode } = wire(method)
    const stream = this.#connected(member).makeBidiStreamRequest(path, encode, decode, requireLeader())
    return { stream, avoid: () => this.#avoid(member) }
  }

  #member(): Member {
    const member = this.#members[this.#current]
    if (member === undefined) throw storeError('STORE_UNREACHABLE', { path: '', reason: 'no etcd member is known' })
    return member
  }

  #avoid(member: Member): void {
    if (member === this.#leader) this.#leader = undefined
    const at = this.#members.indexOf(member)
    if (at === this.#current) this.#current = (at + 1) % this.#members.length
  }

  /** Returns the member's connection, reconnecting if there is none or the TLS identity has changed. */
  #connected(member: Member): Client {
    const identity = this.#options.identity()
    if (member.client !== undefined && member.identity === identity) return member.client
    const outdated = member.client
    member.identity = identity
    member.client = connect(member.endpoint, identity, this.#options.maxReplyBytes)
    // Streams and calls on the old connection finish first.
    outdated?.close()
    return member.client
  }

  #attempt<Q, R>(member: Member, method: EtcdMethod<Q, R>, request: Q, timeoutMs: number, signal?: AbortSignal) {
    const { path, encode, decode } = wire(method)
    const { promise, resolve, reject } = Promise.withResolvers<R>()
    // The response must reflect every revision seen before the request is sent.
    const least = this.#revision
    const { clock } = this.#options
    const sentMs = clock.nowMs()
    const options = { deadline: clock.wallMs() + Math.max(1, timeoutMs) }
    const done = (error: ServiceError | null, reply?: R) => {
      if (error) reject(error)
      else if (reply === undefined) reject(new Error('etcd returned no response'))
      else {
        try {
          const header = method.linearizableHeader?.(reply)
          if (header) {
            this.check(header, least)
            this.#observeTerm(header.term)
            this.#latencyMs += LATENCY_WEIGHT * (clock.nowMs() - sentMs - this.#latencyMs)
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
    const reason = isServiceError(error) && error.details ? error.details : errorMessageOf(error)
    return storeError('STORE_UNREACHABLE', { path: this.endpointList, reason }, error)
  }

  /**
   * Converts a gRPC error from etcd to a store error.
   * @param triedBefore - whether an earlier attempt was sent and may have been applied
   */
  #rejected(error: ServiceError, triedBefore: boolean): Error {
    const facts = { path: this.endpointList, reason: error.details || error.message }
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

function isRetryable({ code, details }: ServiceError): boolean {
  if (RETRYABLE_CODES.has(code)) return true
  // Retry on "too many requests", which an etcd member returns while it is behind in applying its Raft log.
  if (code === status.RESOURCE_EXHAUSTED) return /too many requests/.test(details)
  // Retry if the member is an etcd learner, which rejects almost all requests with FAILED_PRECONDITION. Up to etcd 3.5,
  // a learner reports UNAVAILABLE instead.
  return code === status.FAILED_PRECONDITION && /not supported for learner/.test(details)
}

function memberOf(endpoint: string): Member {
  return { endpoint, client: undefined, identity: undefined }
}

const SNI_FOR_ADDRESSES = 'etcd.invalid'

function connect(endpoint: string, identity: EtcdTlsCredentials | undefined, maxReplyBytes = MAX_REPLY_BYTES): Client {
  const { host, hostname, protocol } = new URL(endpoint)
  const name = identity?.serverName || withoutBrackets(hostname)
  const options: ClientOptions = {
    'grpc.max_receive_message_length': maxReplyBytes,
    'grpc.initial_reconnect_backoff_ms': 100,
    'grpc.max_reconnect_backoff_ms': 1_000,
    // Keep the ping interval above five seconds, because etcd rejects more frequent pings.
    'grpc.keepalive_time_ms': 10_000,
    'grpc.keepalive_timeout_ms': 5_000,
    'grpc.service_config_disable_resolution': 1,
    // The channelz statistics are not used.
    'grpc.enable_channelz': 0,
    // Ignore HTTP proxy environment variables, which are meant for internet access and not for etcd.
    'grpc.enable_http_proxy': 0,
    // grpc-js would send an IP address as the SNI, which Node rejects. The credentials verify the address.
    'grpc.ssl_target_name_override': isIP(name) ? SNI_FOR_ADDRESSES : name,
  }
  return new Client(host, credentialsFor(protocol, identity, name), options)
}

/**
 * Caches gRPC credentials per TLS identity and server name, so that clients with the same identity share one connection per member. The
 * gRPC library shares a connection only between clients that use the same credentials object.
 */
const credentialsCache = new WeakMap<EtcdTlsCredentials, Map<string, ChannelCredentials>>()

function credentialsFor(protocol: string, identity: EtcdTlsCredentials | undefined, name: string): ChannelCredentials {
  if (protocol !== 'https:') return ChannelCredentials.createInsecure()
  if (!identity?.ca) trustSystemCas()
  const { checkServerIdentity } = tlsServerName(name)
  const create = () => credentials.createSsl(identity?.ca, identity?.key, identity?.cert, { checkServerIdentity })
  if (identity === undefined) return create()
  return credentialsCache.getOrInsertComputed(identity, () => new Map()).getOrInsertComputed(name, create)
}

/**
 * Returns the gRPC metadata that makes an etcd member close the stream when the member loses its leader. Without this
 * metadata, the stream would stall silently.
 */
function requireLeader(): Metadata {
  const metadata = new Metadata()
  metadata.set('hasleader', 'true')
  return metadata
}

/**
 * Runs `begin` with stack trace capture disabled. The gRPC library captures a stack trace for each call, which is a
 * tenth of the call's cost, and gRPC errors are clear without a stack trace.
 */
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
