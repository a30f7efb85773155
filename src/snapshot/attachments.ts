/**
 * The files that a scheduled backup carries beside its snapshot, such as the server's settings and keys.
 *
 * They travel in the comment of the gzip header (RFC 1952 §2.3), because release 0.2.0 rejects further files in the tar
 * archive but skips the comment. The comment is itself gzip data, in base64, and so has its own checksum.
 */
import { gunzipSync, gzipSync } from 'node:zlib'
import { type ArchiveSink, readArchive } from './archive-reader.ts'
import { ByteStreamReader } from './byte-queue.ts'
import { snapshotError } from './errors.ts'
import type { SnapshotMeta } from './meta.ts'

/** The total size of the attached files and their names. */
export const MAX_ATTACHMENT_BYTES = 8 << 20
const MAX_ENCODED_BYTES = 3 * MAX_ATTACHMENT_BYTES
const HEADER_BYTES = 10
const FLAGS_OFFSET = 3
const FCOMMENT = 0x10
const MARKER = 'hanse-files:'

/** File contents by name. The names come from the archive, so never use one as a path without checking it. */
export type Attachments = ReadonlyMap<string, Buffer>

/** Adds files to an archive from `createArchiveStream()`. */
export async function* attachFiles(archive: AsyncIterable<Buffer>, files: Attachments): AsyncGenerator<Buffer> {
  const bytes = new ByteStreamReader(archive)
  const header = await bytes.take(HEADER_BYTES)
  header[FLAGS_OFFSET] = FCOMMENT
  const json = JSON.stringify([...files].map(([name, content]) => [name, content.toString('base64')]))
  yield Buffer.concat([header, Buffer.from(`${MARKER}${gzipSync(json).toString('base64')}\0`)])
  yield* bytes.rest()
}

/**
 * Reads and verifies a decrypted backup. A plain snapshot has no files.
 *
 * @throws the errors of `readArchive()`
 */
export async function readBackup(
  source: AsyncIterable<Uint8Array>,
  sink?: ArchiveSink,
): Promise<{ readonly meta: SnapshotMeta; readonly files: Attachments }> {
  const head: Uint8Array[] = []
  async function* keepingHead() {
    let [bytes, isComplete] = [0, false]
    for await (const chunk of source) {
      if (!isComplete) head.push(chunk)
      isComplete ||= bytes > MAX_ENCODED_BYTES || chunk.includes(0, Math.max(0, HEADER_BYTES - bytes))
      bytes += chunk.length
      yield chunk
    }
  }
  const meta = await readArchive(keepingHead(), sink)
  return { meta, files: decodeComment(Buffer.concat(head)) }
}

function decodeComment(head: Buffer): Attachments {
  const start = HEADER_BYTES + MARKER.length
  if (head[FLAGS_OFFSET] !== FCOMMENT || head.toString('latin1', HEADER_BYTES, start) !== MARKER) return new Map()
  try {
    const packed = Buffer.from(head.toString('latin1', start, head.indexOf(0, start)), 'base64')
    const entries: unknown[][] = JSON.parse(String(gunzipSync(packed, { maxOutputLength: MAX_ENCODED_BYTES })))
    return new Map(entries.map(([name, content]) => [String(name), Buffer.from(String(content), 'base64')]))
  } catch {
    // The parser's message could quote a key.
    throw snapshotError('SNAPSHOT_DAMAGED', { reason: 'its attached files are unreadable' })
  }
}
