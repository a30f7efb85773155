/**
 * The file that receives the new management token of `hanse federation rotate -compromised` or `promote`.
 *
 * The new token is written to disk before the primary revokes the old token. A marker file, `<path>.pending`, records
 * whether the primary has accepted the new token. The marker is deleted once the command has reported that the rotation
 * is complete.
 *
 * If the command is interrupted before the primary accepts the token, the next run sends the same token, because the
 * interrupted request may still arrive. In all other cases, an existing token file is neither reused nor overwritten,
 * because it may contain a stolen token.
 */
import { randomUUID } from 'node:crypto'
import { closeSync, existsSync, fsyncSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { errorMessageOf } from '#base'
import { readTextFile } from '../api-flags.ts'
import { cliError } from '../errors.ts'

const ACCEPTED = 'accepted\n'
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/

export class ManagementTokenFile {
  readonly path: string
  readonly #marker: string

  constructor(path: string) {
    this.path = path
    this.#marker = `${path}.pending`
  }

  /**
   * Whether an earlier run of the command wrote the token file but was interrupted before it reported the end of the
   * rotation.
   */
  get isPending(): boolean {
    return existsSync(this.#marker)
  }

  /** Returns the token in the file, if there is one. @throws FILE_UNREADABLE */
  read(): string | undefined {
    const text = existsSync(this.path) ? readTextFile(this.path).trim() : ''
    return UUID.test(text) ? text : undefined
  }

  /**
   * Checks that the token file either does not exist, or comes from a run that was interrupted before the primary
   * accepted the token.
   * @throws FILE_EXISTS
   */
  requireUsable(): void {
    const isUnsent = this.isPending && readTextFile(this.#marker) !== ACCEPTED
    if (existsSync(this.path) && !isUnsent) throw cliError('FILE_EXISTS', { path: this.path })
  }

  /**
   * Generates a token, flushes it to disk and returns it. Reuses the token of an interrupted run, if there is one.
   * @throws FILE_EXISTS, FILE_UNREADABLE, FILE_UNWRITABLE
   */
  prepare(): string {
    this.requireUsable()
    const secret = this.read() ?? randomUUID()
    try {
      writeFileSync(this.#marker, '', { mode: 0o600, flush: true })
      if (this.read() === undefined) {
        rmSync(this.path, { force: true })
        writeFileSync(this.path, `${secret}\n`, { mode: 0o600, flag: 'wx', flush: true })
      }
      syncDirectory(dirname(this.path))
    } catch (error) {
      throw cliError('FILE_UNWRITABLE', { path: this.path, reason: errorMessageOf(error) }, error)
    }
    return secret
  }

  /** Records that the primary has created the token. */
  accepted(): void {
    writeFileSync(this.#marker, ACCEPTED, { mode: 0o600, flush: true })
  }

  markFinished(): void {
    rmSync(this.#marker, { force: true })
  }
}

/** Calls fsync on a directory, so that a new file in the directory survives a power failure. */
function syncDirectory(path: string): void {
  const directory = openSync(path, 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}
