/**
 * Tests `hanse federation import`: the generated configuration directory, existing files and invalid secrets.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { createCertificate, createCertificateAuthority } from '#codec'
import { type FederationSecret, renderFederationSecret } from '#federation'
import { openSqlite } from '#store'
import { newGossipKey } from '../../../test/support/datacenter.ts'
import { runCommand } from '../testing/run-command.ts'

const base = mkdtempSync(join(tmpdir(), 'hanse-import-'))
after(() => rmSync(base, { recursive: true }))

const authority = createCertificateAuthority({})
const SECRET: FederationSecret = {
  caCert: authority.certPem,
  caKey: authority.keyPem,
  serverConfig: { primaryDatacenter: 'dc1', primaryGateways: ['198.51.100.1:8443'] },
  gossipEncryptionKey: 'pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s=',
  replicationToken: '5c7e2e31-0d3a-4b8e-9f55-000000000000',
}
let count = 0
/** Writes a secret and imports it into a new directory, or into `into`. */
async function imports(change: Partial<FederationSecret> = {}, { into = String(count++), more = [] as string[] } = {}) {
  const file = join(base, 'secret.yaml')
  writeFileSync(file, renderFederationSecret({ ...SECRET, ...change }))
  const directory = join(base, into)
  const ran = await runCommand(['federation', 'import', file, '-dc', 'dc2', '-config-dir', directory, ...more])
  return { ...ran, directory }
}
const FILES = ['consul-agent-ca.pem', 'dc2-server-consul-0-key.pem', 'dc2-server-consul-0.pem', 'federation.json']

test('federation import writes a valid configuration directory with everything in the secret except the CA key', async () => {
  const { status, stdout, both, directory } = await imports({}, { more: ['-additional-ipaddress', '10.2.0.5'] })
  assert.equal(status, 0, both)
  assert.deepEqual(readdirSync(directory).sort(), FILES)
  for (const file of FILES) assert.ok(stdout.includes(`==> Saved ${join(directory, file)}\n`), file)
  const modes = FILES.map((file) => statSync(join(directory, file)).mode & 0o777)
  assert.deepEqual(modes, [0o644, 0o600, 0o644, 0o600])

  const certificate = new X509Certificate(readFileSync(join(directory, 'dc2-server-consul-0.pem')))
  assert.ok(certificate.verify(new X509Certificate(authority.certPem).publicKey))
  assert.ok(certificate.checkHost('server.dc2.consul') && certificate.checkHost('s1.server.dc2.consul'))
  assert.ok(certificate.checkIP('10.2.0.5'))
  for (const file of FILES) assert.ok(!readFileSync(join(directory, file), 'utf8').includes(authority.keyPem), file)

  const settings = JSON.parse(readFileSync(join(directory, 'federation.json'), 'utf8'))
  assert.deepEqual(
    [settings.datacenter, settings.primary_datacenter, settings.primary_gateways, settings.encrypt],
    ['dc2', 'dc1', ['198.51.100.1:8443'], SECRET.gossipEncryptionKey],
  )
  assert.equal(settings.acl.tokens.replication, SECRET.replicationToken)
  writeFileSync(join(directory, 'server.json'), JSON.stringify({ data_dir: base, bind_addr: '127.0.0.1' }))
  const validated = await runCommand(['validate', directory])
  assert.equal(validated.status, 0, validated.both)
})

test('federation import reports existing files without changing them, and replaces them with -force', async () => {
  const { directory } = await imports()
  const read = () => FILES.map((file) => readFileSync(join(directory, file), 'utf8'))
  const before = read()
  const again = await imports({}, { into: String(count - 1) })
  assert.equal(again.status, 1)
  assert.match(again.stderr, /dc2-server-consul-0\.pem already exists\.\nhint: /)
  assert.deepEqual(read(), before)
  const forced = await imports({}, { into: String(count - 1), more: ['-force'] })
  assert.equal(forced.status, 0, forced.both)
  assert.match(
    forced.stdout,
    /Kept \S+consul-agent-ca\.pem\n==> Replaced \S+-0\.pem\n==> Replaced \S+-key\.pem\n==> Kept/,
  )
  assert.notEqual(read()[1], before[1])
})

