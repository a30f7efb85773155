/**
 * Assembles a ReadTx from the accessors of all tables. Before reading, every accessor calls `see` to record the watch
 * topic that its result depends on.
 */
import { createAclReaders } from './acl/acl-accessors.ts'
import { createCatalogReaders } from './catalog/catalog-accessors.ts'
import { createPreparedQueryReaders } from './catalog/prepared-query-accessors.ts'
import { createFederatedServiceReaders } from './federation/federated-service-accessors.ts'
import { createOperatorReaders } from './federation/operator-accessors.ts'
import { createTrustReaders } from './federation/trust-accessors.ts'
import { createKubernetesClusterReaders } from './kubernetes/cluster-accessors.ts'
import { createGatewayApiReaders } from './kubernetes/gateway-api-accessors.ts'
import { createKubernetesServiceReaders } from './kubernetes/kubernetes-service-accessors.ts'
import { createMultiClusterReaders } from './kubernetes/multi-cluster-accessors.ts'
import { createNamespacePolicyReaders } from './kubernetes/namespace-policy-accessors.ts'
import { createKvReaders } from './kv/kv-accessors.ts'
import { createSessionReaders } from './kv/session-accessors.ts'
import { createCaReaders } from './mesh/ca-accessors.ts'
import { createConfigEntryReaders } from './mesh/config-entry-accessors.ts'
import { createIntentionBlockReaders } from './mesh/intention-block-accessors.ts'
import { createResolvedHostReaders } from './mesh/resolved-host-accessors.ts'
import { createPeeringReaders } from './peering/peering-accessors.ts'
import type { ReadSource } from './tables.ts'
import type { ReadTx } from './transactions.ts'

export function createReadTx(datacenter: string, source: ReadSource): ReadTx {
  return {
    datacenter,
    ...createCatalogReaders(source),
    ...createKvReaders(source),
    ...createConfigEntryReaders(source),
    ...createIntentionBlockReaders(source),
    ...createResolvedHostReaders(source),
    ...createFederatedServiceReaders(source),
    ...createOperatorReaders(source),
    ...createTrustReaders(source),
    ...createAclReaders(source),
    ...createCaReaders(source),
    ...createSessionReaders(source),
    ...createPreparedQueryReaders(source),
    ...createKubernetesClusterReaders(source),
    ...createNamespacePolicyReaders(source),
    ...createKubernetesServiceReaders(source),
    ...createGatewayApiReaders(source),
    ...createMultiClusterReaders(source),
    ...createPeeringReaders(source),
  }
}
