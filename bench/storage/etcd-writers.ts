/**
 * Baseline writers that send batched puts directly to etcd from a separate process, as a server does. Each IPC message
 * specifies the number of writers and the duration; the reply is the number of completed puts.
 *
 * Arguments: the comma-separated endpoints, and a name that is unique among these processes.
 */
import { BareWriter, bareClient } from '../../src/store/etcd/testing/bare-fixture.ts'

export interface Order {
  readonly writers: number
  readonly runMs: number
  readonly valueBytes: number
}

/** @returns the number of completed puts */
export async function putThrough(client: BareWriter, { writers, runMs, valueBytes }: Order): Promise<number> {
  const end = performance.now() + runMs
  let count = 0
  const write = async (writer: number) => {
    while (performance.now() < end) {
      await client.put(`key/${writer}`, Buffer.alloc(valueBytes, count))
      count++
    }
  }
  await Promise.all(Array.from({ length: writers }, (_, writer) => write(writer)))
  return count
}

// Runs only as a child process: other files import this one for its exports.
if (process.send !== undefined && process.argv[1] === import.meta.filename) {
  const [endpoints = '', name = ''] = process.argv.slice(2)
  const client = new BareWriter(bareClient(endpoints.split(',')), name)
  process.on('message', async (order: Order) => process.send?.(await putThrough(client, order)))
  process.on('disconnect', () => process.exit())
}
