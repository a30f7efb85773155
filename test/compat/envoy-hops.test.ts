/**
 * Traffic that works without the mesh, and that Envoy's defaults would reject, passes through two real sidecars.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { connect, createServer as createTcpServer, type Socket } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { longTest } from '../support/long.ts'
import { startSidecarPairs } from '../support/sidecar-pairs.ts'

/** More than each of Envoy's default limits of 1,024. */
const MANY = 1_100
const attempts = new Map<string, number>()
let lastSocket: Socket

const http = createServer({ maxHeaderSize: 1_000_000, keepAliveTimeout: 0 }, async (request, response) => {
  const { url = '', socket, headers } = request
  lastSocket = socket
  attempts.set(url, (attempts.get(url) ?? 0) + 1)
  if (url === '/crash' || (url.startsWith('/stale') && attempts.get(url) === 1)) return void socket.destroy()
  await text(request)
  response.writeHead(
    200,
    Object.entries(headers)
      .filter(([name]) => name.startsWith('echo'))
      .flat() as string[],
  )
  response.write(`upgrade=${headers.upgrade}`)
  response.addTrailers(request.trailers)
  response.end()
}).on('upgrade', ({ headers }, socket) =>
  socket.end(`HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: ${headers.upgrade}\r\n\r\n`),
)
const http2 = createHttp2Server({ maxSessionMemory: 1_000 }).on('stream', (stream: ServerHttp2Stream) =>
  stream.on('error', () => undefined).respond(),
)
const tcp = createTcpServer((socket) =>
  socket
    .on('error', () => undefined)
    .resume()
    .write('hello'),
)

const bed = new TestBed()
after(() => bed.stop())
const ports = await startSidecarPairs(bed, { http, http2, tcp })

function send(request: string): Socket {
  const socket = connect(ports.http.upstream, '127.0.0.1')
  socket.write(request)
  return socket
}
const call = (start: string, headers = '', body = '') =>
  text(send(`${start} HTTP/1.1\r\nHost: api\r\nConnection: close\r\n${headers}\r\n${body}`))
const OK = /^HTTP\/1\.. 200/

test('HTTP/1.0 works with and without a Host header', async () => {
  for (const host of ['Host: api\r\n', '']) assert.match(await text(send(`GET / HTTP/1.0\r\n${host}\r\n`)), OK)
})

test('WebSocket is the only tunnel, and other upgrade offers are ignored', async () => {
  const offer = (name: string) => call('GET /', `Connection: Upgrade\r\nUpgrade: ${name}\r\n`)
  for (const response of await Promise.all(['TLS/1.2', 'h2c', 'SPDY/3.1', 'h2c, TLS/1.3'].map(offer)))
    assert.match(response, /upgrade=undefined/)
  for (const response of await Promise.all(['websocket', 'WebSocket'].map(offer)))
    assert.match(response, /^HTTP\/1.1 101/)
  assert.doesNotMatch(await offer('h2c, websocket'), /h2c/)
  assert.match(await call('CONNECT api:80'), /^HTTP\/1.1 40[34]/)
})

test('HTTP/1.1 trailers pass in both directions', async () => {
  const response = await call('POST /', 'Transfer-Encoding: chunked\r\n', '1\r\na\r\n0\r\nchecksum: 7\r\n\r\n')
  assert.match(response, /\r\n0\r\nchecksum: 7\r\n/)
})

test('200 headers with 100 kB pass in both directions', async () => {
  const headers = Array.from({ length: 200 }, (_, index) => `echo-${index}: ${'a'.repeat(500)}\r\n`)
  assert.equal((await call('GET /', headers.join(''))).match(/^echo-/gm)?.length, 200)
})

test('if the application closes the connection, a GET is repeated and a POST is not', async () => {
  assert.match(await call('GET /stale-get'), OK)
  assert.match(await call('POST /stale-post', 'Content-Length: 0\r\n'), /^HTTP\/1.1 503/)
  assert.deepEqual([attempts.get('/stale-get'), attempts.get('/stale-post')], [2, 1])
})

test('a GET that always fails is repeated only once on the whole path', async () => {
  assert.match(await call('GET /crash'), /^HTTP\/1.1 503/)
  assert.equal(attempts.get('/crash'), 2)
})

test('the sidecar closes an idle connection to the application', { timeout: 20_000 }, async () => {
  assert.match(await call('GET /'), OK)
  if (!lastSocket.closed) await once(lastSocket, 'close')
})

test("a property override of a cluster's HTTP options takes precedence", async () => {
  const ResourceFilter = { ResourceType: 'cluster', TrafficDirection: 'inbound' }
  const Patches = [{ ResourceFilter, Op: 'add', Path: '/common_http_protocol_options/max_headers_count', Value: 20 }]
  const EnvoyExtensions = [{ Name: 'builtin/property-override', Arguments: { ProxyType: 'connect-proxy', Patches } }]
  await ports.put('config', { Kind: 'service-defaults', Name: 'http', Protocol: 'http', EnvoyExtensions })
  const headers = Array.from({ length: 30 }, (_, index) => `echo-${index}: a\r\n`).join('')
  await eventually('the limit applies', async () => assert.match(await call('GET /', headers), /^HTTP\/1.1 502/))
  assert.match(await call('GET /'), OK)
})

test('more than 1,024 streams of one HTTP/2 connection are open, spread over several', {
  timeout: 60_000,
}, async (context) => {
  const sessions = new Set<unknown>()
  http2.on('stream', (stream: ServerHttp2Stream) => sessions.add(stream.session))
  const session = connectHttp2(`http://127.0.0.1:${ports.http2.upstream}`)
  context.after(() => session.destroy())
  const responses = await Promise.all(Array.from({ length: MANY }, () => once(session.request(), 'response')))
  assert.equal(responses.filter(([headers]) => headers[':status'] === 200).length, MANY)
  assert.ok(sessions.size >= MANY / 255, 'a connection has at most 255 streams')
})

longTest('more than 1,024 TCP connections are open', async (context) => {
  const open = async () => {
    const socket = connect(ports.tcp.upstream, '127.0.0.1')
    context.after(() => socket.destroy())
    await once(socket, 'readable')
    assert.equal(String(socket.read()), 'hello')
  }
  for (let count = 0; count < MANY; count += 50) await Promise.all(Array.from({ length: 50 }, open))
})
