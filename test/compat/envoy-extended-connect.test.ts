/**
 * Intentions decide about a WebSocket over HTTP/2 (RFC 8441) as about one over HTTP/1.1: as a GET of its path.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type ServerHttp2Stream } from 'node:http2'
import { after, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { startSidecarPairs } from '../support/sidecar-pairs.ts'

const ignore = () => {}
const http2 = createServer({ settings: { enableConnectProtocol: true } })
http2.on('stream', (stream: ServerHttp2Stream) => stream.on('error', ignore).respond())

const bed = new TestBed()
after(() => bed.stop())
const ports = await startSidecarPairs(bed, { http2 })
const session = connect(`http://127.0.0.1:${ports.http2.upstream}`)
after(() => session.destroy())
await once(session, 'remoteSettings')

const permit = (...Permissions: readonly object[]) =>
  ports.put('config', { Kind: 'service-intentions', Name: 'http2', Sources: [{ Name: 'web', Permissions }] })

async function open(path: string, protocol = 'websocket') {
  const stream = session.request({ ':method': 'CONNECT', ':protocol': protocol, ':path': path }).on('error', ignore)
  const [headers] = await once(stream, 'response')
  return { stream, status: headers[':status'] }
}

test('a deny applies to all spellings of the path, and no other protocol gets a tunnel', async () => {
  await permit({ Action: 'deny', HTTP: { PathPrefix: '/admin' } })
  await eventually('the deny applies', async () => assert.equal((await open('/admin')).status, 403))
  for (const path of ['/chat/../admin', '/%61dmin', '//admin']) assert.equal((await open(path)).status, 403, path)
  for (const protocol of ['h2c', 'connect-tcp']) assert.equal((await open('/chat', protocol)).status, 403, protocol)
  assert.equal((await open('/chat')).status, 200)
})

test('a deny of GET applies', async () => {
  await permit({ Action: 'deny', HTTP: { Methods: ['GET'] } })
  await eventually('the deny applies', async () => assert.equal((await open('/chat')).status, 403))
})

test('a new deny of the caller closes an open WebSocket', { timeout: 30_000 }, async () => {
  await permit({ Action: 'allow', HTTP: { PathPrefix: '/' } })
  await eventually('the allow applies', async () => assert.equal((await open('/chat')).status, 200))
  const { stream, status } = await open('/chat')
  assert.equal(status, 200)
  const closed = new Promise((resolve) => stream.resume().once('close', resolve))
  await ports.put('config', { Kind: 'service-intentions', Name: 'http2', Sources: [{ Name: 'web', Action: 'deny' }] })
  await closed
})
