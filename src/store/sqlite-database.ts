/**
 * The embedded store's SQLite database, which commits many conditional transactions per fsync. All calls are
 * synchronous, so those to a file run in the engine's worker thread (sqlite-thread.ts).
 *
 * With a write-ahead log and synchronous=FULL, a commit returns once the log is on disk. locking_mode=EXCLUSIVE locks
 * out other processes, and the OS releases the lock when this process dies. Every record has a checksum, because SQLite
 * has none and a corrupt page can look like a valid value.
 */
import { DatabaseSync, type SQLOutputValue, type StatementSync } from 'node:sqlite'
import { crc32 } from 'node:zlib'
import type { StoreUsage } from './engine.ts'
import { storeError } from './errors.ts'
import { toStoreError } from './sqlite-failure.ts'
import {
  checkApplicationIdAndVersion,
  createTables,
  ensureDatabaseFile,
  raiseSqliteFormatVersion,
} from './sqlite-file.ts'
import {
  ANY_REVISION,
  COMPARE_ONLY_SENTINEL,
  CONFLICT_SENTINEL,
  DELETION_SENTINEL,
  type PackedCommitResults,
  type PackedRecords,
  type PackedTransactions,
} from './sqlite-wire.ts'

/** Maximum records and bytes per page of a load. The last record of a page may take the page over the byte limit. */
const PAGE_RECORDS = 1000
const PAGE_BYTES = 1_048_576
/** The WAL is truncated to this size after a checkpoint. */
const WAL_SIZE_LIMIT_BYTES = 16_777_216
/** Large transactions fail before the last page is used. */
const FULL_FRACTION = 0.99

const NO_BYTES = new Uint8Array(0)

interface UnpackedWrite {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly length: number
  readonly expect: number
}

/** The row ID and revisions of an existing record. */
interface ExistingRow {
  readonly row: number
  readonly createRevision: number
  readonly modRevision: number
}

function checksumOf(key: Uint8Array, value: Uint8Array): number {
  return crc32(value, crc32(key))
}

function numberOf(value: SQLOutputValue | undefined): number {
  if (typeof value !== 'number') throw new TypeError(`expected a number, found ${typeof value}`)
  return value
}

function bytesOf(value: SQLOutputValue | undefined): Uint8Array {
  if (!(value instanceof Uint8Array)) throw new TypeError(`expected bytes, found ${typeof value}`)
  return value
}

/** The open database file. All methods are blocking. */
export class SqliteDatabase {
  readonly #path: string
  readonly #database: DatabaseSync
  readonly #find: StatementSync
  readonly #insert: StatementSync
  readonly #update: StatementSync
  readonly #delete: StatementSync
  readonly #page: StatementSync
  readonly #setRevision: StatementSync
  #revision: number
  /**
   * The revision to restore if the replacement of all records is rolled back. Undefined when no replacement is in
   * progress.
   */
  #beforeReplacing: number | undefined

  /**
   * Opens, locks and checks the store, creating it if needed.
   *
   * @param path - null for an in-memory database
   * @param maxBytes - the maximum database size
   * @throws STORE_LOCKED, STORE_CORRUPT, STORE_FOREIGN, STORE_VERSION, STORE_UNWRITABLE, STORE_FULL, STORE_FAILED
   */
  static open(path: string | null, maxBytes: number): SqliteDatabase {
    const place = path ?? ':memory:'
    let database: DatabaseSync | undefined
    try {
      if (path !== null) ensureDatabaseFile(path)
      database = new DatabaseSync(place, { enableForeignKeyConstraints: false })
      return new SqliteDatabase(place, database, maxBytes)
    } catch (error) {
      if (database?.isOpen) database.close()
      throw toStoreError(place, error)
    }
  }

