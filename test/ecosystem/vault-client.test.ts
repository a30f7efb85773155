/**
 * The mesh CA's Vault client against a real Vault: each login, TLS, and the mounts that operators have.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync, type KeyObject, sign, X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { DAY_MS, HOUR_MS, MINUTE_MS, silentLogger, systemClock } from '#base'
import { VaultRoot, type VaultSettings } from '#ca'
import { createCertificateAuthority, createCertificateRequest, summarizeCertificate } from '#codec'
import { makeCertificate } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { VAULT_MOUNT, VAULT_POLICY, VaultServer } from './vault-server.ts'

const URI = 'spiffe://11111111-2222-3333-4444-555555555555.consul'
const ecKey = (namedCurve = 'P-256') => generateKeyPairSync('ec', { namedCurve }).privateKey
const endOf = (pem: string) => summarizeCertificate(new X509Certificate(pem)).notAfterMs

function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-vault-client-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

async function connect(t: TestContext, vault: VaultServer, settings: Partial<VaultSettings> = {}) {
  const warnings: string[] = []
  const log = { ...silentLogger, warn: (message: string) => void warnings.push(message) }
  const root = new VaultRoot({ ...vault.settings, ...settings }, { clock: systemClock, log })
  t.after(() => root.stop())
  await root.start(() => undefined)
  const signFor = (key = ecKey(), ttlMs = 365 * DAY_MS) => {
    const csr = createCertificateRequest({ key, authority: true, uris: ['spiffe://other'], dnsNames: ['example.com'] })
    return root.signIntermediate({ csr, commonName: 'dc_2.7', uri: URI, ttlMs, rootPem: root.content.certPem ?? '' })
  }
  return { root, warnings, sign: signFor, problem: () => root.content.problem ?? '' }
}

function jwtOf(key: KeyObject, claims: object): string {
  const parts = [{ alg: 'RS256', typ: 'JWT' }, claims]
  const content = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  return `${content}.${sign('sha256', Buffer.from(content), key).toString('base64url')}`
}

test("the manual's commands set up a mount that signs intermediates", async (t) => {
  const vault = await VaultServer.start(t)
  await vault.api('DELETE', `sys/mounts/${VAULT_MOUNT}`)
  await vault.api('DELETE', `sys/policy/${VAULT_POLICY}`)
  await vault.api('POST', 'sys/auth/kubernetes', { type: 'kubernetes' })
  const page = new Page('docs/operations/vault-ca.md')
  await page.run('root', vault)
  await page.run('policy', vault)
  await page.run('role', vault)
  const created = await new Page('docs/reference/vault-ca.md').run('token', vault)
  const token = /^token +(\S+)/m.exec(created)?.[1] ?? assert.fail('no token was printed')
  const { sign, problem } = await connect(t, vault, { auth: { token } })
  assert.equal(problem(), '')
  await sign()
})

test('the client works with a real Vault', async (t) => {
  const vault = await VaultServer.start(t)
  const folder = temporaryFolder(t)
  const policies = [VAULT_POLICY]
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const count = async (path: string) => (await vault.api('LIST', path)).data.keys.length

  await t.test(
    'a token signs each type of key with only the requested names, and its test signs nothing',
    async (t) => {
      const before = await count(`${VAULT_MOUNT}/certs`)
      const client = await connect(t, vault)
      assert.deepEqual(client.root.content, { certPem: vault.rootPem, problem: undefined })
      assert.equal(await count(`${VAULT_MOUNT}/certs`), before)
      for (const key of [...['secp224r1', 'P-256', 'P-384', 'P-521'].map(ecKey), rsa.privateKey]) {
        const certificate = new X509Certificate(await client.sign(key))
        assert.deepEqual([certificate.subject, certificate.subjectAltName], ['CN=dc_2.7', `URI:${URI}`])
        assert.ok(certificate.checkPrivateKey(key))
      }
      assert.deepEqual(client.warnings, [])
    },
  )

  await t.test('a static token is renewed before it expires', async (t) => {
    const { auth } = await vault.api('POST', 'auth/token/create', { policies, period: '4s' })
    const client = await connect(t, vault, { auth: { token: auth.client_token } })
    await eventually('the token outlives its first lease', async () => {
      const { data } = await vault.api('POST', 'auth/token/lookup', { token: auth.client_token })
      assert.ok(data.last_renewal_time > data.creation_time + 4)
    })
    await client.sign()
  })

  await t.test('a wrong token, policy or mount is a problem from the start', async (t) => {
    const { auth } = await vault.api('POST', 'auth/token/create', { policies: ['default'] })
    await vault.mountPki('empty')
    const cases: readonly (readonly [Partial<VaultSettings>, RegExp])[] = [
      [{ auth: { token: 's.unknown' } }, /rejects the token/],
      [{ auth: { token: auth.client_token } }, /does not let it update "mesh-root\/root\/sign-intermediate"/],
      [{ rootPkiPath: 'missing' }, /has no readable PKI mount "missing"/],
      [{ rootPkiPath: 'empty' }, /has no CA certificate in the mount "empty"/],
    ]
    for (const [settings, problem] of cases) assert.match((await connect(t, vault, settings)).problem(), problem)
  })

  await t.test('an AppRole rereads its secret ID, and leaves no token behind', async (t) => {
    const file = join(folder, 'secret-id')
    const auth = { mountPath: 'approle', params: { role_id: vault.roleId }, paramFiles: { secret_id: file } }
    const tokens = await count('auth/token/accessors')
    const client = await connect(t, vault, { auth })
    assert.match(client.problem(), /cannot use ".*secret-id": it does not exist/)
    writeFileSync(file, 'wrong-secret')
    await assert.rejects(client.sign(), { message: /^(?!.*wrong-secret).*rejects the login/ })
    writeFileSync(file, `${vault.secretId}\n`)
    const { serialNumber } = new X509Certificate(await client.sign())
    client.root.stop()
    assert.ok((await count('auth/token/accessors')) <= tokens)
    const serial = serialNumber.toLowerCase().replace(/..(?=.)/g, '$&-')
    assert.equal((await vault.api('GET', `${VAULT_MOUNT}/cert/${serial}`)).data.revocation_time, 0)
  })

  await t.test('a JWT logs in', async (t) => {
    await vault.api('POST', 'sys/auth/ci', { type: 'jwt' })
    const pem = rsa.publicKey.export({ type: 'spki', format: 'pem' })
    await vault.api('POST', 'auth/ci/config', { jwt_validation_pubkeys: [pem] })
    const role = { role_type: 'jwt', bound_audiences: ['vault'], user_claim: 'sub', policies }
    await vault.api('POST', 'auth/ci/role/hanse', role)
    const now = Math.floor(Date.now() / 1_000)
    const jwt = jwtOf(rsa.privateKey, { sub: 'server', aud: 'vault', nbf: now - 60, exp: now + 600 })
    await (await connect(t, vault, { auth: { mountPath: 'ci', params: { role: 'hanse', jwt } } })).sign()
  })

  await t.test("a ServiceAccount's token logs in", async (t) => {
    const tls = makeCertificate(folder, createCertificateAuthority({}), 'kubernetes')
    const account = { namespace: 'consul', 'service-account.name': 'consul-server', 'service-account.uid': 'uid-1' }
    const claims = Object.entries(account).map(([name, value]) => [`kubernetes.io/serviceaccount/${name}`, value])
    const jwt = jwtOf(rsa.privateKey, { iss: 'kubernetes/serviceaccount', ...Object.fromEntries(claims) })
    const api = createServer(
      { cert: readFileSync(tls.cert), key: readFileSync(tls.key) },
      async (request, response) => {
        const { spec } = (await json(request)) as { spec: { token: string } }
        const user = { username: 'system:serviceaccount:consul:consul-server', uid: 'uid-1' }
        response.end(JSON.stringify({ status: { authenticated: spec.token === jwt, user } }))
      },
    )
    await once(api.listen(0, '127.0.0.1'), 'listening')
    t.after(() => api.close().closeAllConnections())
    await vault.api('POST', 'sys/auth/kubernetes', { type: 'kubernetes' })
    await vault.api('POST', 'auth/kubernetes/config', {
      kubernetes_host: `https://127.0.0.1:${(api.address() as AddressInfo).port}`,
      kubernetes_ca_cert: readFileSync(tls.ca, 'utf8'),
    })
    const bound = { bound_service_account_names: 'consul-server', bound_service_account_namespaces: 'consul' }
    await vault.api('POST', 'auth/kubernetes/role/hanse', { ...bound, policies })
    writeFileSync(join(folder, 'token'), jwt)
    const auth = { mountPath: 'kubernetes', params: { role: 'hanse' }, paramFiles: { jwt: join(folder, 'token') } }
    await (await connect(t, vault, { auth })).sign()
  })

  await t.test("a mount under a company's root is the root, and ends its intermediates", async (t) => {
    await vault.mountPki('sub')
    const { csr } = (await vault.api('POST', 'sub/intermediate/generate/internal', { common_name: 'Mesh' })).data
    const request = { csr, common_name: 'Mesh CA', ttl: '720h', permitted_dns_domains: 'consul,localhost' }
    const { certificate } = (await vault.api('POST', `${VAULT_MOUNT}/root/sign-intermediate`, request)).data
    await vault.api('POST', 'sub/intermediate/set-signed', { certificate: `${certificate}\n${vault.rootPem}` })
    const client = await connect(t, vault, { rootPkiPath: 'sub', auth: { token: vault.rootToken } })
    assert.deepEqual(client.root.content, { certPem: `${certificate}\n`, problem: undefined })
    const earlierMs = endOf(certificate) - endOf(await client.sign())
    assert.ok(earlierMs >= 0 && earlierMs < 2 * MINUTE_MS, `${earlierMs} ms`)
    assert.deepEqual(client.warnings, [])
  })

  await t.test("a lifetime that the mount's maximum cuts is reported", async (t) => {
    await vault.api('POST', `sys/mounts/${VAULT_MOUNT}/tune`, { default_lease_ttl: '1h', max_lease_ttl: '48h' })
    const client = await connect(t, vault)
    assert.ok(endOf(await client.sign()) < Date.now() + 49 * HOUR_MS)
    assert.match(client.warnings.join(), /max_lease_ttl/)
  })

  await t.test('a failed signature reveals a sealed Vault, or a new root', async (t) => {
    const client = await connect(t, vault)
    const shows = (problem: string | undefined) =>
      eventually('the poll', () => assert.deepEqual(client.root.content, { certPem: vault.rootPem, problem }))
    await vault.seal()
    await assert.rejects(client.sign(), /is sealed/)
    await shows(`Vault at ${vault.address} is sealed`)
    await vault.stop()
    await assert.rejects(client.sign(), /cannot be reached: .*ECONNREFUSED/)
    await vault.restart()
    await vault.unseal()
    await shows(undefined)
    await vault.newRoot({ ttl: '48h' })
    await assert.rejects(client.sign(), /not signed by the expected root/)
    await shows(undefined)
    await client.sign()
  })
})

test("the client verifies Vault's certificate, presents its own, and is not redirected away from TLS", async (t) => {
  const folder = temporaryFolder(t)
  mkdirSync(join(folder, 'cas'))
  const ca = createCertificateAuthority({})
  writeFileSync(join(folder, 'cas', 'vault.pem'), ca.certPem)
  writeFileSync(join(folder, 'other.pem'), createCertificateAuthority({}).certPem)
  const paths = makeCertificate(folder, ca, 'vault.test', [])
  const own = { certFile: paths.cert, keyFile: paths.key }
  const vault = await VaultServer.start(t, { tls: { ...own, caFile: paths.ca, clientCa: true } })
  const named = { ...own, serverName: 'vault.test' }
  const valid = { ...named, caFile: paths.ca }
  for (const tls of [valid, { ...named, caPath: join(folder, 'cas') }, { ...own, skipVerify: true }])
    await (await connect(t, vault, { tls })).sign()
  const cases: readonly (readonly [VaultSettings['tls'], RegExp])[] = [
    [named, /not signed by a CA that this system trusts/],
    [{ ...named, caFile: join(folder, 'other.pem') }, /not signed by the configured CA/],
    [{ ...named, caFile: paths.key }, /contains no certificate/],
    [{ ...own, caFile: paths.ca }, /does not match/],
    [{ caFile: paths.ca, serverName: 'vault.test' }, /cannot be reached/],
  ]
  for (const [tls, problem] of cases) assert.match((await connect(t, vault, { tls })).problem(), problem)

  const standby = createServer({ cert: readFileSync(paths.cert), key: readFileSync(paths.key) }, (request, response) =>
    response.writeHead(307, { location: active + request.url }).end(),
  )
  await once(standby.listen(0, '127.0.0.1'), 'listening')
  t.after(() => standby.close().closeAllConnections())
  let active = vault.address
  const address = `https://127.0.0.1:${(standby.address() as AddressInfo).port}`
  const client = await connect(t, vault, { address, tls: valid })
  await client.sign()
  active = vault.address.replace('https', 'http')
  await assert.rejects(client.sign(), /redirects to an address without TLS/)
})
