/**
 * Auto-encrypt: a client agent without a certificate requests one from a server, and can then connect where
 * verify_incoming requires one. Requests for another identity are denied.
 *
 * The client agent is implemented in test/support/auto-encrypt.ts. Consul 1.8.7 was observed to join in the same way.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, X509Certificate } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { ConnectionOptions } from 'node:tls'
import {
  type CertificateRequestOptions,
  createCertificate,
  createCertificateAuthority,
  createCertificateRequest,
} from '#codec'
import { call, openTls, type Value } from '../support/auto-encrypt.ts'
import { CompanyPki } from '../support/company-ca.ts'
import { eventually } from '../support/eventually.ts'
import { type Reply, ServerProcess, type Settings, temporaryDirectory } from './server-process.ts'

const MANAGEMENT = '11111111-1111-4111-8111-111111111111'
const HEADERS = { 'x-consul-token': MANAGEMENT }
const AGENT = 'spiffe://unknown/agent/client/dc/dc1/id/n1'

const ca = createCertificateAuthority({})
const key = generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey
const keyPem = key.export({ type: 'pkcs8', format: 'pem' }).toString()
const files = temporaryDirectory()
let server: ServerProcess

function settings(allowTls: boolean): Settings {
  const made = createCertificate({ ca, commonName: 'server.dc1.consul', dnsNames: ['server.dc1.consul'] })
  const write = (name: string, text: string) => {
    writeFileSync(join(files, name), text, { mode: 0o600 })
    return join(files, name)
  }
  return {
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    auto_encrypt: { allow_tls: allowTls },
    tls: {
      defaults: {
        ca_file: write('ca.pem', ca.certPem),
        cert_file: write('cert.pem', made.certPem),
        key_file: write('key.pem', made.keyPem),
      },
      internal_rpc: { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true },
    },
  }
}

before(async () => {
  server = await ServerProcess.start(settings(true))
})
after(async () => {
  await server.stop()
  rmSync(files, { recursive: true })
})

async function put(path: string, body: object): Promise<Reply> {
  const reply = await server.ask('PUT', path, { headers: HEADERS, body: JSON.stringify(body) })
  assert.equal(reply.status, 200, reply.text)
  return reply
}

/** Creates a token with these rules. */
async function tokenWith(name: string, Rules: string): Promise<string> {
  await put('/v1/acl/policy', { Name: name, Rules })
  return JSON.parse((await put('/v1/acl/token', { Policies: [{ Name: name }] })).text).SecretID
}

const request = (names: Partial<CertificateRequestOptions>) =>
  createCertificateRequest({ key, uris: [AGENT], ...names })

/** Requests a certificate, as an agent without one does. */
async function sign(CSR: string, more: { readonly Datacenter?: string; readonly Token?: string } = {}) {
  const stream = await openTls(server.rpcPort, 7)
  const answer = await call(stream, 'AutoEncrypt.Sign', { CSR, Datacenter: 'dc1', Token: MANAGEMENT, ...more })
  stream.destroy()
  return answer
}

/** Makes an RPC with type byte 3, as an agent with this certificate does. */
async function callWith(
  identity: ConnectionOptions,
  method = 'Status.Leader',
  args: Readonly<Record<string, string>> = {},
) {
  try {
    const trusting = { ca: ca.certPem, servername: 'server.dc1.consul', rejectUnauthorized: true }
    const stream = await openTls(server.rpcPort, 3, { ...trusting, ...identity })
    const answer = await call(stream, method, { Datacenter: 'dc1', Token: MANAGEMENT, ...args }, 0)
    stream.destroy()
    return answer
  } catch (error) {
    return { error: String(error) }
  }
}

function field(value: Value | undefined, ...path: readonly string[]): Value | undefined {
  return path.reduce<Value | undefined>(
    (inner, name) =>
      typeof inner === 'object' && inner !== null && !Array.isArray(inner)
        ? (inner as Record<string, Value>)[name]
        : undefined,
    value,
  )
}

