/**
 * The file that receives the new management token of `hanse federation rotate -compromised`.
 *
 * The token is on disk before the primary revokes the old one. A marker file beside it says how far the command got,
 * and exists until the command has reported the end of the rotation. While the marker says that the primary has not
 * accepted the token, the next run sends the same token, because the interrupted request may still arrive. Any other
 * existing file may hold a stolen token, and is neither reused nor overwritten.
 */
import { randomUUID } from 'node:crypto'
import { closeSync, existsSync, fsyncSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { messageOf } from '#base'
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

  /** Whether a run has written the file, and was interrupted before it reported the end of the rotation. */
  get isPending(): boolean {
    return existsSync(this.#marker)
  }

  /** Returns the token in the file, if there is one. @throws FILE_UNREADABLE */
  read(): string | undefined {
    const text = existsSync(this.path) ? readTextFile(this.path).trim() : ''
    return UUID.test(text) ? text : undefined
  }

  /** @throws FILE_EXISTS unless the file is missing, or was left by a run that the primary has not accepted */
  requireUsable(): void {
    const isUnsent = this.isPending && readTextFile(this.#marker) !== ACCEPTED
    if (existsSync(this.path) && !isUnsent) throw cliError('FILE_EXISTS', { path: this.path })
  }

  /** Returns a token that is durably stored in the file. @throws FILE_EXISTS, FILE_UNREADABLE, FILE_UNWRITABLE */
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
      throw cliError('FILE_UNWRITABLE', { path: this.path, reason: messageOf(error) }, error)
    }
    return secret
  }

  /** Records that the primary has created the token. */
  accepted(): void {
    writeFileSync(this.#marker, ACCEPTED, { mode: 0o600, flush: true })
  }

  finished(): void {
    rmSync(this.#marker, { force: true })
  }
}

/** A new file survives a power failure only once its directory has been synced. */
function syncDirectory(path: string): void {
  const directory = openSync(path, 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}
