/**
 * The storage engine interface and its engines: durable key-value storage with a change stream.
 */
export {
  type ChangeBatch,
  type CommitResult,
  type KeyChange,
  type KeyValueRecord,
  type KeyWrite,
  type Lease,
  type LoadResult,
  type ReplacementGuard,
  STORE_META_PREFIX,
  type StoredRecord,
  type StoreEngine,
  type StoreUsage,
  type Transaction,
} from './engine.ts'
export { storeError } from './errors.ts'
export type { EtcdTlsCredentials } from './etcd/client.ts'
export { type EtcdEngine, openEtcdEngine } from './etcd/engine.ts'
export { EtcdMaintenance } from './etcd/maintenance.ts'
export { type EtcdBinary, inspectEtcdBinary } from './etcd/member-binary.ts'
export type { EtcdTlsFiles } from './etcd/member-config.ts'
export { EtcdMemberProcess } from './etcd/member-process.ts'
export { type EtcdMemberInfo, EtcdMembership, type MembershipCallOptions } from './etcd/membership.ts'
export { NOOP_STORE_MEMBERSHIP, type StoreMember, type StoreMembership } from './members.ts'

export { openMemoryStore, openSqlite } from './sqlite-engine.ts'
export { MAX_KEY_BYTES, MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS } from './transaction.ts'
export { STORE_VERSION } from './version.ts'
