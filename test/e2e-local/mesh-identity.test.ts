/**
 * Mesh identity in two datacenters: issuers become bound, and roots and intermediates are replaced in every way that
 * there is, while services call each other. Runs the commands of docs/internals/mesh-identity.md.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { IndexedCARoots, type PemCertAndKey, splitPem } from '#codec'
import { CompanyPki } from '../support/company-ca.ts'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { MeshTraffic } from '../support/mesh-traffic.ts'
import { Page } from '../support/pages.ts'
import { HANSE } from '../support/programs.ts'

const bed = new TestBed()
const traffic = new MeshTraffic()
const page = new Page('docs/internals/mesh-identity.md')
const company = new CompanyPki()
const secret = join(bed.root, 'mesh-ca')
let primaryGateway = ''
let dc1: Datacenter
let dc2: Datacenter

before(async () => {
  primaryGateway = await bed.address()
  dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  dc1.startGateway(primaryGateway)
  dc2 = await bed.make({ name: 'dc2', primaryGateways: [primaryGateway] })
  dc2.startServer()
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  await traffic.start(dc1, dc2)
})
after(async () => {
  await traffic.stop()
  await bed.stop()
})

const rootsOf = (where: Datacenter) => where.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
const rootIdsOf = async (where: Datacenter) => ((await rootsOf(where)).Roots ?? []).map(({ ID }) => ID)

/** Returns the chain that the datacenter's service presents. */
async function chainOf(where: Datacenter): Promise<X509Certificate[]> {
  const { CertPEM } = (await where.client.json('GET', '/v1/agent/connect/ca/leaf/web')) as { CertPEM: string }
  return splitPem(CertPEM).map((pem) => new X509Certificate(pem))
}

const issuerOf = async (where: Datacenter) => (await chainOf(where))[0]?.issuer ?? ''

