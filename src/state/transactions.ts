/**
 * The read and write transaction interfaces, which all code above the state layer uses.
 *
 * Every ReadTx accessor tracks what it read at the finest possible granularity, so that the read's index and watch
 * cover exactly that data. Records are frozen and shared by all readers, and an unchanged record is the same object in
 * the next read. A transaction is valid only inside the callback that received it.
 */
import type { AclReaders, AclWriters } from './acl/acl-accessors.ts'
import type { CatalogReaders, CatalogWriters } from './catalog/catalog-accessors.ts'
import type { PreparedQueryReaders, PreparedQueryWriters } from './catalog/prepared-query-accessors.ts'
import type { FederatedServiceReaders, FederatedServiceWriters } from './federation/federated-service-accessors.ts'
import type { OperatorReaders, OperatorWriters } from './federation/operator-accessors.ts'
import type { TrustReaders, TrustWriters } from './federation/trust-accessors.ts'
import type { KubernetesClusterReaders, KubernetesClusterWriters } from './kubernetes/cluster-accessors.ts'
import type { GatewayApiReaders, GatewayApiWriters } from './kubernetes/gateway-api-accessors.ts'
import type { KubernetesServiceReaders, KubernetesServiceWriters } from './kubernetes/kubernetes-service-accessors.ts'
import type { MultiClusterReaders, MultiClusterWriters } from './kubernetes/multi-cluster-accessors.ts'
import type { NamespacePolicyReaders, NamespacePolicyWriters } from './kubernetes/namespace-policy-accessors.ts'
import type { KvReaders, KvWriters } from './kv/kv-accessors.ts'
import type { SessionReaders, SessionWriters } from './kv/session-accessors.ts'
import type { CaReaders, CaWriters } from './mesh/ca-accessors.ts'
import type { ConfigEntryReaders, ConfigEntryWriters } from './mesh/config-entry-accessors.ts'
import type { IntentionBlockReaders, IntentionBlockWriters } from './mesh/intention-block-accessors.ts'
import type { ResolvedHostReaders, ResolvedHostWriters } from './mesh/resolved-host-accessors.ts'
import type { PeeringReaders, PeeringWriters } from './peering/peering-accessors.ts'
import type { Watch } from './watches.ts'

/** The result of a read, with the index and the watch that a blocking query needs. */
export interface StateReadResult<T> {
  readonly value: T
  /** The highest index at which any of the data that was read last changed. Always at least 1. */
  readonly index: number
  readonly watch: Watch
}

/** A read transaction, valid only inside the callback that received it. */
export interface ReadTx
  extends CatalogReaders,
    KvReaders,
    ConfigEntryReaders,
    IntentionBlockReaders,
    ResolvedHostReaders,
    PeeringReaders,
    OperatorReaders,
    FederatedServiceReaders,
    TrustReaders,
    AclReaders,
    CaReaders,
    SessionReaders,
    KubernetesClusterReaders,
    NamespacePolicyReaders,
    KubernetesServiceReaders,
    GatewayApiReaders,
    MultiClusterReaders,
    PreparedQueryReaders {
  /** The datacenter whose state this is. */
  readonly datacenter: string
}

/**
 * A write transaction. Reads see its own earlier writes. The CreateIndex and ModifyIndex of a put record are ignored,
 * because the commit sets them. Putting an unchanged record writes nothing and changes no index. Every put returns
 * whether it changed anything, and every delete whether the record existed.
 *
 * A record seen by a point read (`get`) must be unchanged at the commit; otherwise the callback runs again.
 */
export interface WriteTx
  extends ReadTx,
    CatalogWriters,
    KvWriters,
    ConfigEntryWriters,
    IntentionBlockWriters,
    ResolvedHostWriters,
    PeeringWriters,
    OperatorWriters,
    FederatedServiceWriters,
    TrustWriters,
    AclWriters,
    CaWriters,
    SessionWriters,
    KubernetesClusterWriters,
    NamespacePolicyWriters,
    KubernetesServiceWriters,
    GatewayApiWriters,
    MultiClusterWriters,
    PreparedQueryWriters {
  /**
   * The provisional index of the records that this transaction writes. The final index is the `index` of
   * StateWriteResult.
   */
  readonly pendingIndex: number
  /**
   * Whether this write is a bulk deletion that spans several transactions, and an earlier transaction has already been
   * committed. If so, the callback must finish the deletion, even if the conditions that the callback checked on its
   * first run no longer hold.
   */
  readonly resumed: boolean
}
