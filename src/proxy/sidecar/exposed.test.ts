/**
 * Tests exposed paths: exactly these are reachable without mTLS, over HTTP/1.1 and HTTP/2.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, request } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import { connect } from 'node:net'
import { test } from 'node:test'
import { errorCodeOf, ManualClock, systemClock, systemRandom } from '#base'
import { createCertificateAuthority } from '#codec'
import type { ExposedPath } from '#mesh'
import { freePort, LOOPBACK, listening, sidecar, sidecarConfigOf } from './testing/sidecar-fixture.ts'

const app = await listening(createServer((asked, answer) => answer.end(`app ${asked.url}`)))

async function exposing(...paths: readonly (Partial<ExposedPath> & { readonly ListenerPort: number })[]) {
  const clock = new ManualClock()
  const { proxy } = sidecar({ clock })
  const told = sidecarConfigOf({ service: 'api', port: await freePort(), app: 9 })
  const expose = (all: typeof paths) => {
    const ExposedPaths = all.map((path) => ({ Path: '/health', LocalPathPort: app, Protocol: 'http', ...path }))
    return proxy.apply({ ...told, ExposedPaths })
  }
  await expose(paths)
  return { clock, proxy, expose }
}

async function ask(port: number, path: string): Promise<string> {
  const [answer]: IncomingMessage[] = await once(
    request({ host: LOOPBACK, port, path, agent: false }).end(),
    'response',
  )
  assert.ok(answer)
  let text = `${answer.statusCode} `
  for await (const part of answer) text += part
  return text
}

test('an exposed path is reachable without a certificate, and no other path is', async () => {
  const port = await freePort()
  const { expose } = await exposing({ ListenerPort: port }, { ListenerPort: port, Path: '/metrics' })
  assert.equal(await ask(port, '/health?full=1'), '200 app /health?full=1')
  assert.equal(await ask(port, '/metrics'), '200 app /metrics')
  for (const path of [
    '/',
    '/health/',
    '/health/../admin',
    '/Health',
    '//health',
    '/health%2f..%2fadmin',
    '/metrics;a',
  ]) {
    assert.equal(await ask(port, path), '404 ', path)
  }
  await expose([{ ListenerPort: port, Path: '/metrics' }])
  assert.equal(await ask(port, '/health'), '404 ')
  await expose([])
  await assert.rejects(ask(port, '/metrics'), (error) => errorCodeOf(error) === 'ECONNREFUSED')
})

test('an exposed path may speak HTTP/2', async () => {
  const local = await listening(createHttp2Server((asked, answer) => answer.end(`app ${asked.url}`)))
  const port = await freePort()
  const { proxy } = await exposing({ ListenerPort: port, LocalPathPort: local, Protocol: 'http2' })
  const session = connectHttp2(`http://${LOOPBACK}:${port}`)
  const answers = []
  for (const path of ['/health', '/admin']) {
    const stream = session.request({ ':path': path })
    const [headers] = await once(stream, 'response')
    let text = `${headers[':status']} `
    for await (const part of stream) text += part
    answers.push(text)
  }
  assert.deepEqual(answers, ['200 app /health', '404 '])
  session.close()
  proxy.close()
})

test('plaintext requests to an exposed path reach a TLS-only application over TLS', async () => {
  const { certPem: cert, keyPem: key } = createCertificateAuthority(
    { days: 1, domain: 'example' },
    { clock: systemClock, random: systemRandom },
  )
  const local = await listening(createHttpsServer({ cert, key }, (asked, answer) => answer.end(`app ${asked.url}`)))
  const port = await freePort()
  const { proxy } = await exposing({ ListenerPort: port, LocalPathPort: local, Protocol: 'https' })
  assert.equal(await ask(port, '/health'), '200 app /health')
  assert.equal(await ask(port, '/admin'), '404 ')
  proxy.close()
})

test('a port that is in use is reported, and other paths are still exposed', async () => {
  const port = await freePort()
  await assert.rejects(exposing({ ListenerPort: app }, { ListenerPort: port }), (error: Error) => {
    assert.equal(errorCodeOf(error), 'LISTEN_IN_USE')
    assert.match(error.message, /exposed_path_\/health/)
    return true
  })
  assert.equal(await ask(port, '/health'), '200 app /health')
})

test('a connection to an exposed port that requests no exposed path is closed after a timeout', async () => {
  const port = await freePort()
  const { clock } = await exposing({ ListenerPort: port })
  const silent = connect({ host: LOOPBACK, port }).on('error', () => {})
  silent.write('GET /health HTTP/1.1\r\nHost:')
  await once(silent, 'connect')
  assert.equal(await ask(port, '/health'), '200 app /health')
  const closed = once(silent, 'close')
  clock.advance(10_000)
  await closed
})

test("exposed check paths accept connections only from the check's agent", async () => {
  const port = await freePort()
  const { clock } = await exposing()
  const { proxy } = sidecar({ clock })
  const told = sidecarConfigOf({ service: 'api', port: await freePort(), app: 9 })
  const check = { Path: '/health', ListenerPort: port, LocalPathPort: app, Protocol: 'http' }
  await proxy.apply({ ...told, ExposedChecks: [{ ...check, Callers: ['127.0.0.1/32', '::1/128'] }] })
  assert.equal(await ask(port, '/health'), '200 app /health')
  const stranger = connect({ host: LOOPBACK, port, localAddress: '127.0.0.9' }).on('error', () => {})
  stranger.write('GET /health HTTP/1.1\r\nHost: api\r\n\r\n')
  let answer = ''
  stranger.on('data', (part) => {
    answer += part
  })
  await once(stranger, 'close')
  assert.equal(answer, '')
  proxy.close()
})
