/**
 * Streams that start with a msgpack header, over real sockets that each side half-closes.
 */
import assert from 'node:assert/strict'
import { createServer, type Socket } from 'node:net'
import { duplexPair, Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { dialTcp } from './dial.ts'
import {
  discardRemainingInput,
  MAX_STREAM_HEADER_BYTES,
  readStreamHeader,
  writeHeaderAndBody,
} from './header-and-body.ts'

/** A msgpack string. */
const text = (value: string) => Buffer.concat([Buffer.from([0xa0 | value.length]), Buffer.from(value)])

async function served(serve: (socket: Socket) => Promise<void>, use: (socket: Socket) => Promise<void>): Promise<void> {
  const serving: Promise<void>[] = []
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => {})
    serving.push(serve(socket))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  const port = typeof address === 'object' && address ? address.port : 0
  const socket = await dialTcp({ host: '127.0.0.1', port, allowHalfOpen: true })
  try {
    await use(socket)
    await Promise.all(serving)
  } finally {
    socket.destroy()
    server.close()
  }
}

const rest = (bytes: AsyncIterable<Buffer>) => buffer(Readable.from(bytes))

test('a request body is read to the end, and the reply is sent with its own body', async () => {
  const body = Buffer.from(seededRandom(3).bytes(3_000_000))
  await served(
    async (socket) => {
      const asked = await readStreamHeader(socket)
      assert.deepEqual(asked.header, text('put'))
      const got = await rest(asked.rest)
      await writeHeaderAndBody(socket, text('ok'), Readable.from([got]))
    },
    async (socket) => {
      const writing = writeHeaderAndBody(socket, text('put'), Readable.from([body.subarray(0, 7), body.subarray(7)]))
      const answer = await readStreamHeader(socket)
      assert.deepEqual(answer.header, text('ok'))
      assert.ok((await rest(answer.rest)).equals(body))
      await writing
    },
  )
})

test('a rejection sent before the body has arrived still reaches the client', async () => {
  await served(
    async (socket) => {
      const asked = await readStreamHeader(socket)
      for await (const _ of asked.rest) break
      discardRemainingInput(socket)
      await writeHeaderAndBody(socket, text('refused'))
    },
    async (socket) => {
      const writing = writeHeaderAndBody(socket, text('put'), Readable.from(Array(400).fill(Buffer.alloc(100_000))))
      const { header } = await readStreamHeader(socket)
      assert.deepEqual(header, text('refused'))
      await writing
    },
  )
})

test('readStreamHeader() reassembles the header from chunks of any length, and rejects malformed headers', async () => {
  const of = (...chunks: readonly Buffer[]) => readStreamHeader(asDuplex(chunks))
  const { header, rest: more } = await of(text('ab').subarray(0, 1), text('ab').subarray(1, 2), Buffer.from('bcd'))
  assert.deepEqual([header, String(await rest(more))], [text('ab'), 'cd'])
  await assert.rejects(of(), { code: 'RPC_MALFORMED' })
  await assert.rejects(of(Buffer.from([0xa5, 1])), { code: 'RPC_MALFORMED' })
  await assert.rejects(of(Buffer.from([0xc1])), { code: 'RPC_MALFORMED' })
  const endless = Buffer.concat([Buffer.from([0xdb, 0xff, 0xff, 0xff, 0xff]), Buffer.alloc(MAX_STREAM_HEADER_BYTES)])
  await assert.rejects(of(endless), { code: 'RPC_TOO_LARGE' })
})

function asDuplex(chunks: readonly Buffer[]) {
  const [ours, theirs] = duplexPair()
  for (const chunk of chunks) theirs.write(chunk)
  theirs.end()
  return ours
}
