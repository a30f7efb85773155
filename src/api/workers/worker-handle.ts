/**
 * The main thread's handle for one worker thread: starts it, sends it messages and terminates it.
 */
import type { Socket } from 'node:net'
import { Worker } from 'node:worker_threads'
import { errorMessageOf, type Logger } from '#base'
import { CachedBodyRefCounts } from '#cache'
import type { MessageFromWorker, MessageToWorker, WorkerThreadOptions } from './messages.ts'

/**
 * Size limit of the thread's young generation. The thread's objects are few and short-lived, and without a limit V8
 * reserves several times as much.
 */
const YOUNG_GENERATION_MB = 3

export type ForwardedDatagram = MessageFromWorker & { readonly kind: 'datagram' }
/** The messages from a worker thread that `WorkerHandle` passes on to the worker pool. */
export type WorkerEvent = MessageFromWorker & { readonly kind: 'datagram' | 'unreachable' | 'rejected' }

export class WorkerHandle {
  readonly pins = new CachedBodyRefCounts()
  /** The main thread's sockets for the connections that this worker forwards. */
  readonly connections = new Set<Socket>()
  #isDraining = false
  readonly #worker: Worker
  readonly #started = Promise.withResolvers<void>()
  readonly #ended = Promise.withResolvers<void>()
  /** Callbacks waiting for a `done` acknowledgement, in order. */
  readonly #waiting: (() => void)[] = []

  constructor(options: Omit<WorkerThreadOptions, 'pins'>, log: Logger, onEvent: (event: WorkerEvent) => void) {
    this.#worker = new Worker(new URL('./worker-thread.ts', import.meta.url), {
      workerData: { ...options, pins: this.pins.buffer } satisfies WorkerThreadOptions,
      name: 'reader',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      execArgv: ['--disable-warning=ExperimentalWarning'],
    })
    this.#worker.on('message', (message: MessageFromWorker) => {
      if (message.kind === 'listening') this.#started.resolve()
      else if (message.kind === 'done') this.#waiting.shift()?.()
      else if (message.kind === 'drained') void this.end()
      else if (message.kind !== 'failed') onEvent(message)
      else {
        log.warn('a worker thread reported a failure', { error: message.reason })
        this.#started.reject(new Error(message.reason))
      }
    })
    this.#worker.on('error', (error) => {
      log.error('a worker thread crashed', { error: errorMessageOf(error) })
      this.#started.reject(error)
    })
    this.#worker.once('exit', () => {
      this.#started.reject(new Error('the thread exited'))
      this.#ended.resolve()
      for (const done of this.#waiting.splice(0)) done()
    })
    this.#started.promise.catch(() => {})
  }

  /** Resolves once the worker listens on its ports, and rejects if it cannot. */
  get started(): Promise<void> {
    return this.#started.promise
  }

  get ended(): Promise<void> {
    return this.#ended.promise
  }

  get isDraining(): boolean {
    return this.#isDraining
  }

  /** Closes the worker's ports, and terminates the thread after its last connection closes. */
  drain(): void {
    this.#isDraining = true
    this.post({ kind: 'drain' })
  }

  post(message: MessageToWorker): void {
    this.#worker.postMessage(message)
  }

  /** Sends a message and waits until the worker acknowledges it or exits. */
  async sendAndWait(message: MessageToWorker & { readonly kind: 'tls' | 'close' | 'finish' }): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.push(resolve)
    this.post(message)
    await Promise.race([promise, this.ended])
  }

  /** Terminates the thread and any remaining connections. */
  async end(): Promise<void> {
    await this.#worker.terminate()
  }
}
