/**
 * One CA across two datacenters, as services use it: leaf certificates from one datacenter verify in the other,
 * including during root rotation, and a secondary keeps signing while its primary is down.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { connect, createServer } from 'node:tls'
import { IndexedCARoots, IssuedCert } from '#codec'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const ROOTS = { path: '/v1/connect/ca/roots', kind: IndexedCARoots }
const bed = new TestBed()
let dc1: Datacenter
let dc2: Datacenter

before(async () => {
  const gateway = await bed.address()
  dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  dc1.startGateway(gateway)
  dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway] })
  dc2.startServer()
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
})
after(() => bed.stop())

interface Trust {
  readonly leaf: IssuedCert
  readonly roots: readonly string[]
}

const leafOf = (service: string) => ({ path: `/v1/agent/connect/ca/leaf/${service}`, kind: IssuedCert })

async function trustOf(datacenter: Datacenter, service: string): Promise<Trust> {
  const leaf = await datacenter.client.get(leafOf(service))
  const { Roots } = await datacenter.client.get(ROOTS)
  return { leaf, roots: (Roots ?? []).map((root) => root.RootCert) }
}

/** Performs an mTLS handshake between two services. Resolves to the server identity that the client saw. */
async function handshake(client: Trust, server: Trust): Promise<string> {
  const options = { cert: server.leaf.CertPEM, key: server.leaf.PrivateKeyPEM, ca: [...server.roots] }
  const listener = createServer({ ...options, requestCert: true, rejectUnauthorized: true }, (socket) => {
    socket.on('error', () => {})
    socket.end('hello')
  })
  listener.listen(0, '127.0.0.1')
  await once(listener, 'listening')
  const { port } = listener.address() as AddressInfo
  const socket = connect({
    host: '127.0.0.1',
    port,
    cert: client.leaf.CertPEM,
    key: client.leaf.PrivateKeyPEM,
    ca: [...client.roots],
    // The identity is the certificate's URI, which is checked below.
    checkServerIdentity: () => undefined,
  })
  try {
    const [data] = await once(socket, 'data')
    assert.equal(String(data), 'hello')
    return socket.getPeerX509Certificate()?.subjectAltName ?? ''
  } finally {
    socket.destroy()
    listener.close()
  }
}

test('services in different datacenters verify each other', async () => {
  await eventually('both datacenters have a CA', () => Promise.all([trustOf(dc1, 'web'), trustOf(dc2, 'api')]))
  const [web, api] = [await trustOf(dc1, 'web'), await trustOf(dc2, 'api')]
  assert.match(await handshake(web, api), /^URI:spiffe:\/\/[0-9a-f-]{36}\.consul\/ns\/default\/dc\/dc2\/svc\/api$/)
  assert.match(await handshake(api, web), /\/dc\/dc1\/svc\/web$/)
  assert.deepEqual(web.roots, api.roots)
})

test('status and metrics report the expiry of the root, signing, leaf and server certificates', async () => {
  const { Certificates, Problems } = await dc2.status()
  const active = Certificates.filter(({ Active, State }) => Active && State === 'ok')
  const kinds = new Set(active.map(({ Kind }) => Kind))
  assert.deepEqual(
    [...kinds].sort(),
    ['intermediate', 'leaf', 'local CA', 'root', 'server'],
    JSON.stringify(Certificates),
  )
  assert.deepEqual(Problems, [])
  const server = Certificates.find(({ Kind }) => Kind === 'server')
  assert.equal(server?.Name, 'server.dc2.consul')
  await eventually('the gauges are there', async () => {
    const metrics = await dc2.client.expect('GET', '/v1/agent/metrics')
    const { Gauges }: { Gauges: { Name: string; Value: number; Labels: Record<string, string> }[] } = JSON.parse(
      metrics.body.toString('utf8'),
    )
    const value = (name: string) => Gauges.find(({ Name }) => Name === name)?.Value ?? 0
    const tls = value('consul.agent.tls.cert.expiry')
    assert.ok(Math.abs(tls - server.RemainingSeconds) < 60, `${tls} s, the status says ${server.RemainingSeconds} s`)
    const signing = value('consul.mesh.active-signing-ca.expiry')
    assert.ok(signing > 0 && value('consul.mesh.active-root-ca.expiry') > signing)
    assert.ok(Gauges.some(({ Name, Labels }) => Name === 'hanse.certificate.expiry' && Labels['kind'] === 'leaf'))
  })
})

test('a new root reaches both datacenters without a single failed handshake', async () => {
  const before = await trustOf(dc2, 'api')
  let handshakes = 0
  let stop = false
  const failures: unknown[] = []
  const calls = (async () => {
    while (!stop) {
      const [web, api] = await Promise.all([trustOf(dc1, 'web'), trustOf(dc2, 'api')])
      await Promise.all([handshake(web, api), handshake(api, web)]).catch((error: unknown) => failures.push(error))
      handshakes += 2
      await delay(20)
    }
  })()
  await dc1.client.expect('PUT', '/v1/connect/ca/configuration', {
    body: { Provider: 'consul', Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 } },
  })
  let asked = 0
  await eventually('the secondary signs under the new root', async () => {
    // Use a new service each time: a leaf that was just signed under the old root is renewed only later.
    const { roots, leaf } = await trustOf(dc2, `fresh-${asked++}`)
    assert.equal(roots.length, 2)
    const intermediates = leaf.CertPEM.match(/-----BEGIN CERTIFICATE-----/g)?.length
    assert.ok(intermediates === 3, `${intermediates} certificates: leaf, cross-signed root and intermediate`)
  })
  await eventually(
    'old leaf certificates are renewed',
    async () => {
      const { leaf } = await trustOf(dc2, 'api')
      assert.notEqual(leaf.CertPEM, before.leaf.CertPEM)
    },
    { timeoutMs: 45_000 },
  )
  // Renewal has jitter, so it may happen before many calls were made.
  await Promise.race([calls, eventually('enough calls were made', () => assert.ok(handshakes > 20, `${handshakes}`))])
  stop = true
  await calls
  assert.deepEqual(failures, [])
})

test('a blocking query for a leaf certificate returns no new data before renewal', async () => {
  const { path } = leafOf('waits')
  const first = await dc1.client.expect('GET', path)
  const waited = await dc1.client.expect('GET', path, { query: { index: first.index, wait: '300ms' } })
  assert.equal(waited.index, first.index)
  assert.deepEqual(waited.body, first.body)
})

test('a secondary signs leaf certificates for new services while its primary is down', async () => {
  await dc1.server?.stop('SIGKILL')
  const { leaf, roots } = await trustOf(dc2, 'born-alone')
  const own = await trustOf(dc2, 'api')
  assert.match(await handshake(own, { leaf, roots }), /svc\/born-alone$/)
  assert.ok(new X509Certificate(leaf.CertPEM).validTo)
})

test('the CA keeps its root across a restart', async () => {
  const before = await trustOf(dc2, 'api')
  dc1.startServer()
  await dc1.ready()
  const again = await trustOf(dc1, 'web')
  assert.deepEqual(again.roots, before.roots)
  assert.match(await handshake(again, before), /svc\/api$/)
})
