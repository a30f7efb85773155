/**
 * Tests the lifecycle of a federation's CAs: initialization, secondaries, rotation and operator-supplied roots.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { inspect } from 'node:util'
import { DAY_MS, HOUR_MS } from '#base'
import { summarizeCertificate } from '#codec'
import { nextPrimaryCATickMs } from './primary.ts'
import { Authorities, configured, subjectsOf, verifies } from './testing/fixture.ts'

const P384 = configured({ PrivateKeyType: 'ec', PrivateKeyBits: 384 })

test('applyPrimaryCAInput() initializes the CA with an active, stored root that has the recorded name', () => {
  const all = new Authorities([])
  all.start()
  const [row] = all.primary.roots
  assert.ok(row)
  const root = new X509Certificate(row.RootCert)
  assert.match(root.subject, /^CN=pri-[0-9a-z]{1,8}\.consul\.ca\.66679aad\.consul$/)
  assert.equal(row.Name, 'Consul CA Primary Cert')
  assert.deepEqual([row.Active, row.PrivateKeyType, row.PrivateKeyBits, row.SerialNumber], [true, 'ec', 256, 1])
  assert.equal(row.ExternalTrustDomain, '66679aad-6740-68de-6eb4-3b50d0fc5ad2')
  assert.deepEqual([row.NotBefore, row.NotAfter], ['2026-11-23T10:11:01Z', '2036-11-20T10:11:01Z'])
  assert.ok(row.RootCert.endsWith('-----END CERTIFICATE-----\n'))
  assert.deepEqual(all.stored.get('dc1')?.roots, all.primary.roots)
  const { CertPEM, ValidAfter, ValidBefore, SerialNumber } = all.leaf('dc1', 'web').certificate
  assert.deepEqual(subjectsOf(CertPEM), ['leaf'])
  // Backdated by a minute, and valid for 72 hours from then.
  assert.deepEqual([ValidAfter, ValidBefore], ['2026-11-23T10:10:01Z', '2026-11-26T10:10:01Z'])
  assert.match(SerialNumber, /^0[0-9a-f]$/)
})

test('a rotation keeps the old root, cross-signs the new one, and makes chains as recorded', () => {
  const all = new Authorities(['dc2'])
  all.start()
  const before = { dc1: all.leaf('dc1', 'web'), dc2: all.leaf('dc2', 'front') }
  const oldBundle = all.bundle('dc1')
  all.configure('dc1', P384)
  const [old, root] = all.primary.roots
  assert.deepEqual(
    [old?.Active, root?.Active, root?.PrivateKeyBits, root?.IntermediateCerts?.length],
    [false, true, 384, 1],
  )
  const cross = summarizeCertificate(new X509Certificate(root?.IntermediateCerts?.[0] ?? ''))
  assert.equal(cross.notAfterMs - cross.notBeforeMs, 7 * DAY_MS)
  // The secondary has not seen the rotation yet and signs as before.
  const meanwhile = all.leaf('dc2', 'front')
  all.deliverRoots('dc2')
  const [oldThere, rootThere] = all.secondary('dc2').roots
  assert.deepEqual([oldThere?.Active, oldThere?.IntermediateCerts?.length], [false, 1])
  assert.deepEqual([rootThere?.Active, rootThere?.IntermediateCerts?.length], [true, 2])
  assert.equal(rootThere?.IntermediateCerts?.[0], root?.IntermediateCerts?.[0])
  const after = { dc1: all.leaf('dc1', 'web'), dc2: all.leaf('dc2', 'front') }
  assert.deepEqual(subjectsOf(after.dc1.certificate.CertPEM), ['leaf', 'root'])
  assert.deepEqual(subjectsOf(after.dc2.certificate.CertPEM), ['leaf', 'root', 'intermediate'])
  for (const bundle of [oldBundle, all.bundle('dc1'), all.bundle('dc2')]) {
    for (const leaf of [before.dc1, before.dc2, meanwhile, after.dc1, after.dc2]) assert.ok(verifies(leaf, bundle, all))
  }
})

test('the CA of a promoted secondary creates its own root and signs for the other datacenters', () => {
  const before = new Authorities(['dc2'])
  before.start()
  const old = before.leaf('dc2', 'web')
  const after = new Authorities(['dc3'])
  const begin = () => after.inPrimary({ kind: 'start', stored: after.stored.get('dc1') ?? before.stored.get('dc2') })
  begin()
  after.deliverRoots('dc3')
  assert.equal(after.primary.clusterId, before.primary.clusterId)
  const [first, own] = after.primary.roots
  assert.deepEqual([first?.RootCert, first?.Active, own?.Active], [before.bundle('dc1')[0], false, true])
  for (const name of ['dc1', 'dc3']) {
    assert.ok(verifies(old, after.bundle(name), after), 'earlier leafs are still trusted')
    assert.ok(verifies(after.leaf(name, 'api'), [own?.RootCert ?? ''], after))
  }
  begin()
  assert.equal(after.primary.roots.length, 2, 'a restart creates no further root')
})

test('the old root and the cross-signed certificate are pruned after twice the leaf TTL', () => {
  const all = new Authorities(['dc2'])
  all.start()
  all.configure('dc1', P384)
  all.deliverRoots('dc2')
  assert.equal(nextPrimaryCATickMs(all.primary), all.clock.wallMs() + 6 * DAY_MS)
  all.clock.advance(6 * DAY_MS - 1)
  all.inPrimary({ kind: 'tick' })
  assert.equal(all.primary.roots.length, 2)
  all.clock.advance(1)
  all.inPrimary({ kind: 'tick' })
  all.deliverRoots('dc2')
  for (const name of ['dc1', 'dc2']) {
    assert.equal(all.of(name).roots.length, 1, name)
    const chain = subjectsOf(all.leaf(name, 'web').certificate.CertPEM)
    assert.deepEqual(chain, name === 'dc1' ? ['leaf'] : ['leaf', 'intermediate'])
  }
  assert.equal(nextPrimaryCATickMs(all.primary), undefined)
})

test('a shorter leaf TTL set with a rotation does not shorten the trust in leafs that live longer', () => {
  const all = new Authorities([])
  all.start()
  const leaf = all.leaf('dc1', 'web')
  all.configure('dc1', configured({ LeafCertTTL: '1h', PrivateKeyBits: 384 }))
  all.clock.advance(71 * HOUR_MS)
  all.inPrimary({ kind: 'tick' })
  assert.ok(verifies(leaf, all.bundle('dc1'), all))
})

test('a configuration that keeps the root changes only settings, and an invalid one changes nothing', () => {
  const all = new Authorities([])
  all.start()
  const before = all.primary
  assert.throws(() => all.configure('dc1', configured({ LeafCertTTL: '1m' })), { code: 'CA_BAD_CONFIG' })
  assert.equal(all.primary.configuration, before.configuration)
  all.configure('dc1', configured({ LeafCertTTL: '24h' }))
  assert.deepEqual(all.primary.roots, before.roots)
  const { ValidAfter, ValidBefore } = all.leaf('dc1', 'web').certificate
  assert.equal(Date.parse(ValidBefore) - Date.parse(ValidAfter), DAY_MS)
})

test('with ForceWithoutCrossSigning the new root has no cross-signed certificate', () => {
  const all = new Authorities([])
  all.start()
  all.configure('dc1', configured({ PrivateKeyBits: 384 }, true))
  assert.equal(all.primary.roots[1]?.IntermediateCerts, null)
})

test('an operator-supplied root and key trigger a rotation, and the key is never exposed', () => {
  const [all, other] = [new Authorities(['dc2']), new Authorities([], 9)]
  all.start()
  other.start()
  const theirs = other.stored.get('dc1')
  assert.ok(theirs?.authority)
  const { certPem, keyPem } = theirs.authority
  assert.throws(() => all.configure('dc1', configured({ RootCert: certPem })), /RootCert needs its PrivateKey/)
  const leaf = all.leaf('dc1', 'web')
  all.configure('dc1', configured({ RootCert: certPem, PrivateKey: keyPem }))
  all.deliverRoots('dc2')
  assert.equal(all.primary.roots.at(-1)?.RootCert, certPem)
  for (const shown of [all.primary, all.stored.get('dc1')?.configuration, all.log]) {
    assert.ok(!JSON.stringify(shown).includes('PRIVATE KEY') && !inspect(shown, { depth: 9 }).includes('PRIVATE KEY'))
  }
  for (const name of ['dc1', 'dc2']) assert.ok(verifies(all.leaf(name, 'web'), [certPem], all))
  assert.ok(verifies(leaf, all.bundle('dc2'), all))
})
