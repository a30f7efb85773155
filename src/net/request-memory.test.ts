/**
 * Large requests that never complete: their total memory is bounded, and other clients are still served.
 */
import assert from 'node:assert/strict'
import { type Duplex, duplexPair } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { Metrics } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { RequestMemoryBudget } from './request-memory.ts'
import { encodeRequestHeader, RpcMessageReader } from './rpc-framing.ts'
import { type RpcHandler, serveRpcStream } from './rpc-server.ts'
import { YamuxSession } from './yamux-session.ts'

const remote = { address: '10.0.0.1', port: 1 }
const header = encodeRequestHeader({ seq: 1, method: 'Test.Call' })

/** A request with a body of `bytes` bytes whose last byte is missing. */
function unfinished(bytes: number): Buffer {
  const body = Buffer.alloc(bytes + 4)
  body[0] = 0xc6
  body.writeUInt32BE(bytes, 1)
  return Buffer.concat([header, body])
}

function memoryOf(limitBytes: number) {
  const metrics = new Metrics()
  const full = () => metrics.counters.get('hanse.server_port.memory_full')?.count ?? 0
  return { memory: new RequestMemoryBudget({ limitBytes, metrics }), full }
}

async function answer(stream: Duplex): Promise<string> {
  const reader = new RpcMessageReader()
  for await (const chunk of stream) {
    reader.push(chunk)
    const message = reader.next()
    if (message) return message.header.toString('latin1')
  }
  return 'closed'
}

test('incomplete requests are buffered up to a limit, then the largest is rejected with the reason', async () => {
  const { memory, full } = memoryOf(1_000_000)
  const streams = [400_000, 500_000, 300_000].map((bytes) => {
    const [ours, theirs] = duplexPair()
    serveRpcStream(theirs, async ({ body }) => body, { remote, memory })
    ours.write(unfinished(bytes))
    return ours
  })
  assert.match(await answer(streams[1] ?? assert.fail()), /exceed the memory limit of 1000000 bytes/)
  assert.equal(full(), 1)
  assert.ok(memory.totalBytes > 700_000 && memory.totalBytes < 701_000)
  for (const stream of streams) stream.resume().end()
  await eventually('all memory is released', () => memory.totalBytes === 0)
})

test('unread data in a multiplexed connection counts too, and is released with the connection', async () => {
  const { memory, full } = memoryOf(1_000_000)
  const [ours, theirs] = duplexPair()
  const never: RpcHandler = ({ signal }) => new Promise((_, reject) => signal.addEventListener('abort', reject))
  const server = new YamuxSession(theirs, {
    role: 'server',
    memory,
    onStream: (stream) => serveRpcStream(stream, never, { remote, memory }),
  })
  const client = new YamuxSession(ours, { role: 'client' })
  for (let each = 0; each < 20 && !client.closed; each++) {
    const stream = await client.openStream().catch(() => undefined)
    // One blocked call, followed by as much data as the stream accepts.
    stream?.write(Buffer.concat([header, Buffer.from([0x80]), unfinished(600_000)]))
    await turn()
  }
  await eventually('the memory is full', () => full() > 0)
  assert.ok(memory.totalBytes <= 1_000_000)
  client.destroy()
  server.destroy()
  await eventually('all memory is released', () => memory.totalBytes === 0)
})
