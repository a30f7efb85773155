/**
 * A bare etcd client without an engine, used as the baseline in bench/storage/etcd.ts.
 */
import { systemClock, systemRandom } from '#base'
import type { EtcdWatchReply } from '#codec'
import { EtcdClient } from '../client.ts'
import { Keyspace } from '../keyspace.ts'
import { txnRpc, watchRpc } from '../methods.ts'
import { etcdPutOp } from '../operations.ts'
import { encodeBatch } from '../write-batch.ts'

const CALL_TIMEOUT_MS = 10_000

export function bareClient(endpoints: readonly string[]): EtcdClient {
  return new EtcdClient({ endpoints, identity: () => undefined, clock: systemClock, random: systemRandom })
}

export async function barePut(client: EtcdClient, key: string, value: Buffer): Promise<void> {
  await client.call(
    txnRpc,
    { compare: [], success: [etcdPutOp(key, value)], failure: [] },
    { timeoutMs: CALL_TIMEOUT_MS },
  )
}

/** Calls `onChange` whenever the key changes. @returns a function that cancels the watch */
export function bareWatch(client: EtcdClient, key: string, onChange: () => void): () => void {
  const { stream } = client.stream(watchRpc)
  stream.on('error', () => {})
  stream.on('data', ({ events }: EtcdWatchReply) => {
    if (events !== null) onChange()
  })
  stream.write({ create: { key, rangeEnd: '', startRevision: 0, fragment: true } })
  return () => stream.cancel()
}

/** Batches concurrent writes over one client: all queued writes go into the next transaction. */
export class BareWriter {
  readonly #client: EtcdClient
  readonly #keys: ReturnType<Keyspace['of']>
  readonly #token: string
  #modRevision = 0
  #waiting: { readonly key: string; readonly value: Buffer; readonly done: () => void }[] = []
  #sending = false

  constructor(client: EtcdClient, name: string) {
    this.#client = client
    this.#keys = new Keyspace('direct/').of({ number: 1, floor: 0 })
    this.#token = this.#keys.writer(name)
  }

  put(key: string, value: Buffer): Promise<void> {
    return new Promise((done) => {
      this.#waiting.push({ key, value, done })
      if (!this.#sending) void this.#send()
    })
  }

  async #send(): Promise<void> {
    this.#sending = true
    await new Promise((resolve) => setImmediate(resolve))
    while (this.#waiting.length > 0) {
      const batch = this.#waiting
      this.#waiting = []
      const transactions = batch.map(({ key, value }) => ({ writes: [{ key, value }] }))
      const token = { key: this.#token, expect: this.#modRevision, value: Buffer.from('bench') }
      const reply = await this.#client.call(txnRpc, encodeBatch(transactions, this.#keys, token), {
        timeoutMs: CALL_TIMEOUT_MS,
      })
      if (!reply.succeeded) throw new Error("the benchmark's fencing token has changed")
      this.#modRevision = reply.header?.revision ?? 0
      for (const { done } of batch) done()
    }
    this.#sending = false
  }
}
