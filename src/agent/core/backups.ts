/**
 * Connects scheduled backups to a server's state.
 */
import { createHash } from 'node:crypto'
import { join } from 'node:path'
import { BackupSchedule } from '#backup'
import { UNKNOWN_DATA_ORIGIN } from '#codec'
import type { RpcEndpoints } from '#endpoints'
import type { Gossip } from '#gossip'
import { type ReadTx, readLastingTrustSecrets, type State } from '#state'
import { collectServerFiles } from '../rebuild/server-files.ts'
import type { Leadership } from './leadership.ts'
import type { ServerCoreDependencies, ServerCoreOptions } from './options.ts'

/** Returns the stored trust and blocks, without the parts that change while nothing is decided, such as a member's absence. */
function lastingTrust(tx: ReadTx): unknown {
  const { Primary, Epoch, History, ServerCAs, PromotionKey, Members, Rotation } = tx.federationTrust() ?? {}
  return [
    [Primary, Epoch, History?.Content, ServerCAs, PromotionKey, Rotation?.FinishedAt],
    Members?.map(({ ID, Status, CredentialHashes, Issuers }) => [ID, Status, CredentialHashes, Issuers]),
    readLastingTrustSecrets(tx).toSorted(),
    tx.caRoots()?.Roots?.map(({ ID, Active }) => [ID, Active]),
    tx.caAuthority()?.CertPEM,
    tx.intentionBlocks.all(),
  ]
}

/** Returns the backup schedule, not yet started, or undefined if backups are off. */
export function createBackupSchedule(
  { config, nodeId, dataDir, loadedConfig }: ServerCoreOptions,
  { logSink, ...shared }: ServerCoreDependencies,
  {
    state,
    endpoints,
    leadership,
    gossip,
  }: { state: State; endpoints: RpcEndpoints; leadership: Leadership; gossip: Gossip },
): BackupSchedule | undefined {
  if (config.backup === undefined) return undefined
  const log = logSink.logger('agent.backup')
  return new BackupSchedule(config.backup, {
    ...shared,
    datacenter: config.datacenter,
    nodeId,
    dataDir: config.dataDir,
    log,
    async files() {
      const { skipped, ...collected } = await collectServerFiles({ config: loadedConfig(), dataDir, gossip }, 'all')
      if (skipped.length > 0) log.warn('the backup lacks files', { count: skipped.length, first: skipped[0] })
      return collected
    },
    trust: {
      path: join(dataDir, 'backup-trigger'),
      async digest() {
        const { files } = await collectServerFiles({ config: loadedConfig(), dataDir, gossip }, 'lasting')
        const sum = createHash('sha256').update(JSON.stringify(state.read(lastingTrust).value))
        for (const [name, content] of files) sum.update(name).update(content)
        return sum.digest('hex')
      },
    },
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
