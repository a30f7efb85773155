/**
 * Writes a snapshot: the gzip'd tar of meta.json, state.bin and the SHA-256 sums of both.
 */
import { createHash } from 'node:crypto'
import { pipeline, Readable } from 'node:stream'
import { createGzip } from 'node:zlib'
import { SECOND_MS } from '#base'
import { encodeSnapshotMeta, type SnapshotMeta } from './meta.ts'
import { streamTarArchive, type TarFile } from './tar.ts'

export const META_FILE = 'meta.json'
export const STATE_FILE = 'state.bin'
export const CHECKSUMS_FILE = 'SHA256SUMS'

/** The text of SHA256SUMS, in the form that `sha256sum` prints and checks. */
export function formatSha256Sums(metaSum: string, stateSum: string): string {
  return `${metaSum}  ${META_FILE}\n${stateSum}  ${STATE_FILE}\n`
}

/**
 * A snapshot's encoded records and their checksum. The checksum must be known before the records are written to the
 * archive.
 */
export interface ArchiveStateFile {
  /** Yields the encoded records. Their total size must match the metadata. */
  readonly chunks: () => AsyncIterable<Buffer>
  /** The SHA-256 checksum of the encoded records, in hex. */
  readonly sum: string
}

/**
 * Returns the archive as a stream.
 *
 * @param onEnd - called once when the stream closes, whether or not it was fully read
 */
export function createArchiveStream(
  meta: SnapshotMeta,
  state: ArchiveStateFile,
  wallMs: number,
  onEnd: () => void,
): Readable {
  const mtimeS = Math.floor(wallMs / SECOND_MS)
  const gzip = createGzip()
  // Errors propagate to the stream's consumer.
  pipeline(Readable.from(streamTarArchive(filesOf(meta, state), mtimeS)), gzip, () => onEnd())
  return gzip
}

function filesOf(meta: SnapshotMeta, state: ArchiveStateFile): readonly TarFile[] {
  const metaBytes = encodeSnapshotMeta(meta)
  const metaSum = createHash('sha256').update(metaBytes).digest('hex')
  return [
    file(META_FILE, metaBytes),
    { name: STATE_FILE, size: meta.Size, chunks: state.chunks },
    file(CHECKSUMS_FILE, Buffer.from(formatSha256Sums(metaSum, state.sum))),
  ]
}

const file = (name: string, bytes: Buffer): TarFile => ({ name, size: bytes.length, chunks: () => [bytes] })
