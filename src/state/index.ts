/**
 * In-memory tables, indexes and watches, derived from the store's change stream. The only module that decodes stored
 * records.
 */

export type { ServiceInstance } from './catalog/catalog-accessors.ts'
export { isNamedQueryOrTemplate } from './catalog/prepared-query-declarations.ts'
export type { RecordChange } from './change-feed.ts'
export { beginConsulImport, IMPORT_HOLD_MS, isImportHeld } from './consul-import.ts'
export { stateError } from './errors.ts'
export { federatedServiceKey } from './federation/federated-service-declarations.ts'
export { reservedVirtualIpsKey } from './federation/operator-declarations.ts'
export { federationTrustRecordKey } from './federation/trust-declarations.ts'
export { hasForgottenTrust, lastTrustChange, withTrustChangeRecorded } from './federation/trust-history.ts'
export {
  type Divergence,
  isPrimaryInDoubt,
  putDivergences,
  readDivergences,
  readLastingTrustSecrets,
  TRUST_OBSERVATIONS,
} from './federation/trust-observations.ts'
export { createImportWriters, type ImportWriters } from './imported-records.ts'
export { STATE_SCHEMA_VERSION } from './index-base.ts'
export { recordsSeenFrom } from './kubernetes/caller-view.ts'
export { DEFAULT_LOCK_DELAY_NS } from './kv/session-accessors.ts'
export { sessionCheckIds } from './kv/session-declarations.ts'
export { StoredRoots, StoredSigningCa } from './mesh/ca-declarations.ts'
export { intentionBlockKey } from './mesh/intention-block-declarations.ts'
export { hasPrimaryKey, intermediateNameOf } from './mesh/primary-key.ts'
export { RecordJsonFormatter } from './record-json.ts'
export { RestoredRecordValidator, SKIPPED_SERIALS, storeIdIn } from './restore.ts'
export type { DraftTableName, RestoreDraft } from './restore-draft.ts'
export { type RestoreOrigin, State, type StateWriteResult } from './state.ts'
export type { ReadTx, StateReadResult, WriteTx } from './transactions.ts'
export type { Watch } from './watches.ts'
export { isStoreOutage } from './write-outages.ts'
