/**
 * The log says who was denied what, on every path into an agent, and never contains a secret.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { type TestContext, test } from 'node:test'
import { type LogLevel, LogSink, ManualClock, Metrics, systemClock, systemRandom } from '#base'
import { ACLToken, ACLTokenListRequest, encode } from '#codec'
import { seedAcls } from '#endpoints'
import { DnsServer } from './dns/server.ts'
import { get, open } from './http/testing/raw-client-fixture.ts'
import { httpRequest, serveApi, twoDatacenters } from './testing/fixture.ts'
import { serversWithWorkers } from './workers/testing/fixture.ts'

const dnsPacket: { encode(packet: object): Buffer } = createRequire(import.meta.url)('dns-packet')
const ROOT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const SECRET = 'bbbbbbbb-0000-4000-8000-00000000000b'
const ACCESSOR = 'cccccccc-0000-4000-8000-00000000000c'
const SESSION = 'dddddddd-0000-4000-8000-00000000000d'
const withWorkers = serversWithWorkers()

function recording(level: LogLevel) {
  const lines: string[] = []
  return { lines, log: new LogSink({ level, write: (line) => lines.push(line) }).logger('agent') }
}

async function serve(t: TestContext, level: LogLevel, hasFastPath = true) {
  const { lines, log } = recording(level)
  const federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' }, log })
  const { state, endpoints } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: ROOT })
  await state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: ACCESSOR, SecretID: SECRET })))
  const clock = new ManualClock()
  const api = await serveApi(endpoints, { log, clock, hasFastPath })
  t.after(() => api.close().then(() => federation.close()))
  const send = (method: string, path: string, headers = {}, body = '') =>
    httpRequest(api.port, method, path, { headers, body })
  return { lines, log, clock, send, endpoints, port: api.port }
}

for (const hasFastPath of [true, false]) {
  test(`a noisy client's denials are counted, and hide no other's (fast path: ${hasFastPath})`, async (t) => {
    const { lines, clock, port } = await serve(t, 'info', hasFastPath)
    const { socket, ask } = await open(port)
    t.after(() => socket.destroy())
    for (let n = 0; n < 30; n++) await ask(get(`/v1/kv/noise-${n % 3}`))
    await ask(get(`/v1/kv/wanted?token=${SECRET}`))
    await ask(get(`/v1/kv/missing?token=${ROOT}`))
    await clock.advance(10_000)
    assert.equal(lines.length, 3, lines.join('\n'))
    assert.match(lines[0] ?? '', /accessor=anonymous/)
    const fields = `method=GET path=/v1/kv/wanted from=127.0.0.1 status=403 accessor=${ACCESSOR}`
    assert.match(lines[1] ?? '', new RegExp(`WARN.*request denied: ${fields} error=.*${ACCESSOR}.*key:read`))
    assert.match(lines[2] ?? '', /source=127.0.0.1 suppressed=29$/)
  })
}

test('no secret reaches the log, and no request forges a line', async (t) => {
  const { lines, send, clock } = await serve(t, 'trace')
  const root = { 'X-Consul-Token': ROOT }
  const requests: Parameters<typeof send>[] = [
    ['GET', `/v1/kv/a?token=${SECRET}`],
    ['GET', '/v1/kv/plain-secret', { Authorization: 'Bearer plain-secret' }],
    ['GET', '/v1/acl/info/plain-secret'],
    ['GET', `/v1/acl/token/${SECRET}`, root],
    ['GET', `/v1/acl/token/%62${SECRET.slice(1)}`],
    ['GET', `//v1/acl/token/plain-secret%zz?token=${SECRET}`],
    ['PUT', `/v1/session/renew/${SESSION}`, root],
    ['PUT', `/v1/kv/a?acquire=${SESSION}`, root],
    ['GET', `/v1/query/${SESSION}/execute`],
    ['POST', '/v1/acl/login', {}, '{"AuthMethod":"m\\n[ERROR] forged\\u2028","BearerToken":"plain-secret"}'],
    ['PUT', '/v1/txn', {}, '[{"KV":{"Verb":"set","Key":"in-txn"}}]'],
  ]
  for (const request of requests) {
    await send(...request)
    await clock.advance(10_000)
  }
  const text = lines.join('\n')
  assert.equal(lines.filter((line) => /DEBUG.*request finished/.test(line)).length, requests.length)
  assert.match(text, /WARN.*path=\/v1\/acl\/info\/<hidden> .*status=404/)
  assert.match(text, /request denied.*path=\/v1\/txn .*key:write/)
  assert.match(text, /request denied.*path=\/v1\/acl\/login .*forged/)
  assert.doesNotMatch(text, /aaaaaaa|bbbbbbb|ddddddd|plain-secret|\u2028|^\[ERROR\]/m)
})

test('responses from the request cache are logged at DEBUG', async (t) => {
  const { lines, port } = await serve(t, 'debug')
  const { socket, ask } = await open(port)
  t.after(() => socket.destroy())
  for (let n = 0; n < 6; n++) await ask(get('/v1/catalog/services'))
  assert.equal(lines.filter((line) => /path=\/v1\/catalog\/services .*status=200/.test(line)).length, 6)
})

test('a failure on a port with worker threads is logged with the address of the client', async () => {
  const { lines, log } = recording('warn')
  const { port } = await withWorkers(1, { log })
  assert.equal((await httpRequest(port, 'GET', '/v1/catalog/services?wait=soon')).status, 400)
  assert.match(lines.join('\n'), /request failed: method=GET path=\/v1\/catalog\/services from=127.0.0.1 status=400/)
})

test('denied RPCs and DNS lookups are logged', async (t) => {
  const { lines, log, clock, endpoints } = await serve(t, 'info')
  const body = encode(ACLTokenListRequest, ACLTokenListRequest.of({ Token: SECRET }))
  await assert.rejects(endpoints.handle('ACL.TokenList', body, { remote: '10.0.0.7' }))
  assert.match(
    lines.join('\n'),
    new RegExp(`denied: protocol=rpc method=ACL.TokenList from=10.0.0.7 accessor=${ACCESSOR}`),
  )

  for (const token of [ROOT, SECRET]) {
    const dns = new DnsServer({
      endpoints,
      log,
      clock,
      random: systemRandom,
      metrics: new Metrics(),
      token: () => token,
    })
    await dns.respond(dnsPacket.encode({ id: 1, questions: [{ type: 'A', name: 'web.service.consul' }] }), 'udp')
  }
  await new Promise(setImmediate)
  assert.equal(lines.length, 2)
  assert.match(lines[1] ?? '', new RegExp(`denied: protocol=dns service=web .*accessor=${ACCESSOR} .*service:read`))
})
