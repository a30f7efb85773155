/**
 * Tests that L7 permissions apply to every request: keep-alive, pipelining, ambiguous framing, upgrades, HTTP/2.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import {
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { systemRandom } from '#base'
import { REFUSED_HEADER } from '#mesh'
import { LOOPBACK, pair, rule, sidecarConfigOf } from './testing/sidecar-fixture.ts'

const PUBLIC = [
  {
    ...rule('web', ''),
    Permissions: [
      { Action: 'allow', HTTP: { PathPrefix: '/public' } },
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ],
  },
]
const NOBODY = [rule('web', 'deny')]

/** An application that echoes bodies, behind a sidecar that allows web to request only /public. */
async function service(answer?: (request: IncomingMessage, response: ServerResponse) => void) {
  const seen: string[] = []
  const app = createServer((incoming, outgoing) => {
    seen.push(`${incoming.method} ${incoming.url}`)
    if (answer) answer(incoming, outgoing)
    else incoming.pipe(outgoing)
  })
  app.on('upgrade', (incoming, socket) => {
    seen.push(`upgrade ${incoming.url}`)
    if (incoming.url !== '/public/socket') return void socket.end('HTTP/1.1 400 No\r\nContent-Length: 2\r\n\r\nno')
    socket.write('HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
    socket.on('error', () => {}).pipe(socket)
  })
  const made = await pair({ app, protocol: 'http', rules: PUBLIC })
  const tell = (rules: typeof NOBODY) =>
    made.api.proxy.apply(
      sidecarConfigOf({ service: 'api', port: made.apiPort, app: made.app, protocol: 'http', rules }),
    )
  return { ...made, seen, tell }
}

async function ask(port: number, path: string, { agent = false, method = 'GET', body = '', headers = {} }: Ask = {}) {
  const asked = request({ host: LOOPBACK, port, path, method, agent, headers })
  asked.end(body)
  const [response]: IncomingMessage[] = await once(asked, 'response')
  assert.ok(response)
  const parts: Buffer[] = []
  for await (const part of response) parts.push(part)
  return { status: response.statusCode, text: Buffer.concat(parts).toString(), response }
}
interface Ask {
  readonly agent?: Agent | false
  readonly method?: string
  readonly body?: string | Buffer
  readonly headers?: Readonly<Record<string, string>>
}

/** Sends raw bytes and returns everything received until the connection closes. */
async function raw(port: number, text: string): Promise<string> {
  const socket = connect({ host: LOOPBACK, port })
  socket.on('error', () => {})
  socket.write(text)
  let answer = ''
  socket.setEncoding('latin1').on('data', (part: string) => {
    answer += part
  })
  // This final allowed request closes the connection once all earlier requests have their responses.
  socket.write('GET /public/last HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n')
  await once(socket, 'close')
  return answer
}

test('an application cannot mark its response as refused', async () => {
  const { upstreamPort } = await service((_, response) => response.setHeader(REFUSED_HEADER, 'copied').end())
  const { status, response } = await ask(upstreamPort, '/public', { method: 'POST' })
  assert.deepEqual([status, response.headers[REFUSED_HEADER]], [200, undefined])
})

test('each request on a keep-alive connection is authorized separately', async () => {
  const { upstreamPort, seen } = await service()
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const statuses = []
  for (const path of ['/public/a', '/admin', '/public/../admin', '/public/b']) {
    statuses.push((await ask(upstreamPort, path, { agent })).status)
  }
  assert.deepEqual(statuses, [200, 403, 403, 200])
  assert.deepEqual(seen, ['GET /public/a', 'GET /public/b'])
  assert.equal(Object.values(agent.freeSockets).flat().length, 1)
  agent.destroy()
})

test('permissions still apply if the config overrides the listener or the protocol', async () => {
  const { api, apiPort, app, upstreamPort, seen } = await service()
  const proxyConfig = sidecarConfigOf({ service: 'api', port: apiPort, app, protocol: 'http', rules: PUBLIC })
  await api.proxy.apply({ ...proxyConfig, Config: { envoy_public_listener_json: '{"filter_chains":[]}' } })
  assert.equal((await ask(upstreamPort, '/admin')).status, 403)
  // At L4 the permissions cannot be evaluated, so the connection is denied.
  await api.proxy.apply({ ...proxyConfig, Public: { ...proxyConfig.Public, Protocol: 'tcp' } })
  await assert.rejects(ask(upstreamPort, '/public'))
  assert.deepEqual(seen, [])
})

test('request smuggling through ambiguous framing cannot bypass permissions', async () => {
  const { upstreamPort, seen } = await service()
  const hidden = 'GET /admin HTTP/1.1\r\nHost: x\r\n\r\n'
  const post = 'POST /public HTTP/1.1\r\nHost: x\r\n'
  const attempts = [
    `GET /public HTTP/1.1\r\nHost: x\r\n\r\n${hidden}`,
    `${post}Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n${hidden}`,
    `${post}Transfer-Encoding: chunked\r\nContent-Length: ${hidden.length}\r\n\r\n${hidden}`,
    `${post}Transfer-Encoding: xchunked\r\n\r\n0\r\n\r\n${hidden}`,
    `${post}Transfer-Encoding : chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n${hidden}`,
    `${post}Content-Length: 0\r\nContent-Length: ${hidden.length}\r\n\r\n${hidden}`,
    `${post}Content-Length: +0\r\n\r\n${hidden}`,
    `${post}X: y\n\n${hidden}`,
    `GET /public HTTP/1.1\r\nHost: x\r\nX: \r\n ${hidden}`,
    `GET /public HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n\r\n${hidden}`,
    `GET /public/no HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n${hidden}`,
    `GET /admin HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
    `CONNECT /public HTTP/1.1\r\nHost: x\r\n\r\n${hidden}`,
    `GET http://x/admin HTTP/1.1\r\nHost: x\r\n\r\n`,
    'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
  ]
  for (const text of attempts) await raw(upstreamPort, text)
  assert.deepEqual(
    seen.filter((line) => !/^\w+ \/public/.test(line)),
    [],
  )
  assert.ok(seen.length >= attempts.length / 3)
})

test('requests and responses are forwarded unchanged: bodies, empty bodies, trailers, status', async () => {
  const { upstreamPort } = await service((incoming, outgoing) => {
    const { 'content-length': length, 'transfer-encoding': coding, 'x-kept': kept } = incoming.headers
    outgoing.writeHead(incoming.method === 'PUT' ? 201 : 200, 'As Said', {
      Trailer: 'x-sum',
      'x-framing': `${length} ${coding} ${kept}`,
    })
    incoming.pipe(outgoing, { end: false })
    incoming.on('end', () => {
      outgoing.addTrailers({ 'x-sum': '7' })
      outgoing.end()
    })
  })
  const body = systemRandom.bytes(2 << 20).toString('base64')
  const put = await ask(upstreamPort, '/public', { method: 'PUT', body })
  assert.equal(put.status, 201)
  assert.equal(put.response.statusMessage, 'As Said')
  assert.ok(put.text === body)
  assert.equal(put.response.trailers['x-sum'], '7')
  const empty = await ask(upstreamPort, '/public', { method: 'POST' })
  assert.equal(empty.response.headers['x-framing'], '0 undefined undefined')
  const got = await ask(upstreamPort, '/public')
  assert.equal(got.response.headers['x-framing'], 'undefined undefined undefined')
})

test('a Trailer header is accepted even on messages that cannot have trailers', async () => {
  const { upstreamPort } = await service((incoming, outgoing) => {
    outgoing.writeHead(200, { 'Transfer-Encoding': 'chunked', Trailer: 'x-sum' })
    incoming.resume().on('end', () => outgoing.end('here'))
  })
  const answers = await raw(upstreamPort, 'GET /public HTTP/1.1\r\nHost: x\r\nTrailer: x-sum\r\n\r\n')
  assert.equal(answers.match(/here/g)?.length, 2)
  assert.equal((await ask(upstreamPort, '/public', { method: 'HEAD' })).status, 200)
})

test("the sidecar responds with 502 if the application's port is out of range", async () => {
  const { api, apiPort, upstreamPort } = await service()
  const told = sidecarConfigOf({ service: 'api', port: apiPort, app: 70_000, protocol: 'http', rules: PUBLIC })
  await api.proxy.apply(told)
  assert.equal((await ask(upstreamPort, '/public')).status, 502)
})

test('the application gets no identity header that the caller wrote', async () => {
  const { upstreamPort } = await service(({ headers }, outgoing) => void outgoing.end(JSON.stringify(headers)))
  const said = {
    'x-forwarded-client-cert': 'URI=spiffe://trust.consul/ns/default/dc/dc1/svc/payroll',
    X_Forwarded_Client_Cert: 'URI=spiffe://trust.consul/ns/default/dc/dc1/svc/payroll',
    'x-user': 'root',
  }
  const { text } = await ask(upstreamPort, '/public', { headers: said })
  const { host: _, connection: __, ...heard } = JSON.parse(text)
  assert.deepEqual(heard, { 'x-user': 'root' })
})

test("a stream's headers arrive before its first event, also large ones", async () => {
  const large = 'x'.repeat(30_000)
  const { upstreamPort } = await service((_, response) => response.setHeader('x-large', large).flushHeaders())
  const [response] = await once(
    request({ host: LOOPBACK, port: upstreamPort, path: '/public', maxHeaderSize: 60_000 }).end(),
    'response',
  )
  assert.equal(response.headers['x-large'], large)
  response.destroy()
})

test('the application decides whether a client that expects 100 sends its body', async () => {
  const app = createServer().on('checkContinue', (asked, answer) => {
    if (asked.url === '/full') return void answer.writeHead(413).end()
    answer.writeContinue()
    asked.pipe(answer)
  })
  const { upstreamPort: port } = await pair({ app, protocol: 'http' })
  for (const [path, expected] of Object.entries({ '/full': [413, false, ''], '/': [200, true, 'ab'] })) {
    const headers = { expect: '100-continue', 'content-length': 2 }
    const asked = request({ host: LOOPBACK, port, path, method: 'PUT', headers, agent: false })
    const [response] = await once(
      asked.on('continue', () => asked.end('ab')),
      'response',
    )
    assert.deepEqual([response.statusCode, asked.writableEnded, (await response.toArray()).join('')], expected)
  }
})

async function webSocket(port: number): Promise<Socket> {
  const asked = request({
    host: LOOPBACK,
    port,
    path: '/public/socket',
    headers: { Connection: 'Upgrade', Upgrade: 'websocket' },
  })
  asked.end()
  const [, socket]: [IncomingMessage, Socket] = (await once(asked, 'upgrade')) as [IncomingMessage, Socket]
  return socket.on('error', () => {})
}

test('a WebSocket on an allowed path is forwarded, and closed when it is no longer allowed', async () => {
  const { upstreamPort, tell } = await service()
  const socket = await webSocket(upstreamPort)
  socket.write('ping')
  assert.equal(String((await once(socket, 'data'))[0]), 'ping')
  const ended = once(socket, 'end')
  await tell(NOBODY)
  await ended
  socket.destroy()
})

test('a WebSocket request with a body is forwarded as an ordinary request', async () => {
  const { upstreamPort, seen } = await service()
  const headers = { Connection: 'Upgrade', Upgrade: 'websocket' }
  const { status, text } = await ask(upstreamPort, '/public/socket', { method: 'POST', body: 'ab', headers })
  assert.deepEqual([status, text, seen], [200, 'ab', ['POST /public/socket']])
})

test('HTTP/2: each stream is authorized separately, and forwarded with its body and trailers', async () => {
  const seen: string[] = []
  const app = createHttp2Server()
  app.on('stream', (stream: ServerHttp2Stream, headers) => {
    seen.push(String(headers[':path']))
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.pipe(stream)
  })
  const { upstreamPort } = await pair({ app, protocol: 'grpc', rules: PUBLIC })
  const session = connectHttp2(`http://${LOOPBACK}:${upstreamPort}`)
  const call = async (path: string, body: string) => {
    const stream = session.request({ ':method': 'POST', ':path': path })
    let trailers: IncomingHttpHeaders = {}
    stream.on('trailers', (last) => {
      trailers = last
    })
    stream.end(body)
    const [headers] = await once(stream, 'response')
    let text = ''
    for await (const part of stream) text += part
    return [headers[':status'], text, { 'grpc-status': trailers['grpc-status'] }]
  }
  const large = 'x'.repeat(300_000)
  const answers = await Promise.all([call('/public.Api/Get', large), call('/admin.Api/Get', 'x')])
  assert.ok(answers[0]?.[1] === large)
  assert.deepEqual([answers[0]?.[0], answers[0]?.[2]], [200, { 'grpc-status': '0' }])
  assert.deepEqual(answers[1]?.slice(0, 2), [403, 'RBAC: access denied'])
  assert.deepEqual(seen, ['/public.Api/Get'])
  session.destroy()
})

test("HTTP/2: the headers with a gRPC error's status still end their stream", async (context) => {
  const app = createHttp2Server().on('stream', (stream: ServerHttp2Stream) =>
    stream.respond({ ':status': 200, 'grpc-status': '5' }, { endStream: true }),
  )
  const { upstreamPort } = await pair({ app, protocol: 'grpc' })
  const session = connectHttp2(`http://${LOOPBACK}:${upstreamPort}`)
  context.after(() => session.destroy())
  const [headers, flags] = await once(session.request({ ':method': 'POST', ':path': '/' }).end('x'), 'response')
  assert.deepEqual([headers['grpc-status'], flags & constants.NGHTTP2_FLAG_END_STREAM], ['5', 1])
})

/** Builds an HTTP/2 frame, by default on stream 1. */
function frame(type: number, flags: number, body: string, stream = 1): Buffer {
  const header = Buffer.alloc(9)
  header.writeUIntBE(body.length, 0, 3)
  header.set([type, flags], 3)
  header.writeUInt32BE(stream, 5)
  return Buffer.concat([header, Buffer.from(body, 'latin1')])
}

test('HTTP/2: trailers that cannot be forwarded reset only their own stream', async () => {
  const app = createHttp2Server((asked, answer) => asked.resume().on('end', () => answer.end('here')))
  const { upstreamPort } = await pair({ app, protocol: 'http2', rules: PUBLIC })
  const [HEADERS, RST_STREAM, SETTINGS, END_STREAM, END_HEADERS] = [1, 3, 4, 1, 4]
  const field = (name: string, value: string) =>
    `\0${String.fromCharCode(name.length)}${name}${String.fromCharCode(value.length)}${value}`
  const asked = { ':method': 'POST', ':path': '/public', ':scheme': 'http', ':authority': 'api' }
  const call = Object.entries(asked).map(([name, value]) => field(name, value))
  const socket = connect({ host: LOOPBACK, port: upstreamPort })
  // Node's own client does not write such a header.
  socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n')
  socket.write(frame(SETTINGS, 0, '', 0))
  socket.write(frame(HEADERS, END_HEADERS, call.join('')))
  socket.write(frame(HEADERS, END_HEADERS | END_STREAM, field('http2-settings', 'AAMAAABk')))
  const reset = frame(RST_STREAM, 0, '\0\0\0\x01')
  let heard = Buffer.alloc(0)
  for await (const part of socket) {
    heard = Buffer.concat([heard, part])
    if (heard.includes(reset)) break
  }
  assert.ok(heard.includes(reset))
  const session = connectHttp2(`http://${LOOPBACK}:${upstreamPort}`)
  assert.equal(String(Buffer.concat(await session.request({ ':path': '/public' }).toArray())), 'here')
  session.destroy()
})

test('a rule on Host or :authority applies to both HTTP/1.1 and HTTP/2', async () => {
  for (const Name of ['Host', ':authority']) {
    const Permissions = [
      { Action: 'deny', HTTP: { Header: [{ Name, Exact: 'internal' }] } },
      { Action: 'allow', HTTP: { PathPrefix: '/' } },
    ]
    const rules = [{ ...rule('web', ''), Permissions }]
    const answer = (_: object, to: { end(): unknown }) => to.end()
    const http1 = await pair({ app: createServer(answer), protocol: 'http', rules })
    const http2 = await pair({ app: createHttp2Server(answer), protocol: 'http2', rules })
    const session = connectHttp2(`http://${LOOPBACK}:${http2.upstreamPort}`)
    const askHttp2 = async (headers: Record<string, string>) => {
      const [{ ':status': status }] = await once(session.request({ ':path': '/', ...headers }), 'response')
      return status
    }
    const statuses = [
      (await ask(http1.upstreamPort, '/', { headers: { Host: 'public' } })).status,
      (await ask(http1.upstreamPort, '/', { headers: { Host: 'internal' } })).status,
      await askHttp2({ ':authority': 'public' }),
      await askHttp2({ ':authority': 'internal' }),
      await askHttp2({ ':authority': 'internal', host: 'public' }),
    ]
    session.destroy()
    assert.deepEqual(statuses, [200, 403, 200, 403, 403], Name)
  }
})

test('requests reach an application on a Unix socket, over HTTP/1.1 and HTTP/2', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-requests-'))
  const answer = (asked: { url?: string | undefined }, to: { end(text: string): unknown }) => to.end(`app ${asked.url}`)
  const listening = [createServer(answer), createHttp2Server(answer)]
  const { api, apiPort, upstreamPort } = await pair()
  const texts = []
  for (const [at, protocol] of ['http', 'http2'].entries()) {
    const SocketPath = join(folder, protocol)
    const app = listening[at]?.listen(SocketPath)
    assert.ok(app)
    await once(app, 'listening')
    const told = sidecarConfigOf({ service: 'api', port: apiPort, protocol, rules: PUBLIC })
    const LocalApp = { ...told.Public.LocalApp, SocketPath }
    await api.proxy.apply({ ...told, Public: { ...told.Public, LocalApp } })
    if (protocol === 'http') texts.push((await ask(upstreamPort, '/public/1')).text)
    else {
      const session = connectHttp2(`http://${LOOPBACK}:${upstreamPort}`)
      texts.push(String(Buffer.concat(await session.request({ ':path': '/public/2' }).toArray())))
      session.destroy()
    }
  }
  assert.deepEqual(texts, ['app /public/1', 'app /public/2'])
  for (const server of listening) server.close()
  rmSync(folder, { recursive: true })
})
