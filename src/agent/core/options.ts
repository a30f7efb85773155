/**
 * The options and process-level dependencies from which a server's core is built.
 */
import type { Clock, HanseError, LogSink, Metrics, Random } from '#base'
import type { AuditLog } from '#endpoints'
import type { TlsIdentity } from '#net'
import type { StoreEngine } from '#store'
import type { RuntimeConfig, TlsConfig } from '../config/runtime.ts'
import type { EffectivePrimaryDatacenter } from './effective-primary.ts'

export interface ServerCoreOptions {
  /**
   * The configuration at startup, except for `primaryDatacenter`: that field always returns the current primary, which
   * can change at run time.
   */
  readonly config: RuntimeConfig
  /** Returns the configuration as it was last loaded. */
  readonly loadedConfig: () => RuntimeConfig
  readonly primary: EffectivePrimaryDatacenter
  readonly nodeId: string
  readonly dataDir: string
  /** The directory of an embedded store to migrate into the new etcd. See StoreLocation. */
  readonly moveFrom: string | undefined
  /** Set if this server may only join a datacenter. It is thrown instead of creating one. */
  readonly creationRefusal?: HanseError | undefined
  /** Returns the current RPC TLS identity, which a reload can change. */
  readonly identity: () => TlsIdentity | undefined
  /** Returns the current HTTPS identity. */
  readonly https: () => TlsIdentity | undefined
  /** Returns the currently configured gRPC identity. */
  readonly grpc: () => TlsIdentity | undefined
  /** Returns the current TLS settings, other than the TLS identities (`identity`, `https` and `grpc`). */
  readonly tls: () => TlsConfig
}

export interface ServerCoreDependencies {
  readonly logSink: LogSink
  readonly metrics: Metrics
  readonly clock: Clock
  readonly random: Random
  /**
   * Opens a store to use instead of the configured store. Used by servers that run in one process and share a store.
   */
  readonly openStore?: (() => Promise<StoreEngine>) | undefined
  /** Unset if the audit log is off. */
  readonly audit?: AuditLog | undefined
  /** Aborted if the server is stopped during startup. */
  readonly signal: AbortSignal
  /** Called when the other servers have removed this server's member from the etcd cluster. */
  readonly onRemoved: () => void
}
