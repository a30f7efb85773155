/**
 * The store's data directory: created with mode 0700, used by one engine at a time, and holding the owner's PID file.
 *
 * The lock itself is SQLite's (sqlite-database.ts), and the OS releases it however the process dies. The PID file only
 * lets the next process report who holds the lock.
 *
 * This module also prevents one process from opening a directory twice. A second engine would open the database file,
 * read its header and close it. Closing the file would drop the first engine's lock, because POSIX releases all of a
 * process's locks on a file as soon as any descriptor for that file is closed.
 */
import { accessSync, constants, mkdirSync, readFileSync, realpathSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pid } from 'node:process'
import { errorMessageOf } from '#base'
import { storeError } from './errors.ts'

const DATABASE_FILE = 'store.db'
const OWNER_FILE = 'store.pid'

/** Directories that this process has open. */
const claimed = new Set<string>()

/** A directory that this process has claimed for one engine. */
export interface DataDirectory {
  /** The path of the database file, which may not exist yet. */
  readonly path: string
  /** Writes the PID file. Call it once the lock is held. */
  writePidFile(): void
  /** Describes the lock holder for an error message: "process 4711". */
  owner(): string
  /**
   * Releases the directory for other engines in this process. `held` must be true if this engine held the database lock
   * and therefore owns the PID file.
   */
  release(held: boolean): void
}

function makeDirectory(directory: string): string {
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    if (!statSync(directory).isDirectory()) throw new Error('it is not a directory')
    accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK)
    return realpathSync(directory)
  } catch (error) {
    throw storeError('STORE_UNWRITABLE', { path: directory, reason: errorMessageOf(error) }, error)
  }
}

function readOwner(file: string): string {
  try {
    const text = readFileSync(file, 'utf8').trim()
    return /^\d{1,10}$/.test(text) ? `process ${text}` : 'another process'
  } catch {
    return 'another process'
  }
}

function writeOwner(file: string): void {
  try {
    writeFileSync(file, `${pid}\n`, { mode: 0o600 })
  } catch {
    // The PID file is only informational. A store on a full disk must still open for reading.
  }
}

/**
 * Creates the directory if needed and claims it for this process.
 *
 * @throws STORE_UNWRITABLE; STORE_LOCKED if this process already has it open
 */
export function claimDataDirectory(directory: string): DataDirectory {
  const place = makeDirectory(directory)
  const path = join(place, DATABASE_FILE)
  const ownerFile = join(place, OWNER_FILE)
  if (claimed.has(place)) throw storeError('STORE_LOCKED', { path, reason: `process ${pid} (this process)` })
  claimed.add(place)
  return {
    path,
    writePidFile: () => writeOwner(ownerFile),
    owner: () => readOwner(ownerFile),
    release: (held) => {
      if (held) rmSync(ownerFile, { force: true })
      claimed.delete(place)
    },
  }
}
