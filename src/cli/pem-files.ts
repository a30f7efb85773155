/**
 * Writes certificate and key files. Existing files are never overwritten, and keys are readable only by their owner.
 */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { errorCodeOf, errorMessageOf } from '#base'
import type { PemCertAndKey } from '#codec'
import { cliError } from './errors.ts'

export interface PemPaths {
  readonly cert: string
  readonly key: string
}

const KEY_MODE = 0o600
const CERTIFICATE_MODE = 0o644

/** Writes a file that must not exist yet. @throws FILE_EXISTS, FILE_UNWRITABLE */
function writeNew(path: string, text: string, mode: number): void {
  try {
    writeFileSync(path, text, { mode, flag: 'wx' })
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') throw cliError('FILE_EXISTS', { path }, error)
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/** Fails early, before a key is generated, if either file exists. @throws FILE_EXISTS */
export function rejectExistingFiles({ cert, key }: PemPaths): void {
  for (const path of [cert, key]) if (existsSync(path)) throw cliError('FILE_EXISTS', { path })
}

/** Writes a certificate file and its key file, either both or neither. @throws FILE_EXISTS, FILE_UNWRITABLE */
export function writeCertificateAndKey(paths: PemPaths, pair: PemCertAndKey): void {
  writeNew(paths.cert, pair.certPem, CERTIFICATE_MODE)
  try {
    writeNew(paths.key, pair.keyPem, KEY_MODE)
  } catch (error) {
    rmSync(paths.cert, { force: true })
    throw error
  }
}