test('an agent with node:write gets a certificate for its node and the CA roots, and passes verify_incoming with it', async () => {
  assert.ok(!('reply' in (await callWith({}))), 'a client without a certificate is rejected')
  const token = await tokenWith('n1', 'node "n1" { policy = "write" }')
  const CSR = request({ dnsNames: ['localhost', 'n1.example'], ipAddresses: ['127.0.0.1', '::1'] })
  const { reply, error } = await sign(CSR, { Token: token })
  assert.equal(error, undefined)
  assert.equal(field(reply, 'VerifyServerHostname'), true)
  assert.deepEqual(field(reply, 'ManualCARoots'), [new X509Certificate(ca.certPem).toString()])
  assert.equal(field(reply, 'GossipKey'), '')
  const trustDomain = String(field(reply, 'ConnectCARoots', 'TrustDomain'))
  const uri = `spiffe://${trustDomain}/agent/client/dc/dc1/id/n1`
  assert.equal(field(reply, 'IssuedCert', 'AgentURI'), uri)
  const cert = String(field(reply, 'IssuedCert', 'CertPEM'))
  const names = new X509Certificate(cert).subjectAltName?.split(', ').sort()
  const addresses = ['IP Address:0:0:0:0:0:0:0:1', 'IP Address:127.0.0.1']
  assert.deepEqual(names, ['DNS:localhost', 'DNS:n1.example', ...addresses, `URI:${uri}`])

  const identity = { cert, key: keyPem }
  assert.match(JSON.stringify(await callWith(identity)), /"reply":"127\.0\.0\.1:\d+"/)

  // The certificate does not allow server RPCs, or the ALPN protocols used through gateways.
  assert.match((await callWith(identity, 'Status.RaftStats')).error ?? 'answered', /only servers of datacenter "dc1"/)
  const native = openTls(server.rpcPort, undefined, { ...identity, ALPNProtocols: ['consul/rpc-single'] })
  const answer = await native.then((stream) => call(stream, 'Status.Leader', {})).catch(() => ({ closed: true }))
  assert.deepEqual(answer, { closed: true })

  // After a root rotation, the old certificate stays valid until it expires, and new certificates chain to the new
  // root.
  await put('/v1/connect/ca/configuration', {
    Provider: 'consul',
    Config: { PrivateKeyType: 'ec', PrivateKeyBits: 384 },
  })
  const renewed = await callWith(identity, 'ConnectCA.Sign', { CSR, Token: token })
  const next = String(field(renewed.reply, 'CertPEM'))
  // An agent accepts only a certificate with a higher index than its last one, and otherwise retries immediately.
  const indexes = [field(reply, 'IssuedCert', 'ModifyIndex'), field(renewed.reply, 'ModifyIndex')].map(Number)
  assert.ok(0 < Number(indexes[0]) && Number(indexes[0]) < Number(indexes[1]), indexes.join())
  assert.deepEqual(new X509Certificate(next).subjectAltName?.split(', ').sort(), names)
  assert.notEqual(new X509Certificate(next).issuer, new X509Certificate(cert).issuer)
  assert.match(JSON.stringify(await callWith({ cert: next, key: keyPem })), /"reply"/)
  assert.match(JSON.stringify(await callWith(identity)), /"reply"/)
})