  private constructor(path: string, database: DatabaseSync, maxBytes: number) {
    this.#path = path
    this.#database = database
    database.exec('PRAGMA locking_mode = EXCLUSIVE')
    if (path === ':memory:') createTables(database)
    else this.#checkFile()
    const pageBytes = numberOf(database.prepare('PRAGMA page_size').get()?.['page_size'])
    database.exec(`PRAGMA synchronous = FULL; PRAGMA journal_size_limit = ${WAL_SIZE_LIMIT_BYTES};
      PRAGMA max_page_count = ${Math.ceil(maxBytes / pageBytes)}`)
    this.#find = database.prepare('SELECT rowid, create_revision, mod_revision FROM records WHERE key = ?')
    this.#insert = database.prepare('INSERT INTO records VALUES (?1, ?2, ?3, ?3, ?4)')
    this.#update = database.prepare('UPDATE records SET value = ?, mod_revision = ?, checksum = ? WHERE rowid = ?')
    this.#delete = database.prepare('DELETE FROM records WHERE rowid = ?')
    this.#page = database.prepare('SELECT * FROM records WHERE key > ? ORDER BY key')
    this.#setRevision = database.prepare("UPDATE facts SET value = ? WHERE name = 'revision'")
    for (const statement of [this.#find, this.#page]) statement.setReturnArrays(true)
    this.#revision = numberOf(database.prepare("SELECT value FROM facts WHERE name = 'revision'").get()?.['value'])
  }

  get revision(): number {
    return this.#revision
  }

  /** Free pages do not count as used, because the file never shrinks but reuses them. */
  usage(): StoreUsage {
    const pragma = (name: string) => numberOf(this.#database.prepare(`PRAGMA ${name}`).get()?.[name])
    const pageBytes = pragma('page_size')
    const usedBytes = (pragma('page_count') - pragma('freelist_count')) * pageBytes
    const limitBytes = pragma('max_page_count') * pageBytes
    return { usedBytes, limitBytes, isFull: usedBytes >= limitBytes * FULL_FRACTION }
  }

  /** Takes the lock, rechecks the header fields that the WAL may have changed, then checks every page. */
  #checkFile(): void {
    const database = this.#database
    database.exec('BEGIN IMMEDIATE; COMMIT')
    checkApplicationIdAndVersion(
      this.#path,
      database.prepare('PRAGMA application_id').get()?.['application_id'],
      database.prepare('PRAGMA user_version').get()?.['user_version'],
    )
    const verdict = database.prepare('PRAGMA quick_check(1)').get()?.['quick_check']
    if (verdict !== 'ok') throw storeError('STORE_CORRUPT', { path: this.#path, reason: String(verdict) })
  }

  /**
   * Runs the transactions in order, each succeeding or conflicting independently, with one fsync. Nothing is written if
   * this method throws.
   *
   * @throws STORE_FULL, STORE_CORRUPT, STORE_FAILED
   */
  commit(packed: PackedTransactions): PackedCommitResults {
    const before = this.#revision
    try {
      this.#database.exec('BEGIN IMMEDIATE')
      const outcomes = entriesOf(packed).flatMap((entries) => this.#run(entries))
      if (this.#revision !== before) this.#setRevision.run(this.#revision)
      this.#database.exec('COMMIT')
      return Float64Array.from(outcomes)
    } catch (error) {
      this.#revision = before
      if (this.#database.isTransaction) this.#database.exec('ROLLBACK')
      throw toStoreError(this.#path, error)
    }
  }

  /** Checks the conditions and applies the writes. @returns the outcome of one transaction; see PackedCommitResults */
  #run(entries: readonly UnpackedWrite[]): number[] {
    const found = entries.map(({ key }) => this.#findRecord(key))
    const failed = entries.map(({ expect }, position) =>
      expect === ANY_REVISION || expect === (found[position]?.modRevision ?? 0) ? 0 : 1,
    )
    if (failed.includes(1)) return [CONFLICT_SENTINEL, ...failed]
    const revision = this.#revision + 1
    const made = entries.map((entry, position) => this.#write(entry, found[position], revision))
    if (made.some((result) => result !== 0)) this.#revision = revision
    return [this.#revision, ...made]
  }

  #findRecord(key: Uint8Array): ExistingRow | undefined {
    const row = rowOf(this.#find.get(key))
    return row && { row: numberOf(row[0]), createRevision: numberOf(row[1]), modRevision: numberOf(row[2]) }
  }

  /** Applies one put or delete. @returns the create revision, DELETION_SENTINEL, or 0 if nothing changed */
  #write({ key, value, length }: UnpackedWrite, found: ExistingRow | undefined, revision: number): number {
    if (length === COMPARE_ONLY_SENTINEL) return 0
    if (length === DELETION_SENTINEL) {
      if (found === undefined) return 0
      this.#delete.run(found.row)
      return DELETION_SENTINEL
    }
    if (found === undefined) {
      this.#insert.run(key, value, revision, checksumOf(key, value))
      return revision
    }
    this.#update.run(value, revision, checksumOf(key, value), found.row)
    return found.createRevision
  }

  /** Raises the format version so that earlier Hanse versions reject the file. @throws STORE_FULL, STORE_FAILED */
  raiseVersion(): void {
    try {
      raiseSqliteFormatVersion(this.#database)
    } catch (error) {
      throw toStoreError(this.#path, error)
    }
  }

  /**
   * Starts a replacement by deleting all records. Records added by replace() become visible when endReplacing()
   * returns; a crash before that preserves the old data.
   *
   * @throws STORE_FULL, STORE_CORRUPT, STORE_FAILED, as do the later steps; call stopReplacing() to roll back
   */
  beginReplacing(): void {
    this.#replacing(() => {
      this.#database.exec('BEGIN IMMEDIATE; DELETE FROM records')
      this.#beforeReplacing = this.#revision++
    })
  }

  replace(packed: PackedTransactions): void {
    this.#replacing(() => {
      for (const entries of entriesOf(packed)) {
        for (const entry of entries) this.#write(entry, undefined, this.#revision)
      }
    })
  }

  /** Commits the replacement to disk. @returns the revision of all new records */
  endReplacing(): number {
    return this.#replacing(() => {
      this.#setRevision.run(this.#revision)
      this.#database.exec('COMMIT')
      this.#beforeReplacing = undefined
      return this.#revision
    })
  }

  stopReplacing(): void {
    if (this.#database.isTransaction) this.#replacing(() => this.#database.exec('ROLLBACK'))
    this.#revision = this.#beforeReplacing ?? this.#revision
    this.#beforeReplacing = undefined
  }

  #replacing<T>(step: () => T): T {
    try {
      return step()
    } catch (error) {
      throw toStoreError(this.#path, error)
    }
  }

  /**
   * Returns the next page of records after a key, in key order. An empty page marks the end.
   *
   * @throws STORE_CORRUPT, STORE_FAILED
   */
  page(after: Uint8Array | null): PackedRecords {
    try {
      return this.#readPage(after ?? NO_BYTES)
    } catch (error) {
      throw toStoreError(this.#path, error)
    }
  }

  #readPage(after: Uint8Array): PackedRecords {
    const parts: Uint8Array[] = []
    const keyBytes: number[] = []
    const valueBytes: number[] = []
    const createRevisions: number[] = []
    const modRevisions: number[] = []
    let total = 0
    for (const row of this.#page.iterate(after)) {
      const [keyColumn, valueColumn, createRevision, modRevision, checksum] = rowOf(row) ?? []
      const key = bytesOf(keyColumn)
      const value = bytesOf(valueColumn)
      if (checksumOf(key, value) !== checksum) {
        throw storeError('STORE_CORRUPT', { path: this.#path, reason: 'a record does not match its checksum' })
      }
      parts.push(key, value)
      keyBytes.push(key.byteLength)
      valueBytes.push(value.byteLength)
      createRevisions.push(numberOf(createRevision))
      modRevisions.push(numberOf(modRevision))
      total += key.byteLength + value.byteLength
      if (keyBytes.length >= PAGE_RECORDS || total >= PAGE_BYTES) break
    }
    return { keyBytes, valueBytes, createRevisions, modRevisions, bytes: joined(parts, total) }
  }

  close(): void {
    try {
      this.#database.close()
    } catch (error) {
      throw toStoreError(this.#path, error)
    }
  }
}

function entriesOf({ numbers, bytes }: PackedTransactions): UnpackedWrite[][] {
  const transactions: UnpackedWrite[][] = []
  let at = 0
  for (let position = 0; position < numbers.length;) {
    const entries: UnpackedWrite[] = []
    for (let left = numbers[position++] ?? 0; left > 0; left--, position += 3) {
      const keyBytes = numbers[position] ?? 0
      const length = numbers[position + 1] ?? COMPARE_ONLY_SENTINEL
      const key = bytes.subarray(at, at + keyBytes)
      at += keyBytes
      const value = length > 0 ? bytes.subarray(at, at + length) : NO_BYTES
      at += value.byteLength
      entries.push({ key, value, length, expect: numbers[position + 2] ?? ANY_REVISION })
    }
    transactions.push(entries)
  }
  return transactions
}

/** Types a row as the array that setReturnArrays() produces. The node:sqlite types only declare objects. */
function rowOf(row: unknown): readonly SQLOutputValue[] | undefined {
  return Array.isArray(row) ? row : undefined
}

/** Concatenates buffers into a new, unpooled buffer that can be transferred to another thread. */
function joined(parts: readonly Uint8Array[], totalBytes: number): Uint8Array<ArrayBuffer> {
  const bytes = new Uint8Array(totalBytes)
  let at = 0
  for (const part of parts) {
    bytes.set(part, at)
    at += part.byteLength
  }
  return bytes
}
