/**
 * The RPC dispatcher: the single entry point for every operation, responsible for routing, ACLs and consistency.
 *
 * The steps are: decode → route (run locally or forward to another datacenter) → authorize → barrier for consistent
 * reads → execute, blocking if requested → add query metadata. No other module performs any of these steps.
 *
 * Source: docs/protocol/rpc.md §6 to §9.
 */
import { errorMessageOf, HanseError } from '#base'
import type { CachedResult } from '#cache'
import { type BlockingQueryLimiter, blockingQueryClientKey } from '#cache'
import { codecError, decode, encode, MSGPACK_REQUEST_LIMITS, type QueryMeta, QueryOptions } from '#codec'
import { RateLimitedLog, UnknownMethodError } from '#net'
import { stateError } from '#state'
import { createCompromiseCutoffGuard } from './acl/compromise-cutoff.ts'
import { tokenRead } from './acl/tokens.ts'
import { withAclPreconditions } from './acl-preconditions.ts'
import { ACLS_DISABLED_SETTINGS, type AclSettingsAndTokens, isDefaultIntentionAllow } from './acl-settings.ts'
import {
  datacenterFromArgs,
  describeLocalToken,
  isTokenLookupBySecret,
  rpcServiceName,
  scopeOf,
  tokenFromArgs,
  withFallbackToken,
} from './addressing.ts'
import { RpcAuditor } from './audit/audited-calls.ts'
import { resolveOriginalCaller, stripCallerDatacenter } from './caller-datacenter.ts'
import { createNodeRttEstimator } from './catalog/distances.ts'
import type { Endpoints } from './endpoints-interface.ts'
import type { CallOptions, RpcCallerContext, RpcEndpointsOptions } from './endpoints-options.ts'
import { endpointError } from './errors.ts'
import { type ForwardableOperation, RpcForwarder } from './forwarder.ts'
import { encodeDetailedError, prependContact, withoutAgentSuffix } from './forwarding/agent-protocol.ts'
import { catchUpWithStore, type LeaderContact, UP_TO_DATE_LEADER_CONTACT, withLeaderContact } from './freshness.ts'
import { DEFAULT_MAX_KV_VALUE_BYTES, DEFAULT_MIN_SESSION_TTL_MS } from './kv/limits.ts'
import { withPrimaryDatacenterGetter } from './live-primary.ts'
import { LocalReadExecutor } from './local-reads.ts'
import { delegatedReadArgs, filterDelegatedReply, memberCredentialForForwarding } from './members/delegation.ts'
import { MemberAccessControl } from './members/member-access.ts'
import { isMemberCredentialWrite } from './members/member-allowlist.ts'
import { withMemberWriteLimits } from './members/member-writes.ts'
import { RequestPermissionResolver } from './members/request-permissions.ts'
import type {
  AnyOperation,
  CallContext,
  CallOperation,
  OperationArgs,
  ReadContext,
  ReadOperation,
  ReadOperationArgs,
} from './operation.ts'
import { recordLatency } from './operation-latency.ts'
import { allRpcOperations } from './operations.ts'
import { type AclPermissions, ALL_PERMISSIONS, type AuthorizationContext } from './permissions.ts'
import { PrimaryVerifier } from './primary-verifier.ts'
import { sourceNodeForDistanceSort } from './query-key.ts'
import {
  authorizeServerOnlyCall,
  createLeaderForwarder,
  datacenterToForwardTo,
  isOtherDatacenter,
  type RoutingContext,
  rejectMisdirectedPrimaryCall,
  rejectRelayedServerCall,
} from './routing.ts'
import { RpcLog } from './rpc-log.ts'
import { SnapshotManager } from './snapshot/snapshots.ts'
import { DEFAULT_QUERY_TIMEOUTS } from './timeouts.ts'
import { TokenResolver } from './token-resolver.ts'
import { readKeepingIndex } from './unchanged-reads.ts'
import { withWriteFence } from './write-fence.ts'

