/**
 * The operations of a datacenter, as the HTTP API, DNS and an agent's local services use them.
 *
 * A server runs the operations itself (endpoints.ts). A client agent sends them to a server (forwarding/).
 */
import type { BlockingQueryLimiter, CachedResult } from '#cache'
import type { QueryMeta, RestoreReport } from '#codec'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import type { AuditLog } from './audit/audit-log.ts'
import type { CallOptions } from './endpoints-options.ts'
import type { LeaderContact } from './freshness.ts'
import type { AnyOperation, CallOperation, OperationArgs, ReadOperation, ReadOperationArgs } from './operation.ts'
import type { AclPermissions } from './permissions.ts'
import type { RestoreMode, SavedSnapshot } from './snapshot/snapshot-call.ts'
import type { SnapshotOptions } from './snapshot/snapshots.ts'

export type ConsistencyMode = Pick<ReadOperationArgs, 'RequireConsistent' | 'AllowStale' | 'MaxStaleDuration'>

/** A cached result. A client agent's has no `wait()`, because its blocking queries go through `call()`. */
export type ServedResult<R> = Omit<CachedResult<R>, 'wait'> & Partial<Pick<CachedResult<R>, 'wait'>>

/** Saves and restores snapshots. They are streams, and therefore not operations. */
export interface Snapshots {
  save(options: SnapshotOptions): Promise<SavedSnapshot>
  /** @returns null if the datacenter runs Consul or an earlier release, which replaces everything */
  restore(
    options: SnapshotOptions,
    archive: AsyncIterable<Uint8Array>,
    mode?: RestoreMode,
  ): Promise<RestoreReport | null>
}

/** A client agent learns the settings among these properties from its servers, so read them on every use. */
export interface Endpoints {
  readonly isClientAgent: boolean
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Maximum size of a KV value, in bytes. */
  readonly maxValueBytes: number
  /** Whether reading the CA roots is an error, because the servers have the service mesh disabled. */
  readonly rejectsCaRoots: boolean
  /** Default `Proxy.Config` values for Envoy bootstrap configs. */
  readonly bootstrapDefaults: Readonly<Record<string, boolean>> | undefined
  readonly acl: AclSettingsAndTokens
  /** The audit log, for components that do their own ACL checks. Undefined if it is off. */
  readonly audit: AuditLog | undefined
  readonly snapshots: Snapshots
  /** The operations that run in this process. */
  readonly operations: Iterable<AnyOperation>
  /** The blocking query slots, for components that do their own blocking. */
  readonly waiterSlots: BlockingQueryLimiter

  /**
   * Runs an operation in the right datacenter and returns its reply. A read with `MinQueryIndex` blocks until the index
   * is higher.
   *
   * A client agent cannot bypass ACLs. It sends an `internal` call with the token in the arguments or options, or else
   * with its agent token.
   */
  call<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
    options?: CallOptions,
  ): Promise<R>
  call<A extends OperationArgs, R>(operation: CallOperation<A, R>, args: A, options?: CallOptions): Promise<R>
  /**
   * Returns the cached result of a read, valid for as long as the token may see it. This does not block: use the
   * result's `wait()` for `MinQueryIndex`.
   *
   * @returns undefined if call() must be used instead
   */
  cachedRead<A extends ReadOperationArgs, R extends QueryMeta>(
    operation: ReadOperation<A, R>,
    args: A,
  ): ServedResult<R> | undefined
  /** Returns whether a valid cached result satisfies this consistency mode. */
  isFreshEnough(args: ConsistencyMode): boolean
  /** Returns the current freshness metadata (known leader, last contact) for a cached response. */
  contact(): LeaderContact

  /**
   * Resolves a token's permissions, for components that do their own ACL checks.
   *
   * @throws HanseError ACL_NOT_FOUND
   */
  permissionsOf(token: string, remoteAddress?: string): AclPermissions | Promise<AclPermissions>
  /** Whether `permissionsOf()` would return equal permissions now. False if that takes a lookup, or fails. */
  hasPermissions(token: string, permissions: AclPermissions): boolean
  /** Like `permissionsOf()`, but never from an outdated cache while the store responds. */
  latestPermissionsOf(token: string, remoteAddress?: string): Promise<AclPermissions>
  /**
   * Calls back once when a token's permissions may have changed since permissionsOf() returned them.
   *
   * @returns a function that cancels the subscription
   */
  onPermissionsChange(token: string, callback: () => void): () => void
  /** Returns a note if `datacenter` treats this token as anonymous because the token is local. */
  localTokenNote(token: string, datacenter: string, read?: string): string | undefined
  /** Whether a token is known only to this datacenter. */
  isLocalToken(token: string): boolean
  /** Returns a token's accessor ID or `anonymous` for the log, without a lookup. Undefined if it is not known here. */
  accessorOf(token: string): string | undefined

  /** Returns the timeout of a blocking query, without jitter. @param maxQueryTimeNs - 0 for the default */
  cappedWaitMs(maxQueryTimeNs: number): number
  /** `cappedWaitMs()` plus jitter, so that blocking queries do not all time out at once. */
  waitMs(maxQueryTimeNs: number): number
}
