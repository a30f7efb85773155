/**
 * Test client that sends raw HTTP bytes and reads responses that have a Content-Length.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Random } from '#base'

export const get = (path: string, headers = '') => `GET ${path} HTTP/1.1\r\nHost: x\r\n${headers}\r\n`
export const put = (path: string, body: string) =>
  `PUT ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`

/** Reads successive Content-Length responses from a connection. */
async function* responsesOn(socket: Socket): AsyncGenerator<{ head: string; body: string }> {
  let received = ''
  for await (const chunk of socket) {
    received += (chunk as Buffer).toString('latin1')
    for (;;) {
      const end = received.indexOf('\r\n\r\n')
      const length = Number(/content-length: (\d+)/i.exec(received.slice(0, Math.max(0, end)))?.[1])
      if (end === -1 || received.length < end + 4 + length) break
      yield { head: received.slice(0, end), body: received.slice(end + 4, end + 4 + length) }
      received = received.slice(end + 4 + length)
    }
  }
}

export async function open(port: number) {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  await once(socket, 'connect')
  const answers = responsesOn(socket)
  const next = async () => {
    const { value } = await answers.next()
    assert.ok(value, 'the connection ended')
    return value
  }
  const ask = (request: string) => {
    socket.write(request)
    return next()
  }
  return { socket, next, ask }
}

/** Splits a text at random positions, or not at all. */
function* cut(text: string, random: Random): Generator<string> {
  for (let from = 0; from < text.length;) {
    const size = random.float() < 0.5 ? text.length : 1 + random.int(60)
    yield text.slice(from, from + size)
    from += size
  }
}

/**
 * Sends pipelined, randomly fragmented KV reads and writes on `connections` successive connections, and asserts that
 * the responses arrive in order. The body of each write looks like a cached request.
 */
export async function sendFragmentedRequests(port: number, random: Random, connections: number): Promise<void> {
  const keys = ['a', 'b', 'c']
  const setup = await open(port)
  for (const key of keys) await setup.ask(put(`/v1/kv/mix/${key}`, key))
  setup.socket.destroy()
  for (let round = 0; round < connections; round++) {
    const { socket, next } = await open(port)
    for (let burst = 0; burst < 10; burst++) {
      const wanted: string[] = []
      let text = ''
      for (let count = 1 + random.int(3); count > 0; count--) {
        const key = keys[random.int(keys.length)] ?? ''
        const isWrite = random.float() < 0.3
        text += isWrite ? put('/v1/kv/other', get(`/v1/kv/mix/${key}?raw`)) : get(`/v1/kv/mix/${key}?raw`)
        wanted.push(isWrite ? 'true' : key)
      }
      for (const piece of cut(text, random)) {
        socket.write(piece)
        if (random.float() < 0.5) await new Promise(setImmediate)
      }
      for (const response of wanted) assert.equal((await next()).body, response)
    }
    socket.destroy()
  }
}
