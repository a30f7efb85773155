/**
 * Assembles a WriteTx from the accessors of each table family.
 */
import { createAclWriters } from './acl-accessors.ts'
import { createCaWriters } from './ca-accessors.ts'
import { createCatalogWriters } from './catalog-accessors.ts'
import { createConfigEntryWriters } from './config-entry-accessors.ts'
import { createGatewayApiWriters } from './gateway-api-accessors.ts'
import { createKubernetesServiceWriters } from './kubernetes-service-accessors.ts'
import { createKvWriters } from './kv-accessors.ts'
import { createMultiClusterWriters } from './multi-cluster-accessors.ts'
import { createOperatorWriters } from './operator-accessors.ts'
import type { WritePlan } from './plan.ts'
import { createPreparedQueryWriters } from './prepared-query-accessors.ts'
import { createReadTx } from './reads.ts'
import { createSessionWriters } from './session-accessors.ts'
import type { WriteTx } from './transactions.ts'
import { createTrustWriters } from './trust-accessors.ts'

export function createWriteTx(plan: WritePlan): WriteTx {
  return {
    ...createReadTx(plan),
    ...createCatalogWriters(plan),
    ...createKvWriters(plan),
    ...createConfigEntryWriters(plan),
    ...createOperatorWriters(plan),
    ...createTrustWriters(plan),
    ...createAclWriters(plan),
    ...createCaWriters(plan),
    ...createSessionWriters(plan),
    ...createPreparedQueryWriters(plan),
    ...createKubernetesServiceWriters(plan),
    ...createGatewayApiWriters(plan),
    ...createMultiClusterWriters(plan),
    get pendingIndex() {
      return plan.pendingIndex
    },
    get resumed() {
      return plan.resumed
    },
  }
}
