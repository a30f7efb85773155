/**
 * The definition of an RPC operation: its method name, argument and reply schemas, routing scope and handler.
 *
 * HTTP, DNS, the CLI and other datacenters all call the same operations. The dispatcher (endpoints.ts) provides
 * routing, blocking queries, consistency, caching and query metadata; an operation only defines what it reads or does.
 */

import type { ReadPermissionScope } from '#acl'
import type { Clock, Logger, Metrics, Random } from '#base'
import type {
  ACLTokenGetRequest,
  ACLTokenResponse,
  Kind,
  MsgpackLimits,
  PrimaryCARoots,
  QueryMeta,
  QueryOptions,
  QuerySource,
  ResolvedToken,
  Struct,
  VirtualIpFamilies,
} from '#codec'
import type { RateLimitedLog } from '#net'
import type { ReadTx, State } from '#state'
import type { StateAccess } from './acl-preconditions.ts'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import type { ForwardedRpcRequest, OperationDependencies, RpcRouter } from './operation-dependencies.ts'
import type { AclFilteredReply, AclPermissions, AuthorizationContext, TokenAgnosticPermissions } from './permissions.ts'
import type { QueryArgs, QueryArgsWithoutFilters } from './query-key.ts'

/**
 * Where an operation runs:
 * - `datacenter`: in the datacenter named by `Datacenter`, or locally if that is empty
 * - `primary`: in the primary datacenter, regardless of `Datacenter`
 * - `here`: always in the datacenter that received the request
 */
export type OperationScope = 'datacenter' | 'primary' | 'here'

/** Arguments of any operation. A `Datacenter` field, if present, selects the target datacenter. */
export type OperationArgs = object

/** Arguments of a read: the target datacenter and the query options. */
export type ReadOperationArgs = QueryOptions & { readonly Datacenter: string }

/** Accessors for the argument field that names the target datacenter. */
export interface DatacenterFieldAccessors<A> {
  get(args: A): string
  with(args: A, datacenter: string): A
}

/**
 * The value that an operation's `callers()` returns to allow the servers of every datacenter. It is not a valid
 * datacenter name.
 */
export const ANY_DATACENTER = '*'

/** The fields that all kinds of operation share. */
export interface OperationBase<A extends OperationArgs, R> {
  /** The RPC method name, such as `Catalog.ListNodes`. */
  readonly name: string
  readonly args: Struct<A>
  readonly reply: Kind<R>
  readonly scope: OperationScope
  /** Whether any server of the datacenter can run this operation, although its scope is `here`. */
  readonly isMovable?: boolean
  /** Accessors for the target datacenter, if it is not in the `Datacenter` field. */
  readonly route?: DatacenterFieldAccessors<A>
  /** Returns whether a request runs in the datacenter that it names, although the scope is `primary`. */
  isPerDatacenter?(args: A): boolean
  /** Returns whether a request for the local datacenter must be forwarded to the primary. */
  inPrimary?(args: A, facts: AuthorizationContext): boolean
  /**
   * Extracts the responding datacenter's identity from a reply that resolves a token. Such a reply grants permissions,
   * so it is trusted only if it comes from the primary that this datacenter replicates from.
   */
  sourceOf?(reply: R): PrimaryCARoots | null
  /** ACL check, run before anything is read or written. @throws HanseError PERMISSION_DENIED */
  authorize?(args: A, permissions: AclPermissions, facts: AuthorizationContext): void
  /**
   * Returns the ACL token that authorizes the request, for operations that do not use the `Token` argument for this.
   */
  bearer?(args: A): string
  /**
   * Makes the operation server-only over RPC, regardless of the token. Returns the datacenter whose servers may call
   * it, or `ANY_DATACENTER` for the servers of all datacenters. Undefined allows any client that can reach the RPC
   * port. This server's internal calls are not checked.
   */
  callers?(args: A, here: Pick<ReadContext, 'datacenter' | 'primaryDatacenter'>): string | undefined
  /** Rejects forwarding to a datacenter whose servers would misinterpret the arguments. @throws HanseError */
  checkSent?(args: A, datacenter: string, ports: OperationDependencies): void
  /** Whether a server refuses to forward the call for a token that is limited to the catalog. */
  readonly needsTokenAtOrigin?: boolean
  /** Whether only the leader can serve the operation. Other servers forward it to the leader. */
  readonly onLeader?: boolean
  /** The reason why no permission is required, for an operation without `authorize` or `filter`. */
  readonly publicReason?: string
}

