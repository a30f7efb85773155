/**
 * Assembles a WriteTx from the accessors of each table family.
 */
import { aclWrites } from './acl-accessors.ts'
import { caWrites } from './ca-accessors.ts'
import { catalogWrites } from './catalog-accessors.ts'
import { configEntryWrites } from './config-entry-accessors.ts'
import { gatewayApiWrites } from './gateway-api-accessors.ts'
import { kubernetesServiceWrites } from './kubernetes-service-accessors.ts'
import { kvWrites } from './kv-accessors.ts'
import { multiClusterWrites } from './multi-cluster-accessors.ts'
import { operatorWrites } from './operator-accessors.ts'
import type { WritePlan } from './plan.ts'
import { preparedQueryWrites } from './prepared-query-accessors.ts'
import { createReadTx } from './reads.ts'
import { sessionWrites } from './session-accessors.ts'
import type { WriteTx } from './transactions.ts'
import { trustWrites } from './trust-accessors.ts'

export function createWriteTx(plan: WritePlan): WriteTx {
  return {
    ...createReadTx(plan),
    ...catalogWrites(plan),
    ...kvWrites(plan),
    ...configEntryWrites(plan),
    ...operatorWrites(plan),
    ...trustWrites(plan),
    ...aclWrites(plan),
    ...caWrites(plan),
    ...sessionWrites(plan),
    ...preparedQueryWrites(plan),
    ...kubernetesServiceWrites(plan),
    ...gatewayApiWrites(plan),
    ...multiClusterWrites(plan),
    get pendingIndex() {
      return plan.pendingIndex
    },
    get resumed() {
      return plan.resumed
    },
  }
}
