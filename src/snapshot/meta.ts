/**
 * The metadata file of a snapshot, meta.json. Fields with a Consul equivalent use Consul's names.
 */
import { snapshotError } from './errors.ts'

/** The version of the archive layout: the names, order and meaning of its files. */
export const ARCHIVE_VERSION = 1
/** The format of state.bin. Archives from other software specify a different format or none. */
const FORMAT = 'hanse-records'
/** The Raft term in meta.json, which Consul's tools expect. It is constant, because there are no Raft elections. */
const TERM = 1

/** The meta.json fields shared with Consul's archives. `ID` is built from the term, the index and the time. */
export interface ArchiveMeta {
  readonly Version: number
  readonly ID: string
  readonly Index: number
  readonly Term: number
  /** The size of state.bin in bytes. */
  readonly Size: number
}

/** The contents of Hanse's meta.json. `Records` is the record count. */
export interface SnapshotMeta extends ArchiveMeta {
  /** The schema version of the store's keys and records. */
  readonly Schema: number
  readonly Datacenter: string
  readonly Records: number
}

/** The metadata that a snapshot's creator supplies. `buildSnapshotMeta` adds the rest. */
export type SnapshotMetaInput = Pick<SnapshotMeta, 'Index' | 'Size' | 'Schema' | 'Datacenter' | 'Records'>

/** Adds the version and an ID to the supplied metadata. @param wallMs - when the snapshot was taken */
export function buildSnapshotMeta(facts: SnapshotMetaInput, wallMs: number): SnapshotMeta {
  return { Version: ARCHIVE_VERSION, ID: `${TERM}-${facts.Index}-${Math.floor(wallMs)}`, Term: TERM, ...facts }
}

/** Encodes meta.json, with the format marker by which `decodeArchiveMeta` recognizes Hanse archives. */
export function encodeSnapshotMeta({ Version, ID, Index, Term, ...rest }: SnapshotMeta): Buffer {
  return Buffer.from(`${JSON.stringify({ Version, ID, Index, Term, ...rest, Format: FORMAT })}\n`)
}

/**
 * Decodes meta.json and validates every field.
 *
 * @returns a SnapshotMeta if the archive was created by Hanse
 * @throws SNAPSHOT_DAMAGED, SNAPSHOT_NEWER
 */
export function decodeArchiveMeta(bytes: Buffer): ArchiveMeta {
  const fields = fieldsOf(bytes)
  const count = (name: string): number => {
    const value = fields[name]
    if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value
    throw snapshotError('SNAPSHOT_DAMAGED', { reason: `"${name}" in meta.json is not a non-negative integer` })
  }
  const text = (name: string): string => {
    const value = fields[name]
    if (typeof value === 'string') return value
    throw snapshotError('SNAPSHOT_DAMAGED', { reason: `"${name}" in meta.json is not a string` })
  }
  const Version = count('Version')
  if (Version > ARCHIVE_VERSION) {
    throw snapshotError('SNAPSHOT_NEWER', { what: 'version', found: Version, known: ARCHIVE_VERSION })
  }
  const meta = { Version, ID: text('ID'), Index: count('Index'), Term: count('Term'), Size: count('Size') }
  if (fields['Format'] !== FORMAT) return meta
  const own: SnapshotMeta = {
    ...meta,
    Schema: count('Schema'),
    Datacenter: text('Datacenter'),
    Records: count('Records'),
  }
  return own
}

/** Returns when a snapshot of Hanse or Consul was taken, unless its ID has another form. */
export function snapshotWallMs({ ID }: ArchiveMeta): number | undefined {
  const [, wallMs] = /^\d+-\d+-(\d{13})$/.exec(ID) ?? []
  return wallMs === undefined ? undefined : Number(wallMs)
}

/** Whether an archive contains Hanse records. */
export const isHanseSnapshot = (meta: ArchiveMeta): meta is SnapshotMeta => 'Records' in meta

function fieldsOf(bytes: Buffer): Readonly<Record<string, unknown>> {
  try {
    const value: unknown = JSON.parse(bytes.toString('utf8'))
    if (typeof value === 'object' && value !== null) return Object.fromEntries(Object.entries(value))
  } catch {
    // Invalid JSON is rejected below, with the same error as JSON that is not an object.
  }
  throw snapshotError('SNAPSHOT_DAMAGED', { reason: 'meta.json is not a JSON object' })
}

/** For the commands that rebuild a datacenter, which has no live blocks to keep. */
export const LATER_BLOCKS_WARNING =
  'The backup lacks the blocks that were set after it, and a rebuilt primary lifts those in all datacenters. Check "hanse intention list", and set them again'
