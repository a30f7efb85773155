/**
 * Writes a set of related files, either all or none. Existing files are overwritten only on request.
 */
import { chmodSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { errorCodeOf, errorMessageOf } from '#base'
import { cliError } from './errors.ts'

/** A file to write, with its permission bits. */
export interface FileToWrite {
  readonly path: string
  readonly text: string
  readonly mode: number
}

/** The result of writing one file. `kept` means that the file already existed with the same content. */
export type FileWriteOutcome = 'saved' | 'kept' | 'replaced'

/**
 * Writes the files and creates their directories.
 *
 * @returns the outcome for each file, in order
 * @throws FILE_EXISTS for the first file that exists with different content, unless `replace` is set; FILE_UNREADABLE,
 *   FILE_UNWRITABLE
 */
export function writeFileSet(
  files: readonly FileToWrite[],
  { replace }: { replace: boolean },
): readonly FileWriteOutcome[] {
  const outcomes = files.map(({ path, text }): FileWriteOutcome => {
    const present = presentText(path)
    if (present === undefined) return 'saved'
    if (present === text) return 'kept'
    if (!replace) throw cliError('FILE_EXISTS', { path })
    return 'replaced'
  })
  const beside = ({ path }: FileToWrite) => `${path}.new`
  try {
    for (const file of files) writable(file.path, () => writeTemporary(file, beside(file)))
    for (const file of files) writable(file.path, () => renameSync(beside(file), file.path))
  } finally {
    for (const file of files) rmSync(beside(file), { force: true })
  }
  return outcomes
}

function presentText(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw cliError('FILE_UNREADABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

function writeTemporary({ text, mode }: FileToWrite, path: string): void {
  mkdirSync(dirname(path), { recursive: true })
  // Delete any temporary file left by an interrupted run, because that file may be readable by other users.
  rmSync(path, { force: true })
  writeFileSync(path, text, { mode, flag: 'wx' })
  chmodSync(path, mode)
}

function writable(path: string, task: () => void): void {
  try {
    task()
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}
