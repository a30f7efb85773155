/**
 * Prepares an empty machine to start as a server of a backup's datacenter, without contacting anything.
 *
 * server-files.ts collects what the backup carries, config-directory.ts writes the configuration, and the server loads
 * the data at its first start (pending-snapshot.ts).
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Clock, errorMessageOf } from '#base'
import { keyringFilePath } from '#gossip'
import { type Attachments, readBackup, type SnapshotMeta, snapshotError } from '#snapshot'
import { RestoredRecordValidator } from '#state'
import { configOriginOf } from '../config/load.ts'
import { readConfiguredFiles } from '../configured-files.ts'
import { SERVER_IDS_FILE } from '../node-id.ts'
import { openDataDirectory } from '../store/data-directory.ts'
import { hasServerData, pendingSnapshotPath, rejectConsulDataDirectory } from '../store/data-kinds.ts'
import { writeConfigDirectory } from './config-directory.ts'
import { rebuildError } from './errors.ts'
import { ATTACHED, DATA_FILES, REGISTRATION_FOLDERS } from './server-files.ts'
import { programSettings, withoutKeysOf } from './settings.ts'
import { WrittenFiles } from './written-files.ts'

const REGISTRATION = new RegExp(`^(${REGISTRATION_FOLDERS.join('|')})/\\w[\\w.-]*$`)
const RESTORED_FILES = [keyringFilePath('', 'lan'), keyringFilePath('', 'wan'), SERVER_IDS_FILE, ...DATA_FILES]
/** What an otherwise empty data directory may contain, also after an interrupted rebuild. */
const HARMLESS_ENTRY =
  /^(lost\+found|backups|serf|server-ids|local-ca|services|checks|acl-tokens\.json.*|rebuild\.snap.*)$/

/** A backup, and where to put it. */
export interface RebuildOptions {
  /** The decrypted backup. */
  readonly archive: AsyncIterable<Uint8Array>
  /** Writes the decrypted backup to a file, atomically. */
  readonly saveArchive: (path: string) => Promise<void>
  /** A configuration directory with flags of `hanse agent` that override the backup's settings, or a data directory. */
  readonly target: { readonly directory: string; readonly args: readonly string[] } | { readonly dataDir: string }
  readonly clock: Clock
}

/** What a rebuild has prepared. */
export interface RebuiltServer {
  readonly meta: SnapshotMeta
  readonly dataDir: string
  /** Undefined if only a data directory was written. */
  readonly server?: {
    readonly nodeName: string
    readonly address: string
    readonly sharesStore: boolean
    readonly programs: readonly string[]
  }
}

function readVerified(archive: AsyncIterable<Uint8Array>) {
  const validator = new RestoredRecordValidator()
  return readBackup(archive, {
    onState(_, records) {
      try {
        for (const record of records) validator.check(record)
      } catch (error) {
        throw snapshotError('SNAPSHOT_UNREADABLE', { reason: errorMessageOf(error) }, error)
      }
    },
  })
}

/** @param isChosen - whether the operator has named the directory. A backup could name any directory */
function requireEmpty(path: string, isChosen: boolean): void {
  // A server that failed to start has created a store, but has not used it.
  if (!existsSync(path) || existsSync(pendingSnapshotPath(path))) return
  if (hasServerData(path) || !(isChosen || readdirSync(path).every((name) => HARMLESS_ENTRY.test(name))))
    throw rebuildError('REBUILD_NOT_EMPTY', { path })
}

/** A repeated rebuild keeps the first one's settings and keys, which may not fit the data of another backup. */
function requireSameBackup(directory: string, dataDir: string, { ID }: SnapshotMeta, written: WrittenFiles): void {
  const marker = join(directory, 'rebuilt-from')
  if (existsSync(pendingSnapshotPath(dataDir)) && existsSync(marker) && readFileSync(marker, 'utf8') !== ID) {
    const reason = `it was prepared from another backup, so first empty "${directory}" and "${dataDir}"`
    throw rebuildError('REBUILD_REFUSED', { reason })
  }
  written.put(marker, ID)
}

function writeDataFiles(
  { dataDir, nodeName }: { readonly dataDir: string; readonly nodeName?: string },
  files: Attachments,
  written: WrittenFiles,
): void {
  const isSameNode = nodeName === String(files.get(ATTACHED.nodeName))
  openDataDirectory(dataDir)
  for (const [name, content] of files) {
    const path = name.startsWith(ATTACHED.data) ? name.slice(ATTACHED.data.length) : ''
    if (RESTORED_FILES.includes(path) || (isSameNode && REGISTRATION.test(path)))
      written.put(join(dataDir, path), content)
  }
}

/** Leaves a verified Consul snapshot, which carries no files, in an empty data directory. @throws REBUILD_NOT_EMPTY */
export async function prepareImport(dataDir: string, saveArchive: RebuildOptions['saveArchive']): Promise<void> {
  requireEmpty(dataDir, true)
  openDataDirectory(dataDir)
  await saveArchive(pendingSnapshotPath(dataDir))
}

/** @throws REBUILD_, SNAPSHOT_ and CONFIG_ codes and the errors of certificates, after removing what it has written */
export async function rebuildServer({ archive, saveArchive, target, clock }: RebuildOptions): Promise<RebuiltServer> {
  const { meta, files } = await readVerified(archive)
  const written = new WrittenFiles()
  const configure = (): RebuiltServer => {
    if ('dataDir' in target) {
      requireEmpty(target.dataDir, true)
      writeDataFiles(target, files, written)
      return { meta, dataDir: target.dataDir }
    }
    const { config, chosen } = writeConfigDirectory({ ...target, files, written, clock })
    const { datacenter, dataDir, nodeName, advertiseAddress: address, store } = config
    if (datacenter !== meta.Datacenter) {
      const reason = `the backup is from datacenter "${meta.Datacenter}", but the configuration is for "${datacenter}"`
      throw rebuildError('REBUILD_REFUSED', { reason })
    }
    requireEmpty(dataDir, 'data_dir' in chosen)
    rejectConsulDataDirectory(config)
    requireSameBackup(target.directory, dataDir, meta, written)
    writeDataFiles(config, files, written)
    readConfiguredFiles(config, clock)
    const programs = programSettings(withoutKeysOf(configOriginOf(config).settings, chosen))
    return { meta, dataDir, server: { nodeName, address, sharesStore: store.kind !== 'sqlite', programs } }
  }
  try {
    const rebuilt = configure()
    await saveArchive(pendingSnapshotPath(rebuilt.dataDir))
    return rebuilt
  } catch (error) {
    written.undo()
    throw error
  }
}
