/**
 * A minimal tar reader and writer for regular files. A snapshot is a tar of three files with fixed names.
 *
 * It is implemented here because such an archive needs only one header per file, and because a reader that accepts only
 * those three names cannot be tricked: paths, links, devices and extensions are all rejected.
 *
 * Source: POSIX.1-2017, pax, "ustar Interchange Format".
 */
import { snapshotError } from './errors.ts'

export const TAR_BLOCK_BYTES = 512
const FILE_MODE = 0o600
/** The offset and length of each header field. */
const FIELD = {
  name: [0, 100],
  mode: [100, 8],
  uid: [108, 8],
  gid: [116, 8],
  size: [124, 12],
  mtime: [136, 12],
  checksum: [148, 8],
  type: [156, 1],
  magic: [257, 6],
  version: [263, 2],
} as const

/** Returns the number of zero bytes that pad a file to the next block. */
export function tarPaddingBytes(size: number): number {
  return (TAR_BLOCK_BYTES - (size % TAR_BLOCK_BYTES)) % TAR_BLOCK_BYTES
}

/** Two empty blocks end an archive. */
export const END_OF_ARCHIVE = Buffer.alloc(2 * TAR_BLOCK_BYTES)

function checksumOf(header: Buffer): number {
  const [at, length] = FIELD.checksum
  let sum = length * 0x20
  for (const [index, byte] of header.entries()) if (index < at || index >= at + length) sum += byte
  return sum
}

const octal = (value: number, digits: number): string => value.toString(8).padStart(digits, '0')

/** Builds a file's header block. @param mtimeS - seconds since 1970 */
export function tarHeader(name: string, size: number, mtimeS: number): Buffer {
  const header = Buffer.alloc(TAR_BLOCK_BYTES)
  const put = ([at]: readonly [number, number], text: string) => header.write(text, at, 'latin1')
  put(FIELD.name, name)
  put(FIELD.mode, octal(FILE_MODE, 7))
  put(FIELD.uid, octal(0, 7))
  put(FIELD.gid, octal(0, 7))
  put(FIELD.size, octal(size, 11))
  put(FIELD.mtime, octal(mtimeS, 11))
  put(FIELD.type, '0')
  put(FIELD.magic, 'ustar\0')
  put(FIELD.version, '00')
  put(FIELD.checksum, `${octal(checksumOf(header), 6)}\0 `)
  return header
}

/** A file to add to an archive. */
export interface TarFile {
  /** The file name, in ASCII and at most 100 bytes long. */
  readonly name: string
  readonly size: number
  /** Yields exactly `size` bytes. */
  chunks(): Iterable<Buffer> | AsyncIterable<Buffer>
}

/** Streams an archive of these files, in order. @param mtimeS - seconds since 1970 */
export async function* streamTarArchive(files: readonly TarFile[], mtimeS: number): AsyncGenerator<Buffer> {
  for (const file of files) {
    yield tarHeader(file.name, file.size, mtimeS)
    yield* file.chunks()
    yield Buffer.alloc(tarPaddingBytes(file.size))
  }
  yield END_OF_ARCHIVE
}

/**
 * Validates that a header describes a regular file with the wanted name, and returns the file's size.
 *
 * @throws SNAPSHOT_DAMAGED, SNAPSHOT_FOREIGN
 */
export function readTarHeader(header: Buffer, wanted: string): number {
  const text = ([at, length]: readonly [number, number]) => header.toString('latin1', at, at + length)
  const number = (field: readonly [number, number]) => {
    const digits = /^ *([0-7]+)[\0 ]*$/.exec(text(field))?.[1]
    return digits === undefined ? Number.NaN : Number.parseInt(digits, 8)
  }
  if (!text(FIELD.magic).startsWith('ustar'))
    throw snapshotError('SNAPSHOT_FOREIGN', { reason: 'it is not a tar archive' })
  if (number(FIELD.checksum) !== checksumOf(header)) {
    throw snapshotError('SNAPSHOT_DAMAGED', { reason: `the header of "${wanted}" does not match its checksum` })
  }
  const name = text(FIELD.name).split('\0', 1)[0] ?? ''
  const plain = ['0', '\0'].includes(text(FIELD.type)) && Number.isSafeInteger(number(FIELD.size))
  if (name !== wanted || !plain) {
    throw snapshotError('SNAPSHOT_FOREIGN', {
      reason: `found ${JSON.stringify(name)} instead of the regular file "${wanted}"`,
    })
  }
  return number(FIELD.size)
}
