/**
 * Turns an archive from Hanse or Consul into verified store records in a spool file. Nothing else has changed by then.
 */
import { errorMessageOf } from '#base'
import {
  type ArchiveMeta,
  isHanseSnapshot,
  RecordReader,
  RecordSorter,
  readAnyArchive,
  type SnapshotRecord,
  type SpoolFile,
  snapshotError,
} from '#snapshot'
import { RestoredRecordValidator, type RestoreOrigin, STATE_SCHEMA_VERSION, type State, storeIdIn } from '#state'
import { ConsulConverter, type ConsulSnapshotSummary, type ImportSite } from './import/converter.ts'
import { indexAfterLoss, lostVirtualIps, lostWrites } from './lost-writes.ts'

/**
 * The least distance between a Consul snapshot's index and the first index after its import. Consul keeps writing after the
 * snapshot, and its agents ignore a result whose index has not grown.
 */
export const IMPORT_INDEX_MARGIN = 1_000_000_000

/** The server that restores. */
export interface RestoreSite extends Required<ImportSite> {
  readonly datacenter: string
  readonly wallMs: number
  /** Undefined counts as an empty store. */
  readonly state?: State
  /** Whether Consul's servers are known to be gone. */
  readonly isSwitched?: boolean
  /** The operator's agreement to lose the cluster peerings of a Consul snapshot. */
  readonly dropPeerings?: boolean | undefined
}

/** A snapshot that is ready for `State.restore()`. */
export interface ReceivedSnapshot extends RestoreOrigin {
  readonly meta: ArchiveMeta
  /** The index that all later ones must exceed. */
  readonly index: number
  /** Whether the live store wrote the snapshot, and has seen all writes since. */
  readonly isOfThisStore: boolean
  /** How many virtual IPs another store may have allocated after the snapshot. */
  readonly lostVirtualIps: number
  /** Undefined for a Hanse snapshot. */
  readonly consul: ConsulSnapshotSummary | undefined
  /** Reads the records from the start, while the spool file is open. */
  readonly records: () => AsyncIterable<readonly SnapshotRecord[]>
}

/** Reads an archive into an empty spool file. @throws SNAPSHOT_ codes, and the errors of `archive` */
export async function receiveSnapshot(
  archive: AsyncIterable<Uint8Array>,
  spool: SpoolFile,
  site: RestoreSite,
): Promise<ReceivedSnapshot> {
  const { datacenter, state, wallMs } = site
  let storeId: string | undefined
  const validator = new RestoredRecordValidator()
  const sorter = new RecordSorter(spool)
  const converter = new ConsulConverter(site, (record) => sorter.add(record))
  const meta = await readAnyArchive(archive, {
    onMeta: ({ Datacenter, Schema }) => {
      if (Schema > STATE_SCHEMA_VERSION)
        throw snapshotError('SNAPSHOT_NEWER', { what: 'schema', found: Schema, known: STATE_SCHEMA_VERSION })
      if (Datacenter !== datacenter)
        throw snapshotError('SNAPSHOT_OF_ANOTHER_DATACENTER', { found: Datacenter, datacenter })
    },
    onState: async (bytes, records) => {
      for (const record of records) {
        checkRecord(validator, record)
        storeId ??= storeIdIn(record)
      }
      await spool.write(bytes)
    },
    onConsulRecords: (records) => {
      for (const record of records) converter.add(record)
      return sorter.flush()
    },
  })
  if (isHanseSnapshot(meta)) {
    const liveIndex = state?.index ?? 0
    // A store knows what followed its own snapshot, unless its disk was rolled back.
    const isOfThisStore = storeId === state?.read((tx) => tx.dataSet()?.ID).value && liveIndex >= meta.Index
    const received = { meta, isOfThisStore, consul: undefined, records: () => recordsOf(spool) }
    if (isOfThisStore) return { ...received, index: meta.Index, lostVirtualIps: 0 }
    const index = indexAfterLoss(meta, liveIndex, wallMs)
    return { ...received, index, lostVirtualIps: lostVirtualIps(meta, wallMs) }
  }
  const consul = converter.finish(meta)
  requireImportable(consul, site)
  await sorter.flush(true)
  // A record that cannot be loaded would keep the servers from starting, so trust the converter no more than a client.
  for await (const records of sorter.read()) for (const record of records) checkRecord(validator, record)
  const imported = {
    index: meta.Index,
    wallMs,
    isSwitched: site.isSwitched === true,
    hasAgents: consul.agents.length > 0,
    config: converter.configFacts,
    vault: consul.vault,
  }
  const index = meta.Index + IMPORT_INDEX_MARGIN + lostWrites(meta, wallMs)
  return { meta, index, isOfThisStore: false, lostVirtualIps: 0, imported, consul, records: () => sorter.read() }
}

function requireImportable(summary: ConsulSnapshotSummary, site: RestoreSite): void {
  const { datacenter: found, role, refusals, peerings } = summary
  const { datacenter, primaryDatacenter } = site
  if (found !== '' && found !== datacenter) throw snapshotError('SNAPSHOT_IMPORT_DATACENTER', { found, datacenter })
  if (refusals.length > 0) throw snapshotError('SNAPSHOT_IMPORT_REFUSED', { reasons: refusals.join('; ') })
  if (role !== 'unknown' && (role === 'primary') !== (datacenter === primaryDatacenter))
    throw snapshotError('SNAPSHOT_IMPORT_ROLE', { role, primaryDatacenter })
  if (peerings.length > 0 && !site.dropPeerings)
    throw snapshotError('SNAPSHOT_IMPORT_PEERINGS', { peers: peerings.slice(0, 20).join(', ').slice(0, 1000) })
}

function checkRecord(validator: RestoredRecordValidator, record: SnapshotRecord): void {
  try {
    validator.check(record)
  } catch (error) {
    throw snapshotError('SNAPSHOT_UNREADABLE', { reason: errorMessageOf(error) }, error)
  }
}

async function* recordsOf(spool: SpoolFile): AsyncGenerator<readonly SnapshotRecord[]> {
  const reader = new RecordReader()
  for await (const chunk of spool.read()) {
    const records = reader.push(chunk)
    if (records.length > 0) yield records
  }
}