/** Runs RPC operations, both for components inside this server and for incoming RPC calls. */
export class RpcEndpoints implements Endpoints {
  readonly isClientAgent = false
  readonly datacenter: string
  /** Maximum size of a KV value, in bytes. */
  readonly maxValueBytes: number
  readonly rejectsCaRoots: boolean
  readonly federatesThroughGateways: boolean
  readonly bootstrapDefaults: RpcEndpointsOptions['bootstrapDefaults']
  readonly #options: RpcEndpointsOptions
  readonly acl: AclSettingsAndTokens
  /** The audit log, for components that do their own ACL checks. Undefined if it is off. */
  readonly audit: RpcEndpointsOptions['audit']
  readonly snapshots: SnapshotManager
  readonly #primaryVerifier: PrimaryVerifier
  readonly #tokens: TokenResolver
  readonly #members: MemberAccessControl
  readonly #permissions: RequestPermissionResolver
  readonly #forwarder: RpcForwarder
  readonly #facts: AuthorizationContext
  readonly #site: RoutingContext
  readonly #reads: LocalReadExecutor
  readonly #audited: RpcAuditor
  readonly #rpcLog: RpcLog
  /** The part of the call context that all calls share. */
  readonly #shared: Omit<
    CallContext,
    | 'state'
    | 'permissions'
    | 'currentPermissions'
    | 'remoteAddress'
    | 'signal'
    | 'callRemote'
    | 'readToken'
    | 'describeToken'
  >
  /** Operations by RPC method name, and the RPC services (the part before the dot) that they belong to. */
  readonly #operations: ReadonlyMap<string, AnyOperation>
  readonly #services: ReadonlySet<string>

