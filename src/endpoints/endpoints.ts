/**
 * The RPC dispatcher: the single entry point for every operation, responsible for routing, ACLs and consistency.
 *
 * The steps are: decode → route (run locally or forward to another datacenter) → authorize → barrier for consistent
 * reads → execute, blocking if requested → add query metadata. No other module performs any of these steps.
 *
 * Source: docs/protocol/rpc.md §6 to §9.
 */
import { messageOf } from '#base'
import { decode, encode, MSGPACK_REQUEST_LIMITS, type QueryMeta, QueryOptions } from '#codec'
import { LimitedLog, UnknownMethodError } from '#net'
import { stateError } from '#state'
import { tokenRead } from './acl/tokens.ts'
import { type AclPort, allowsWithoutIntention, NO_ACLS } from './acl-port.ts'
import { datacenterOf, namesTokenBySecret, serviceOf, tokenOf, withToken } from './addressing.ts'
import { distancesFrom } from './catalog/distances.ts'
import type { CallOptions, EndpointsOptions, WireContext } from './endpoints-options.ts'
import { endpointError } from './errors.ts'
import { type Forwarded, Forwarder } from './forwarder.ts'
import { ALWAYS_FRESH, type Contact, catchUp, stamped } from './freshness.ts'
import { onGrounds } from './grounds.ts'
import { DEFAULT_MAX_VALUE_BYTES } from './kv/kvs.ts'
import { DEFAULT_MIN_TTL_MS } from './kv/session.ts'
import type { LiveAnswer } from './live-answers.ts'
import type {
  AnyOperation,
  CallContext,
  CallOperation,
  ReadArgs,
  ReadContext,
  ReadOperation,
  RoutedArgs,
} from './operation.ts'
import { noteTime } from './operation-times.ts'
import { allOperations } from './operations.ts'
import { PrimaryWord } from './primary-word.ts'
import { askerOf } from './question-key.ts'
import { ReadAnswers, rightsFor } from './read-answers.ts'
import { ALL_RIGHTS, type Facts, type Rights } from './rights.ts'
import { checkCaller, elsewhere, leaderCall, refuseAsPrimary, type Site } from './routing.ts'
import { Snapshots } from './snapshot/snapshots.ts'
import { TokenResolver } from './token-resolver.ts'
import { askerAt, type WaitPlaces } from './wait-places.ts'
import { DEFAULT_WAITS } from './waits.ts'

/** Runs operations for this server's own components and for incoming RPC calls. */
export class Endpoints {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Maximum size of a KV value, in bytes. */
  readonly maxValueBytes: number
  readonly #options: EndpointsOptions
  readonly acl: AclPort
  readonly snapshots: Snapshots
  readonly #word: PrimaryWord
  readonly #tokens: TokenResolver
  readonly #forwarder: Forwarder
  readonly #facts: Facts
  readonly #site: Site
  readonly #reads: ReadAnswers
  /** The part of the call context that all calls share. */
  readonly #shared: Omit<
    CallContext,
    'state' | 'rights' | 'rightsNow' | 'remoteAddress' | 'signal' | 'ask' | 'readToken'
  >
  /** Operations by RPC method name, and the RPC services (the part before the dot) that they belong to. */
  readonly #operations: ReadonlyMap<string, AnyOperation>
  readonly #services: ReadonlySet<string>

