/**
 * Serves a SQLite database on a message port, one request at a time.
 */
import type { MessagePort } from 'node:worker_threads'
import { systemClock } from '#base'
import { STORAGE_PATH_ERROR_CODES } from './errors.ts'
import { SqliteDatabase } from './sqlite-database.ts'
import { toStoreError } from './sqlite-failure.ts'
import type { SqliteFailure, SqliteReply, SqliteRequest, SqliteWorkerOptions } from './sqlite-wire.ts'

/** Opens the database and serves it. Closes the port with the database, or if the database fails to open. */
export function serveDatabase(port: MessagePort, { path, maxBytes }: SqliteWorkerOptions): void {
  const fail = (error: unknown) =>
    port.postMessage({ kind: 'failed', failure: failureOf(path ?? ':memory:', error) } satisfies SqliteReply)
  try {
    const database = SqliteDatabase.open(path, maxBytes)
    port.on('message', (request: SqliteRequest) => {
      try {
        const reply = handle(database, request)
        port.postMessage(reply, reply.kind === 'records' ? [reply.records.bytes.buffer] : [])
      } catch (error) {
        fail(error)
      }
      if (request.kind === 'close') port.close()
    })
    port.postMessage({ kind: 'opened', revision: database.revision } satisfies SqliteReply)
  } catch (error) {
    fail(error)
    port.close()
  }
}

function failureOf(place: string, error: unknown): SqliteFailure {
  const { code, facts } = toStoreError(place, error)
  return {
    code: STORAGE_PATH_ERROR_CODES.find((known) => known === code) ?? 'STORE_FAILED',
    path: String(facts['path']),
    reason: String(facts['reason']),
  }
}

function handle(database: SqliteDatabase, request: SqliteRequest): SqliteReply {
  switch (request.kind) {
    case 'commit': {
      const startedMs = systemClock.nowMs()
      const outcomes = database.commit(request.transactions)
      return { kind: 'committed', outcomes, tookMs: systemClock.nowMs() - startedMs }
    }
    case 'page':
      return { kind: 'records', records: database.page(request.after) }
    case 'begin-replacing':
      database.beginReplacing()
      return { kind: 'replacing' }
    case 'replace':
      database.replace(request.records)
      return { kind: 'replacing' }
    case 'end-replacing':
      return { kind: 'replaced', revision: database.endReplacing() }
    case 'stop-replacing':
      database.stopReplacing()
      return { kind: 'replacing' }
    case 'raise-version':
      database.raiseVersion()
      return { kind: 'raised' }
    case 'measure':
      return { kind: 'measured', usage: database.usage() }
    case 'close':
      database.close()
      return { kind: 'closed' }
  }
}