  constructor(options: RpcEndpointsOptions) {
    this.datacenter = options.datacenter
    this.maxValueBytes = options.maxValueBytes ?? DEFAULT_MAX_KV_VALUE_BYTES
    this.rejectsCaRoots = options.rejectsCaRoots ?? false
    this.federatesThroughGateways = options.federatesThroughGateways ?? false
    this.bootstrapDefaults = options.bootstrapDefaults
    this.#options = options
    this.audit = options.audit
    this.acl = options.acl ?? ACLS_DISABLED_SETTINGS
    this.#facts = { acl: this.acl, readState: (query) => options.state.read(query).value }
    this.#site = withPrimaryDatacenterGetter(options, { datacenter: this.datacenter, facts: this.#facts })
    const waits = options.waits ?? DEFAULT_QUERY_TIMEOUTS
    this.#forwarder = new RpcForwarder(options.router, waits, options.metrics)
    this.#primaryVerifier = new PrimaryVerifier(
      withPrimaryDatacenterGetter(options, {
        ...options,
        fetchRoots: (own: boolean) => this.#forwarder.fetchRoots(options.primaryDatacenter, own),
      }),
    )
    this.#tokens = new TokenResolver(
      withPrimaryDatacenterGetter(options, {
        ...options,
        acl: this.acl,
        fetchFromPrimary: (secret: string, wasGood: boolean) =>
          this.#forwarder.fetchToken(secret, options.primaryDatacenter, wasGood),
        primaryVerifier: this.#primaryVerifier,
        isPrimaryReachable: () => this.#forwarder.isReachable(options.primaryDatacenter),
      }),
    )
    this.#members = new MemberAccessControl({ state: options.state, clock: options.clock, site: this.#site })
    this.#permissions = new RequestPermissionResolver(this.#tokens, this.#members, this.datacenter)
    this.snapshots = new SnapshotManager({
      ...options,
      site: this.#site,
      acl: this.acl,
      log: options.log.named('snapshot'),
      directory: options.ports.spoolDirectory,
      permissionsOf: (token) => this.latestPermissionsOf(token),
      forwarded: (token, datacenter) => this.#forwardedToken(token, datacenter),
      admit: (caller) => this.#members.admit('Snapshot', {}, caller, undefined),
    })
    this.#audited = new RpcAuditor({
      ...options,
      permissionsOf: (name, Token, caller) => this.#permissions.resolve({ name }, { Token }, caller),
      // The cast is safe, because `args` always has the argument type that `operation` declares.
      forwardingTarget: (operation, args) => datacenterToForwardTo(operation, args as ReadOperationArgs, this.#site),
    })
    this.#rpcLog = new RpcLog(options.log, options.clock, (token) => this.accessorOf(token))
    const served = [...allRpcOperations, ...(options.operations ?? [])]
    this.#operations = new Map(served.map((each) => [each.name, each]))
    this.#services = new Set(served.map(({ name }) => rpcServiceName(name)))
    const { datacenter, state, router, ports, clock, random, log } = options
    const context: ReadContext = {
      datacenter,
      get primaryDatacenter() {
        return options.primaryDatacenter
      },
      isFederated: () => options.isFederated ?? true,
      federatesThroughGateways: this.federatesThroughGateways,
      knowsOtherDatacenters: () => router.datacenters().some((name) => name !== datacenter),
      virtualIpFamilies: options.virtualIpFamilies,
      bootstrapDefaults: options.bootstrapDefaults,
      allowsWithoutIntention: isDefaultIntentionAllow(this.acl),
      wallMs: () => clock.wallMs(),
      distancesFrom: (source) => createNodeRttEstimator(state, datacenter, source),
    }
    const { acl, maxValueBytes } = this
    const minSessionTtlMs = options.minSessionTtlMs ?? DEFAULT_MIN_SESSION_TTL_MS
    const permissionsOf = (token: string) => this.permissionsOf(token)
    const logs = { log, limitedLog: new RateLimitedLog(log, clock) }
    this.#shared = {
      ...context,
      ...logs,
      router,
      ports,
      clock,
      random,
      metrics: options.metrics,
      keepReplacedState: () => this.snapshots.keepReplacedState(),
      minSessionTtlMs,
      maxValueBytes,
      rejectsCaRoots: this.rejectsCaRoots,
      acl,
      permissionsOf,
    }
    this.#reads = new LocalReadExecutor({
      ...options,
      waits,
      permissions: this.#permissions,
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
  call<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options?: CallOptions,
  ): Promise<R>
  call<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A, options?: CallOptions): Promise<R>
  call(operation: AnyOperation, args: OperationArgs, options: CallOptions = {}): Promise<unknown> {
    // The overloads guarantee that a read operation has read arguments.
    const request = withFallbackToken(args, options.token)
    return this.#audited.run(operation, request, options, () =>
      operation.access === 'read'
        ? this.#callRead(operation, request as ReadOperationArgs, options)
        : this.#callOther(operation, request, options),
    )
  }

  /**
   * Returns the cached result of a local read, valid for as long as the token may see it. This does not block: use the
   * result's `wait()` for `MinQueryIndex`.
   *
   * @returns undefined if call() must be used instead, which is the case if the read:
   * - targets another datacenter,
   * - needs fresher state than this server has,
   * - is sorted by distance,
   * - is recorded in the audit log, or
   * - has a token that the primary must resolve
   * @throws HanseError from the operation
   */
  cachedRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
  ): CachedResult<R> | undefined {
    if (
      this.#audited.covers(operation) ||
      !this.isFreshEnough(args) ||
      sourceNodeForDistanceSort(args) !== '' ||
      datacenterToForwardTo(operation, args, this.#site) !== undefined
    )
      return undefined
    return this.#reads.cached(operation, args)
  }

  /**
   * The current primary datacenter. It can change while the server runs: when a secondary is promoted, or when this
   * datacenter joins a federation by invitation.
   */
  get primaryDatacenter(): string {
    return this.#options.primaryDatacenter
  }

  /** All operations that can be called over RPC. */
  get operations(): Iterable<AnyOperation> {
    return this.#operations.values()
  }

  /** Returns whether the operation with this RPC method name is a write. */
  isWrite(method: string): boolean {
    return this.#operations.get(stripCallerDatacenter(withoutAgentSuffix(method)))?.access === 'write'
  }

  /** Returns whether local state is fresh enough to serve this read without a round trip to the store. */
  isFreshEnough(args: Pick<ReadOperationArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>): boolean {
    return this.#reads.isFreshEnough(args)
  }

  /** The blocking query slots, for components that do their own blocking. */
  get waiterSlots(): BlockingQueryLimiter {
    return this.#reads.waiterSlots
  }

  /** Returns the current freshness metadata (known leader, last contact) for a response. */
  contact(): LeaderContact {
    return this.#reads.contact()
  }

  /**
   * Resolves a token's permissions, for components that do their own ACL checks, such as an agent's local services.
   *
   * @param remoteAddress - address of the client that sent the token
   * @throws HanseError ACL_NOT_FOUND
   */
  permissionsOf(token: string, remoteAddress?: string): AclPermissions | Promise<AclPermissions> {
    return this.#tokens.resolve(token, remoteAddress)
  }

  /** Whether a token still has these permissions. False if only the primary datacenter can tell. */
  hasPermissions(token: string, permissions: AclPermissions): boolean {
    return this.#tokens.isCurrent(token, permissions)
  }

  /**
   * Like `permissionsOf()`, but catches up with the store first. Use it for actions outside a store transaction,
   * because ACL preconditions protect only transactions.
   * @throws HanseError ACL_NOT_FOUND
   */
  latestPermissionsOf(token: string, remoteAddress?: string): Promise<AclPermissions> {
    return this.#latest(() => this.permissionsOf(token, remoteAddress))
  }

  /**
   * Calls back once when a token's permissions may have changed or been revoked since permissionsOf() returned them.
   *
   * @returns a function that cancels the subscription
   */
  onPermissionsChange(token: string, callback: () => void): () => void {
    return this.#tokens.onChange(token, callback)
  }

  /**
   * Handles an incoming RPC call: decodes the arguments, runs the operation and encodes the reply.
   *
   * @param context.remote - the client's address, for logging
   * @param context.client - the client's identity for limits, if it differs from the address
   * @param context.isServerOf - whether the client has authenticated as a server of a given datacenter (undefined
   *   matches any datacenter); unset if the client is not an authenticated server
   * @throws UnknownMethodError and codec errors, after which the stream must be closed; otherwise the operation's
   *   error, whose message is sent unchanged
   */
  async handle(called: string, body: Buffer, context: RpcCallerContext): Promise<Buffer> {
    const method = withoutAgentSuffix(called)
    const isHanseAgent = method !== called
    const operation = this.#operations.get(stripCallerDatacenter(method))
    if (operation === undefined) {
      throw new UnknownMethodError(method, this.#services.has(rpcServiceName(method)) ? 'method' : 'service')
    }
    this.#options.metrics.count('consul.rpc.request')
    const options = {
      ...resolveOriginalCaller(method, context, this.datacenter),
      remoteAddress: context.client ?? context.remote,
    }
    let decoded: OperationArgs | undefined
    this.#rpcLog.received(operation.name, context)
    try {
      if (operation.scope !== 'here' || operation.isMovable) context.admit?.()
      if (operation.access === 'read') {
        const args = decode(operation.args, body, MSGPACK_REQUEST_LIMITS)
        decoded = args
        const reply = await this.#audited.run(operation, args, options, () =>
          this.#handleRead(operation, args, options, isHanseAgent),
        )
        operation.onServed?.(args, this.#options.ports)
        return reply
      }
      const args = decode(operation.args, body, MSGPACK_REQUEST_LIMITS)
      decoded = args
      return await this.#audited.run(operation, args, options, () => this.#handleOther(operation, args, options))
    } catch (error) {
      this.#rpcLog.failed(operation.name, decoded, context, error)
      const isDetailed = isHanseAgent && error instanceof HanseError && !codecError.is(error)
      throw isDetailed ? new Error(encodeDetailedError(error), { cause: error }) : error
    }
  }

  async #callRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<R> {
    const target = datacenterToForwardTo(operation, args, this.#site)
    if (target !== undefined) {
      const bytes = await this.#forwardRead(operation, args, target, options)
      return decode(operation.reply, bytes, undefined, options.onUnreadable)
    }
    return withLeaderContact((await this.#reads.result(operation, args, options)).reply, this.contact())
  }

  async #callOther<A extends OperationArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    options: CallOptions,
  ): Promise<R> {
    if (this.#mayBeMisrouted(operation, args)) await this.#catchUp()
    const target = datacenterToForwardTo(operation, args, this.#site)
    if (target !== undefined) {
      return decode(
        operation.reply,
        await this.#forward(operation, args, target, options),
        undefined,
        options.onUnreadable,
      )
    }
    const askLeader = createLeaderForwarder(operation, this.#options.ports.servers, options, this.datacenter)
    if (askLeader) return decode(operation.reply, await askLeader(encode(operation.args, args)))
    return await this.#run(operation, args, options)
  }

  async #handleRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options: CallOptions & RpcCallerContext,
    isHanseAgent: boolean,
  ): Promise<Buffer> {
    authorizeServerOnlyCall(operation, args, options, this)
    const target = datacenterToForwardTo(operation, args, this.#site)
    this.#members.admit(operation.name, args, options.callerDatacenter, target)
    const datacenter = isOtherDatacenter(options.callerDatacenter, this.datacenter)
      ? options.callerDatacenter
      : undefined
    const isClientAgent = !options.isServerOf?.(undefined)
    const { ports, state, clock } = this.#options
    const reader = { datacenter, isClientAgent, remote: options.remote, ports, state, clock }
    const adapt = isHanseAgent ? undefined : operation.adaptReply?.(reader, args)
    if (adapt) return encode(operation.reply, adapt(await this.#callRead(operation, args, options)))
    if (target !== undefined) return this.#forwardRead(operation, args, target, options)
    if (operation.isCallerCurrent && !isHanseAgent) {
      const read = (blocking: A) => this.#callRead(operation, blocking, options)
      return encode(operation.reply, await readKeepingIndex(state, operation, args, read))
    }
    const result = await this.#reads.result(operation, args, options)
    const contact = this.contact()
    const shared = () => result.bytes('msgpack', (reply) => encode(operation.reply, reply))
    if (contact === UP_TO_DATE_LEADER_CONTACT) return shared()
    if (isHanseAgent) return prependContact(contact, await shared())
    return encode(operation.reply, withLeaderContact(result.reply, contact))
  }

  async #handleOther<A extends OperationArgs, R>(
    operation: CallOperation<A, R>,
    args: A,
    options: CallOptions & RpcCallerContext,
  ): Promise<Buffer> {
    authorizeServerOnlyCall(operation, args, options, this)
    if (this.#mayBeMisrouted(operation, args)) await this.#catchUp()
    const target = datacenterToForwardTo(operation, args, this.#site)
    if (target !== undefined) rejectMisdirectedPrimaryCall(operation, args, this)
    this.#members.admit(operation.name, args, options.callerDatacenter, target)
    if (target !== undefined) {
      rejectRelayedServerCall(operation, args, options, this)
      return this.#forward(operation, args, target, options)
    }
    const askLeader = createLeaderForwarder(operation, this.#options.ports.servers, options, this.datacenter)
    if (askLeader) return askLeader(encode(operation.args, args))
    return encode(operation.reply, await this.#run(operation, args, options))
  }

  async #run<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A, options: CallOptions): Promise<R> {
    const currentPermissions = () => this.#permissions.resolve(operation, args, options)
    for (let isRetry = false; ; isRetry = true) {
      const isAclWrite = operation.access === 'write' && operation.name.startsWith('ACL.')
      const guard = isAclWrite ? createCompromiseCutoffGuard(this.#options.state) : undefined
      const known = currentPermissions()
      let permissions = known instanceof Promise ? await known : known
      operation.authorize?.(args, permissions, this.#facts)
      if (operation.hasExternalEffects) {
        permissions = await this.#latest(currentPermissions)
        operation.authorize?.(args, permissions, this.#facts)
      }
      const startedMs = this.#options.clock.nowMs()
      try {
        const context = this.#callContext(options, permissions, currentPermissions, isRetry)
        const member = isMemberCredentialWrite(operation.name) ? permissions.member : undefined
        const fenced = this.#writesGlobalData(operation, args) && withWriteFence(context.state, this.datacenter)
        const limited = member ? withMemberWriteLimits(fenced || context.state, member) : fenced
        const state = guard ? guard(limited || context.state) : limited
        return await operation.run(state ? { ...context, state } : context, args)
      } catch (error) {
        // STATE_GROUNDS_CHANGED means that an ACL precondition failed. Nothing was written, and local state has since
        // caught up with the store, so retry once with the current permissions. The retry has no ACL preconditions,
        // because otherwise a frequently changing policy could block the call forever.
        if (isRetry || !stateError.is(error, 'STATE_GROUNDS_CHANGED')) throw error
      } finally {
        recordLatency(operation.name, startedMs, this.#options)
      }
    }
  }

  #writesGlobalData<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A): boolean {
    if (operation.access !== 'write') return false
    return scopeOf(operation, args) === 'primary' || operation.inPrimary?.(args, this.#facts) === true
  }

  /**
   * Resolves permissions after catching up with the store. If the store does not respond, local state is used, as for
   * reads.
   */
  async #latest(currentPermissions: () => AclPermissions | Promise<AclPermissions>): Promise<AclPermissions> {
    const permissions = await currentPermissions()
    if (permissions === ALL_PERMISSIONS) return permissions
    await this.#catchUp()
    return currentPermissions()
  }

  #catchUp(): Promise<boolean> {
    const { state, clock, ports } = this.#options
    return catchUpWithStore({ state, clock, freshness: ports.freshness }, QueryOptions.of())
  }

  /** Returns whether a local call would be forwarded to the primary only because a record is missing locally. */
  #mayBeMisrouted<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A): boolean {
    if (operation.missesRecord === undefined || this.datacenter === this.primaryDatacenter) return false
    const named = datacenterFromArgs(args)
    return (named === '' || named === this.datacenter) && operation.missesRecord(args, this.#facts)
  }

  /**
   * Like #forward(), for reads. If the read resolves a token in the primary, the primary's identity is verified,
   * because the response grants permissions in this datacenter.
   */
  async #forwardRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    datacenter: string,
    options: CallOptions,
  ): Promise<Buffer> {
    let request = args
    const send = () => this.#forward(operation, request, datacenter, options)
    const { sourceOf, reply } = operation
    if (this.#delegatingCredential(operation, args, datacenter) !== undefined) {
      request = delegatedReadArgs(operation, args)
      const bytes = await send()
      const context = { ...this.#shared, permissions: await this.permissionsOf(args.Token) }
      return this.#facts.readState((tx) => filterDelegatedReply(operation, args, bytes, { ...context, tx }))
    }
    if (sourceOf === undefined || !isTokenLookupBySecret(args) || datacenterFromArgs(args) === datacenter) return send()
    const ask = async () => {
      const sent = send()
      // A retry must not block, because the client has already waited as long as it requested.
      request = { ...args, MinQueryIndex: 0 }
      const bytes = await sent
      return { bytes, SourceRoots: sourceOf(decode(reply, bytes)) }
    }
    const verified = await this.#primaryVerifier.verifiedLookup(ask, {
      wasGood: this.#tokens.wasGood(args.TokenID),
      own: false,
    })
    if (verified === undefined)
      throw endpointError('TOKEN_NOT_CHECKED', {
        reason: 'the responding cluster is not the primary that this datacenter replicated from',
      })
    return verified.bytes
  }

  async #forward<A extends OperationArgs>(
    operation: ForwardableOperation<A>,
    args: A,
    datacenter: string,
    { signal, remoteAddress, internal: own = false }: CallOptions,
  ): Promise<Buffer> {
    operation.checkSent?.(args, datacenter, this.#options.ports)
    if (operation.needsTokenAtOrigin)
      (await this.permissionsOf(tokenFromArgs(args), remoteAddress)).needMoreThanCatalog()
    this.#members.rejectEmbeddedSecrets(args, datacenter)
    const credential = this.#delegatingCredential(operation, args, datacenter)
    if (credential !== undefined) {
      operation.authorize?.(args, await this.latestPermissionsOf(tokenFromArgs(args), remoteAddress), this.#facts)
    }
    const seen = credential === undefined ? this.#withForwardedToken(args, datacenter) : { ...args, Token: credential }
    // This server does not resolve the token of a forwarded call, so identify the client by its address alone.
    const name = blockingQueryClientKey(remoteAddress)
    const send = (end: AbortSignal | undefined) =>
      this.#forwarder.forward(operation, seen, datacenter, { name, own, signal: end }).catch((error: unknown) => {
        const note = credential !== undefined ? undefined : this.localTokenNote(tokenFromArgs(args), datacenter)
        if (note === undefined || !endpointError.is(error, 'REMOTE_REFUSED')) throw error
        throw endpointError('REMOTE_REFUSED', { text: `${errorMessageOf(error)} (${note})` }, error)
      })
    const waits = 'MinQueryIndex' in args && args.MinQueryIndex !== 0
    if (!waits) {
      const reply = await send(signal)
      // After a forwarded write, wait until the write has been replicated to this datacenter. A client that targets the
      // primary explicitly also reads from the primary, so that client need not wait.
      const isWrittenForHere = operation.access === 'write' && datacenterFromArgs(args) !== datacenter
      if (isWrittenForHere) await this.#options.ports.untilCopied?.(operation.name)
      return reply
    }
    // A forwarded blocking query also counts against this server's limit on blocking queries.
    return this.waiterSlots.withSlot(name, signal, send)
  }

  /**
   * Returns a note explaining that another datacenter treats a local token as anonymous. Returns undefined for any
   * other token, and for a read that is forwarded with the member credential.
   */
  localTokenNote(token: string, datacenter: string, read = ''): string | undefined {
    if (datacenter === '' || datacenter === this.datacenter || !this.#tokens.isLocal(token)) return undefined
    if (this.#delegatingCredential({ name: read }, { Token: token }, datacenter) !== undefined) return undefined
    return describeLocalToken(this.datacenter, datacenter)
  }

  /** Whether a token is known only to this datacenter. */
  isLocalToken(token: string): boolean {
    return this.#tokens.isLocal(token)
  }

  accessorOf(token: string): string | undefined {
    if (!this.acl.enabled) return undefined
    return token === '' ? 'anonymous' : this.#tokens.accessorOf(token)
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

  /**
   * Builds the context for one call.
   *
   * @param areLatest - whether the permissions were just resolved again, in which case writes need no ACL preconditions
   */
  #callContext(
    options: CallOptions,
    permissions: AclPermissions,
    currentPermissions: CallContext['currentPermissions'],
    areLatest: boolean,
  ): CallContext {
    const { remoteAddress = '' } = options
    const preconditions = areLatest ? undefined : permissions.preconditions
    const state = preconditions ? withAclPreconditions(this.#options.state, preconditions) : this.#options.state
    const signal = () => options.signal
    const ask: CallContext['callRemote'] = (wire, args, to) => {
      const credential = to.isAuthorized ? this.#delegatingCredential(wire, args as object, to.datacenter) : undefined
      const seen = credential ? { ...args, Token: credential } : this.#withForwardedToken(args, to.datacenter)
      return this.#forwarder.call(wire, seen, to, options.signal)
    }
    const readToken: CallContext['readToken'] = (args) => this.call(tokenRead, args, options)
    return {
      ...this.#shared,
      primaryDatacenter: this.primaryDatacenter,
      state,
      permissions,
      currentPermissions,
      remoteAddress,
      callerDatacenter: options.callerDatacenter,
      signal,
      callRemote: ask,
      readToken,
      describeToken: (token) => this.#tokens.describe(token, remoteAddress),
    }
  }

  /**
   * Returns this datacenter's member credential if it should replace the client's local token in a request that is
   * forwarded to the primary (members/delegation.ts).
   */
  #delegatingCredential({ name }: { readonly name: string }, args: object, datacenter: string): string | undefined {
    if (datacenter !== this.primaryDatacenter || !this.#tokens.isLocal(tokenFromArgs(args))) return undefined
    return memberCredentialForForwarding(name, args, this.#facts)
  }

  /**
   * Returns the token to forward to `datacenter`. A local token is replaced with an empty string. If `datacenter`
   * joined by invitation, it gets a signed assertion instead of the token's secret.
   */
  #forwardedToken(token: string, datacenter: string): string {
    return this.#members.tokenOrAssertionFor(this.#tokens.forwarded(token), datacenter)
  }

  /**
   * Returns the arguments to forward to another datacenter. Removes or replaces any token that the target datacenter
   * must not see.
   */
  #withForwardedToken<A>(args: A, datacenter: string): A {
    if (typeof args !== 'object' || args === null || !('Token' in args)) return args
    const Token = this.#forwardedToken(tokenFromArgs(args), datacenter)
    if (!isTokenLookupBySecret(args)) return { ...args, Token }
    return { ...args, Token, TokenID: this.#forwardedToken(args.TokenID, datacenter) }
  }
}
