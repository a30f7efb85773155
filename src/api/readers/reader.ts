/**
 * One reader as the main thread has it: started, told things, and ended.
 */
import type { Socket } from 'node:net'
import { Worker } from 'node:worker_threads'
import { type Logger, messageOf } from '#base'
import { Pins } from './marks.ts'
import type { FromReader, ReaderOptions, ToReader } from './messages.ts'

/** The thread's objects are short-lived and few; without a limit the runtime sets aside several times as much. */
const YOUNG_GENERATION_MB = 3

export type AskedDatagram = FromReader & { readonly kind: 'datagram' }
/** Messages that the reader's owner handles. */
export type ReaderEvent = FromReader & { readonly kind: 'datagram' | 'unreachable' | 'rejected' }

export class Reader {
  readonly pins = new Pins()
  /** The main thread's ends of the connections that this reader has passed on. */
  readonly connections = new Set<Socket>()
  #isDraining = false
  readonly #worker: Worker
  readonly #started = Promise.withResolvers<void>()
  readonly #ended = Promise.withResolvers<void>()
  /** Those who wait until it has done what it was told, in turn. */
  readonly #waiting: (() => void)[] = []

  constructor(options: Omit<ReaderOptions, 'pins'>, log: Logger, onEvent: (event: ReaderEvent) => void) {
    this.#worker = new Worker(new URL('./reader-thread.ts', import.meta.url), {
      workerData: { ...options, pins: this.pins.buffer } satisfies ReaderOptions,
      name: 'reader',
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB },
      execArgv: ['--disable-warning=ExperimentalWarning'],
    })
    this.#worker.on('message', (message: FromReader) => {
      if (message.kind === 'listening') this.#started.resolve()
      else if (message.kind === 'done') this.#waiting.shift()?.()
      else if (message.kind === 'drained') void this.end()
      else if (message.kind !== 'failed') onEvent(message)
      else {
        log.warn('a thread for reads reports a failure', { error: message.reason })
        this.#started.reject(new Error(message.reason))
      }
    })
    this.#worker.on('error', (error) => {
      log.error('a thread for reads has failed', { error: messageOf(error) })
      this.#started.reject(error)
    })
    this.#worker.once('exit', () => {
      this.#started.reject(new Error('it has ended'))
      this.#ended.resolve()
      for (const done of this.#waiting.splice(0)) done()
    })
    this.#started.promise.catch(() => {})
  }

  /** Rejects where it cannot listen. */
  get started(): Promise<void> {
    return this.#started.promise
  }

  get ended(): Promise<void> {
    return this.#ended.promise
  }

  get isDraining(): boolean {
    return this.#isDraining
  }

  /** Closes the reader's ports, and ends the thread after its last connection. */
  drain(): void {
    this.#isDraining = true
    this.post({ kind: 'drain' })
  }

  post(message: ToReader): void {
    this.#worker.postMessage(message)
  }

  /** Tells it something and waits until it has done that, or is gone. */
  async tell(message: ToReader & { readonly kind: 'tls' | 'close' | 'finish' }): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.push(resolve)
    this.post(message)
    await Promise.race([promise, this.ended])
  }

  /** Ends the thread, and with it what connections it still has. */
  async end(): Promise<void> {
    await this.#worker.terminate()
  }
}
