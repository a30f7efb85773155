/**
 * The one way in for every operation: where it runs, how consistent and how fresh its answer is, who may ask.
 *
 * In this order: decode (from the wire) → route (here, or forwarded to another datacenter) → authorize → barrier for
 * consistent reads → answer, waiting for a change if asked to → facts about the answer. Nothing else in Hanse does
 * any of these steps.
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

/** Runs operations for this server's own parts and for calls from the wire. */
export class Endpoints {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** The largest value of a key, in bytes. */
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
  /** What all calls may use. */
  readonly #shared: Omit<
    CallContext,
    'state' | 'rights' | 'rightsNow' | 'remoteAddress' | 'signal' | 'ask' | 'readToken'
  >
  /** What can be called by its name, and the services (the part before the dot) that these belong to. */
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
   * Does an operation where it belongs and gives its reply. A read with `MinQueryIndex` waits for a higher index.
   *
   * @throws HanseError of the operation; REMOTE_ERROR with the other datacenter's text; NO_PATH_TO_DATACENTER,
   *   REMOTE_DC_UNREACHABLE, TOO_MANY_WAITERS, REQUEST_CANCELLED
   */
  call<A extends ReadArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options?: CallOptions,
  ): Promise<R>
  call<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A, options?: CallOptions): Promise<R>
  call(operation: AnyOperation, args: RoutedArgs, options: CallOptions = {}): Promise<unknown> {
    // The overloads pair a read with a read's arguments.
    const asked = withToken(args, options.token)
    if (operation.access === 'read') return this.#callRead(operation, asked as ReadArgs, options)
    return this.#callOther(operation, asked, options)
  }

  /**
   * The shared answer to a read of this datacenter, as long as the caller may have it; `MinQueryIndex` is left to its
   * `wait()`.
   *
   * @returns undefined where the answer cannot be shared (another datacenter, a read that must be fresher than what is
   *   here, one sorted by distance) or the primary has to say who asks: use call()
   * @throws HanseError of the operation
   */
  live<A extends ReadArgs, R extends QueryMeta>(operation: ReadOperation<A, R>, args: A): LiveAnswer<R> | undefined {
    if (!this.fresh(args) || askerOf(args) !== '' || elsewhere(operation, args, this.#site) !== undefined)
      return undefined
    return this.#reads.now(operation, args)
  }

  /** All that can be called by its name on the wire. */
  get operations(): Iterable<AnyOperation> {
    return this.#operations.values()
  }

  /** Whether an operation changes something, by its name on the wire. */
  isWrite(method: string): boolean {
    return this.#operations.get(method)?.access === 'write'
  }

  /** Whether what is here may answer such a read, without asking the store. */
  fresh(args: Pick<ReadArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return this.#reads.fresh(args)
  }

  /** Places for those who wait for a change, for parts that let them wait themselves. */
  get places(): WaitPlaces {
    return this.#reads.places
  }

  /** What an answer of this moment says of its freshness. */
  contact(): Contact {
    return this.#reads.contact()
  }

  /**
   * The rights of a token, for parts that decide themselves (an agent's own services).
   *
   * @param remoteAddress - from where the token came
   * @throws HanseError ACL_NOT_FOUND
   */
  rightsOf(token: string, remoteAddress?: string): Rights | Promise<Rights> {
    return this.#tokens.resolve(token, remoteAddress)
  }

  /** As `rightsOf()`, by what the store says now: for actions outside of its transactions. @throws HanseError ACL_NOT_FOUND */
  latestRightsOf(token: string, remoteAddress?: string): Promise<Rights> {
    return this.#latest(() => this.rightsOf(token, remoteAddress))
  }

  /**
   * Calls back once when the rights of a token may have become others, or none, since rightsOf() told them.
   *
   * @returns cancels
   */
  onRightsChange(token: string, callback: () => void): () => void {
    return this.#tokens.onChange(token, callback)
  }

  /**
   * One call from the wire: encoded arguments → encoded reply.
   *
   * @param context.remote - who calls, for the log
   * @param context.client - whom limits treat as one, where that is not the address
   * @param context.isServerOf - whether the caller has shown that it is a server of a datacenter, or of any; absent: it
   *   has not
   * @throws UnknownMethodError and codec errors, after which the stream is to be closed; otherwise the operation's
   *   error, whose message travels as it is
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
        // Nothing was written, and by now the tables hold all that was answered before the call: it is repeated with the rights
        // of now. Should these change as well, it goes on, or a policy that is changed all the time would hold it up for ever.
        if (isAskedAnew || !stateError.is(error, 'STATE_GROUNDS_CHANGED')) throw error
      } finally {
        noteTime(operation.name, startedMs, this.#options)
      }
    }
  }

  /** Rights as the store has them by now. Where it does not answer, what is here counts, as for reads. */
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

  /** Whether a call for this datacenter would go to the primary only because a record is not here. */
  #mayBeMisrouted<A extends RoutedArgs, R>(operation: CallOperation<A, R>, args: A): boolean {
    if (operation.missesRecord === undefined || this.datacenter === this.primaryDatacenter) return false
    const named = datacenterOf(args)
    return (named === '' || named === this.datacenter) && operation.missesRecord(args, this.#facts)
  }

  /** As #forward(), for a read. What the primary says of a token in place of this datacenter gives its bearer rights here. */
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
      // The primary may be asked again, and by then the caller has waited as long as it wanted to.
      asked = { ...args, MinQueryIndex: 0 }
      const bytes = await sent
      return { bytes, SourceRoots: sourceOf(decode(reply, bytes)) }
    }
    const heard = await this.#word.heard(ask, { wasGood: this.#tokens.wasGood(args.TokenID), own: false })
    if (heard === undefined) throw endpointError('TOKEN_NOT_CHECKED', { reason: 'it is not the one that was copied' })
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
    // Who bears the token is for the other datacenter to say.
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
      // Whoever names the primary reads there, too, and need not wait for the copy.
      const isWrittenForHere = operation.access === 'write' && datacenterOf(args) !== datacenter
      if (isWrittenForHere) await this.#options.ports.untilCopied?.(operation.name)
      return reply
    }
    // Who waits elsewhere takes a place here too.
    return this.places.during(name, signal, send)
  }

  /**
   * Why another datacenter answers the bearer of a token as it answers everyone: the token is good here alone. Nothing is said of any
   * other token.
   */
  localTokenNote(token: string, datacenter: string): string | undefined {
    if (datacenter === '' || datacenter === this.datacenter || !this.#tokens.isLocal(token)) return undefined
    return `this token is local to "${this.datacenter}": "${datacenter}" does not know it, and answers as without a token`
  }

  /**
   * How long someone waits for a change, without jitter.
   *
   * @param maxQueryTimeNs - as asked for; 0 for the default
   */
  cappedWaitMs(maxQueryTimeNs: number): number {
    return this.#reads.cappedWaitMs(maxQueryTimeNs)
  }

  /** As `cappedWaitMs()`, but stretched by chance, so that many waits do not end together. */
  waitMs(maxQueryTimeNs: number): number {
    return this.#reads.waitMs(maxQueryTimeNs)
  }

  /** @param areLatest - the rights were asked anew just now, so a write is not bound to the records that they are made of */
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
