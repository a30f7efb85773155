/**
 * The main thread's channel to sqlite-server.ts: one request at a time, each with one reply.
 *
 * If the thread dies for any reason, the in-flight request and all later requests fail.
 */
import { MessageChannel, Worker } from 'node:worker_threads'
import { errorMessageOf } from '#base'
import { storeError } from './errors.ts'
import type { SqliteFailure, SqliteReply, SqliteRequest, SqliteWorkerOptions } from './sqlite-wire.ts'

type ReplyOf<Kind extends SqliteReply['kind']> = Extract<SqliteReply, { kind: Kind }>

interface PendingReply {
  readonly resolve: (reply: SqliteReply) => void
  readonly reject: (error: unknown) => void
}

function errorOf({ code, path, reason }: SqliteFailure): Error {
  return storeError(code, { path, reason })
}

/**
 * Size limit of the worker thread's young-generation heap. The thread allocates only a few short-lived objects, and
 * without a limit V8 reserves several times as much memory.
 */
const YOUNG_GENERATION_MB = 3

/** A worker thread, or a port that this thread serves. */
interface DatabaseWorker extends Pick<Worker, 'postMessage'> {
  on(event: 'message', listener: (reply: SqliteReply) => void): unknown
  on(event: string, listener: (error: unknown) => void): unknown
  once(event: string, listener: (code: unknown) => void): unknown
}

function startThread(options: SqliteWorkerOptions): DatabaseWorker {
  return new Worker(new URL('./sqlite-thread.ts', import.meta.url), {
    workerData: options,
    name: 'store',
    resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
    // Do not inherit the process's arguments (--eval, --inspect), which are not meant for the thread.
    execArgv: ['--disable-warning=ExperimentalWarning'],
  })
}

async function startOnThisThread(options: SqliteWorkerOptions): Promise<DatabaseWorker> {
  // With a file, the main thread never loads SQLite.
  const { serveDatabase } = await import('./sqlite-server.ts')
  const { port1, port2 } = new MessageChannel()
  serveDatabase(port2, options)
  return port1
}

export class SqliteWorkerChannel {
  readonly #worker: DatabaseWorker
  readonly #path: string
  readonly #exited: Promise<void>
  /** The tail of the request queue. Requests run sequentially. */
  #queueTail: Promise<unknown> = Promise.resolve()
  #waiting: PendingReply | undefined
  #fatalError: Error | undefined

  private constructor(options: SqliteWorkerOptions, worker: DatabaseWorker) {
    this.#path = options.path ?? ':memory:'
    this.#worker = worker
    this.#worker.on('message', (reply: SqliteReply) => this.#settle((waiting) => waiting.resolve(reply)))
    this.#worker.on('error', (error) => this.#die(errorMessageOf(error)))
    const isThread = options.path !== null
    this.#exited = new Promise((resolve) => {
      this.#worker.once(isThread ? 'exit' : 'close', (code) => {
        this.#die(isThread ? `its worker thread exited with code ${code}` : 'it is closed')
        resolve()
      })
    })
  }

  /**
   * Opens a file in a new thread. A database in memory waits for no disk, so the calling thread serves it.
   *
   * @throws the errors of SqliteDatabase.open()
   */
  static async start(options: SqliteWorkerOptions): Promise<{ channel: SqliteWorkerChannel; revision: number }> {
    const worker = options.path === null ? await startOnThisThread(options) : startThread(options)
    const channel = new SqliteWorkerChannel(options, worker)
    try {
      const { revision } = await channel.#reply('opened')
      return { channel, revision }
    } catch (error) {
      await channel.#exited
      throw error
    }
  }

  /** Runs `task` after all earlier requests, with exclusive use of the channel. */
  exclusively<T>(task: (call: SqliteWorkerChannel['call']) => Promise<T>): Promise<T> {
    const turn = this.#queueTail.then(() => task((kind, request, transfer) => this.#send(kind, request, transfer)))
    this.#queueTail = turn.catch(() => {})
    return turn
  }

  /**
   * Queues a request and waits for a reply of the given kind.
   *
   * @param transfer - buffers whose ownership moves to the thread
   * @throws the error that the thread reports; STORE_FAILED if the thread has exited
   */
  call<Kind extends SqliteReply['kind']>(
    kind: Kind,
    request: SqliteRequest,
    transfer?: ArrayBuffer[],
  ): Promise<ReplyOf<Kind>> {
    return this.exclusively((call) => call(kind, request, transfer))
  }

  #send<Kind extends SqliteReply['kind']>(kind: Kind, request: SqliteRequest, transfer: ArrayBuffer[] = []) {
    if (!this.#fatalError) this.#worker.postMessage(request, transfer)
    return this.#reply(kind)
  }

  async #reply<Kind extends SqliteReply['kind']>(kind: Kind): Promise<ReplyOf<Kind>> {
    if (this.#fatalError) throw this.#fatalError
    const reply = await new Promise<SqliteReply>((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
    if (reply.kind === 'failed') throw errorOf(reply.failure)
    if (!isKind(reply, kind)) {
      throw storeError('STORE_FAILED', {
        path: this.#path,
        reason: `its worker thread sent the unexpected reply "${reply.kind}"`,
      })
    }
    return reply
  }

  #settle(how: (waiting: PendingReply) => void): void {
    const waiting = this.#waiting
    this.#waiting = undefined
    if (waiting) how(waiting)
  }

  #die(reason: string): void {
    this.#fatalError ??= storeError('STORE_FAILED', { path: this.#path, reason })
    const death = this.#fatalError
    this.#settle((waiting) => waiting.reject(death))
  }

  /** Closes the database and waits for the thread to exit. */
  async close(): Promise<void> {
    try {
      if (!this.#fatalError) await this.call('closed', { kind: 'close' })
    } finally {
      await this.#exited
    }
  }
}

function isKind<Kind extends SqliteReply['kind']>(reply: SqliteReply, kind: Kind): reply is ReplyOf<Kind> {
  return reply.kind === kind
}
