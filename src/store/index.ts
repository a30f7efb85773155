/**
 * The storage engine interface and its engines: durable key-value storage with a change stream.
 */
export {
  type Change,
  type ChangeBatch,
  type CommitResult,
  type Engine,
  type KeyValueRecord,
  type Lease,
  type LoadResult,
  META_PREFIX,
  type StoredRecord,
  type Transaction,
  type Write,
} from './engine.ts'
export { storeError } from './errors.ts'
export type { EtcdIdentity } from './etcd/client.ts'
export { type EtcdEngine, openEtcd } from './etcd/engine.ts'
export { EtcdMaintenance } from './etcd/maintenance.ts'
export type { EtcdTlsFiles } from './etcd/member-arguments.ts'
export { type EtcdBinary, inspectEtcdBinary } from './etcd/member-binary.ts'
export { EtcdMemberProcess } from './etcd/member-process.ts'
export { type EtcdMemberInfo, EtcdMembership, type MembershipCallOptions } from './etcd/membership.ts'
export { NO_MEMBERS, type StoreMember, type StoreMembers } from './members.ts'

export { openMemoryStore, openSqlite } from './sqlite-engine.ts'
export { MAX_KEY_BYTES, MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS } from './transaction.ts'
export { STORE_VERSION } from './version.ts'
