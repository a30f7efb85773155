/**
 * Replaces a file atomically: a reader, or the next start after a crash, sees either the old content or the new.
 */
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { rename, rm, writeFile } from 'node:fs/promises'

/** The suffix of the temporary file, which a crash can leave behind. */
export const REPLACEMENT_SUFFIX = '.new'

/**
 * Writes a temporary file, and renames it to `path`.
 *
 * @param mode - by default, only the owner may read the file
 * @param flush - without it, a power failure can leave the file empty
 * @param suffix - the temporary file's suffix, for a folder that other software reads too
 */
export function replaceFile(
  path: string,
  content: string | Uint8Array,
  { mode = 0o600, flush = true, suffix = REPLACEMENT_SUFFIX } = {},
): void {
  const temporary = path + suffix
  // A leftover would keep its own mode, and may be a symlink.
  rmSync(temporary, { force: true })
  writeFileSync(temporary, content, { mode, flush, flag: 'wx' })
  renameSync(temporary, path)
}

/** Like `replaceFile()`, for a thread that a slow disk must not stall. Calls for one path must not overlap. */
export async function replaceFileAsync(path: string, content: string | AsyncIterable<Uint8Array>): Promise<void> {
  const temporary = path + REPLACEMENT_SUFFIX
  await rm(temporary, { force: true })
  await writeFile(temporary, content, { mode: 0o600, flush: true, flag: 'wx' })
  await rename(temporary, path)
}
