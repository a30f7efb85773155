/**
 * Assembles a WriteTx from the accessors of each table family.
 */
import { createAclWriters } from './acl/acl-accessors.ts'
import { createCatalogWriters } from './catalog/catalog-accessors.ts'
import { createPreparedQueryWriters } from './catalog/prepared-query-accessors.ts'
import { createFederatedServiceWriters } from './federation/federated-service-accessors.ts'
import { createOperatorWriters } from './federation/operator-accessors.ts'
import { createTrustWriters } from './federation/trust-accessors.ts'
import { createKubernetesClusterWriters } from './kubernetes/cluster-accessors.ts'
import { createGatewayApiWriters } from './kubernetes/gateway-api-accessors.ts'
import { createKubernetesServiceWriters } from './kubernetes/kubernetes-service-accessors.ts'
import { createMultiClusterWriters } from './kubernetes/multi-cluster-accessors.ts'
import { createNamespacePolicyWriters } from './kubernetes/namespace-policy-accessors.ts'
import { createKvWriters } from './kv/kv-accessors.ts'
import { createSessionWriters } from './kv/session-accessors.ts'
import { createCaWriters } from './mesh/ca-accessors.ts'
import { createConfigEntryWriters } from './mesh/config-entry-accessors.ts'
import { createIntentionBlockWriters } from './mesh/intention-block-accessors.ts'
import { createResolvedHostWriters } from './mesh/resolved-host-accessors.ts'
import { createPeeringWriters } from './peering/peering-accessors.ts'
import type { WritePlan } from './plan.ts'
import { createReadTx } from './reads.ts'
import type { WriteTx } from './transactions.ts'

export function createWriteTx(datacenter: string, plan: WritePlan): WriteTx {
  return {
    ...createReadTx(datacenter, plan),
    ...createCatalogWriters(plan),
    ...createKvWriters(plan),
    ...createConfigEntryWriters(plan),
    ...createIntentionBlockWriters(plan),
    ...createResolvedHostWriters(plan),
    ...createFederatedServiceWriters(plan),
    ...createOperatorWriters(plan),
    ...createTrustWriters(plan),
    ...createAclWriters(plan),
    ...createCaWriters(plan),
    ...createSessionWriters(plan),
    ...createPreparedQueryWriters(plan),
    ...createKubernetesClusterWriters(plan),
    ...createNamespacePolicyWriters(plan),
    ...createKubernetesServiceWriters(plan),
    ...createGatewayApiWriters(plan),
    ...createMultiClusterWriters(plan),
    ...createPeeringWriters(plan),
    get pendingIndex() {
      return plan.pendingIndex
    },
    get resumed() {
      return plan.resumed
    },
  }
}
