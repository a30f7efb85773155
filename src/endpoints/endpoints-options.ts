/**
 * Constructor options of a server's RPC endpoints, and the per-call options.
 */
import type { Clock, Logger, Metrics, Random } from '#base'
import type { CacheControl, QueryCacheLimits } from '#cache'
import type { UndecodableRecordHandler, VirtualIpFamilies } from '#codec'
import type { State } from '#state'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import type { AuditLog } from './audit/audit-log.ts'
import type { AnyOperation } from './operation.ts'
import type { OperationDependencies, RpcRouter } from './operation-dependencies.ts'
import type { QueryTimeouts } from './timeouts.ts'

export interface RpcEndpointsOptions {
  readonly datacenter: string
  readonly primaryDatacenter: string
  /** Whether WAN federation is enabled; true by default. */
  readonly isFederated?: boolean
  /** Whether the servers federate through mesh gateways. An unset mesh gateway mode then means `local`. */
  readonly federatesThroughGateways?: boolean
  /** IPv4 by default. */
  readonly virtualIpFamilies?: VirtualIpFamilies
  /**
   * Default `Proxy.Config` values for Envoy bootstrap configs, which apply unless a registration or a config entry sets
   * them.
   */
  readonly bootstrapDefaults?: Readonly<Record<string, boolean>>
  readonly state: State
  readonly router: RpcRouter
  readonly ports: OperationDependencies
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
  readonly limits?: Partial<QueryCacheLimits>
  /** Minimum session TTL. */
  readonly minSessionTtlMs?: number
  /** `limits.kv_max_value_size`: maximum size of a KV value, in bytes. */
  readonly maxValueBytes?: number
  /** Set if the service mesh is disabled. */
  readonly rejectsCaRoots?: boolean
  /** Query timeouts, from `default_query_time`, `max_query_time` and `limits.rpc_client_timeout`. */
  readonly waits?: QueryTimeouts
  /** ACL settings. If unset, everything is allowed. */
  readonly acl?: AclSettingsAndTokens
  /** Unset if the audit log is off. */
  readonly audit?: AuditLog | undefined
  /** Additional operations that other modules provide. */
  readonly operations?: readonly AnyOperation[]
}

/** Per-call context that is not part of the RPC arguments. */
export interface CallOptions {
  /** Cancels the call when the client disconnects. */
  readonly signal?: AbortSignal | undefined
  /**
   * Marks an internal call, made by the server itself and not for a client. An internal call bypasses ACLs in this
   * datacenter, but other datacenters still check `Token`.
   */
  readonly internal?: boolean
  /** The client's token, used if the arguments contain none. */
  readonly token?: string
  /**
   * Called for each undecodable record in another datacenter's response. If this callback is unset, an undecodable
   * record fails the call.
   */
  readonly onUnreadable?: UndecodableRecordHandler
  /** The client's address, used to share blocking query slots fairly. Empty for the server's internal calls. */
  readonly remoteAddress?: string
  /** The datacenter in the client's server certificate; unset if the client has presented none. */
  readonly callerDatacenter?: string | undefined
  /** How a client agent's cache may serve a call that has `AllowStale` or `UseCache`. Servers ignore it. */
  readonly cache?: { readonly control?: Partial<CacheControl>; readonly onHit?: (ageMs: number) => void } | undefined
}

export interface RpcCallerContext {
  /** Called before an operation that another server could run instead. @throws HanseError to send the caller there */
  readonly admit?: () => void
  readonly signal?: AbortSignal | undefined
  readonly remote: string
  readonly client?: string
  readonly callerDatacenter?: string | undefined
  readonly isServerOf?: ((datacenter: string | undefined) => boolean) | undefined
}
