/**
 * A dc2 server subscribes to a service in dc1 as Consul's servers do: over mTLS with dc1's server name as SNI and the
 * gRPC ALPN protocol, through real gateway processes that see only the SNI.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { type ClientHttp2Session, connect } from 'node:http2'
import { after, before, type TestContext, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { createCertificate } from '#codec'
import { dialTls } from '#net'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually, seconds } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { framedRequest, Subscription } from '../support/subscription.ts'

const MANAGEMENT = 'aaaaaaaa-1111-4000-8000-00000000000a'
const READER = 'eeeeeeee-5555-4000-8000-00000000000e'
const STARTED = { timeoutMs: 30_000 }
const ALPN = 'consul/rpc-grpc'
const TOPIC_SERVICE_HEALTH = 1

interface Frame {
  readonly dir: string
  readonly type: string
  readonly headers?: readonly (readonly [string, string])[]
}
const file = new URL('../vectors/grpc-subscribe.json', import.meta.url)
const recorded: { vectors: { frames: Frame[] }[] } = JSON.parse(readFileSync(file, 'utf8'))
const head = recorded.vectors[0]?.frames.find(({ dir, type }) => dir === 'c2s' && type === 'HEADERS')
const headers = Object.fromEntries(head?.headers ?? [])

const bed = new TestBed()
let dc1: Datacenter
let dc2: Datacenter
let gateway1 = ''
let gateway2 = ''

before(async () => {
  gateway1 = await bed.address()
  gateway2 = await bed.address()
  const acl = { enabled: true, default_policy: 'deny', enable_token_replication: true }
  const settings = { acl: { ...acl, tokens: { initial_management: MANAGEMENT, replication: MANAGEMENT } } }
  dc1 = await bed.make({ name: 'dc1', token: MANAGEMENT, settings })
  dc2 = await bed.make({ name: 'dc2', token: MANAGEMENT, settings, primaryGateways: [gateway1] })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(gateway1)
  dc2.startServer()
  await dc2.ready()
  dc2.startGateway(gateway2)
  await readEachOther([dc1, dc2], STARTED)
})
after(() => bed.stop())

/** Connects as a dc2 server, through a gateway, to the named dc1 server. */
async function connection(t: TestContext, gateway: string, servername: string): Promise<ClientHttp2Session> {
  const domain = 'server.dc2.consul'
  const certificate = createCertificate(
    { ca: bed.ca, commonName: domain, dnsNames: [domain, `*.${domain}`], days: 1, serverAuth: true, clientAuth: true },
    { clock: systemClock, random: systemRandom },
  )
  const [host = '', port] = gateway.split(':')
  const identity = { ...certificate, caPem: bed.ca.certPem }
  const socket = await dialTls({ host, port: Number(port), identity, servername, verifyName: servername, alpn: ALPN })
  const session = connect('http://s1.dc1', { createConnection: () => socket })
  session.on('error', () => {})
  t.after(() => session.destroy())
  return session
}

function subscribe(session: ClientHttp2Session, Key: string, Token: string): Subscription {
  const NamedSubject = { Key, Namespace: '', Partition: '', PeerName: '' }
  return new Subscription(session, headers, framedRequest({ Topic: TOPIC_SERVICE_HEALTH, NamedSubject, Token }))
}

const put = (path: string, body: object) => dc1.client.expect('PUT', path, { body })
const register = (Service: string, Port: number) =>
  put('/v1/catalog/register', { Node: 'n1', Address: '10.0.0.1', Service: { ID: `${Service}-1`, Service, Port } })
const deregister = (ServiceID: string) => put('/v1/catalog/deregister', { Node: 'n1', ServiceID })

for (const [way, gateway, servername] of [
  ["dc1's gateway, to any server", () => gateway1, 'server.dc1.consul'],
  ["dc1's gateway, to a specific server", () => gateway1, 'server-dc1.server.dc1.consul'],
  ["dc2's gateway, which forwards to dc1", () => gateway2, 'server-dc1.server.dc1.consul'],
] as const) {
  test(`a subscription receives registrations, changes and removals through ${way}`, async (t) => {
    await register('db', 5000)
    // The secondary's gateway may not know dc1's gateway yet.
    let session: ClientHttp2Session | undefined
    await eventually('the route exists', async () => {
      session = await connection(t, gateway(), servername)
    })
    assert.ok(session)
    const db = subscribe(session, 'db', MANAGEMENT)
    assert.equal(await db.next(), '+db-1:5000')
    assert.equal(await db.next(), 'end of snapshot')
    // Many subscriptions on one connection, as when a server subscribes for all of its proxies.
    const others = Array.from({ length: 20 }, (_, i) =>
      subscribe(session as ClientHttp2Session, `other-${i}`, MANAGEMENT),
    )
    for (const other of others) assert.equal(await other.next(), 'end of snapshot')
    await register('db', 5001)
    assert.equal(await db.next(), '+db-1:5001')
    await register('other-7', 7000)
    assert.equal(await others[7]?.next(), '+other-7-1:7000')
    await deregister('db-1')
    assert.equal(await db.next(), '-db-1:5001')
    await deregister('other-7-1')
    assert.equal(await others[7]?.next(), '-other-7-1:7000')
  })
}

test('revoking a token closes its subscription immediately, and new subscriptions are denied', async (t) => {
  await register('web', 80)
  await put('/v1/acl/policy', {
    Name: 'web',
    Rules: 'service "web" { policy = "read" } node_prefix "" { policy = "read" }',
  })
  await put('/v1/acl/token', { AccessorID: READER, SecretID: READER, Policies: [{ Name: 'web' }] })
  const session = await connection(t, gateway2, 'server-dc1.server.dc1.consul')
  const [reader, other] = [subscribe(session, 'web', READER), subscribe(session, 'web', MANAGEMENT)]
  for (const each of [reader, other]) {
    assert.equal(await each.next(), '+web-1:80')
    assert.equal(await each.next(), 'end of snapshot')
  }
  const startedMs = performance.now()
  await dc1.client.expect('DELETE', `/v1/acl/token/${READER}`)
  assert.equal(await reader.next(), undefined)
  assert.equal(await reader.end(), '10 Subscription closed: the permissions of its token have changed')
  t.diagnostic(`closed ${seconds(performance.now() - startedMs)} after the token was deleted`)

  const again = subscribe(session, 'web', READER)
  assert.equal(await again.next(), undefined)
  assert.equal(await again.end(), '7 ACL not found')
  // Other subscriptions on the connection continue.
  await register('web', 81)
  assert.equal(await other.next(), '+web-1:81')
})

test('a subscription with the server name of an unknown datacenter is not routed', async (t) => {
  await assert.rejects(connection(t, gateway1, 'server.dc9.consul'), { code: /^DIAL_/ })
})