async function hanse(where: Datacenter, command: string): Promise<string> {
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${where.ports.http}` }
  const program = bed.programs.start(command, [HANSE, ...command.split(' ').slice(1)], { env })
  await eventually(`"${command}" ends`, () => assert.ok(!program.running, program.output))
  const { code } = await program.ended
  const { output } = program
  assert.equal(code, 0, output)
  return output
}

function setConfig(where: Datacenter, Config: object): Promise<string> {
  const file = join(bed.root, 'ca.json')
  writeFileSync(file, JSON.stringify({ Provider: 'consul', Config }))
  return hanse(where, `hanse connect ca set-config -config-file ${file}`)
}

/** Runs a change, and waits until these datacenters have reissued their leaves from new issuers. */
async function reissued(datacenters: readonly Datacenter[], change: () => Promise<unknown>): Promise<void> {
  const earlier = await Promise.all(datacenters.map(issuerOf))
  await change()
  for (const [at, where] of datacenters.entries()) {
    await eventually(`${where.name} has a new issuer`, async () => {
      const issuer = await issuerOf(where)
      assert.notEqual(issuer, earlier[at])
      assert.match(issuer, new RegExp(`^CN=${where.name}\\.\\d{10}$`))
    })
  }
  await traffic.assertNoFailure()
}

/** Replaces the files as the kubelet updates a mounted Secret. */
function mount({ certPem, keyPem }: PemCertAndKey): void {
  const version = join(secret, `..${process.hrtime.bigint()}`)
  mkdirSync(version, { recursive: true })
  writeFileSync(join(version, 'tls.crt'), certPem)
  writeFileSync(join(version, 'tls.key'), keyPem)
  symlinkSync(version, join(secret, '..data_tmp'))
  renameSync(join(secret, '..data_tmp'), join(secret, '..data'))
}

test('without any of the commands, the primary signs with its root and proxies check no issuer', async () => {
  assert.match(await issuerOf(dc1), /^CN=pri-/)
  assert.match(await issuerOf(dc2), /^CN=dc2\.\d{10}$/)
  assert.equal((await rootsOf(dc2)).IssuerPolicy, null)
  const { Certificates } = await dc2.status()
  assert.equal(Certificates.filter(({ Kind, Active }) => Kind === 'intermediate' && Active).length, 1)
})

test('a rotation of the root replaces every issuer and enforces the binding, and the old root stays', async () => {
  const [old] = await rootIdsOf(dc1)
  const rotate = page.command('rotate')
  await reissued([dc1, dc2], () => hanse(dc2, rotate))
  for (const where of [dc1, dc2]) {
    await eventually('the binding is enforced', async () => assert.ok((await rootsOf(where)).IssuerPolicy?.Enforced))
    const { ActiveRootID } = await rootsOf(where)
    assert.deepEqual(await rootIdsOf(where), [old, ActiveRootID])
  }
  await traffic.assertNoFailure()
})

test('set-config says when the root stays, and stages a new key type in either datacenter', async () => {
  const Config = { PrivateKeyType: 'ec', PrivateKeyBits: 384 }
  await reissued([dc2], () => setConfig(dc2, Config))
  await reissued([dc1, dc2], async () => assert.equal(await setConfig(dc1, Config), 'Configuration updated!\n'))
  const again = await setConfig(dc1, Config)
  assert.match(again, /^Configuration updated!$/m)
  assert.match(again, /root certificate and its key are unchanged.*hanse federation rotate mesh-root/)
})

test('with -compromised, only the new root and its issuers remain, in every datacenter', async () => {
  const rotate = page.command('compromised')
  await reissued([dc1, dc2], () => hanse(dc1, rotate))
  for (const where of [dc1, dc2]) {
    const { ActiveRootID, IssuerPolicy } = await rootsOf(where)
    assert.deepEqual(await rootIdsOf(where), [ActiveRootID])
    assert.deepEqual(
      IssuerPolicy?.Issuers?.map(({ RootID }) => RootID),
      [ActiveRootID, ActiveRootID],
    )
    assert.equal((await chainOf(where)).length, 2, 'nothing is cross-signed')
  }
})

test("a CA from the company's PKI becomes the root, and its renewal is picked up without a restart", async () => {
  const first = company.meshCa()
  mount(first)
  for (const name of ['tls.crt', 'tls.key']) symlinkSync(join('..data', name), join(secret, name))
  const documented = new Page('docs/reference/own-pki.md').text('mesh-ca.hcl')
  const settings = [...documented.matchAll(/(\w+) += "\/etc\/hanse\/(.+)"/g)]
  const files = Object.fromEntries(settings.map(([, name = '', path = '']) => [name, join(bed.root, path)]))
  const connect = { enabled: true, enable_mesh_gateway_wan_federation: true, ...files }
  const isActive = async ({ certPem }: PemCertAndKey) => {
    for (const where of [dc1, dc2]) {
      const { Roots, ActiveRootID } = await rootsOf(where)
      assert.equal(Roots?.find(({ ID }) => ID === ActiveRootID)?.RootCert, splitPem(certPem)[0])
      assert.ok(!Roots?.some(({ RootCert }) => RootCert.includes(company.root.certPem)))
    }
  }
  await reissued([dc1, dc2], async () => {
    await dc1.server?.stop('SIGKILL')
    await bed.make({ name: 'dc1', ports: dc1.ports, settings: { connect } })
    dc1.startServer()
    await dc1.ready()
    await readEachOther([dc1, dc2])
    await eventually('the CA is the root', () => isActive(first)).catch((cause: unknown) => {
      throw new Error(`dc1:\n${dc1.server?.output.slice(-3_000)}\ndc2:\n${dc2.server?.output.slice(-3_000)}`, { cause })
    })
  })

  const renewed = company.meshCa()
  const unusable = [
    [{ certPem: renewed.certPem, keyPem: first.keyPem }, /is not the key of the first certificate/],
    [company.meshCa({ maxPathLength: 0 }), /path length constraint \(pathlen:0\) allows no intermediate CA/],
  ] as const
  const problems = async () => (await dc1.problems()).filter(({ Code }) => Code === 'MESH_CA_FILES_UNUSABLE')
  for (const [pair, message] of unusable) {
    mount(pair)
    await eventually('the status has the problem', async () =>
      assert.match((await problems())[0]?.Message ?? '', message),
    )
    await isActive(first)
  }
  await reissued([dc1, dc2], async () => mount(renewed))
  await isActive(renewed)
  assert.deepEqual(await problems(), [])

  // An ordinary rotation must not wait for new files.
  const rotate = page.command('rotate')
  await reissued([dc1, dc2], async () =>
    assert.match(await hanse(dc1, rotate), /only the intermediate CAs are rotated/),
  )
  await isActive(renewed)
})
