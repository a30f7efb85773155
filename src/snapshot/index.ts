/**
 * The snapshot file format, used to back up a whole datacenter. Servers and the CLI write, verify and read it as a
 * stream; the state layer interprets the records.
 */
export { checkArchive, readAnyArchive, readArchive } from './archive-reader.ts'
export { createArchiveStream } from './archive-writer.ts'
export { type Attachments, attachFiles, MAX_ATTACHMENT_BYTES, readBackup } from './attachments.ts'
export { CONSUL_RECORD_TYPES, type ConsulRecord, type ConsulRecordType } from './consul-records.ts'
export { snapshotError } from './errors.ts'
export { MAX_STATE_FILE_BYTES } from './limits.ts'
export {
  type ArchiveMeta,
  buildSnapshotMeta,
  isHanseSnapshot,
  LATER_BLOCKS_WARNING,
  type SnapshotMeta,
  snapshotWallMs,
} from './meta.ts'
export { RecordSorter } from './record-sorter.ts'
export { encodeRecords, fitsInStore, RecordReader, type SnapshotRecord } from './records.ts'
export { SpoolFile } from './spool.ts'
export { type RecordGroupStats, type RecordStatsCollector, recordTypeOfKey, SnapshotSummary } from './summary.ts'
export { streamTarArchive } from './tar.ts'