  constructor(options: EndpointsOptions) {
    this.datacenter = options.datacenter
    this.primaryDatacenter = options.primaryDatacenter
    this.maxValueBytes = options.maxValueBytes ?? DEFAULT_MAX_VALUE_BYTES
    this.#options = options
    this.acl = options.acl ?? NO_ACLS
    this.#facts = { acl: this.acl, look: (query) => options.state.read(query).value }
    this.#site = { datacenter: this.datacenter, primaryDatacenter: this.primaryDatacenter, facts: this.#facts }
    const waits = options.waits ?? DEFAULT_WAITS
    this.#forwarder = new Forwarder(options.router, waits, options.metrics)
    this.#word = new PrimaryWord({
      ...options,
      askRoots: (own) => this.#forwarder.askRoots(options.primaryDatacenter, own),
    })
    this.#tokens = new TokenResolver({
      ...options,
      acl: this.acl,
      askPrimary: (secret, wasGood) => this.#forwarder.askAboutToken(secret, options.primaryDatacenter, wasGood),
      word: this.#word,
      primaryAnswers: () => this.#forwarder.answers(options.primaryDatacenter),
    })
    this.snapshots = new Snapshots({
      ...options,
      log: options.log.named('snapshot'),
      directory: options.ports.spoolDirectory,
      rightsOf: (token) => this.latestRightsOf(token),
      forwarded: (token) => this.#tokens.forwarded(token),
    })
    const served = [...allOperations, ...(options.operations ?? [])]
    this.#operations = new Map(served.map((each) => [each.name, each]))
    this.#services = new Set(served.map(({ name }) => serviceOf(name)))
    const { datacenter, primaryDatacenter, state, router, ports, clock, random, log } = options
    const context: ReadContext = {
      datacenter,
      primaryDatacenter,
      allowsWithoutIntention: allowsWithoutIntention(this.acl),
      wallMs: () => clock.wallMs(),
      distancesFrom: (source) => distancesFrom(state, datacenter, source),
    }
    const { acl, maxValueBytes } = this
    const minSessionTtlMs = options.minSessionTtlMs ?? DEFAULT_MIN_TTL_MS
    const rightsOf = (token: string) => this.rightsOf(token)
    const logs = { log, limitedLog: new LimitedLog(log, clock) }
    this.#shared = { ...context, ...logs, router, ports, clock, random, minSessionTtlMs, maxValueBytes, acl, rightsOf }
    this.#reads = new ReadAnswers({
      ...options,
      waits,
      tokens: this.#tokens,
      facts: this.#facts,
      context,
    })
  }

  /**
   * Runs an operation in the right datacenter and returns its reply. A read with `MinQueryIndex` blocks until the index
   * is higher.
   *
   * @throws HanseError from the operation; REMOTE_ERROR with the other datacenter's text; NO_PATH_TO_DATACENTER,
   *   REMOTE_DC_UNREACHABLE, TOO_MANY_WAITERS, REQUEST_CANCELLED
   */
  call<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options?: CallOptions,
  ): Promise<R>
  call<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A, options?: CallOptions): Promise<R>
  call(operation: AnyOperation, args: RoutedArgs, options: CallOptions = {}): Promise<unknown> {
    // The overloads guarantee that a read operation has read arguments.
    const asked = withToken(args, options.token)
    if (operation.access === 'read') return this.#callRead(operation, asked as ReadArgs, options)
    return this.#callOther(operation, asked, options)
  }

  /**
   * Returns the cached result of a local read, valid for as long as the token may see it. This does not block: use the
   * result's `wait()` for `MinQueryIndex`.
   *
   * @returns undefined if the result is not cacheable (another datacenter, local state too stale for the read, sorted
   *   by distance) or the primary must resolve the token; use call() instead
   * @throws HanseError from the operation
   */
  live<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): LiveAnswer<R> | undefined {
    if (!this.fresh(args) || askerOf(args) !== '' || elsewhere(operation, args, this.#site) !== undefined)
      return undefined
    return this.#reads.now(operation, args)
  }

  /** All operations that can be called over RPC. */
  get operations(): Iterable<AnyOperation> {
    return this.#operations.values()
  }

  /** Returns whether the operation with this RPC method name is a write. */
  isWrite(method: string): boolean {
    return this.#operations.get(method)?.access === 'write'
  }

  /** Returns whether local state is fresh enough to serve this read without a round trip to the store. */
  fresh(args: Pick<ReadArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return this.#reads.fresh(args)
  }

  /** The blocking query slots, for components that do their own blocking. */
  get places(): WaitPlaces {
    return this.#reads.places
  }

  /** Returns the current freshness metadata (known leader, last contact) for a response. */
  contact(): Contact {
    return this.#reads.contact()
  }

  /**
   * Resolves a token's permissions, for components that do their own ACL checks, such as an agent's local services.
   *
   * @param remoteAddress - address of the client that sent the token
   * @throws HanseError ACL_NOT_FOUND
   */
  rightsOf(token: string, remoteAddress?: string): Rights | Promise<Rights> {
    return this.#tokens.resolve(token, remoteAddress)
  }

  /**
   * Like `rightsOf()`, but catches up with the store first. For actions outside a store transaction. @throws HanseError
   * ACL_NOT_FOUND
   */
  latestRightsOf(token: string, remoteAddress?: string): Promise<Rights> {
    return this.#latest(() => this.rightsOf(token, remoteAddress))
  }

  /**
   * Calls back once when a token's permissions may have changed or been revoked since rightsOf() returned them.
   *
   * @returns a function that cancels the subscription
   */
  onRightsChange(token: string, callback: () => void): () => void {
    return this.#tokens.onChange(token, callback)
  }

  /**
   * Handles an incoming RPC call: decodes the arguments, runs the operation and encodes the reply.
   *
   * @param context.remote - the client's address, for logging
   * @param context.client - the client's identity for limits, if it differs from the address
   * @param context.isServerOf - whether the client has authenticated as a server of a given datacenter, or of any;
   *   unset if it has not
   * @throws UnknownMethodError and codec errors, after which the stream must be closed; otherwise the operation's
   *   error, whose message is sent unchanged
   */
  async handle(method: string, body: Buffer, context: WireContext): Promise<Buffer> {
    const operation = this.#operations.get(method)
    if (operation === undefined) {
      throw new UnknownMethodError(method, this.#services.has(serviceOf(method)) ? 'method' : 'service')
    }
    this.#options.metrics.count('consul.rpc.request')
    const options = { ...context, remoteAddress: context.client ?? context.remote }
    try {
      return operation.access === 'read'
        ? await this.#handleRead(operation, decode(operation.args, body, MSGPACK_REQUEST_LIMITS), options)
        : await this.#handleOther(operation, decode(operation.args, body, MSGPACK_REQUEST_LIMITS), options)
    } catch (error) {
      this.#options.log.debug('RPC call failed', { method, from: context.remote, error: messageOf(error) })
      throw error
    }
  }

  async #callRead<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<R> {
    const target = elsewhere(operation, args, this.#site)
    if (target !== undefined) {
      const bytes = await this.#forwardRead(operation, args, target, options)
      return decode(operation.reply, bytes, undefined, options.onUnreadable)
    }
    return stamped((await this.#reads.answer(operation, args, options)).reply, this.contact())
  }

  async #callOther<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A, options: CallOptions): Promise<R> {
    if (this.#mayBeMisrouted(operation, args)) await this.#catchUp()
    const target = elsewhere(operation, args, this.#site)
    if (target !== undefined) {
      return decode(
        operation.reply,
        await this.#forward(operation, args, target, options),
        undefined,
        options.onUnreadable,
      )
    }
    const askLeader = leaderCall(operation, this.#options.ports.servers, options)
    if (askLeader) return decode(operation.reply, await askLeader(encode(operation.args, args)))
    return await this.#run(operation, args, options)
  }

  async #handleRead<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions & WireContext,
  ): Promise<Buffer> {
    checkCaller(operation, args, options, this)
    const target = elsewhere(operation, args, this.#site)
    if (target !== undefined) return this.#forwardRead(operation, args, target, options)
    const answer = await this.#reads.answer(operation, args, options)
    const contact = this.contact()
    if (contact !== ALWAYS_FRESH) return encode(operation.reply, stamped(answer.reply, contact))
    return answer.bytes('msgpack', (reply) => encode(operation.reply, reply))
  }

  async #handleOther<A extends RoutedArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    options: CallOptions & WireContext,
  ): Promise<Buffer> {
    checkCaller(operation, args, options, this)
    if (this.#mayBeMisrouted(operation, args)) await this.#catchUp()
    const target = elsewhere(operation, args, this.#site)
    if (target !== undefined) {
      refuseAsPrimary(operation, args, this)
      return this.#forward(operation, args, target, options)
    }
    const askLeader = leaderCall(operation, this.#options.ports.servers, options)
    if (askLeader) return askLeader(encode(operation.args, args))
    return encode(operation.reply, await this.#run(operation, args, options))
  }

  async #run<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A, options: CallOptions): Promise<R> {
    const rightsNow = () => rightsFor(this.#tokens, operation, args, options)
    for (let isAskedAnew = false; ; isAskedAnew = true) {
      const known = rightsNow()
      let rights = known instanceof Promise ? await known : known
      operation.authorize?.(args, rights, this.#facts)
      if (operation.beyondTables) {
        rights = await this.#latest(rightsNow)
        operation.authorize?.(args, rights, this.#facts)
      }
      const startedMs = this.#options.clock.nowMs()
      try {
        return await operation.run(this.#callContext(options, rights, rightsNow, isAskedAnew), args)
      } catch (error) {
        // Nothing was written, and local state now includes every write acknowledged before the call, so retry with the
        // current permissions. The retry has no ACL preconditions, or a frequently changing policy could block it
        // forever.
        if (isAskedAnew || !stateError.is(error, 'STATE_GROUNDS_CHANGED')) throw error
      } finally {
        noteTime(operation.name, startedMs, this.#options)
      }
    }
  }

  /**
   * Resolves permissions after catching up with the store. If the store does not respond, local state is used, as for
   * reads.
   */
  async #latest(rightsNow: () => Rights | Promise<Rights>): Promise<Rights> {
    const rights = await rightsNow()
    if (rights === ALL_RIGHTS) return rights
    await this.#catchUp()
    return rightsNow()
  }

  #catchUp(): Promise<void> {
    const { state, clock, ports } = this.#options
    return catchUp({ state, clock, freshness: ports.freshness }, QueryOptions.of())
  }

  /** Returns whether a local call would be forwarded to the primary only because a record is missing locally. */
  #mayBeMisrouted<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A): boolean {
    if (operation.missesRecord === undefined || this.datacenter === this.primaryDatacenter) return false
    const named = datacenterOf(args)
    return (named === '' || named === this.datacenter) && operation.missesRecord(args, this.#facts)
  }

  /**
   * Like #forward(), for reads. A token lookup that the primary serves for this datacenter grants permissions here, so
   * the primary's identity is verified.
   */
  async #forwardRead<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    datacenter: string,
    options: CallOptions,
  ): Promise<Buffer> {
    let asked = args
    const send = () => this.#forward(operation, asked, datacenter, options)
    const { sourceOf, reply } = operation
    if (sourceOf === undefined || !namesTokenBySecret(args) || datacenterOf(args) === datacenter) return send()
    const ask = async () => {
      const sent = send()
      // A retry must not block, because the client has already waited as long as it requested.
      asked = { ...args, MinQueryIndex: 0 }
      const bytes = await sent
      return { bytes, SourceRoots: sourceOf(decode(reply, bytes)) }
    }
    const heard = await this.#word.heard(ask, { wasGood: this.#tokens.wasGood(args.TokenID), own: false })
    if (heard === undefined)
      throw endpointError('TOKEN_NOT_CHECKED', { reason: 'it is not the primary that this datacenter replicated from' })
    return heard.bytes
  }

  async #forward<A extends RoutedArgs>(
    operation: Forwarded<A>,
    args: A,
    datacenter: string,
    { signal, remoteAddress, internal: own = false }: CallOptions,
  ): Promise<Buffer> {
    operation.checkSent?.(args, datacenter, this.#options.ports)
    const seen = this.#withForwardedToken(args)
    // The other datacenter resolves the token, so the client is identified by its address.
    const name = askerAt(remoteAddress)
    const send = (end: AbortSignal | undefined) =>
      this.#forwarder.forward(operation, seen, datacenter, { name, own, signal: end }).catch((error: unknown) => {
        const note = this.localTokenNote(tokenOf(args), datacenter)
        if (note === undefined || !endpointError.is(error, 'REMOTE_REFUSED')) throw error
        throw endpointError('REMOTE_REFUSED', { text: `${messageOf(error)} (${note})` }, error)
      })
    const waits = 'MinQueryIndex' in args && args.MinQueryIndex !== 0
    if (!waits) {
      const reply = await send(signal)
      // A client that targets the primary explicitly also reads from it, so it need not wait for replication.
      const isWrittenForHere = operation.access === 'write' && datacenterOf(args) !== datacenter
      if (isWrittenForHere) await this.#options.ports.untilCopied?.(operation.name)
      return reply
    }
    // A forwarded blocking query also uses a local slot.
    return this.places.during(name, signal, send)
  }

  /**
   * Returns a note explaining that another datacenter treats a local token as anonymous. Returns undefined for any
   * other token.
   */
  localTokenNote(token: string, datacenter: string): string | undefined {
    if (datacenter === '' || datacenter === this.datacenter || !this.#tokens.isLocal(token)) return undefined
    return `this token is local to "${this.datacenter}": "${datacenter}" does not know it and treats the request as anonymous`
  }

  /**
   * Returns the timeout of a blocking query, without jitter.
   *
   * @param maxQueryTimeNs - the requested wait time; 0 for the default
   */
  cappedWaitMs(maxQueryTimeNs: number): number {
    return this.#reads.cappedWaitMs(maxQueryTimeNs)
  }

  /** `cappedWaitMs()` plus jitter, so that blocking queries do not all time out at once. */
  waitMs(maxQueryTimeNs: number): number {
    return this.#reads.waitMs(maxQueryTimeNs)
  }

  /** @param areLatest - the permissions were just resolved again, so writes need no ACL preconditions */
  #callContext(
    options: CallOptions,
    rights: Rights,
    rightsNow: CallContext['rightsNow'],
    areLatest: boolean,
  ): CallContext {
    const { remoteAddress = '' } = options
    const grounds = areLatest ? undefined : rights.grounds
    const state = grounds ? onGrounds(this.#options.state, grounds) : this.#options.state
    const signal = () => options.signal
    const ask: CallContext['ask'] = (wire, args, to) =>
      this.#forwarder.ask(wire, this.#withForwardedToken(args), to, options.signal)
    const readToken: CallContext['readToken'] = (args) => this.call(tokenRead, args, options)
    return { ...this.#shared, state, rights, rightsNow, remoteAddress, signal, ask, readToken }
  }

  /** Arguments with the token that another datacenter may see. */
  #withForwardedToken<A>(args: A): A {
    if (typeof args !== 'object' || args === null || !('Token' in args)) return args
    const Token = this.#tokens.forwarded(tokenOf(args))
    if (!namesTokenBySecret(args)) return { ...args, Token }
    return { ...args, Token, TokenID: this.#tokens.forwarded(args.TokenID) }
  }
}
