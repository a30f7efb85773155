/**
 * Entry point of the SQLite worker thread, which handles database requests one at a time, so that disk I/O does not
 * block the main thread.
 */
import { flushCompileCache } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import { systemClock } from '#base'
import { STORAGE_PATH_ERROR_CODES } from './errors.ts'
import { SqliteDatabase } from './sqlite-database.ts'
import { toStoreError } from './sqlite-failure.ts'
import type { SqliteFailure, SqliteReply, SqliteRequest, SqliteWorkerOptions } from './sqlite-wire.ts'

const port = parentPort
if (!port) throw new Error('sqlite-thread must be started as a worker thread by the SQLite engine')
const options: SqliteWorkerOptions = workerData
const place = options.path ?? ':memory:'

function failureOf(error: unknown): SqliteFailure {
  const { code, facts } = toStoreError(place, error)
  return {
    code: STORAGE_PATH_ERROR_CODES.find((known) => known === code) ?? 'STORE_FAILED',
    path: String(facts['path']),
    reason: String(facts['reason']),
  }
}

function respond(reply: () => SqliteReply, transferOf?: (reply: SqliteReply) => ArrayBuffer[]): void {
  try {
    const message = reply()
    port?.postMessage(message, transferOf?.(message) ?? [])
  } catch (error) {
    port?.postMessage({ kind: 'failed', failure: failureOf(error) } satisfies SqliteReply)
  }
}

function serve(database: SqliteDatabase, request: SqliteRequest): void {
  switch (request.kind) {
    case 'commit':
      respond(() => {
        const startedMs = systemClock.nowMs()
        const outcomes = database.commit(request.transactions)
        return { kind: 'committed', outcomes, tookMs: systemClock.nowMs() - startedMs }
      })
      break
    case 'page':
      respond(
        () => ({ kind: 'records', records: database.page(request.after) }),
        (reply) => (reply.kind === 'records' ? [reply.records.bytes.buffer] : []),
      )
      break
    case 'begin-replacing':
      respond(() => {
        database.beginReplacing()
        return { kind: 'replacing' }
      })
      break
    case 'replace':
      respond(() => {
        database.replace(request.records)
        return { kind: 'replacing' }
      })
      break
    case 'end-replacing':
      respond(() => ({ kind: 'replaced', revision: database.endReplacing() }))
      break
    case 'stop-replacing':
      respond(() => {
        database.stopReplacing()
        return { kind: 'replacing' }
      })
      break
    case 'raise-version':
      respond(() => {
        database.raiseVersion()
        return { kind: 'raised' }
      })
      break
    case 'measure':
      respond(() => ({ kind: 'measured', usage: database.usage() }))
      break
    case 'close':
      respond(() => {
        database.close()
        return { kind: 'closed' }
      })
      port?.close()
      break
  }
}

respond(() => {
  const database = SqliteDatabase.open(options.path, options.maxBytes)
  port.on('message', (request: SqliteRequest) => serve(database, request))
  return { kind: 'opened', revision: database.revision }
})
// Flush the V8 compile cache now, so that other Hanse servers started while this process is running can reuse the
// thread's compiled code.
flushCompileCache()