/** The inputs of a read other than the state tables. */
export interface ReadContext {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Whether the federation tasks run. Until they do, the datacenter publishes no federation state. */
  isFederated(): boolean
  readonly federatesThroughGateways?: boolean
  /** Whether the WAN pool has servers of another datacenter. A change wakes no blocking query. */
  knowsOtherDatacenters(): boolean
  readonly virtualIpFamilies?: VirtualIpFamilies | undefined
  /**
   * Default `Proxy.Config` values for Envoy bootstrap configs, which apply unless a registration or a config entry sets
   * them.
   */
  readonly bootstrapDefaults?: Readonly<Record<string, boolean>> | undefined
  /** Whether a connection between services is allowed when no intention matches. */
  readonly allowsWithoutIntention: boolean
  /** Returns the Unix time in milliseconds. Use it only for expiry checks. */
  wallMs(): number
  /**
   * Returns a function that gives the round-trip time in seconds from `source` to a node in this datacenter. Returns
   * undefined if the distances are unknown, in which case results stay unsorted.
   */
  distancesFrom(source: QuerySource): ((node: string) => number) | undefined
}

/** The context for filtering and sorting, which must use only data that the token may see. */
export interface FilterAndSortContext extends ReadContext {
  readonly tx: ReadTx
  readonly permissions: TokenAgnosticPermissions
}

/**
 * A query on the state tables. The dispatcher adds blocking, caching and query metadata.
 *
 * The steps are: query() reads what the arguments name, filter() applies ACLs, and select() applies the client's
 * filters and sorting. Because ACLs come first, a client's filter is never evaluated on hidden records and cannot
 * reveal them.
 */
export interface ReadOperation<A extends ReadOperationArgs, R extends QueryMeta> extends OperationBase<A, R> {
  readonly access: 'read'
  readonly scope: 'datacenter' | 'here'
  /** Validates the arguments before anything is read. @throws HanseError */
  check?(args: A): void
  /**
   * Computes the reply. It must be pure: the same tables and arguments give the same reply. QueryMeta is filled in
   * later.
   */
  query(tx: ReadTx, args: QueryArgsWithoutFilters<A>, context: ReadContext): R
  /** Whether the reply also depends on something that no watch covers, and so must not be cached. */
  isVolatile?(context: ReadContext): boolean
  /** Removes the records that the token may not see. It must be pure. `tx` is missing for another datacenter's reply. */
  filter?(
    reply: R,
    permissions: TokenAgnosticPermissions,
    args: QueryArgsWithoutFilters<A>,
    tx?: ReadTx,
  ): AclFilteredReply<R>
  /**
   * Returns how much of the query's scope the token may see: `all` (the default), `some` or `none`.
   *
   * With `some` or `none`, every response is flagged as filtered by ACLs, even if nothing was removed. With `none`, the
   * response also never changes. Without these rules, the flag, a rising index or a blocking query that returns early
   * would reveal that hidden names exist.
   */
  reach?(args: QueryArgsWithoutFilters<A>, permissions: TokenAgnosticPermissions): ReadPermissionScope
  /**
   * Reads every record that any query of this operation could return. It runs for tokens with partial access. The index
   * then rises whenever any of those records changes, and so does not reveal which record changed.
   */
  among?(tx: ReadTx): void
  /** Applies the client's filters and sorting. It must be pure. @throws HanseError FILTER_INVALID, FILTER_TOO_COSTLY */
  select?(reply: R, args: QueryArgs<A>, context: FilterAndSortContext): R
  /**
   * Whether the result is known to be the same as at `MinQueryIndex`. For reads whose Consul callers act on every
   * higher index (unchanged-reads.ts).
   */
  isCallerCurrent?(tx: ReadTx, args: A): boolean
  /** Called after the read has succeeded for an RPC caller. */
  onServed?(args: A, ports: OperationDependencies): void
  /** Returns a function that rewrites the reply, if an RPC caller would misread it. Called once per incoming call. */
  adaptReply?(reader: RpcReader, args: A): ReplyAdapter<R>['adapt'] | undefined
}

/** Declared as a method, so that every read is assignable to `AnyOperation`. */
interface ReplyAdapter<R> {
  adapt(reply: R): R
}

/** The caller of a read over RPC. */
export interface RpcReader {
  /** The caller's datacenter, if it has the server certificate of another datacenter. */
  readonly datacenter: string | undefined
  /** False if certificates do not tell servers and client agents apart. */
  readonly isClientAgent: boolean
  readonly remote: string
  readonly ports: OperationDependencies
  readonly state: Pick<State, 'read'>
  readonly clock: Clock
}

