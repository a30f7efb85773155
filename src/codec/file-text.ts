/**
 * Decodes user-supplied files and standard input as UTF-8, or as UTF-16 with a byte order mark (as saved by Windows
 * tools). Other encodings are rejected, because decoding them incorrectly would silently corrupt names that are then
 * stored.
 */
import { isUtf8 } from 'node:buffer'
import { documentParseError } from './hcl/hcl-errors.ts'

const LINE_END = 0x0a
const NUL = 0

/**
 * Decodes text and strips its byte order mark.
 *
 * @param file - the file name for error messages
 * @throws HanseError TEXT_ENCODING with the first line that cannot be decoded
 */
export function decodeFileText(bytes: Uint8Array, file: string): string {
  const [first, second] = bytes
  if (first === 0xff && second === 0xfe) return decoded(bytes, file, 'utf-16le')
  if (first === 0xfe && second === 0xff) return decoded(bytes, file, 'utf-16be')
  const nul = bytes.indexOf(NUL)
  if (isUtf8(bytes) && nul === -1) return decoded(bytes, file, 'utf-8')
  let line = 1
  for (let start = 0; ; line++) {
    const found = bytes.indexOf(LINE_END, start)
    const end = found === -1 ? bytes.length : found
    const part = bytes.subarray(start, end)
    if (end === bytes.length || !isUtf8(part) || part.includes(NUL)) break
    start = end + 1
  }
  throw documentParseError('TEXT_ENCODING', { file, line })
}

/**
 * Decodes certificates, keys or a token. Text between PEM blocks is ignored and may have any encoding.
 *
 * @throws HanseError TEXT_ENCODING
 */
export function decodePemFileText(bytes: Uint8Array, file: string): string {
  const isUtf16 = bytes[0] === 0xff || bytes[0] === 0xfe
  return isUtf16 ? decodeFileText(bytes, file) : new TextDecoder().decode(bytes)
}

function decoded(bytes: Uint8Array, file: string, encoding: string): string {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw documentParseError('TEXT_ENCODING', { file, line: 1 })
  }
}