const weak = generateKeyPairSync('rsa', { modulusLength: 1024 }).privateKey
const REFUSED: readonly (readonly [string, Partial<CertificateRequestOptions>, object, RegExp])[] = [
  ['no token', {}, { Token: '' }, /Permission denied.*node:write/],
  ['an unknown token', {}, { Token: 'none' }, /ACL not found/],
  ['another datacenter', {}, { Datacenter: 'dc2' }, /datacenter "dc2": this server is in datacenter "dc1"/],
  [
    'an agent in another datacenter',
    { uris: [AGENT.replace('dc1', 'dc2')] },
    {},
    /different datacenter: dc2, we are dc1/,
  ],
  ['a server', { uris: ['spiffe://unknown/agent/server/dc/dc1'] }, {}, /only to client agents/],
  ['a service', { uris: ['spiffe://unknown/ns/default/dc/dc1/svc/web'] }, {}, /only to client agents/],
  ['two names', { uris: [AGENT, AGENT.replace('n1', 'n2')] }, {}, /requests 2 URIs/],
  ['a CA certificate', { authority: true }, {}, /must request a leaf/],
  [
    "a server's name",
    { dnsNames: ['localhost', 'server.dc1.consul'] },
    {},
    /"server\.dc1\.consul", because it is reserved for servers/,
  ],
  ["a specific server's name", { dnsNames: ['S1.Server.DC2.consul'] }, {}, /it is reserved for servers/],
  ['a wildcard that covers a server name', { dnsNames: ['*.dc1.consul'] }, {}, /it is reserved for servers/],
  ['an invalid DNS name', { dnsNames: ['server.dc1.consul.'] }, {}, /it is not a valid DNS name/],
  ['a weak key', { key: weak }, {}, /not between 2048 and 8192 bits/],
  ['65 names', { dnsNames: Array.from({ length: 65 }, (_, at) => `a${at}`) }, {}, /more than 64 names/],
]

for (const [what, names, more, error] of REFUSED) {
  test(`auto_encrypt rejects a certificate request: ${what}`, async () => {
    assert.match((await sign(request(names), more)).error ?? 'signed', error)
  })
}

test('an oversized request is rejected, by the CSR length limit and by the message size limit', async () => {
  assert.match((await sign(`${request({})}${'\n'.repeat(17_000)}`)).error ?? 'signed', /longer than 16384 characters/)
  assert.match((await sign('x'.repeat(100_000))).error ?? 'signed', /above the limit of 65536 bytes/)
})

test("a node's certificate requires a token with write access to that node", async () => {
  const token = await tokenWith('n2', 'node "n2" { policy = "write" }\nnode "n1" { policy = "read" }')
  assert.match((await sign(request({}), { Token: token })).error ?? 'signed', /Permission denied.*node:write/)
})

test('without a certificate, every other RPC is rejected regardless of the token, and the connection is closed', async () => {
  for (const method of ['Catalog.ListNodes', 'KVS.Get', 'ConnectCA.Sign', 'AutoConfig.InitialConfiguration']) {
    const stream = await openTls(server.rpcPort, 7)
    const { error } = await call(stream, method, { Datacenter: 'dc1', Token: MANAGEMENT })
    assert.equal(error, `rpc: can't find service ${method}`)
    assert.deepEqual(await call(stream, 'AutoEncrypt.Sign', {}), { closed: true })
  }
})

test("a service's mesh certificate is not accepted on the server port", async () => {
  const leaf = await server.ask('GET', '/v1/agent/connect/ca/leaf/web', { headers: HEADERS })
  const { CertPEM, PrivateKeyPEM } = JSON.parse(leaf.text)
  const answer = await callWith({ cert: CertPEM, key: PrivateKeyPEM })
  assert.ok(!('reply' in answer), JSON.stringify(answer))
  await eventually('the reason is logged', () =>
    assert.match(server.output, /client certificate is not for a client agent.*\/svc\/web/),
  )
})

test('without auto_encrypt.allow_tls, a server rejects clients without a certificate and logs the setting', async () => {
  const other = await ServerProcess.start(settings(false))
  try {
    await assert.rejects(openTls(other.rpcPort, 7))
    await eventually('the reason is logged', () => assert.match(other.output, /auto_encrypt\.allow_tls is off/))
  } finally {
    await other.stop()
  }
})

test("an agent connects with a certificate under a root that is an intermediate of a company's PKI", async () => {
  const { certPem, keyPem: PrivateKey } = new CompanyPki().meshCa()
  const Config = { RootCert: certPem, PrivateKey }
  await put('/v1/connect/ca/configuration', { Provider: 'consul', Config, ForceWithoutCrossSigning: true })
  const cert = String(field((await sign(request({}))).reply, 'IssuedCert', 'CertPEM'))
  assert.match(JSON.stringify(await callWith({ cert, key: keyPem })), /"reply"/)
  assert.match((await callWith({ cert, key: keyPem }, 'Status.RaftStats')).error ?? 'answered', /only servers/)
})
