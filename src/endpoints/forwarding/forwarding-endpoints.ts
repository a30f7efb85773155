/**
 * The endpoints of a client agent, which sends every operation to a server with the caller's token.
 *
 * The server routes, authorizes and blocks as for any RPC client, so the agent has no permissions beyond its callers'.
 * The other files of this folder add what an agent needs besides: the servers' settings (learned-settings.ts), tokens
 * for its own routes (token-cache.ts), and a cache (cached-reads.ts).
 */
import { sleep } from '#base'
import { BlockingQueryLimiter, blockingQueryClientKey, DecodedReplyCache, QUERY_CACHE_LIMITS } from '#cache'
import { decode, encode, type QueryMeta, SNAPSHOT_OP, SnapshotRequest } from '#codec'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import { datacenterFromArgs, describeLocalToken, rpcServiceName, scopeOf, withFallbackToken } from '../addressing.ts'
import type { ConsistencyMode, Endpoints, ServedResult, Snapshots } from '../endpoints-interface.ts'
import type { CallOptions } from '../endpoints-options.ts'
import { endpointError } from '../errors.ts'
import { type LeaderContact, UP_TO_DATE_LEADER_CONTACT, withLeaderContact } from '../freshness.ts'
import { DEFAULT_MAX_KV_VALUE_BYTES } from '../kv/limits.ts'
import type { AnyOperation, CallOperation, OperationArgs, ReadOperation, ReadOperationArgs } from '../operation.ts'
import type { AclPermissions } from '../permissions.ts'
import { RemoteBlockingQueryCoalescer } from '../remote-blocking-queries.ts'
import { requestRemoteSnapshot, restoreOp } from '../snapshot/snapshot-call.ts'
import type { SnapshotOptions } from '../snapshot/snapshots.ts'
import {
  blockingQueryWaitMs,
  DEFAULT_QUERY_TIMEOUTS,
  forwardedArgsAndTimeout,
  type QueryTimeouts,
  withJitterMs,
} from '../timeouts.ts'
import { splitContact } from './agent-protocol.ts'
import { acceptsWatchedResult, CachedReads } from './cached-reads.ts'
import type { ForwardingEndpointsOptions } from './forwarding-options.ts'
import { LearnedSettings } from './learned-settings.ts'
import { isTransientError, ServerLink } from './server-link.ts'
import { TokenCache } from './token-cache.ts'

/** How long a blocking query on a cached result pauses after a failure, unless a server responds earlier. */
const CACHED_WAIT_RETRY_MS = 5_000
/** Calls that change nothing, although they are not plain reads. They may be sent again after a broken connection. */
const REPEATABLE_CALLS =
  /^(?:Status\.|PreparedQuery\.Ex|Catalog\.(?:ListDatacenters|VirtualIP)|Txn\.Read|Session\.Renew)/

type AnyRead = ReadOperation<ReadOperationArgs, QueryMeta>

