/**
 * Entry point of the SQLite worker thread, which handles database requests one at a time, so that disk I/O does not
 * block the main thread.
 */
import { flushCompileCache } from 'node:module'
import { parentPort, workerData } from 'node:worker_threads'
import { systemClock } from '#base'
import { PLACE_CODES } from './errors.ts'
import { SqliteDatabase } from './sqlite-database.ts'
import { nameFailure } from './sqlite-failure.ts'
import type { Failure, Reply, Request, ThreadOptions } from './sqlite-wire.ts'

const port = parentPort
if (!port) throw new Error('sqlite-thread must be started as a worker thread by the SQLite engine')
const options: ThreadOptions = workerData
const place = options.path ?? ':memory:'

function failureOf(error: unknown): Failure {
  const { code, facts } = nameFailure(place, error)
  return {
    code: PLACE_CODES.find((known) => known === code) ?? 'STORE_FAILED',
    path: String(facts['path']),
    reason: String(facts['reason']),
  }
}

function answer(reply: () => Reply, transferOf?: (reply: Reply) => ArrayBuffer[]): void {
  try {
    const message = reply()
    port?.postMessage(message, transferOf?.(message) ?? [])
  } catch (error) {
    port?.postMessage({ kind: 'failed', failure: failureOf(error) } satisfies Reply)
  }
}

function serve(database: SqliteDatabase, request: Request): void {
  switch (request.kind) {
    case 'commit':
      answer(() => {
        const startedMs = systemClock.nowMs()
        const outcomes = database.commit(request.transactions)
        return { kind: 'committed', outcomes, tookMs: systemClock.nowMs() - startedMs }
      })
      break
    case 'page':
      answer(
        () => ({ kind: 'records', records: database.page(request.after) }),
        (reply) => (reply.kind === 'records' ? [reply.records.bytes.buffer] : []),
      )
      break
    case 'begin-replacing':
      answer(() => {
        database.beginReplacing()
        return { kind: 'replacing' }
      })
      break
    case 'replace':
      answer(() => {
        database.replace(request.records)
        return { kind: 'replacing' }
      })
      break
    case 'end-replacing':
      answer(() => ({ kind: 'replaced', revision: database.endReplacing() }))
      break
    case 'stop-replacing':
      answer(() => {
        database.stopReplacing()
        return { kind: 'replacing' }
      })
      break
    case 'raise-version':
      answer(() => {
        database.raiseVersion()
        return { kind: 'raised' }
      })
      break
    case 'close':
      answer(() => {
        database.close()
        return { kind: 'closed' }
      })
      port?.close()
      break
  }
}

answer(() => {
  const database = SqliteDatabase.open(options.path, options.maxBytes)
  port.on('message', (request: Request) => serve(database, request))
  return { kind: 'opened', revision: database.revision }
})
// Flush now, so that another server that starts while this one runs can reuse the thread's compiled code.
flushCompileCache()
