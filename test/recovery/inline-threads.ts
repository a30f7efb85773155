/**
 * Runs the gossip and SQLite threads of servers on the main thread, where they share its fast clock and its compiled
 * code. They still exchange only cloned messages with their server.
 */
import { EventEmitter } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import threads, { MessageChannel, type Transferable } from 'node:worker_threads'
import { currentGuest, outsideWork } from './fast-time.ts'

/** Threads load one at a time, because each reads `parentPort` and `workerData` while it loads. */
let loading = Promise.resolve()
let count = 0

function replaceExports(values: object): void {
  Object.assign(threads, values)
  syncBuiltinESMExports()
}

class InlineWorker extends EventEmitter {
  readonly #channel = new MessageChannel()

  constructor(url: URL, { workerData }: { readonly workerData: unknown }) {
    super()
    const guest = { host: currentGuest.getStore()?.host ?? '', hasEnded: false }
    const { port1, port2: parentPort } = this.#channel
    port1.on('message', (message) => this.emit('message', message))
    port1.once('close', () => {
      guest.hasEnded = true
      this.emit('exit', 0)
    })
    outsideWork.add(this)
    loading = loading.then(async () => {
      replaceExports({ parentPort, workerData: structuredClone(workerData) })
      await currentGuest.run(guest, () => import(`${url}?${count++}`)).catch((error) => this.emit('error', error))
      replaceExports({ parentPort: null, workerData: null })
      outsideWork.delete(this)
    })
  }

  postMessage(message: unknown, transfer?: readonly Transferable[]): void {
    this.#channel.port1.postMessage(message, [...(transfer ?? [])])
  }

  async terminate(): Promise<void> {
    this.#channel.port1.close()
  }
}

/** Makes every later `new Worker()` of this process run on the main thread. */
export const inlineThreads = (): void => replaceExports({ Worker: InlineWorker })
