/**
 * The options for opening a store, and the handle of an open store.
 */
import type { Clock, HanseError, LogSink, Metrics, Random } from '#base'
import type { GossipPool } from '#gossip'
import type { TlsIdentity } from '#net'
import type { EtcdTlsCredentials, StoreEngine, StoreMembership } from '#store'
import type { RuntimeConfig } from '../config/runtime.ts'

export interface StoreOptions {
  readonly config: RuntimeConfig
  /** The directory of an embedded store to migrate into a newly bootstrapped etcd. */
  readonly moveFrom?: string | undefined
  /** Set if this server may only join a datacenter. It is thrown instead of creating one. */
  readonly creationRefusal?: HanseError | undefined
  readonly nodeId: string
  readonly dataDir: string
  readonly identity: () => TlsIdentity | undefined
}

export interface StoreDependencies {
  readonly logSink: LogSink
  readonly metrics: Metrics
  readonly clock: Clock
  readonly random: Random
  /** Aborted if the server is stopped during startup. */
  readonly signal: AbortSignal
}

/** Additional dependencies of the managed etcd store. */
export interface ManagedStoreDependencies extends StoreDependencies {
  /** The gossip pool in which the servers discover each other. */
  readonly lan: GossipPool
  /** Called when the other servers have removed this server's member from the etcd cluster. */
  readonly onRemoved: () => void
}

export interface StoreHandle {
  readonly engine: StoreEngine
  /** The managed etcd member, if there is one. */
  readonly etcd?: {
    /** Removes the member from etcd when its server leaves permanently. */
    leave(): Promise<void>
    /** Renames the etcd member's data directory, so that the next start joins as a new member. */
    putAside(): void
    /** Gives the member the server's current certificate and CAs. */
    updateTlsFiles(): void
    /** Restarts the member if its CAs have changed. */
    loadCas(engine: StoreEngine, signal: AbortSignal): Promise<void>
  }
  /** The etcd cluster's membership. Set only for the managed etcd, where each server runs one member. */
  readonly members?: StoreMembership
  /** Returns the certificates in use for an external etcd. */
  readonly credentials?: () => EtcdTlsCredentials | undefined
  /**
   * Re-reads the store's client certificates. The returned function activates them.
   *
   * @throws TLS_FILE_UNREADABLE, X509_ codes
   */
  renew(): () => void
  close(): Promise<void>
}
