/**
 * Connects scheduled backups to a server's state.
 */
import { BackupSchedule } from '#backup'
import { UNKNOWN_DATA_ORIGIN } from '#codec'
import type { RpcEndpoints } from '#endpoints'
import type { State } from '#state'
import type { Leadership } from './leadership.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/** Returns the backup schedule, not yet started, or undefined if backups are off. */
export function createBackupSchedule(
  { config, nodeId }: ServerCoreOptions,
  { logSink, ...shared }: ServerCoreDependencies,
  { state, endpoints, leadership }: { state: State; endpoints: RpcEndpoints; leadership: Leadership },
): BackupSchedule | undefined {
  if (config.backup === undefined) return undefined
  return new BackupSchedule(config.backup, {
    ...shared,
    datacenter: config.datacenter,
    nodeId,
    dataDir: config.dataDir,
    log: logSink.logger('agent.backup'),
    isLeader: () => leadership.leading,
    dataId() {
      const dataSet = state.read((tx) => tx.dataSet()).value
      return dataSet?.Origin && dataSet.Origin !== UNKNOWN_DATA_ORIGIN ? dataSet.Origin : dataSet?.ID
    },
    async snapshot() {
      // Require up-to-date state, so that a server that cannot reach the store does not save stale data as a new
      // backup.
      await state.consistent()
      return (await endpoints.snapshots.saveForBackup()).archive
    },
  })
}
