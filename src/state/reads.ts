/**
 * Assembles a ReadTx from the accessors of all tables. Before reading, every accessor calls `see` to record the watch
 * topic that its result depends on.
 */
import { aclReads } from './acl-accessors.ts'
import { caReads } from './ca-accessors.ts'
import { catalogReads } from './catalog-accessors.ts'
import { configEntryReads } from './config-entry-accessors.ts'
import { gatewayApiReads } from './gateway-api-accessors.ts'
import { kubernetesServiceReads } from './kubernetes-service-accessors.ts'
import { kvReads } from './kv-accessors.ts'
import { multiClusterReads } from './multi-cluster-accessors.ts'
import { operatorReads } from './operator-accessors.ts'
import { preparedQueryReads } from './prepared-query-accessors.ts'
import { sessionReads } from './session-accessors.ts'
import type { ReadSource } from './tables.ts'
import type { ReadTx } from './transactions.ts'
import { trustReads } from './trust-accessors.ts'

export function createReadTx(source: ReadSource): ReadTx {
  return {
    ...catalogReads(source),
    ...kvReads(source),
    ...configEntryReads(source),
    ...operatorReads(source),
    ...trustReads(source),
    ...aclReads(source),
    ...caReads(source),
    ...sessionReads(source),
    ...preparedQueryReads(source),
    ...kubernetesServiceReads(source),
    ...gatewayApiReads(source),
    ...multiClusterReads(source),
  }
}
