/**
 * Tests two sidecars over real sockets: forwarded connections, refused connections, and cleanup.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManualClock, seededRandom, systemRandom } from '#base'
import { eventually } from '../../../test/support/eventually.ts'
import { isResumed } from '../../../test/support/resumption.ts'
import { checkPeerIssuer } from './issuers.ts'
import { UNVERIFIED_ISSUER_DRAIN_MS } from './peer-connections.ts'
import {
  call,
  echoAtEnd,
  freePort,
  LOOPBACK,
  listening,
  otherCa,
  pair,
  rule,
  sidecar,
  sidecarConfigOf,
  spiffe,
} from './testing/sidecar-fixture.ts'

test('a call passes both sidecars in both directions, its half-close included', async () => {
  const { upstreamPort } = await pair()
  const sent = systemRandom.bytes(3 << 20)
  assert.ok(sent.equals(await call(upstreamPort, sent)))
})

test('the half-close of a caller that sends nothing reaches the application', { timeout: 10_000 }, async () => {
  const { upstreamPort } = await pair()
  assert.equal((await call(upstreamPort, Buffer.alloc(0))).length, 0)
})

test('an intention that denies a caller closes its open connections at once, and refuses new ones', async () => {
  const { api, app, apiPort, upstreamPort } = await pair()
  const open = connect({ host: LOOPBACK, port: upstreamPort, allowHalfOpen: true })
  open.write('before ')
  await call(upstreamPort, Buffer.from('x'))
  await api.proxy.apply(sidecarConfigOf({ service: 'api', port: apiPort, app, rules: [rule('other', 'deny')] }))
  assert.equal(String(await call(upstreamPort, Buffer.from('of others'))), 'of others')
  assert.equal(open.destroyed, false)
  const cut = new Promise((resolve) => open.on('error', resolve).on('end', resolve))
  await api.proxy.apply(sidecarConfigOf({ service: 'api', port: apiPort, app, rules: [rule('WEB', 'deny')] }))
  open.resume()
  await cut
  open.destroy()
  assert.equal((await call(upstreamPort, Buffer.from('x')).catch(() => Buffer.alloc(0))).length, 0)
  await api.proxy.apply(sidecarConfigOf({ service: 'api', port: apiPort, app }))
  assert.equal(String(await call(upstreamPort, Buffer.from('again'))), 'again')
})

test('a required extension closes the traffic that it targets, and an optional one does not', async () => {
  const { api, web, app, apiPort, upstreamPort } = await pair()
  const lua = (Listener: string, Required: boolean) => ({
    Extensions: [{ Name: 'builtin/lua', Required, Arguments: { Listener, Script: 'return' }, EnvoyVersion: '' }],
  })
  const echoed = async () => String(await call(upstreamPort, Buffer.from('x')).catch(() => ''))
  const ofApi = sidecarConfigOf({ service: 'api', port: apiPort, app })
  await api.proxy.apply({ ...ofApi, ...lua('inbound', true) })
  assert.equal(await echoed(), '')
  for (const harmless of [lua('inbound', false), lua('outbound', true)]) {
    await api.proxy.apply({ ...ofApi, ...harmless })
    assert.equal(await echoed(), 'x')
  }
  const upstream = { port: upstreamPort, to: apiPort, identity: spiffe('api') }
  const ofWeb = sidecarConfigOf({ service: 'web', port: await freePort(), upstream })
  await web.proxy.apply({ ...ofWeb, ...lua('outbound', true) })
  assert.equal(await echoed(), '')
  await web.proxy.apply(ofWeb)
  assert.equal(await echoed(), 'x')
})

test('pending handshakes are limited, evicted oldest first and timed out, while real callers are served', async () => {
  const clock = new ManualClock()
  const { apiPort, upstreamPort } = await pair({ clock, limits: { count: 3, timeoutMs: 10_000 } })
  const closed: number[] = []
  const silent = []
  for (let n = 0; n < 5; n++) {
    const socket = connect({ host: LOOPBACK, port: apiPort })
    socket.on('error', () => {}).on('close', () => closed.push(n))
    await once(socket, 'connect')
    clock.advance(500)
    silent.push(socket)
  }
  await Promise.all(silent.slice(0, 2).map((socket) => socket.closed || once(socket, 'close')))
  assert.equal(String(await call(upstreamPort, Buffer.from('hello'))), 'hello')
  assert.deepEqual(closed, [0, 1, 2])
  clock.advance(10_000)
  await Promise.all(silent.map((socket) => socket.closed || once(socket, 'close')))
})

test('nothing is sent to an endpoint with the wrong identity or a certificate from another CA', async () => {
  for (const change of [{ identity: spiffe('payments') }, { issuer: otherCa }]) {
    const { upstreamPort } = await pair(change)
    assert.equal((await call(upstreamPort, Buffer.from('secret')).catch(() => Buffer.alloc(0))).length, 0)
  }
})

test('a caller without a mesh certificate is refused', async () => {
  const { apiPort } = await pair()
  assert.equal(
    (await call(apiPort, Buffer.from('GET / HTTP/1.1\r\n\r\n')).catch(() => Buffer.alloc(0))).includes('GET'),
    false,
  )
})

test('TLS sessions are not resumed, because a client certificate may have expired since', async () => {
  const { api, app, apiPort } = await pair()
  const { Leaf, Roots } = sidecarConfigOf({ service: 'web', port: 0 })
  const caller = { ca: [...Roots], cert: Leaf.CertPEM, key: Leaf.PrivateKeyPEM, checkServerIdentity: () => undefined }
  assert.equal(await isResumed({ host: LOOPBACK, port: apiPort, ...caller }), false)
  // Repeat the check after the sidecar's certificate is renewed.
  await api.proxy.apply(sidecarConfigOf({ service: 'api', port: apiPort, app }))
  assert.equal(await isResumed({ host: LOOPBACK, port: apiPort, ...caller }), false)
})

test('a client that disconnects during the handshake, like a health check, is dropped at once; close() does not wait', async () => {
  const { api, apiPort } = await pair()
  const silent = connect({ host: LOOPBACK, port: apiPort })
  await once(silent, 'connect')
  const ended = once(silent, 'close')
  const probe = connect({ host: LOOPBACK, port: apiPort, allowHalfOpen: true })
  await once(probe, 'connect')
  probe.end()
  // The sidecar must close its side too, or the half-open probe never closes.
  probe.resume()
  await once(probe, 'close')
  silent.on('error', () => {})
  await api.proxy.close()
  await ended
})

test('a call fails over past six dead endpoints, and the next call goes straight to the failover target', async () => {
  const { apiPort } = await pair()
  const [webPort, upstreamPort] = [await freePort(), await freePort()]
  const [told, alive] = [1, apiPort].map((to) =>
    sidecarConfigOf({ service: 'web', port: webPort, upstream: { port: upstreamPort, to, identity: spiffe('api') } }),
  )
  assert.ok(told && alive)
  const dead = told.Clusters[0]?.Targets[0]
  const live = alive.Clusters[0]?.Targets[0]
  assert.ok(dead && live)
  const Endpoints = Array.from({ length: 6 }, (_, n) => ({ ...dead.Endpoints[0]!, Port: n + 1 }))
  const Clusters = [{ Name: 'api', ConnectTimeoutMs: 1_000, Targets: [{ ...dead, Endpoints }, live] }]
  const web = sidecar()
  await web.proxy.apply({ ...told, Clusters })
  for (const text of ['first', 'second']) assert.equal(String(await call(upstreamPort, Buffer.from(text))), text)
})

test('calls are distributed over clusters and endpoints by weight', async () => {
  const answering = async (name: string) => {
    const app = await listening(createServer((socket) => socket.end(name)))
    const port = await freePort()
    await sidecar().proxy.apply(sidecarConfigOf({ service: 'api', port, app }))
    return port
  }
  const [many, some, few] = [await answering('many'), await answering('some'), await answering('few')]
  const upstream = { port: await freePort(), to: many, identity: spiffe('api') }
  const told = sidecarConfigOf({ service: 'web', port: await freePort(), upstream })
  const [{ Targets: [target] = [] } = {}] = told.Clusters
  const [known] = target?.Endpoints ?? []
  assert.ok(target && known && told.Upstreams[0])
  const cluster = (Name: string, ...weights: [port: number, weight: number][]) => {
    const Endpoints = weights.map(([Port, Weight]) => ({ ...known, Port, Weight }))
    return { Name, ConnectTimeoutMs: 1_000, Targets: [{ ...target, Endpoints }] }
  }
  const Splits = [
    { Cluster: 'v1', Weight: 90 },
    { Cluster: 'v2', Weight: 10 },
  ]
  // With a real clock, a slow handshake would time out, and the sidecar would then avoid that endpoint.
  const web = sidecar({ random: seededRandom(1), clock: new ManualClock() })
  await web.proxy.apply({
    ...told,
    Upstreams: [{ ...told.Upstreams[0], Splits }],
    Clusters: [cluster('v1', [many, 3], [some, 1]), cluster('v2', [few, 1])],
  })
  const counts: Record<string, number> = { many: 0, some: 0, few: 0 }
  for (let n = 0; n < 200; n++) {
    const answer = String(await call(upstream.port, Buffer.alloc(0)))
    counts[answer] = (counts[answer] ?? 0) + 1
  }
  const shares = [135, 45, 20].map((wanted, at) => Math.abs(wanted - (Object.values(counts)[at] ?? 0)))
  assert.ok(Math.max(...shares) <= 20, JSON.stringify(counts))
})

test('an upstream can listen on a Unix socket with a file mode, and the application can use a Unix socket too', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-sidecar-'))
  const [appPath, upstreamPath] = [join(folder, 'app.sock'), join(folder, 'api.sock')]
  const app = echoAtEnd().listen(appPath)
  await once(app, 'listening')
  const { api, web, apiPort, upstreamPort } = await pair()
  const serving = sidecarConfigOf({ service: 'api', port: apiPort })
  const LocalApp = { ...serving.Public.LocalApp, SocketPath: appPath }
  await api.proxy.apply({ ...serving, Public: { ...serving.Public, LocalApp } })
  const upstream = { port: upstreamPort, to: apiPort, identity: spiffe('api') }
  const told = sidecarConfigOf({ service: 'web', port: await freePort(), upstream })
  const at = (SocketMode: string) => {
    const Upstreams = told.Upstreams.map((each) => {
      return {
        ...each,
        Listener: { ...each.Listener, Name: `api:${upstreamPath}`, SocketPath: upstreamPath, SocketMode },
      }
    })
    return web.proxy.apply({ ...told, Upstreams })
  }
  for (const [text, mode] of Object.entries({ '0600': 0o600, '660': 0o660 })) {
    await at(text)
    assert.equal(statSync(upstreamPath).mode & 0o777, mode)
    assert.equal(String(await call(upstreamPath, Buffer.from('hello'))), 'hello')
  }
  await assert.rejects(at('rw-'), /mode "rw-" is not three or four octal digits/)
  web.proxy.close()
  assert.deepEqual(readdirSync(folder), ['app.sock'])
  app.close()
  rmSync(folder, { recursive: true })
})

test('at the inbound connection limit, the caller with the most connections loses its oldest', async () => {
  const { api, app, apiPort, upstreamPort } = await pair({ app: createServer((socket) => socket.pipe(socket)) })
  const serving = sidecarConfigOf({ service: 'api', port: apiPort, app })
  await api.proxy.apply({ ...serving, Public: { ...serving.Public, MaxInboundConnections: 2 } })
  const open = async () => {
    const socket = connect({ host: LOOPBACK, port: upstreamPort }).on('error', () => {})
    socket.write('hello')
    assert.equal(String((await once(socket, 'data'))[0]), 'hello')
    return { socket, closed: once(socket, 'close') }
  }
  const [first, second, third] = [await open(), await open(), await open()]
  await first.closed
  for (const { socket, closed } of [second, third]) {
    socket.write('again')
    assert.equal(String((await once(socket, 'data'))[0]), 'again')
    socket.destroy()
    await closed
  }
})

test('drain() refuses new connections, closes idle ones, and waits for active ones', async () => {
  const clock = new ManualClock()
  const { api, apiPort, upstreamPort } = await pair({ clock })
  const calling = connect({ host: LOOPBACK, port: upstreamPort, allowHalfOpen: true })
  calling.write('under ')
  await call(upstreamPort, Buffer.from('x'))
  let over = false
  const drained = api.proxy.drain(60_000).finally(() => {
    over = true
  })
  const late = connect({ host: LOOPBACK, port: apiPort })
  const [refusal] = await once(late, 'error').catch((error: unknown) => [error])
  assert.match(String(refusal), /ECONNREFUSED/)
  clock.advance(5_000)
  assert.equal(over, false)
  calling.end('way')
  let answer = ''
  for await (const part of calling) answer += part
  assert.equal(answer, 'under way')
  await eventually('the drain has finished', () => {
    clock.advance(100)
    return over
  })
  await drained
})

test('a connection whose issuer was never checked stays open for ten minutes once issuers are enforced', async () => {
  const clock = new ManualClock()
  const { api, app, apiPort, upstreamPort } = await pair({ clock })
  const open = connect({ host: LOOPBACK, port: upstreamPort, allowHalfOpen: true })
  const cut = new Promise((resolve) => open.on('error', resolve).on('end', resolve).resume())
  open.write('before ')
  await call(upstreamPort, Buffer.from('x'))
  const IssuerPolicy = { Enforced: true, Issuers: [], RevokedSubjects: [], RevokedDatacenters: [] }
  await api.proxy.apply({ ...sidecarConfigOf({ service: 'api', port: apiPort, app }), IssuerPolicy })
  clock.advance(UNVERIFIED_ISSUER_DRAIN_MS - 1)
  assert.equal((await call(upstreamPort, Buffer.from('x')).catch(() => Buffer.alloc(0))).length, 0)
  assert.equal(open.readableEnded || open.destroyed, false)
  clock.advance(1)
  await cut
  open.destroy()
})

test('the issuer policy names the rule that rejects a certificate', () => {
  const { Leaf, Roots } = sidecarConfigOf({ service: 'web', port: 0 })
  const certificate = new X509Certificate(Leaf.CertPEM)
  const Issuers = Roots.map((CertPEM) => ({ Datacenter: 'dc1', Subject: certificate.issuer, CertPEM }))
  const policy = { Enforced: true, Issuers, RevokedSubjects: [], RevokedDatacenters: [] }
  const mismatch = (datacenter: string, ...dnsNames: string[]) => {
    const spiffeId = spiffe('web').replace('dc1', datacenter)
    return checkPeerIssuer({ certificate, spiffeId, dnsNames }, policy).mismatch ?? ''
  }
  assert.equal(mismatch('dc1'), '')
  assert.match(mismatch('dc2'), /not an accepted issuer/)
  assert.match(mismatch('dc1', 'a/b'), /DNS SAN/)
  assert.match(mismatch('dc%31'), /percent-encoding/)
})
