/**
 * A server's data directory. A failed start leaves the directory as it was: missing, empty or with its existing data.
 */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { errorCodeOf, errorMessageOf } from '#base'
import { agentError } from '../agent-errors.ts'
import { readEtcdMemberState } from '../etcd/record.ts'

export interface DataDirectory {
  readonly path: string
  /** Deletes the directory after shutdown, if it is temporary (`-dev`). */
  release(): void
  /**
   * Records that other servers now depend on the directory's contents, so that a failed start no longer deletes the
   * contents.
   */
  keep(): void
  /**
   * Removes the files that a failed start created. Does nothing if the directory had data before, or if other servers
   * depend on its contents.
   */
  rollBack(): void
}

/**
 * Creates the data directory if it is missing, accessible only to its owner.
 *
 * @param configured - `data_dir`, or '' for a temporary directory
 * @throws DATA_DIR_UNWRITABLE
 */
export function openDataDirectory(configured: string): DataDirectory {
  const isTemporary = configured === ''
  try {
    const path = isTemporary ? mkdtempSync(join(tmpdir(), 'hanse-dev-')) : configured
    const made = isTemporary ? path : makeDirectories(path)
    let isOurs = readdirSync(path).length === 0
    const remove = (each: string) => rmSync(each, { recursive: true, force: true })
    return {
      path,
      release: () => {
        if (isTemporary) remove(path)
      },
      keep: () => {
        isOurs = false
      },
      rollBack: () => {
        if (!isOurs || !existsSync(path) || readEtcdMemberState(path) !== 'none') return
        for (const name of readdirSync(path)) remove(join(path, name))
        if (made !== undefined) removeEmpty(path, made)
      },
    }
  } catch (error) {
    throw agentError('DATA_DIR_UNWRITABLE', { path: configured || tmpdir(), reason: errorMessageOf(error) }, error)
  }
}

/** Removes a directory and its parents up to `last`, as long as they are empty. */
function removeEmpty(path: string, last: string): void {
  try {
    for (let each = path; ; each = dirname(each)) {
      rmdirSync(each)
      if (each === last) return
    }
  } catch {
    // Stop at the first directory that cannot be removed, usually because it is not empty.
  }
}

/**
 * Creates the directories one at a time, because Node's `recursive` option hangs if the OS rejects a new directory with
 * ENOENT (as in /proc).
 *
 * @returns the topmost directory created, or undefined if all existed
 */
function makeDirectories(path: string): string | undefined {
  try {
    mkdirSync(path, { mode: 0o700 })
    return path
  } catch (error) {
    const parent = dirname(path)
    if (errorCodeOf(error) === 'EEXIST' && statSync(path).isDirectory()) return undefined
    if (errorCodeOf(error) !== 'ENOENT' || existsSync(parent)) throw error
    const first = makeDirectories(parent)
    mkdirSync(path, { mode: 0o700 })
    return first ?? path
  }
}
