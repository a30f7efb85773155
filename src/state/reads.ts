/**
 * Assembles a ReadTx from the accessors of all tables. Before reading, every accessor calls `see` to record the watch
 * topic that its result depends on.
 */
import { createAclReaders } from './acl-accessors.ts'
import { createCaReaders } from './ca-accessors.ts'
import { createCatalogReaders } from './catalog-accessors.ts'
import { createConfigEntryReaders } from './config-entry-accessors.ts'
import { createGatewayApiReaders } from './gateway-api-accessors.ts'
import { createKubernetesServiceReaders } from './kubernetes-service-accessors.ts'
import { createKvReaders } from './kv-accessors.ts'
import { createMultiClusterReaders } from './multi-cluster-accessors.ts'
import { createOperatorReaders } from './operator-accessors.ts'
import { createPreparedQueryReaders } from './prepared-query-accessors.ts'
import { createSessionReaders } from './session-accessors.ts'
import type { ReadSource } from './tables.ts'
import type { ReadTx } from './transactions.ts'
import { createTrustReaders } from './trust-accessors.ts'

export function createReadTx(source: ReadSource): ReadTx {
  return {
    ...createCatalogReaders(source),
    ...createKvReaders(source),
    ...createConfigEntryReaders(source),
    ...createOperatorReaders(source),
    ...createTrustReaders(source),
    ...createAclReaders(source),
    ...createCaReaders(source),
    ...createSessionReaders(source),
    ...createPreparedQueryReaders(source),
    ...createKubernetesServiceReaders(source),
    ...createGatewayApiReaders(source),
    ...createMultiClusterReaders(source),
  }
}