/** The context passed to the handler of a write or call. */
export interface CallContext extends ReadContext {
  readonly state: StateAccess
  readonly router: RpcRouter
  readonly ports: OperationDependencies
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
  readonly log: Logger
  /** Rate-limited logger for warnings that a client can trigger on every request. */
  readonly limitedLog: RateLimitedLog
  /** Saves a snapshot in the data directory, before an operation discards the datacenter's data. */
  readonly keepReplacedState: () => Promise<void>
  /** Minimum session TTL. */
  readonly minSessionTtlMs: number
  /** Maximum size of a KV value, in bytes. */
  readonly maxValueBytes: number
  readonly rejectsCaRoots: boolean
  /** The permissions of the request's token. */
  readonly permissions: AclPermissions
  readonly acl: AclSettingsAndTokens
  /** The client's address; empty for the server's internal calls. */
  readonly remoteAddress: string
  /**
   * The datacenter in the caller's server certificate, in lower case. The value is preserved when a follower forwards
   * the call to the leader. Undefined for HTTP clients, client agents and internal calls. For a call that was relayed
   * through another datacenter, this is the last hop, not the origin. Operations that define `callers` are never
   * relayed, so for them it is always the origin.
   */
  readonly callerDatacenter?: string | undefined
  /** Resolves the token's permissions again, for calls that have waited. @throws HanseError ACL_NOT_FOUND */
  currentPermissions(): AclPermissions | Promise<AclPermissions>
  /** Resolves the permissions of a different token. @throws HanseError ACL_NOT_FOUND */
  permissionsOf(token: string): AclPermissions | Promise<AclPermissions>
  /** Returns a token's policies, for a client agent. @throws HanseError ACL_NOT_FOUND, ACL_DISABLED */
  describeToken(token: string): Promise<ResolvedToken>
  /** Runs `ACL.TokenRead` on the client's behalf, in whichever datacenter stores the token. */
  readToken(args: ACLTokenGetRequest): Promise<ACLTokenResponse>
  /**
   * Returns a signal that aborts when the client disconnects. The signal is created lazily because creating an
   * AbortSignal is expensive.
   */
  signal(): AbortSignal | undefined
  /**
   * Makes one RPC call to another datacenter. Local tokens are not forwarded. @throws HanseError REMOTE_ERROR and the
   * router's errors
   */
  callRemote<A, R>(
    wire: RpcMethodSchema<A, R>,
    args: A,
    to: RemoteCallOptions & {
      /** The token may see the whole reply, so the member credential may replace a local one (members/delegation.ts). */
      readonly isAuthorized?: boolean
    },
  ): Promise<R>
}

/**
 * Where and how to make one call to another datacenter. If `signal` is set, it is used instead of the client's abort
 * signal.
 */
export interface RemoteCallOptions
  extends Pick<ForwardedRpcRequest, 'datacenter' | 'timeoutMs' | 'repeatable' | 'signal'> {
  /** Limits for decoding the reply, if they should be stricter than the defaults. */
  readonly replyLimits?: MsgpackLimits
}

/** The method name and schemas needed to call an operation remotely. */
export interface RpcMethodSchema<A, R> {
  readonly name: string
  readonly args: Kind<A>
  readonly reply: Kind<R>
}

/** A write, or any other operation that is not a plain query on the state tables. */
export interface CallOperation<A extends OperationArgs, R> extends OperationBase<A, R> {
  readonly access: 'write' | 'call'
  /**
   * Whether the operation has effects outside store transactions, such as signing, sending or removing something. If
   * so, the server catches up with the store and repeats the ACL check before it runs the operation.
   */
  readonly hasExternalEffects?: boolean
  /**
   * Returns whether the result of `inPrimary()` is based on a record that is missing locally. Another server may have
   * just created the record, so this server catches up with the store before forwarding to the primary.
   */
  missesRecord?(args: A, facts: AuthorizationContext): boolean
  run(context: CallContext, args: A): Promise<R>
}

/** A read, write or call, typed by its arguments and reply. */
export type Operation<A extends ReadOperationArgs, R extends QueryMeta> = ReadOperation<A, R> | CallOperation<A, R>

/** An operation with erased types, for the operation table and RPC dispatch. */
export type AnyOperation = ReadOperation<ReadOperationArgs, QueryMeta> | CallOperation<OperationArgs, unknown>

/** Declares a read. The function exists only for type inference. */
export function defineReadOperation<A extends ReadOperationArgs, R extends QueryMeta>(
  operation: Omit<ReadOperation<A, R>, 'access'>,
): ReadOperation<A, R> {
  return { ...operation, access: 'read' }
}

/** Declares a write, which changes state and returns once the change is durable. */
export function defineWriteOperation<A extends OperationArgs, R>(
  operation: Omit<CallOperation<A, R>, 'access'>,
): CallOperation<A, R> {
  return { ...operation, access: 'write' }
}

/** Declares an operation that is neither a plain query nor a write. */
export function defineCallOperation<A extends OperationArgs, R>(
  operation: Omit<CallOperation<A, R>, 'access'>,
): CallOperation<A, R> {
  return { ...operation, access: 'call' }
}