/** Runs operations on the servers of the datacenter. Call `close()` before closing the transport. */
export class ForwardingEndpoints implements Endpoints {
  readonly isClientAgent = true
  readonly datacenter: string
  readonly acl: AclSettingsAndTokens
  readonly audit: Endpoints['audit']
  readonly operations: Iterable<AnyOperation> = []
  readonly waiterSlots: BlockingQueryLimiter
  readonly snapshots: Snapshots = {
    save: (options) => this.#snapshot(options, SNAPSHOT_OP.save),
    // A restore may change any record, including tokens.
    restore: async (options, archive, mode = {}) =>
      (await this.#written('ACL.Restore', this.#snapshot(options, restoreOp(mode), archive))).report,
  }
  readonly #options: ForwardingEndpointsOptions
  readonly #waits: QueryTimeouts
  readonly #link: ServerLink
  readonly #settings: LearnedSettings
  readonly #tokens: TokenCache
  readonly #cached: CachedReads
  readonly #decoded: DecodedReplyCache
  readonly #blocking: RemoteBlockingQueryCoalescer
  readonly #closed = new AbortController()

  constructor(options: ForwardingEndpointsOptions) {
    const { metrics } = options
    this.#options = options
    this.datacenter = options.datacenter
    this.audit = options.audit
    this.#waits = options.waits ?? DEFAULT_QUERY_TIMEOUTS
    this.waiterSlots = new BlockingQueryLimiter({ metrics, limit: QUERY_CACHE_LIMITS.parkedWaiters })
    this.#blocking = new RemoteBlockingQueryCoalescer(metrics)
    this.#decoded = new DecodedReplyCache(options.clock)
    this.#link = new ServerLink(options.transport, options.clock)
    this.#settings = new LearnedSettings(options, this.#link)
    this.acl = this.#settings.acl
    const shared = { ...options, link: this.#link, acl: this.acl, waits: this.#waits }
    this.#tokens = new TokenCache(shared)
    this.#cached = new CachedReads({ ...shared, tokens: this.#tokens, limits: options.cacheLimits })
    this.#link.onContact(() => this.#settings.expire())
  }

  get primaryDatacenter(): string {
    return this.#settings.learned?.PrimaryDatacenter || this.#options.primaryDatacenter
  }

  /** The servers' limit, unless the agent is configured with one of its own. */
  get maxValueBytes(): number {
    const own = this.#options.maxValueBytes ?? DEFAULT_MAX_KV_VALUE_BYTES
    return own === DEFAULT_MAX_KV_VALUE_BYTES ? this.#settings.learned?.MaxValueBytes || own : own
  }

  /** Why the servers' datacenter is degraded, as they last reported. */
  get degraded(): string | undefined {
    return this.#settings.degraded
  }

  get rejectsCaRoots(): boolean {
    return this.#settings.learned?.Responses.RejectsCARoots ?? false
  }

  get bootstrapDefaults(): Endpoints['bootstrapDefaults'] {
    const { learned } = this.#settings
    return learned === undefined ? this.#options.bootstrapDefaults : (learned.BootstrapDefaults ?? undefined)
  }

  /** Reports that a server has joined. It may run another program, or have other settings and data. */
  serversChanged(): void {
    this.#link.reset()
    this.#settings.expire()
    void this.#settings.refresh()
  }

  /** Ends the cache's blocking queries. */
  close(): void {
    this.#closed.abort()
    this.#cached.close()
  }

  call<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options?: CallOptions,
  ): Promise<R>
  call<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A, options?: CallOptions): Promise<R>
  async call(operation: AnyOperation, given: OperationArgs, options: CallOptions = {}): Promise<unknown> {
    const token = options.token || (options.internal ? this.#options.agentToken() : undefined)
    const args = this.#addressed(operation, withFallbackToken(given, token))
    if ((operation as CallOperation<OperationArgs, unknown>).callers?.(args, this) !== undefined) {
      throw endpointError('NEEDS_SERVER', { operation: operation.name })
    }
    void this.#settings.refresh()
    const isCached = this.#cached.covers(operation, args, options)
    if (operation.access === 'read') return this.#read(operation, args as ReadOperationArgs, options, isCached)
    if (isCached) return this.#cached.read(operation, args, options)
    const { name: method, access } = operation
    const { signal, internal: own = false } = options
    const { timeoutMs, args: sent } = forwardedArgsAndTimeout(this.#waits, args)
    const call = {
      method,
      body: encode(operation.args, sent),
      timeoutMs,
      own,
      repeatable: REPEATABLE_CALLS.test(method),
    }
    const reply = this.#link.send({ ...call, ...(signal && { signal }) })
    return decode(operation.reply, await (access === 'write' ? this.#written(method, reply) : reply))
  }

  cachedRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
  ): ServedResult<R> | undefined {
    const read = operation as unknown as AnyRead
    return this.#cached.live<R>(read, this.#addressed(read, args))
  }

  isFreshEnough(args: ConsistencyMode): boolean {
    return acceptsWatchedResult(args)
  }

  contact(): LeaderContact {
    return UP_TO_DATE_LEADER_CONTACT
  }

  permissionsOf(token: string, remoteAddress?: string): AclPermissions | Promise<AclPermissions> {
    const resolve = () => this.#tokens.resolve(token, remoteAddress)
    return this.#awaitedSettings()?.then(resolve) ?? resolve()
  }

  hasPermissions(token: string, permissions: AclPermissions): boolean {
    return this.#awaitedSettings() === undefined && this.#tokens.current(token)?.key === permissions.key
  }

  async latestPermissionsOf(token: string, remoteAddress?: string): Promise<AclPermissions> {
    await this.#awaitedSettings()
    return this.#tokens.resolveAgain(token, remoteAddress)
  }

  onPermissionsChange(token: string, callback: () => void): () => void {
    return this.#tokens.onChange(token, callback)
  }

  localTokenNote(token: string, datacenter: string): string | undefined {
    if (datacenter === '' || datacenter === this.datacenter || !this.#tokens.isLocal(token)) return undefined
    return describeLocalToken(this.datacenter, datacenter)
  }

  isLocalToken(token: string): boolean {
    return this.#tokens.isLocal(token)
  }

  accessorOf(token: string): string | undefined {
    if (!this.acl.enabled) return undefined
    return token === '' ? 'anonymous' : this.#tokens.accessorOf(token)
  }

  cappedWaitMs(maxQueryTimeNs: number): number {
    return blockingQueryWaitMs(this.#waits, maxQueryTimeNs)
  }

  waitMs(maxQueryTimeNs: number): number {
    return withJitterMs(this.cappedWaitMs(maxQueryTimeNs), this.#options.random)
  }

  /**
   * Refreshes old settings. Returns a promise if an ACL check must wait for them, because the agent would otherwise
   * allow everything on the strength of settings that a reachable server could correct.
   */
  #awaitedSettings(): Promise<void> | undefined {
    const pending = this.#settings.refresh()
    const isSettled = this.#settings.learned !== undefined && (this.acl.enabled || this.#link.isDown)
    return isSettled ? undefined : pending
  }

  /** Names this datacenter in a call for it, because Consul servers do not accept an empty name. */
  #addressed(operation: AnyOperation, args: OperationArgs): OperationArgs {
    const call = operation as CallOperation<OperationArgs, unknown>
    const [route, scope] = [call.route, scopeOf(call, args)]
    if (route !== undefined) return route.get(args) === '' ? route.with(args, this.datacenter) : args
    if (!('Datacenter' in args) || args.Datacenter !== '') return args
    // A server rejects a call for the primary that names the server's own datacenter: see routing.ts.
    return scope === 'primary' && !this.#link.isPlain ? args : { ...args, Datacenter: this.datacenter }
  }

  async #read(
    operation: AnyRead,
    args: ReadOperationArgs,
    options: CallOptions,
    isCached: boolean,
  ): Promise<QueryMeta> {
    const isRemote = this.acl.enabled && ![this.datacenter, ''].includes(datacenterFromArgs(args))
    // localTokenNote() knows only cached tokens.
    const lookup = isRemote && !this.#link.isDown && this.#tokens.current(args.Token) === undefined
    if (lookup && !isCached) await (async () => this.permissionsOf(args.Token, options.remoteAddress))().catch(() => {})
    if (args.MinQueryIndex === 0) {
      return isCached
        ? (this.#cached.read(operation, args, options) as Promise<QueryMeta>)
        : this.#send(operation, args, options)
    }
    const client = blockingQueryClientKey(options.remoteAddress)
    return this.waiterSlots.withSlot(client, options.signal, (signal) =>
      isCached && args.UseCache
        ? this.#waitOnCached(operation, args, { ...pick(options), signal })
        : this.#send(operation, args, { ...pick(options), signal }),
    )
  }

  /**
   * A blocking query with `UseCache` outlasts an outage. It ends with a result that has another index, even a lower
   * one, or with the cached result when its wait is over.
   */
  async #waitOnCached(operation: AnyRead, args: ReadOperationArgs, options: CallOptions): Promise<QueryMeta> {
    const { clock } = this.#options
    const endMs = clock.nowMs() + this.waitMs(args.MaxQueryTime)
    const cached = () => this.#cached.read(operation, args, options) as Promise<QueryMeta>
    const first = await cached()
    if (first.Index > args.MinQueryIndex) return first
    try {
      return await this.#send(operation, args, options, false)
    } catch (error) {
      if (options.signal?.aborted || !isTransientError(error)) throw error
    }
    for (;;) {
      await this.#pause(Math.min(CACHED_WAIT_RETRY_MS, endMs - clock.nowMs()), options.signal)
      const reply = await cached()
      if (reply.KnownLeader || clock.nowMs() >= endMs || this.#closed.signal.aborted) return reply
    }
  }

  /** Waits until the time is over, a server responds, or the endpoints are closed. */
  async #pause(delayMs: number, signal: AbortSignal | undefined): Promise<void> {
    const contact = new AbortController()
    const cancel = this.#link.onContact(() => contact.abort())
    const end = AbortSignal.any([contact.signal, this.#closed.signal, ...(signal ? [signal] : [])])
    await sleep(this.#options.clock, Math.max(0, delayMs), end).catch(() => {})
    cancel()
    signal?.throwIfAborted()
  }

  async #send(
    operation: AnyRead,
    given: ReadOperationArgs,
    options: CallOptions,
    repeatable = true,
  ): Promise<QueryMeta> {
    const { name: method } = operation
    const { args, timeoutMs, blocks } = forwardedArgsAndTimeout(this.#waits, given)
    const body = encode(operation.args, args)
    const { internal: own = false, onUnreadable } = options
    const send = (signal?: AbortSignal) =>
      this.#link.send({ method, body, timeoutMs, repeatable, own, ...(signal && { signal }) })
    const { signal } = options
    const client = blockingQueryClientKey(options.remoteAddress)
    const query = { datacenter: this.datacenter, method, body, consistent: args.RequireConsistent, client }
    const { bytes, contact } = splitContact(
      await (blocks && signal ? this.#blocking.call(query, signal, send) : send(signal)),
    )
    const toReply = (encoded: Buffer) => decode(operation.reply, encoded, undefined, onUnreadable)
    const isReusable = !blocks && onUnreadable === undefined && rpcServiceName(method) !== 'ACL'
    const reply = isReusable ? this.#decoded.decode(method + body.toString('latin1'), bytes, toReply) : toReply(bytes)
    // As in Consul, only stale reads report the time since a working server's last contact with its store.
    return contact === undefined || (contact.knownLeader && !args.AllowStale)
      ? reply
      : withLeaderContact(reply, contact)
  }

  #snapshot({ datacenter, token, signal }: SnapshotOptions, Op: number, archive?: AsyncIterable<Uint8Array>) {
    const request = SnapshotRequest.of({
      Datacenter: datacenter || this.datacenter,
      Token: token,
      Op,
      DetailedErrors: true,
    })
    return requestRemoteSnapshot({ open: () => this.#options.transport.openSnapshot(signal) }, request, signal, archive)
  }

  /** Waits for a write. Unless a server has rejected it, the caches then stop serving what it may have changed. */
  async #written<T>(method: string, write: Promise<T>): Promise<T> {
    const invalidate = () => {
      this.#cached.noteWrite(method)
      const isLogin = method === 'ACL.Login' || method.startsWith('ACL.OIDC')
      if (rpcServiceName(method) === 'ACL' && !isLogin) this.#tokens.expireAll()
    }
    const reply = await write.catch((error: unknown) => {
      if (isTransientError(error)) invalidate()
      throw error
    })
    invalidate()
    return reply
  }
}

/** Copies the options without `signal`. An HTTP request has them as getters, which a spread would skip. */
function pick({ internal = false, remoteAddress, onUnreadable, cache }: CallOptions): CallOptions {
  return {
    internal,
    cache,
    ...(remoteAddress !== undefined && { remoteAddress }),
    ...(onUnreadable && { onUnreadable }),
  }
}
