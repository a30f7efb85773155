/**
 * Backpressure for DNS over TCP, with clients that read and clients that do not.
 */
import assert from 'node:assert/strict'
import { type AddressInfo, connect, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { serveDnsOverTcp } from './tcp-connection.ts'

const QUESTIONS = 5_000
const QUESTION = Buffer.from('\0\x0cquestion????')

/** Connects to a server that returns 32 KiB for each question. */
async function client(context: TestContext, idleMs: number) {
  let asked = 0
  const closed = Promise.withResolvers<void>()
  const responder = {
    respond(): Buffer {
      asked++
      return Buffer.alloc(32_768, asked)
    },
  }
  const server = createServer((socket) => {
    socket.once('close', () => closed.resolve())
    serveDnsOverTcp(socket, responder, idleMs)
  })
  context.after(() => server.close())
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1')
  context.after(() => socket.destroy())
  socket.on('error', () => {})
  return { socket, closed: closed.promise, asked: () => asked }
}

test('a client that never reads gets a bounded number of answers and is closed', async (context) => {
  const { socket, closed, asked } = await client(context, 100)
  socket.write(Buffer.alloc(QUESTIONS * QUESTION.length, QUESTION))
  // The kernel buffers a few megabytes per connection; all answers together would be 160 MB.
  await closed
  assert.ok(asked() > 1 && asked() < QUESTIONS / 4, `${asked()} answers were made`)
})

test('a client that reads gets all answers, in order, however many questions it sends at once', async (context) => {
  const { socket } = await client(context, 60_000)
  socket.write(Buffer.alloc(QUESTIONS * QUESTION.length, QUESTION))
  let received = 0
  let last = 0
  for await (const chunk of socket) {
    const piece: Buffer = chunk
    received += piece.length
    last = piece.at(-1) ?? 0
    if (received >= QUESTIONS * (2 + 32_768)) break
  }
  assert.equal(last, QUESTIONS & 0xff)
})
