/**
 * Tests the Vault client against a server that misbehaves. test/ecosystem/vault-client.test.ts uses a real Vault.
 */
import assert from 'node:assert/strict'
import { createPrivateKey, createPublicKey, ECDH, generateKeyPairSync } from 'node:crypto'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingHttpHeaders } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { type Clock, DAY_MS, HOUR_MS, MINUTE_MS, silentLogger, systemClock } from '#base'
import {
  createCertificateAuthority,
  createCertificateRequest,
  createSigner,
  encodeDistinguishedName,
  issueMeshCertificate,
} from '#codec'
import type { VaultSettings } from './settings.ts'
import { VaultRoot } from './vault-root.ts'

const URI = 'spiffe://mesh.consul'
const TOKEN = 's.static-secret'
const SIGN = '/v1/pki/root/sign-intermediate'
const LOGIN = { mountPath: 'approle', params: { role_id: 'the-role', secret_id: 'the-secret-id' } }
const newKeys = () => generateKeyPairSync('ec', { namedCurve: 'P-256' })
const [root, otherRoot] = [createCertificateAuthority({}), createCertificateAuthority({})]
const keys = newKeys()
const NOW_MS = Date.now()
const csr = createCertificateRequest({ key: keys.privateKey, authority: true, uris: [URI] })
const REQUEST = { csr, commonName: 'dc2.1', uri: URI, ttlMs: DAY_MS, rootPem: root.certPem }

function intermediate(changes: Partial<Parameters<typeof issueMeshCertificate>[0]> = {}, ca = root): string {
  const names = { subject: encodeDistinguishedName('dc2.1'), uris: [URI], urisCritical: false }
  const dates = { notBeforeMs: NOW_MS, notAfterMs: NOW_MS + DAY_MS }
  const use = { authority: true, maxPathLength: 0 } as const
  const template = { serial: 1n, publicKey: keys.publicKey, use, ...names, ...dates, ...changes }
  return issueMeshCertificate(template, createSigner(ca.certPem, createPrivateKey(ca.keyPem), 'root'))
}

const INTERMEDIATE = intermediate()

type Reply = readonly [status: number, body: string | object, headers?: Record<string, string>]

