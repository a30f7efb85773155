/**
 * Reads a file that a server polls. Polling also notices Kubernetes' symlink swaps, which file system events miss.
 */
import { readFile, stat } from 'node:fs/promises'
import { decodeFileText } from '#codec'

/** How often a server reads its invitation and CA files. */
export const JOIN_FILE_POLL_MS = 2_000

/**
 * Reads a text file of at most `maxBytes`.
 * @throws the file system's error, TEXT_ENCODING, or an error for a file that is too large or not a regular file
 */
export async function readSmallFile(path: string, maxBytes: number): Promise<string> {
  const facts = await stat(path)
  if (!facts.isFile()) throw new Error(`"${path}" is not a regular file`)
  if (facts.size > maxBytes) throw new Error(`"${path}" is larger than ${maxBytes} bytes`)
  return decodeFileText(await readFile(path), path)
}
