/**
 * Baseline for durable HTTP writes: plain node:http receives the bodies, and plain SQLite group-commits all that
 * arrived during the previous sync, one row per body, keyed by path. Runs as a child process and reports its port once
 * it listens.
 */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { DatabaseSync } from 'node:sqlite'

interface Write {
  readonly path: string
  readonly body: Buffer
  readonly response: ServerResponse
}

/** Connections stay idle while the other servers are under load. */
const KEPT_MS = 120_000

const [, , file = ''] = process.argv
const database = new DatabaseSync(file)
database.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA locking_mode = EXCLUSIVE')
database.exec('CREATE TABLE rows (key BLOB PRIMARY KEY NOT NULL, value BLOB NOT NULL) STRICT')
const put = database.prepare('INSERT INTO rows VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value')

let waiting: Write[] = []

function commit(): void {
  const writes = waiting
  waiting = []
  database.exec('BEGIN')
  for (const { path, body } of writes) put.run(Buffer.from(path), body)
  database.exec('COMMIT')
  for (const { response } of writes) {
    response.writeHead(200, ['Content-Type', 'application/json', 'Content-Length', '4'])
    response.end('true')
  }
}

function take(request: IncomingMessage, response: ServerResponse): void {
  const chunks: Buffer[] = []
  request.on('data', (chunk: Buffer) => chunks.push(chunk))
  request.on('end', () => {
    if (waiting.length === 0) setImmediate(commit)
    waiting.push({ path: request.url ?? '', body: Buffer.concat(chunks), response })
  })
}

const server = createServer({ keepAliveTimeout: KEPT_MS }, take).listen(0, '127.0.0.1', () => {
  const address = server.address()
  if (typeof address === 'object') process.send?.(address?.port)
})
process.on('disconnect', () => process.exit())