const other = createCertificateAuthority({})
const leaf = createCertificate({ ca: authority, commonName: 'x', dnsNames: ['x'], ipAddresses: [], days: 1 })
const BAD: readonly (readonly [string, Partial<FederationSecret>, RegExp])[] = [
  ['the key of another CA', { caKey: other.keyPem }, /key "caKey".*does not match "caCert"/],
  [
    'a certificate that is not a CA',
    { caCert: leaf.certPem, caKey: leaf.keyPem },
    /key "caCert".*not a CA certificate/,
  ],
  [
    'no gateway',
    { serverConfig: { primaryDatacenter: 'dc1', primaryGateways: [] } },
    /"serverConfigJSON".*no primary gateways/,
  ],
  ['a gossip key of the wrong size', { gossipEncryptionKey: 'c2hvcnQ=' }, /"gossipEncryptionKey".*16, 24 or 32 bytes/],
  ['an empty replication token', { replicationToken: '' }, /"replicationToken".*not a SecretID/],
  [
    "a primary with the joining datacenter's name",
    { serverConfig: { primaryDatacenter: 'dc2', primaryGateways: ['a:1'] } },
    /primary "dc2", and the joining datacenter has the same name\nhint: .*-dc/,
  ],
]
for (const [what, change, message] of BAD) {
  test(`federation import rejects a secret with ${what}, explains why, and writes nothing`, async () => {
    const { status, stderr, directory } = await imports(change)
    assert.equal(status, 1)
    assert.match(stderr, message)
    assert.doesNotMatch(stderr, /PRIVATE KEY|c2hvcnQ|5c7e2e31/)
    assert.throws(() => statSync(directory), /ENOENT/)
  })
}

test('federation import requires the datacenter name', async () => {
  const { status, stderr } = await runCommand(['federation', 'import', 'x.yaml'])
  assert.equal(status, 1)
  assert.match(stderr, /"-dc": a datacenter is required/)
})

test("federation import and validate warn that an existing keyring overrides the primary's gossip key", async () => {
  const data = join(base, 'data')
  mkdirSync(join(data, 'serf'), { recursive: true })
  const keyring = join(data, 'serf', 'local.keyring')
  writeFileSync(keyring, JSON.stringify([newGossipKey()]))
  const into = 'with-data'
  mkdirSync(join(base, into))
  writeFileSync(
    join(base, into, 'server.json'),
    JSON.stringify({ data_dir: data, bind_addr: '127.0.0.1', server: true }),
  )
  const { status, both, directory } = await imports({}, { into })
  assert.equal(status, 0, both)
  const remedy =
    /will be ignored, because the data directory ".*data" has a keyring with different keys.*hanse keyring -install KEY` and then `hanse keyring -use KEY/
  assert.match(both, remedy)
  assert.match((await runCommand(['validate', directory])).both, remedy)
  writeFileSync(keyring, JSON.stringify([newGossipKey(), SECRET.gossipEncryptionKey]))
  assert.doesNotMatch((await runCommand(['validate', directory])).both, /gossip key/)
})

test('federation import warns about the existing data of a joining datacenter, but not of an existing secondary', async () => {
  const data = join(base, 'data-of-its-own')
  const own = { data_dir: data, bind_addr: '127.0.0.1', server: true }
  const directory = join(base, 'joins')
  mkdirSync(directory)
  writeFileSync(join(directory, 'server.json'), JSON.stringify(own))
  const joins = () => imports({}, { into: 'joins', more: ['-force'] })
  const note = /data-of-its-own" already contains data\..* policies and roles .* are kept/
  assert.doesNotMatch((await joins()).both, note, 'there is no data yet')
  await (await openSqlite({ directory: join(data, 'store') })).close()
  assert.doesNotMatch((await joins()).both, note, 'it has joined before')
  rmSync(join(directory, 'federation.json'))
  assert.match((await joins()).both, note)
})

test('federation import warns when a persisted replication token takes precedence over the imported one', async () => {
  const directory = join(base, 'persists')
  mkdirSync(directory)
  const data = mkdtempSync(join(base, 'data-'))
  const own = { data_dir: data, bind_addr: '127.0.0.1', server: true, acl: { enable_token_persistence: true } }
  writeFileSync(join(directory, 'server.json'), JSON.stringify(own))
  const output = async () => (await imports({}, { into: 'persists', more: ['-force'] })).both
  assert.doesNotMatch(await output(), /set-agent-token/)
  writeFileSync(join(data, 'acl-tokens.json'), JSON.stringify({ format: 2, replication: 'set-over-http' }))
  assert.match(await output(), /will not use the imported replication token/)
})
