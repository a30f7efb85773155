/**
 * Persists registrations across restarts, as one JSON file per service, check and TTL state.
 *
 * Files have mode 0600 and are written to a temporary name and then renamed, so a crash leaves either the old or the
 * new version. Files are also fsynced to survive a power loss, except for the TTL state files. An unreadable file is
 * renamed and logged, and does not prevent startup.
 */

import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { apiError } from '#api'
import { errorCodeOf, errorMessageOf, type Logger, REPLACEMENT_SUFFIX, replaceFile } from '#base'
import { parseGoJson } from '#codec'
import { localServiceError } from './errors.ts'

const KINDS = ['services', 'checks', 'check-state'] as const
/** The type of record in a registration file. */
export type RegistrationFileKind = (typeof KINDS)[number]
/** File containing the Unix time, in milliseconds, at which the agent was last running. */
const LAST_ALIVE_FILE = 'last-alive'

export class RegistrationFiles {
  readonly #root: string
  readonly #log: Logger
  /**
   * Paths of the registration files that exist. Most removed records were never persisted, and this set avoids a system
   * call when such a record is removed.
   */
  readonly #present = new Set<string>()

  /** Creates the registration directories and deletes leftover temporary files. @throws LOCAL_FILE_UNWRITABLE */
  constructor(dataDir: string, log: Logger) {
    this.#root = dataDir
    this.#log = log
    for (const kind of KINDS) {
      const path = join(dataDir, kind)
      attemptWrite(path, () => {
        mkdirSync(path, { recursive: true, mode: 0o700 })
        for (const name of readdirSync(path)) {
          if (name.endsWith(REPLACEMENT_SUFFIX)) rmSync(join(path, name), { force: true })
          else if (name.endsWith('.json')) this.#present.add(join(path, name))
        }
      })
    }
  }

  /** Writes a record's file atomically. @throws LOCAL_FILE_UNWRITABLE */
  save(kind: RegistrationFileKind, id: string, value: unknown): void {
    const path = this.#path(kind, id)
    attemptWrite(path, () => {
      // Skip fsync for the states of TTL checks, which are rewritten often and are soon outdated.
      const flush = kind !== 'check-state'
      replaceFile(path, `${JSON.stringify(value)}\n`, { flush })
    })
    this.#present.add(path)
  }

  /** Deletes a record's file, if it exists. @throws LOCAL_FILE_UNWRITABLE */
  remove(kind: RegistrationFileKind, id: string): void {
    const path = this.#path(kind, id)
    if (!this.#present.has(path)) return
    attemptWrite(path, () => rmSync(path, { force: true }))
    this.#present.delete(path)
  }

  /**
   * Loads every record of a kind with `parse`. An invalid file is moved aside (renamed). A file with a disallowed
   * script check is skipped, but stays in place.
   */
  load<T>(kind: RegistrationFileKind, parse: (json: unknown) => T): readonly T[] {
    const directory = join(this.#root, kind)
    const records: T[] = []
    for (const path of [...this.#present].filter((each) => each.startsWith(`${directory}/`)).sort()) {
      try {
        records.push(parse(parseGoJson(readFileSync(path, 'utf8'), Number.POSITIVE_INFINITY)))
      } catch (error) {
        if (!apiError.is(error, 'SCRIPTS_DISABLED')) this.#quarantine(path, error)
        else
          this.#log.error('skipping a persisted registration until script checks are enabled', {
            path,
            reason: errorMessageOf(error),
          })
      }
    }
    return records
  }

  #quarantine(path: string, error: unknown): void {
    const problem = localServiceError('LOCAL_FILE_CORRUPT', { path, reason: errorMessageOf(error) }, error)
    this.#log.error(problem.message, { remedy: problem.hint })
    try {
      renameSync(path, `${path}.corrupt`)
      this.#present.delete(path)
    } catch (failure) {
      this.#log.warn('failed to rename a corrupt registration file', { path, error: errorCodeOf(failure) })
    }
  }

  #path(kind: RegistrationFileKind, id: string): string {
    return join(this.#root, kind, `${createHash('sha256').update(id).digest('hex').slice(0, 40)}.json`)
  }
}

/** Records that the agent is running now. @throws LOCAL_FILE_UNWRITABLE */
export function writeLastAlive(dataDir: string, wallMs: number): void {
  const path = join(dataDir, LAST_ALIVE_FILE)
  attemptWrite(path, () => writeFileSync(path, `${Math.round(wallMs)}\n`, { mode: 0o600 }))
}

/** Returns the time last recorded by `writeLastAlive()`, or undefined if there is none. */
export function readLastAliveMs(dataDir: string): number | undefined {
  try {
    const wallMs = Number.parseInt(readFileSync(join(dataDir, LAST_ALIVE_FILE), 'utf8'), 10)
    return Number.isFinite(wallMs) ? wallMs : undefined
  } catch {
    return undefined
  }
}

/** Runs a file operation. @throws LOCAL_FILE_UNWRITABLE if it fails */
export function attemptWrite<T>(path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw localServiceError('LOCAL_FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}
