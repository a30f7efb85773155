/**
 * Earlier releases beside a primary that enforces issuer binding: as secondaries that join later, and as the primary's
 * server after a rollback.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { authorityKeyIdOf } from '#ca'
import { IndexedCARoots } from '#codec'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { LONG } from '../support/long.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { RELEASES, releasedProgram } from './released.ts'

const BEFORE_NAMED_ISSUERS = RELEASES.slice(0, RELEASES.indexOf('298de0fd'))

const bed = new TestBed({ defaults: NO_DEFAULTS })
let primaryGateway = ''
let dc1: Datacenter
let services = 0

const rootsOf = (where: Datacenter) => where.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })

/** Returns a leaf that has just been signed. */
async function newLeaf(where: Datacenter): Promise<X509Certificate> {
  const leaf = await where.client.json('GET', `/v1/agent/connect/ca/leaf/service-${services++}`)
  return new X509Certificate((leaf as { CertPEM: string }).CertPEM)
}

/** Waits until the datacenter signs with an issuer that the primary lists for it under the active root. */
function signsWithListedIssuer(where: Datacenter): Promise<number> {
  return eventually(`${where.name} signs with its issuer`, async () => {
    const [leaf, { IssuerPolicy, ActiveRootID }] = [await newLeaf(where), await rootsOf(dc1)]
    const issuer = IssuerPolicy?.Issuers?.find(({ Subject }) => Subject === leaf.issuer)
    assert.deepEqual([IssuerPolicy?.Enforced, issuer?.Datacenter, issuer?.RootID], [true, where.name, ActiveRootID])
    assert.ok(leaf.verify(new X509Certificate(issuer?.CertPEM ?? '').publicKey))
  })
}

const rotate = (...flags: string[]) =>
  bed.programs.hanse(['federation', 'rotate', 'mesh-root', ...flags], {
    CONSUL_HTTP_ADDR: `127.0.0.1:${dc1.ports.http}`,
  })

before(async () => {
  primaryGateway = await bed.address()
  dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  await dc1.ready()
  dc1.startGateway(primaryGateway)
  assert.equal((await rotate()).code, 0)
  await signsWithListedIssuer(dc1)
})
after(() => bed.stop())

test('secondaries of earlier releases accept a named intermediate, and follow a rotation', async () => {
  const secondaries: Datacenter[] = []
  for (const release of LONG ? BEFORE_NAMED_ISSUERS : BEFORE_NAMED_ISSUERS.slice(-1)) {
    const serverProgram = releasedProgram(release)
    secondaries.push(await bed.make({ name: `dc-${release}`, serverProgram, primaryGateways: [primaryGateway] }))
    secondaries.at(-1)?.startServer()
  }
  for (const secondary of secondaries) await signsWithListedIssuer(secondary)
  const refused = await rotate('-compromised')
  assert.equal(refused.code, 1)
  for (const { name } of secondaries) assert.ok(refused.output.includes(name), refused.output)
  const rotated = await rotate()
  assert.equal(rotated.code, 0, rotated.output)
  for (const secondary of secondaries) await signsWithListedIssuer(secondary)
  for (const { server } of secondaries) await server?.stop('SIGKILL')
})

test('a rolled-back primary keeps its roots and signs with the active one, and an upgrade restores its issuer', async () => {
  const [{ ActiveRootID }, { issuer }] = [await rootsOf(dc1), await newLeaf(dc1)]
  await dc1.server?.stop('SIGKILL')
  const earlier = await bed.make({ name: 'dc1', ports: dc1.ports, serverProgram: releasedProgram('1fa59881') })
  earlier.startServer()
  await earlier.ready()
  const active = (await rootsOf(earlier)).Roots?.find(({ Active }) => Active)
  assert.deepEqual([active?.ID, active?.SigningKeyID], [ActiveRootID, authorityKeyIdOf(await newLeaf(earlier))])
  await earlier.server?.stop('SIGKILL')
  dc1.startServer()
  await dc1.ready()
  assert.equal((await newLeaf(dc1)).issuer, issuer)
})
