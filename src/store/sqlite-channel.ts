/**
 * The main thread's channel to the SQLite worker thread: one request at a time, each with one reply.
 *
 * If the thread dies for any reason, the in-flight request and all later requests fail.
 */
import { Worker } from 'node:worker_threads'
import { messageOf } from '#base'
import { storeError } from './errors.ts'
import type { Failure, Reply, Request, ThreadOptions } from './sqlite-wire.ts'

type ReplyOf<Kind extends Reply['kind']> = Extract<Reply, { kind: Kind }>

interface PendingReply {
  readonly resolve: (reply: Reply) => void
  readonly reject: (error: unknown) => void
}

function errorOf({ code, path, reason }: Failure): Error {
  return storeError(code, { path, reason })
}

/**
 * The thread allocates few, short-lived objects. Without a limit, the runtime reserves several times as much memory.
 */
const YOUNG_GENERATION_MB = 3

export class SqliteChannel {
  readonly #worker: Worker
  readonly #place: string
  readonly #exited: Promise<void>
  /** The tail of the request queue. Requests run sequentially. */
  #line: Promise<unknown> = Promise.resolve()
  #waiting: PendingReply | undefined
  #death: Error | undefined

  private constructor(options: ThreadOptions) {
    this.#place = options.path ?? ':memory:'
    this.#worker = new Worker(new URL('./sqlite-thread.ts', import.meta.url), {
      workerData: options,
      name: 'store',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      // Do not inherit the process's arguments (--eval, --inspect), which are not meant for the thread.
      execArgv: ['--disable-warning=ExperimentalWarning'],
    })
    this.#worker.on('message', (reply: Reply) => this.#settle((waiting) => waiting.resolve(reply)))
    this.#worker.on('error', (error) => this.#die(messageOf(error)))
    this.#exited = new Promise((resolve) => {
      this.#worker.once('exit', (code) => {
        this.#die(`its worker thread exited with code ${code}`)
        resolve()
      })
    })
  }

  /**
   * Starts the thread and opens the database in it.
   *
   * @throws the errors of SqliteDatabase.open()
   */
  static async start(options: ThreadOptions): Promise<{ channel: SqliteChannel; revision: number }> {
    const channel = new SqliteChannel(options)
    try {
      const { revision } = await channel.#reply('opened')
      return { channel, revision }
    } catch (error) {
      await channel.#exited
      throw error
    }
  }

  /** Runs `task` after all earlier requests, with exclusive use of the channel. */
  exclusively<T>(task: (ask: SqliteChannel['ask']) => Promise<T>): Promise<T> {
    const turn = this.#line.then(() => task((kind, request, transfer) => this.#send(kind, request, transfer)))
    this.#line = turn.catch(() => {})
    return turn
  }

  /**
   * Queues a request and waits for a reply of the given kind.
   *
   * @param transfer - buffers whose ownership moves to the thread
   * @throws the error that the thread reports; STORE_FAILED if the thread has exited
   */
  ask<Kind extends Reply['kind']>(kind: Kind, request: Request, transfer?: ArrayBuffer[]): Promise<ReplyOf<Kind>> {
    return this.exclusively((ask) => ask(kind, request, transfer))
  }

  #send<Kind extends Reply['kind']>(kind: Kind, request: Request, transfer: ArrayBuffer[] = []) {
    if (!this.#death) this.#worker.postMessage(request, transfer)
    return this.#reply(kind)
  }

  async #reply<Kind extends Reply['kind']>(kind: Kind): Promise<ReplyOf<Kind>> {
    if (this.#death) throw this.#death
    const reply = await new Promise<Reply>((resolve, reject) => {
      this.#waiting = { resolve, reject }
    })
    if (reply.kind === 'failed') throw errorOf(reply.failure)
    if (!isKind(reply, kind)) {
      throw storeError('STORE_FAILED', {
        path: this.#place,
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
    this.#death ??= storeError('STORE_FAILED', { path: this.#place, reason })
    const death = this.#death
    this.#settle((waiting) => waiting.reject(death))
  }

  /** Closes the database and waits for the thread to exit. */
  async close(): Promise<void> {
    try {
      if (!this.#death) await this.ask('closed', { kind: 'close' })
    } finally {
      await this.#exited
    }
  }
}

function isKind<Kind extends Reply['kind']>(reply: Reply, kind: Kind): reply is ReplyOf<Kind> {
  return reply.kind === kind
}
