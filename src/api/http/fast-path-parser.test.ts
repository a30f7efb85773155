/**
 * Requests parsed without node:http are either parsed exactly as node:http does, including the request boundary, or
 * left to node:http.
 */
import assert from 'node:assert/strict'
import { createServer, type IncomingMessage } from 'node:http'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { type Random, seededRandom } from '#base'
import { MAX_FAST_PATH_HEAD_BYTES, parseFastPathRequest } from './fast-path-parser.ts'
import { MAX_UNAUTHORIZED_BODY_BYTES } from './incoming.ts'

interface Read {
  readonly method: string | undefined
  readonly target: string | undefined
  readonly headers: object
  readonly keepsAlive: boolean
  readonly body: string
}

/** Parses the bytes of one connection with node:http. */
async function readByNode(bytes: Buffer): Promise<readonly Read[]> {
  const read: Promise<Read>[] = []
  const wholeOf = async (request: IncomingMessage, keepsAlive: boolean): Promise<Read> => {
    const chunks = await request.toArray()
    const { method, url: target, headers } = request
    return { method, target, headers: { ...headers }, keepsAlive, body: Buffer.concat(chunks).toString('latin1') }
  }
  const server = createServer((request, response) => read.push(wholeOf(request, response.shouldKeepAlive)))
  const connection = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() })
  server.emit('connection', connection)
  connection.push(bytes)
  await new Promise(setImmediate)
  const whole = await Promise.all(read)
  connection.destroy()
  return whole
}

const NEXT = 'GET /next HTTP/1.1\r\nHost: next\r\n\r\n'

async function compare(bytes: Buffer): Promise<boolean> {
  const mine = parseFastPathRequest(bytes)
  if (mine === undefined) return false
  const { method, target, headers, body } = mine
  const [first, next, ...more] = await readByNode(Buffer.concat([bytes, Buffer.from(NEXT)]))
  const shown = JSON.stringify(bytes.toString('latin1'))
  const expected = {
    method,
    target,
    headers: Object.fromEntries(headers),
    keepsAlive: true,
    body: body.toString('latin1'),
  }
  assert.deepEqual(first, expected, shown)
  assert.deepEqual([next?.target, more.length], ['/next', 0], shown)
  return true
}

const HEADERS = [
  'Host: x',
  'host: other',
  'Connection: keep-alive',
  'Connection: close',
  'Connection: Keep-Alive, Upgrade',
  'Proxy-Connection: close',
  'Keep-Alive: timeout=5',
  'Upgrade: websocket',
  'Expect: 100-continue',
  'Transfer-Encoding: chunked',
  'Transfer-Encoding: identity',
  'TE: trailers',
  'Trailer: X-Sum',
  'Content-Length: 4',
  'Content-Length: 04',
  'Content-Length: +4',
  'Content-Length : 4',
  'Content-Length: 4, 4',
  'Content-Length:4',
  'Content-Length: 4 ',
  'X-Consul-Token: secret',
  'x-consul-token: other',
  'Authorization: Bearer  secret',
  'Accept-Encoding: gzip, br',
  'Cookie: a=b; c=d',
  'Set-Cookie: a=b',
  'X-Folded: a\r\n b',
  'X-Empty:',
  'X-Empty: ',
  'X-Tab: a\tb',
  'X-Spaces:  a  b ',
  'X-Latin: \xe4',
  'X Name: a',
  '__proto__: a',
  'constructor: a',
  'X-Bare: a\rb',
  'X-Bare: a\nHost: y',
]
const METHODS = ['GET', 'PUT', 'POST', 'DELETE', 'HEAD', 'get', 'CONNECT', 'PRI', 'OPTIONS']
const TARGETS = [
  '/',
  '/v1/kv/a?cas=1&x=%20',
  '//a/../b',
  '/a#b',
  '/\xe4',
  '/a b',
  'http://x/a',
  '*',
  "/!$&'()*+,;=:@~_-.",
]
const BYTES = '\r\n \t:;,"\0\x7f\xff0Aa#{}|\\^`<>[]%/?'

const pick = (random: Random, of: readonly string[]) => of[random.int(of.length)] ?? ''

/** Generates a request. Most are well-formed; the rest contain an anomaly. */
function made(random: Random): Buffer {
  const odd = random.float() < 0.5
  const [method, target] = odd ? [pick(random, METHODS), pick(random, TARGETS)] : ['PUT', '/v1/kv/a']
  const lines = ['Host: x', 'Content-Length: 4']
  for (let count = random.int(4); count > 0; count--) {
    lines.splice(random.int(lines.length + 1), random.float() < 0.2 ? 1 : 0, pick(random, HEADERS))
  }
  const hasLength = lines.some((line) => /^content-length/i.test(line))
  let text = `${method} ${target} HTTP/1.${random.float() < 0.05 ? 0 : 1}\r\n${lines.join('\r\n')}\r\n\r\n${hasLength ? 'body' : ''}`
  for (let count = random.float() < 0.5 ? random.int(3) : 0; count > 0; count--) {
    const at = random.int(text.length)
    text = text.slice(0, at) + (BYTES[random.int(BYTES.length)] ?? '') + text.slice(at + random.int(2))
  }
  return Buffer.from(text, 'latin1')
}

test('parsed requests and their boundaries match node:http', async () => {
  const random = seededRandom(31)
  let read = 0
  for (let run = 0; run < 6_000; run++) if (await compare(made(random))) read++
  assert.ok(read > 500, `only ${read} were read`)
})

test('parsing matches node:http when any single byte of a plain request is replaced', async () => {
  const plain = Buffer.from('PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nb', 'latin1')
  assert.ok(await compare(plain))
  for (let at = 0; at < plain.length; at++) {
    for (const byte of Buffer.from(`${BYTES}\x01\x0b\x80`, 'latin1')) {
      const other = Buffer.from(plain)
      other[at] = byte
      await compare(other)
    }
  }
})

test('truncated, pipelined and oversized requests are left to node:http', () => {
  const whole = (headers: string, body = '') =>
    Buffer.from(`PUT /a HTTP/1.1\r\nHost: x\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`)
  const bytes = whole('', 'body')
  assert.equal(parseFastPathRequest(bytes)?.body.toString(), 'body')
  for (let length = 0; length < bytes.length; length++)
    assert.equal(parseFastPathRequest(bytes.subarray(0, length)), undefined)
  assert.equal(parseFastPathRequest(Buffer.concat([bytes, Buffer.from('G')])), undefined)
  assert.equal(parseFastPathRequest(whole(`X-Long: ${'x'.repeat(MAX_FAST_PATH_HEAD_BYTES)}\r\n`)), undefined)
  assert.equal(parseFastPathRequest(bytes, bytes.length - 5), undefined)
  assert.equal(
    parseFastPathRequest(whole('', 'x'.repeat(MAX_UNAUTHORIZED_BODY_BYTES)))?.body.length,
    MAX_UNAUTHORIZED_BODY_BYTES,
  )
  assert.equal(parseFastPathRequest(whole('', 'x'.repeat(MAX_UNAUTHORIZED_BODY_BYTES + 1))), undefined)
})