async function mockVault(t: TestContext) {
  const calls: { path: string; headers: IncomingHttpHeaders; body: string }[] = []
  const replies: Record<string, Reply> = {
    '/v1/pki/ca/pem': [200, root.certPem.trim()],
    '/v1/auth/approle/login': [200, { auth: { client_token: 's.login-secret' } }],
    [SIGN]: [200, { data: { certificate: INTERMEDIATE.trim() } }],
  }
  const server = createServer(async (request, response) => {
    const path = request.url ?? ''
    calls.push({ path, headers: request.headers, body: await text(request) })
    const [status, body, headers] = replies[path] ?? [400, {}]
    response.writeHead(status, headers).end(typeof body === 'string' ? body : JSON.stringify(body))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close())
  return { calls, replies, address: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

async function setUp(t: TestContext, settings: Partial<VaultSettings> = {}) {
  const vault = await mockVault(t)
  const events = new EventEmitter()
  const time = { nowMs: 0, delayMs: 0, task: () => {} }
  const after: Clock['after'] = (delayMs, task) => {
    Object.assign(time, { delayMs, task })
    events.emit('scheduled')
    return { cancel: () => undefined }
  }
  const clock: Clock = { wallMs: () => NOW_MS, nowMs: () => time.nowMs, after, every: () => assert.fail() }
  const all = { address: vault.address, rootPkiPath: 'pki', auth: { token: TOKEN }, ...settings }
  const client = new VaultRoot(all, { clock, log: silentLogger })
  t.after(() => client.stop())
  /** Runs the next poll. @returns how long the client had waited for it */
  const poll = async () => {
    const { delayMs, task } = time
    time.nowMs += delayMs
    task()
    await once(events, 'scheduled')
    return delayMs
  }
  const count = (path: string) => vault.calls.filter((call) => call.path === path).length
  return { ...vault, client, poll, count }
}

test('a signature logs in, sends only the names of the request, and revokes the token', async (t) => {
  const { client, calls } = await setUp(t, { auth: LOGIN, namespace: 'team', rootPkiNamespace: 'security' })
  assert.equal(await client.signIntermediate(REQUEST), INTERMEDIATE)
  assert.deepEqual(
    calls.map(({ path, headers }) => [path, headers['x-vault-namespace'], headers['x-vault-token']]),
    [
      ['/v1/auth/approle/login', 'team', undefined],
      [SIGN, 'security', 's.login-secret'],
      ['/v1/auth/token/revoke-self', 'team', 's.login-secret'],
    ],
  )
  const names = { common_name: 'dc2.1', exclude_cn_from_sans: true, uri_sans: URI }
  assert.deepEqual(JSON.parse(calls[1]?.body ?? ''), { csr, ...names, max_path_length: 0, ttl: '86400s' })
})

test("a token's file is read for each request, and the loaded token is used without it", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-vault-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const token = join(folder, 'sink')
  const { client, calls } = await setUp(t, { valueFiles: { token } })
  await client.signIntermediate(REQUEST)
  writeFileSync(token, 's.replaced\n')
  await client.signIntermediate(REQUEST)
  await client.start(() => {})
  const sent = calls.flatMap(({ headers }) => headers['x-vault-token'] ?? [])
  assert.deepEqual(sent, [TOKEN, 's.replaced', 's.replaced', 's.replaced'])
})

test('a certificate that differs from the request is refused', async (t) => {
  const { client, replies } = await setUp(t)
  const spki = keys.publicKey.export({ type: 'spki', format: 'der' })
  const point = ECDH.convertKey(spki.subarray(-65), 'prime256v1', undefined, 'hex', 'compressed')
  const compressed = Buffer.from(`3039301306072a8648ce3d020106082a8648ce3d030107032200${point}`, 'hex')
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [intermediate({}, otherRoot), /not signed by the expected root/],
    [intermediate({ subject: encodeDistinguishedName('dc1.1') }), /subject "CN=dc2.1"/],
    [intermediate({ publicKey: newKeys().publicKey }), /another key/],
    [intermediate({ publicKey: createPublicKey({ key: compressed, format: 'der', type: 'spki' }) }), /encoding/],
    [intermediate({ dnsNames: ['example.com'] }), /only SAN/],
    [intermediate({ uris: [URI, 'spiffe://other.consul'] }), /only SAN/],
    [intermediate({ use: { authority: false } }), /not a CA/],
    [intermediate({ use: { authority: true } }), /path length/],
    [intermediate({ notBeforeMs: NOW_MS + HOUR_MS }), /not valid before/],
    [intermediate({ notAfterMs: NOW_MS - 1_000 }), /expired/],
    [intermediate({ notAfterMs: NOW_MS + 2 * DAY_MS }), /later than requested/],
    ['-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----', /no certificate/],
    [{ toString: 1 }, /no certificate/],
  ]
  for (const [certificate, message] of cases) {
    replies[SIGN] = [200, { data: { certificate } }]
    await assert.rejects(client.signIntermediate(REQUEST), { code: 'CA_VAULT_FAILED', message })
  }
})

test('errors name the cause in one short line, without a credential that Vault repeats', async (t) => {
  const { client, replies } = await setUp(t, { auth: LOGIN })
  const fails = (message: RegExp) => assert.rejects(client.signIntermediate(REQUEST), { message })
  replies[SIGN] = [403, { errors: ['bad\ns.login-secret\u001b[2J', { toString: 1 }] }]
  await fails(/\(HTTP 403: bad <hidden>[ -~]+\)$/)
  replies[SIGN] = [500, { errors: ['x '.repeat(100_000)] }]
  await fails(/^.{100,700}$/)
  replies[SIGN] = [200, 'x'.repeat(2_000_000)]
  await fails(/larger than/)
  replies[SIGN] = [502, '<html>']
  await fails(/is unavailable \(HTTP 502\)$/)
  replies['/v1/auth/approle/login'] = [400, { errors: ['invalid "the-secret-id"'] }]
  await fails(/rejects the login at "auth\/approle\/login" \(HTTP 400: invalid "<hidden>"\)$/)
  replies['/v1/auth/approle/login'] = [200, { auth: { client_token: 'a\r\nb' } }]
  await fails(/returned no token/)
})

test("the token follows one standby's redirect to the same path, and no other", async (t) => {
  const [{ client, replies, address }, active] = [await setUp(t), await mockVault(t)]
  const redirect = (status: number, location: string) => {
    replies[SIGN] = [status, '', { location }]
    return client.signIntermediate(REQUEST)
  }
  await assert.rejects(redirect(307, `${active.address}/v1/secret/x`), /another path/)
  await assert.rejects(redirect(307, 'nowhere'), /another path/)
  await assert.rejects(redirect(302, active.address + SIGN), /HTTP 302/)
  await assert.rejects(redirect(307, address + SIGN), /HTTP 307/)
  assert.equal(active.calls.length, 0)
  await redirect(307, active.address + SIGN)
  assert.equal(active.calls[0]?.headers['x-vault-token'], TOKEN)
})

test('a token that a standby does not know yet is sent again, without another login', async (t) => {
  const { calls, replies, address } = await mockVault(t)
  const signed = replies[SIGN] ?? assert.fail()
  replies[SIGN] = [412, { errors: ['required index state not present'] }]
  const after: Clock['after'] = (_, task) => systemClock.after(0, task)
  const clock: Clock = { wallMs: () => NOW_MS, nowMs: () => 0, after, every: () => assert.fail() }
  const client = new VaultRoot({ address, rootPkiPath: 'pki', auth: LOGIN }, { clock, log: silentLogger })
  await assert.rejects(client.signIntermediate(REQUEST), /HTTP 412/)
  calls.length = 0
  t.mock.method(clock, 'after', (delayMs: number, task: () => void) => {
    replies[SIGN] = signed
    return after(delayMs, task)
  })
  assert.equal(await client.signIntermediate(REQUEST), INTERMEDIATE)
  assert.deepEqual(
    calls.map(({ path }) => path),
    ['/v1/auth/approle/login', SIGN, SIGN, '/v1/auth/token/revoke-self'],
  )
})

test('the root is the first certificate, and is kept while Vault fails', async (t) => {
  const { client, replies, poll, address } = await setUp(t)
  replies['/v1/pki/ca/pem'] = [200, (root.certPem + otherRoot.certPem).trim()]
  const onChange = t.mock.fn()
  await client.start(onChange)
  assert.equal(await poll(), MINUTE_MS)
  assert.deepEqual(client.content, { certPem: root.certPem, problem: undefined })
  replies['/v1/pki/ca/pem'] = [503, { errors: ['Vault is sealed'] }]
  await poll()
  assert.equal(await poll(), 3_000)
  assert.deepEqual(client.content, { certPem: root.certPem, problem: `Vault at ${address} is sealed` })
  replies['/v1/pki/ca/pem'] = [200, 'a login page']
  await poll()
  assert.match(JSON.stringify(client.content), /has no CA certificate in the mount/)
  replies['/v1/pki/ca/pem'] = [200, otherRoot.certPem]
  await poll()
  assert.deepEqual([client.content, onChange.mock.callCount()], [{ certPem: otherRoot.certPem, problem: undefined }, 4])
})

test('the login is tested hourly and after a failed signature, and ever less often while it is rejected', async (t) => {
  const { client, replies, poll, count } = await setUp(t, { auth: LOGIN })
  await client.start(() => undefined)
  for (let minute = 1; minute < 60; minute++) await poll()
  assert.equal(count(SIGN), 1)
  await poll()
  assert.equal(count(SIGN), 2)
  replies[SIGN] = [400, { errors: ['bad CSR'] }]
  await assert.rejects(client.signIntermediate(REQUEST), /rejects the request \(HTTP 400: bad CSR\)/)
  assert.deepEqual([await poll(), client.content.problem], [MINUTE_MS, undefined])
  replies['/v1/auth/approle/login'] = [400, {}]
  await assert.rejects(client.signIntermediate(REQUEST), { code: 'CA_VAULT_DENIED' })
  const seconds = []
  for (let attempt = 0; attempt < 7; attempt++) seconds.push((await poll()) / 1_000)
  assert.deepEqual(seconds, [0, 3, 6, 12, 24, 48, 60])
  assert.match(client.content.problem ?? '', /rejects the login/)
})

test('a static token is renewed halfway through its lease', async (t) => {
  const { client, replies, poll, count } = await setUp(t)
  replies['/v1/auth/token/renew-self'] = [200, { auth: { lease_duration: 40 } }]
  await client.start(() => undefined)
  assert.deepEqual([await poll(), count('/v1/auth/token/renew-self')], [20_000, 2])
})

test('a client that is stopped during a poll reports nothing', async (t) => {
  const { client } = await setUp(t)
  const started = client.start(() => assert.fail('changed'))
  client.stop()
  await started
  assert.deepEqual(client.content, {})
})
