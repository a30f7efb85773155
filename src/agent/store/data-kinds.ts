/**
 * Tells whose data a directory holds, without opening it. A client agent uses this too, so it must not import a store.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { agentError } from '../agent-errors.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { readEtcdMemberState } from '../etcd/record.ts'

/** The Raft log files of a Consul server: BoltDB or the WAL backend. */
const CONSUL_RAFT_LOGS = ['raft.db', 'wal']

export function embeddedStorePath(dataDir: string): string {
  return join(dataDir, 'store')
}

/** Returns the path of the snapshot that a rebuilt server loads at its first start. */
export const pendingSnapshotPath = (dataDir: string): string => join(dataDir, 'rebuild.snap')

/** Whether a data directory contains Hanse server data, in any store. */
export function hasServerData(dataDir: string): boolean {
  return existsSync(join(embeddedStorePath(dataDir), 'store.db')) || readEtcdMemberState(dataDir) !== 'none'
}

function hasConsulServerData(dataDir: string): boolean {
  return CONSUL_RAFT_LOGS.some((name) => existsSync(join(dataDir, 'raft', name)))
}

/** Whether a data directory contains a Consul server's Raft log but no Hanse store. */
export function hasOnlyConsulData(dataDir: string): boolean {
  if (dataDir === '' || hasServerData(dataDir)) return false
  return hasConsulServerData(dataDir)
}

/**
 * Rejects the data directory of a Consul server. Hanse cannot read Consul's data, so Hanse would start an empty
 * datacenter with the Consul server's identity, and secondaries would then replicate the empty state. A directory in
 * which Hanse has already run is accepted.
 *
 * @returns a warning, instead of throwing, if an external etcd is configured. That etcd may already hold the data,
 *   which `rejectUnmigratedConsulData()` checks later.
 * @throws DATA_OF_CONSUL
 */
export function rejectConsulDataDirectory({
  dataDir,
  store,
}: Pick<RuntimeConfig, 'dataDir' | 'store'>): string | undefined {
  if (!hasOnlyConsulData(dataDir)) return undefined
  if (store.kind !== 'named-etcd') throw agentError('DATA_OF_CONSUL', { path: dataDir })
  return `data_dir "${dataDir}" contains the Raft data of a Consul server: the server will start only if etcd already contains Hanse data (see docs/guides/migrate-from-consul.md)`
}

/**
 * Rejects a server's data directory. A client agent would take the server's node ID and deregister its services.
 * @throws DATA_OF_SERVER
 */
export function rejectServerDataDirectory(dataDir: string): void {
  if (dataDir === '') return
  // A server with an external etcd has no store here, but it has been in the WAN pool.
  const wasInWanPool = existsSync(join(dataDir, 'serf', 'remote.snapshot'))
  if (wasInWanPool || hasServerData(dataDir) || hasConsulServerData(dataDir))
    throw agentError('DATA_OF_SERVER', { path: dataDir })
}
