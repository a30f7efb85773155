/**
 * Validates or creates the store's database file before SQLite opens it.
 *
 * A file that is corrupt, has a newer format or belongs to another application is rejected based on its first 100
 * bytes, so nothing on disk changes. A new store is created under a temporary name and then linked into place, so that
 * creation is atomic across a crash.
 *
 * Source: the SQLite file format, §1.3 "The Database Header".
 */
import { closeSync, existsSync, fsyncSync, linkSync, openSync, readSync, rmSync } from 'node:fs'
import { dirname } from 'node:path'
import { pid } from 'node:process'
import { DatabaseSync } from 'node:sqlite'
import { errorCodeOf } from '#base'
import { storeError } from './errors.ts'
import { STORE_VERSION } from './version.ts'

/** "Hans" in ASCII: identifies a SQLite file as a Hanse store. */
const APPLICATION_ID = 0x48616e73
const HEADER_BYTES = 100
const MAGIC = 'SQLite format 3\0'

/** Keys are blobs, so that they sort by bytes and can contain NUL. SQLite's text functions stop at the first NUL. */
const SCHEMA = `
  CREATE TABLE records (
    key BLOB PRIMARY KEY NOT NULL,
    value BLOB NOT NULL,
    create_revision INTEGER NOT NULL,
    mod_revision INTEGER NOT NULL,
    checksum INTEGER NOT NULL
  ) STRICT;
  CREATE TABLE facts (name TEXT PRIMARY KEY NOT NULL, value INTEGER NOT NULL) STRICT, WITHOUT ROWID;
  INSERT INTO facts VALUES ('revision', 0);
`

/**
 * Validates a database file's header.
 *
 * @throws STORE_FOREIGN, STORE_VERSION, STORE_CORRUPT
 */
export function validateSqliteHeader(path: string, header: Uint8Array): void {
  const bytes = Buffer.from(header.buffer, header.byteOffset, header.byteLength)
  if (bytes.length === 0) throw storeError('STORE_CORRUPT', { path, reason: 'the file is empty' })
  if (bytes.length < HEADER_BYTES || bytes.toString('latin1', 0, MAGIC.length) !== MAGIC) {
    throw storeError('STORE_CORRUPT', { path, reason: 'the file is not a database' })
  }
  checkApplicationIdAndVersion(path, bytes.readUInt32BE(68), bytes.readUInt32BE(60))
}

/**
 * Rejects another application's database, or an unsupported format version.
 *
 * @throws STORE_FOREIGN, STORE_VERSION
 */
export function checkApplicationIdAndVersion(path: string, applicationId: unknown, version: unknown): void {
  if (applicationId !== APPLICATION_ID) {
    throw storeError('STORE_FOREIGN', { path, reason: 'the database belongs to another application' })
  }
  if (typeof version !== 'number' || version < 1 || version > STORE_VERSION) {
    const reason = `it has format ${version}, but this version of Hanse supports format ${STORE_VERSION}`
    throw storeError('STORE_VERSION', { path, reason })
  }
}

function readHeader(path: string): Uint8Array | undefined {
  let file: number
  try {
    file = openSync(path, 'r')
  } catch (error) {
    if (errorCodeOf(error) === 'ENOENT') return undefined
    throw error
  }
  try {
    const header = Buffer.alloc(HEADER_BYTES)
    return header.subarray(0, readSync(file, header, 0, HEADER_BYTES, 0))
  } finally {
    closeSync(file)
  }
}

export function createTables(database: DatabaseSync): void {
  database.exec(`PRAGMA application_id = ${APPLICATION_ID}; PRAGMA user_version = ${STORE_VERSION}; ${SCHEMA}`)
}

export function raiseSqliteFormatVersion(database: DatabaseSync): void {
  database.exec(`PRAGMA user_version = ${STORE_VERSION}`)
}

function syncDirectory(path: string): void {
  const directory = openSync(dirname(path), 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

function createFile(path: string): void {
  const draft = `${path}.new-${pid}`
  const clean = () => {
    for (const suffix of ['', '-wal', '-shm', '-journal']) rmSync(draft + suffix, { force: true })
  }
  clean()
  try {
    closeSync(openSync(draft, 'wx', 0o600))
    const database = new DatabaseSync(draft)
    try {
      database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL')
      createTables(database)
    } finally {
      database.close()
    }
    linkSync(draft, path)
  } catch (error) {
    // EEXIST means that another process created the file first. Opening the file will then fail on that process's lock.
    if (errorCodeOf(error) !== 'EEXIST') throw error
  } finally {
    clean()
  }
  syncDirectory(path)
}

/**
 * Ensures that a valid store file exists at `path`.
 *
 * @throws STORE_FOREIGN, STORE_VERSION, STORE_CORRUPT; file system errors
 */
export function ensureDatabaseFile(path: string): void {
  const header = readHeader(path)
  if (header) {
    validateSqliteHeader(path, header)
    return
  }
  if (existsSync(`${path}-wal`)) {
    throw storeError('STORE_CORRUPT', { path, reason: 'the file is missing, but its write-ahead log exists' })
  }
  createFile(path)
}
