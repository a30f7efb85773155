/**
 * The directory `local-ca` in the data directory. A server needs its rotated CA before it can open the store, and etcd
 * reads certificates only from files. A client agent saves only the new CA's certificate.
 */
import { existsSync, lstatSync, mkdirSync, readFileSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { errorMessageOf, replaceFile } from '#base'
import type { LocalCaState, LocalCaSuccession } from '#ca'
import { agentError } from '../agent-errors.ts'

const DIRECTORY = 'local-ca'
const STATE_FILE = 'state.json'
const SUCCESSION_FILE = 'successor.json'
/** The rotated CA's file, relative to the data directory. */
export const LOCAL_CA_STATE_PATH = join(DIRECTORY, STATE_FILE)

/** Replaces a file atomically, unless it has this text. @returns its path */
export function writeLocalCaFile(dataDir: string, name: string, text: string): string {
  const path = join(dataDir, DIRECTORY, name)
  if (existsSync(path) && readFileSync(path, 'utf8') === text) return path
  mkdirSync(join(dataDir, DIRECTORY), { recursive: true, mode: 0o700 })
  replaceFile(path, text)
  return path
}

/** Points a symbolic link at a file, atomically. @returns the link's path */
export function linkLocalCaFile(dataDir: string, name: string, target: string): string {
  const path = join(dataDir, DIRECTORY, name)
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() && readlinkSync(path) === resolve(target))
    return path
  mkdirSync(join(dataDir, DIRECTORY), { recursive: true, mode: 0o700 })
  rmSync(`${path}.new`, { force: true })
  symlinkSync(resolve(target), `${path}.new`)
  renameSync(`${path}.new`, path)
  return path
}

/** Returns undefined if the CA was never rotated. @throws TLS_FILE_UNREADABLE */
export const readLocalCaState = (dataDir: string): LocalCaState | undefined =>
  readJson(dataDir, STATE_FILE, 'copy it from another server')

/** Returns undefined if a client agent needs only its configured CAs. @throws TLS_FILE_UNREADABLE */
export const readLocalCaSuccession = (dataDir: string): LocalCaSuccession | undefined =>
  readJson(dataDir, SUCCESSION_FILE, 'delete it')

/** Saves a client agent's succession, or deletes it. */
export function writeLocalCaSuccession(dataDir: string, succession: LocalCaSuccession | undefined): void {
  if (succession) writeLocalCaFile(dataDir, SUCCESSION_FILE, JSON.stringify(succession))
  else rmSync(join(dataDir, DIRECTORY, SUCCESSION_FILE), { force: true })
}

function readJson<T>(dataDir: string, name: string, remedy: string): T | undefined {
  const path = join(dataDir, DIRECTORY, name)
  if (dataDir === '' || !existsSync(path)) return undefined
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch (error) {
    // The message of a syntax error quotes the text, which contains keys.
    const reason = error instanceof SyntaxError ? `it is not JSON; ${remedy}` : errorMessageOf(error)
    throw agentError('TLS_FILE_UNREADABLE', { setting: 'data_dir', path, reason })
  }
}

/** Stores the state, and the CA in the form that `hanse tls cert create` reads. */
export function writeLocalCaState(dataDir: string, state: LocalCaState): void {
  if (state.signer) {
    writeLocalCaFile(dataDir, 'ca.pem', state.signer.certPem)
    writeLocalCaFile(dataDir, 'ca-key.pem', state.signer.keyPem)
  }
  writeLocalCaFile(dataDir, STATE_FILE, JSON.stringify(state))
}
