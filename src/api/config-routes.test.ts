/**
 * Behavior of /v1/config, /v1/connect/intentions and /v1/discovery-chain that the recordings lack: blocking queries,
 * other datacenters and malformed bodies.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { seededRandom } from '#base'
import { httpRequest, type ServedApi, serveApi, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

let federation: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  federation = await twoDatacenters()
  server = await serveApi(federation.dc2.endpoints)
  port = server.port
})
after(async () => {
  await server.close()
  await federation.close()
})

const put = (entry: object, query = '') =>
  httpRequest(port, 'PUT', `/v1/config${query}`, { body: JSON.stringify(entry) })

test('a blocking query for a missing entry wakes on its creation, and again on its deletion', async () => {
  const path = '/v1/config/service-defaults/later'
  const index = (reply: { headers: Readonly<Record<string, string | string[] | undefined>> }) =>
    String(reply.headers['x-consul-index'])
  const missing = await httpRequest(port, 'GET', `${path}?dc=dc1`)
  assert.equal(missing.status, 404)
  const coming = httpRequest(port, 'GET', `${path}?dc=dc1&index=${index(missing)}&wait=20s`)
  await put({ Kind: 'service-defaults', Name: 'later', Protocol: 'http' })
  const there = await coming
  assert.equal(there.status, 200)
  const going = httpRequest(port, 'GET', `${path}?dc=dc1&index=${index(there)}&wait=20s`)
  await httpRequest(port, 'DELETE', path)
  assert.equal((await going).status, 404)
})

test('an entry keeps its 64-bit hash and opaque values exactly, with or without ?pretty', async () => {
  await put({ Kind: 'proxy-defaults', Name: 'global', Config: { a: { b: [1, 2.5, 'x', true] } } })
  const plain = (await httpRequest(port, 'GET', '/v1/config/proxy-defaults/global?dc=dc1')).body.toString()
  assert.match(plain, /"Config":\{"a":\{"b":\[1,2\.5,"x",true\]\}\}/)
  const hash = /"Hash":(\d+)/.exec(plain)?.[1] ?? ''
  const pretty = (await httpRequest(port, 'GET', '/v1/config/proxy-defaults/global?dc=dc1&pretty')).body.toString()
  assert.match(pretty, new RegExp(`"Hash": ${hash},\\n`))
})

test('names may contain slashes, and empty path segments count as missing', async () => {
  assert.equal((await httpRequest(port, 'DELETE', '/v1/config/')).status, 404)
  assert.equal((await httpRequest(port, 'DELETE', '/v1/config/nope/x')).status, 500)
  assert.deepEqual(
    JSON.parse((await httpRequest(port, 'DELETE', '/v1/config/service-defaults/a/b')).body.toString()),
    {},
  )
})

test('an intention is read as missing, then set, in another datacenter', async () => {
  const exact = '/v1/connect/intentions/exact?source=front&destination=web&dc=dc1'
  assert.equal((await httpRequest(port, 'GET', exact)).status, 404)
  assert.equal((await httpRequest(port, 'PUT', exact, { body: '{"Action":"deny"}' })).status, 200)
  assert.equal((await httpRequest(port, 'GET', exact)).status, 200)
  assert.equal((await httpRequest(port, 'DELETE', exact.replace('&dc=dc1', ''))).status, 200)
})

test('POST to a discovery chain accepts overrides in any spelling and rejects malformed bodies (fuzz)', async () => {
  const random = seededRandom(3)
  const post = (body: string | Buffer) => httpRequest(port, 'POST', '/v1/discovery-chain/web', { body })
  const known =
    '{"override_connect_timeout": "7s", "overrideProtocol": "tcp", "OVERRIDEMESHGATEWAY": {"mode": "local"}}'
  const { Chain } = JSON.parse((await post(known)).body.toString())
  const [target] = Object.values<{ ConnectTimeout: string; MeshGateway: object }>(Chain.Targets)
  assert.deepEqual([target?.ConnectTimeout, target?.MeshGateway], ['7s', { Mode: 'local' }])
  assert.equal((await post('')).status, 200)
  for (const body of ['[]', 'null', '1', '{"OverrideConnectTimeout": {}}', '{"OverrideMeshGateway": 5}']) {
    assert.ok([200, 400].includes((await post(body)).status), body)
  }
  for (let round = 0; round < 150; round++) {
    const bytes = Buffer.from(known)
    for (let i = 0; i < 3; i++) bytes[random.int(bytes.length)] = random.int(256)
    const { status, body } = await post(bytes)
    assert.ok(status === 200 || status === 400, `${status} ${body} for ${bytes}`)
  }
})

test('PUT of an entry reports corrupted bodies without leaking internal errors (fuzz)', async () => {
  const random = seededRandom(4)
  const seeds = [
    '{"Kind":"service-resolver","Name":"x","Failover":{"*":{"Targets":[{"Datacenter":"dc2"}]}}}',
    '{"Kind":"service-intentions","Name":"web","Sources":[{"Name":"a","Action":"allow"}]}',
    '{"kind":"proxy-defaults","name":"global","config":{"protocol":"http"}}',
  ]
  for (let round = 0; round < 200; round++) {
    const bytes = Buffer.from(seeds[round % seeds.length] ?? '')
    for (let i = 0; i < 3; i++) bytes[random.int(bytes.length)] = random.int(256)
    const { status, body } = await httpRequest(port, 'PUT', '/v1/config', { body: bytes })
    assert.ok([200, 400, 500].includes(status), `${status} ${body}`)
    assert.doesNotMatch(body.toString(), /TypeError|undefined|not a function/, bytes.toString())
  }
})
