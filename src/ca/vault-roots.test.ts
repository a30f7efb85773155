/**
 * Tests the primary's CA with a root whose key stays in Vault. test/ecosystem/vault-ca.test.ts uses a real Vault.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { DAY_MS, MINUTE_MS } from '#base'
import { CAConfiguration, parseCertificateRequest, signerFromPem, splitPem } from '#codec'
import { CompanyPki } from '../../test/support/company-ca.ts'
import { serializeForComparison, toStoredCA } from './authority.ts'
import { issueIntermediateCertificate, isVaultRoot, privateKeyToPem } from './certificates.ts'
import { newPrimaryCA, nextPrimaryCATickMs } from './primary.ts'
import { rootRotationProgress } from './primary-staging.ts'
import { findVaultProblem, firstIntermediateExpiry } from './primary-vault.ts'
import { newSecondaryCA } from './secondary.ts'
import { BoundAuthorities } from './testing/bound-authorities.ts'
import { Authorities, configured, verifies } from './testing/fixture.ts'
import { withUpdatedFederationMember } from './trust-record.ts'

const company = new CompanyPki()
const SEALED = 'Vault is sealed'

/** Gives the primary settings for a mount with a new root. `signed` lists the names that the mount has signed. */
function mount(all: Authorities, options: Parameters<CompanyPki['meshCa']>[0] = {}) {
  const { certPem, keyPem } = company.meshCa({ nowMs: all.clock.wallMs(), days: 3650, ...options })
  const root = signerFromPem(certPem, keyPem, 'Vault')
  const signed: string[] = []
  const use = (problem?: string) => {
    all.federation = { ...all.federation, vault: { certPem: root.certPem, problem } }
    all.askVault = ({ csr, commonName, uri, ttlMs }) => {
      signed.push(commonName)
      const request = { publicKey: parseCertificateRequest(csr).publicKey, uris: [uri] }
      return { certPem: issueIntermediateCertificate(request, root, 7, all.clock.wallMs(), ttlMs, commonName) }
    }
  }
  use()
  return { rootPem: root.certPem, signed, use }
}

/** A federation that has switched to Vault. */
function switched() {
  const all = new BoundAuthorities('enforced')
  const vault = mount(all)
  all.trusting = 'all'
  all.settle()
  all.releaseIssuers()
  return { all, vault }
}

const activeRoot = (all: Authorities, name = 'dc1') => all.of(name).roots.find(({ Active }) => Active)
const providerOf = (all: Authorities, name = 'dc1') => all.stored.get(name)?.configuration.Provider
const problemOf = (all: Authorities) => findVaultProblem(all.primary, all.moment)

/** Promotes dc2, with a trust record that names its root as Vault's. */
function promote(all: BoundAuthorities): void {
  const [stored, VaultRootID] = [toStoredCA(all.secondary('dc2')), activeRoot(all, 'dc2')?.ID ?? '']
  all.changeTrust((trust) => ({ ...trust, Primary: 'dc2', VaultRootID }))
  all.primary = newPrimaryCA({ datacenter: 'dc2', domain: 'consul' }, all.clock.wallMs())
  all.inPrimary({ kind: 'start', stored })
  for (let round = 0; round < 4; round++) all.inPrimary({ kind: 'tick' })
}

function restartPrimary(all: Authorities): void {
  all.primary = newPrimaryCA(all.primary, all.clock.wallMs())
  all.inPrimary({ kind: 'start', stored: all.stored.get('dc1') })
}

for (const binding of ['', 'enforced']) {
  test(`a switch to Vault is staged, and removes the old root's key (issuer binding "${binding}")`, () => {
    const all = new BoundAuthorities(binding)
    const oldKey = privateKeyToPem(all.primary.authority?.signer.key ?? assert.fail())
    const [oldBundle, oldLeaf] = [all.bundle('dc2'), all.leaf('dc1', 'web')]
    const { rootPem, signed } = mount(all)
    all.settle()
    restartPrimary(all)
    assert.deepEqual([providerOf(all), all.bundle('dc2')], ['consul', [...oldBundle, rootPem]])
    all.trusting = 'all'
    all.settle()
    for (const name of ['dc1', 'dc2']) assert.ok(verifies(all.leaf(name, 'web'), oldBundle, all))
    all.releaseIssuers()
    assert.deepEqual([providerOf(all), providerOf(all, 'dc2')], ['vault', 'consul'])
    assert.notEqual(all.federation.trust?.IssuerBinding, '')
    assert.deepEqual(
      [all.signer('dc1'), all.signer('dc2')],
      signed.map((name) => `CN=${name}`),
    )
    for (const name of ['dc1', 'dc2']) {
      assert.ok(isVaultRoot(activeRoot(all, name) ?? assert.fail()))
      assert.ok(all.subjects(name).includes(all.signer(name)))
      assert.ok(verifies(all.leaf(name, 'web'), [rootPem], all))
      assert.ok(verifies(all.leaf(name, 'web'), oldBundle, all), 'the old root has cross-signed')
      assert.ok(verifies(oldLeaf, all.bundle(name), all))
    }
    assert.ok(!serializeForComparison(all.stored.get('dc1') ?? assert.fail()).includes(oldKey.split('\n')[1] ?? ''))
    assert.equal(problemOf(all), undefined)
  })
}

test('a new federation waits for Vault, and never generates a root instead', () => {
  const all = new Authorities([])
  all.federation = { vault: { problem: SEALED } }
  all.start()
  assert.deepEqual([all.primary.roots, problemOf(all)], [[], SEALED])
  const { rootPem, signed } = mount(all)
  all.inPrimary({ kind: 'tick' })
  all.inPrimary({ kind: 'tick' })
  const leaf = all.leaf('dc1', 'web')
  assert.ok(verifies(leaf, [rootPem], all))
  assert.deepEqual([splitPem(leaf.certificate.CertPEM).length, signed.length], [2, 1])
  all.clock.advance((nextPrimaryCATickMs(all.primary) ?? 0) - all.clock.wallMs())
  all.inPrimary({ kind: 'tick' })
  all.inPrimary({ kind: 'tick' })
  const { issuer } = new X509Certificate(all.leaf('dc1', 'web').certificate.CertPEM)
  assert.equal(issuer, `CN=${signed[1]}`, 'it renews its intermediate without a trust record')
})

test('while Vault is sealed, leaves continue through a restart, and renewals follow the unsealing', () => {
  const { all, vault } = switched()
  const signers = [all.signer('dc1'), all.signer('dc2')]
  all.federation = { ...all.federation, vault: { problem: SEALED } }
  restartPrimary(all)
  all.clock.advance(300 * DAY_MS)
  all.settle()
  assert.deepEqual([all.signer('dc1'), all.signer('dc2'), vault.signed.length], [...signers, 2])
  assert.match(all.secondary('dc2').lastError, /Vault is sealed/)
  assert.equal(problemOf(all), SEALED)
  const leftMs = (firstIntermediateExpiry(all.primary, all.moment)?.notAfterMs ?? 0) - all.clock.wallMs()
  assert.equal(Math.round(leftMs / DAY_MS), 65)
  vault.use()
  all.clock.advance(2 * MINUTE_MS)
  all.settle()
  all.releaseIssuers()
  assert.deepEqual(
    [all.signer('dc1'), all.signer('dc2')],
    vault.signed.slice(2).map((name) => `CN=${name}`),
  )
})

test('a root that fails the trial is never published, and is not tried again at once', () => {
  const all = new BoundAuthorities('')
  const bundle = all.bundle('dc1')
  const { signed } = mount(all, { maxPathLength: 0 })
  all.trusting = 'all'
  all.settle()
  assert.deepEqual([all.bundle('dc1'), signed.length, all.federation.trust?.IssuerBinding], [bundle, 1, ''])
  assert.match(problemOf(all) ?? '', /^the root in Vault cannot sign certificates/)
})

test('a switch waits while a secondary could not get an intermediate from Vault', () => {
  const all = new BoundAuthorities('')
  const { signed, rootPem } = mount(all)
  all.federation = { ...all.federation, vault: { certPem: rootPem, hasAnonymousCallers: true } }
  all.settle()
  assert.match(problemOf(all) ?? '', /verify_incoming/)
  assert.deepEqual(signed, [])
})

test("a new federation generates a root if Vault's settings are removed before Vault has signed", () => {
  const all = new Authorities([])
  all.federation = { vault: { problem: SEALED } }
  all.start()
  all.federation = {}
  all.inPrimary({ kind: 'tick' })
  assert.ok(verifies(all.leaf('dc1', 'web'), all.bundle('dc1'), all))
})

test('a staged root is not activated while Vault is sealed, and is withdrawn if Vault no longer has it', () => {
  const { all, vault } = switched()
  const bundle = all.bundle('dc1')
  all.trusting = 'some'
  const next = mount(all)
  all.settle()
  assert.throws(() => all.request('dc2'), /Vault's root is not the active root/)
  next.use(SEALED)
  all.trusting = 'all'
  all.settle()
  assert.deepEqual([activeRoot(all)?.RootCert, all.bundle('dc1')], [vault.rootPem, [...bundle, next.rootPem]])
  vault.use()
  all.settle()
  assert.deepEqual([all.bundle('dc1'), problemOf(all)], [bundle, undefined])
})

test('an intermediate is not returned if its member was evicted or replaced while Vault signed it', () => {
  for (const change of [{ Status: 'evicted' }, { ID: 'invited again' }]) {
    const { all } = switched()
    const sign = all.askVault
    all.askVault = (request) => {
      all.changeTrust((trust) => withUpdatedFederationMember(trust, 'dc2', (member) => ({ ...member, ...change })))
      return sign(request)
    }
    assert.throws(() => all.request('dc2'), { code: 'CA_ISSUER_REFUSED' })
  }
})

test("Vault signs only for an identified secondary, and always with the secondary's name", () => {
  const { all } = switched()
  assert.match(all.request('dc2', false), /^CN=dc2\.\d+$/)
  for (const caller of [undefined, 'dc1']) assert.throws(() => all.request(caller), { code: 'CA_ISSUER_REFUSED' })
})

test('a rotation replaces the intermediates, and a compromised one waits for a new root in Vault', () => {
  const { all, vault } = switched()
  all.rotate('activate')
  all.releaseIssuers()
  assert.deepEqual([activeRoot(all)?.RootCert, vault.signed.length], [vault.rootPem, 4])
  all.rotate('activate', 'r2', true)
  assert.equal(rootRotationProgress(all.primary, 'r2', all.moment).kind, 'needs Vault')
  const { rootPem } = mount(all)
  all.settle()
  all.rotate('retire', 'r2', true)
  assert.deepEqual(all.bundle('dc1'), [rootPem])
  assert.ok(verifies(all.leaf('dc1', 'web'), [rootPem], all))
})

test('without its settings, the primary keeps the root until a rotation generates one', () => {
  const { all, vault } = switched()
  all.federation = { ...all.federation, vault: undefined }
  restartPrimary(all)
  all.settle()
  assert.equal(activeRoot(all)?.RootCert, vault.rootPem)
  assert.match(problemOf(all) ?? '', /no settings for Vault/)
  all.rotate('activate')
  assert.ok(verifies(all.leaf('dc1', 'web'), [vault.rootPem], all), 'the old intermediate signs until the release')
  all.releaseIssuers()
  assert.deepEqual([providerOf(all), problemOf(all)], ['consul', undefined])
  for (const name of ['dc1', 'dc2']) assert.ok(verifies(all.leaf(name, 'web'), all.bundle('dc1').slice(-1), all))
})

test('set-config changes lifetimes, but neither the provider nor the root', () => {
  const { all, vault } = switched()
  const withVault = (config: Parameters<typeof configured>[0]) =>
    CAConfiguration.of({ ...configured(config), Provider: 'vault' })
  all.configure('dc1', withVault({ LeafCertTTL: '2h', PrivateKeyBits: 384 }))
  assert.deepEqual([activeRoot(all)?.RootCert, providerOf(all)], [vault.rootPem, 'vault'])
  assert.throws(() => all.configure('dc1', configured({})), /the provider is "vault"/)
  assert.throws(() => all.configure('dc2', withVault({})), /the provider is "consul"/)
})

test('a promoted secondary keeps the root of the same mount, and the former primary stops using Vault', () => {
  const { all, vault } = switched()
  const [bundle, signer] = [all.bundle('dc1'), all.signer('dc2')]
  const former = all.stored.get('dc1')
  const stored = toStoredCA(all.secondary('dc2'))
  all.changeTrust((trust) => ({ ...trust, Primary: 'dc2' }))
  all.primary = newPrimaryCA({ datacenter: 'dc2', domain: 'consul' }, all.clock.wallMs())
  const tick = () => Array.from({ length: 4 }, () => all.inPrimary({ kind: 'tick' }))
  const issuer = () => all.primary.staging.issuer?.signer ?? all.primary.authority?.signer
  vault.use(SEALED)
  all.inPrimary({ kind: 'start', stored })
  tick()
  assert.deepEqual([all.bundle('dc1'), problemOf(all)], [bundle, SEALED])
  vault.use()
  tick()
  assert.deepEqual([all.bundle('dc1'), providerOf(all)], [bundle, 'vault'])
  assert.equal(new X509Certificate(issuer()?.certPem ?? '').subject, signer, 'the new intermediate is not released yet')
  assert.equal(activeRoot(all)?.IntermediateCerts?.length, 1, 'only the cross-signed root is listed')
  assert.match(all.request('dc1'), /^CN=dc1\./)
  all.secondaries.set('former', newSecondaryCA({ datacenter: 'dc1', domain: 'consul' }, all.clock.wallMs()))
  all.inSecondary('former', { kind: 'start', stored: former })
  all.deliverRoots('former')
  assert.equal(providerOf(all, 'former'), 'consul')
})

test('a promoted secondary takes over the recorded root while Vault is sealed, and keeps its intermediate', () => {
  const { all, vault } = switched()
  const [bundle, stored, signed] = [all.bundle('dc1'), toStoredCA(all.secondary('dc2')), vault.signed.length]
  vault.use(SEALED)
  promote(all)
  assert.deepEqual([all.bundle('dc1'), providerOf(all), problemOf(all)], [bundle, 'vault', SEALED])
  vault.use()
  for (let round = 0; round < 4; round++) all.inPrimary({ kind: 'tick' })
  assert.deepEqual(
    [all.primary.staging.issuer?.signer.certPem, vault.signed.length],
    [stored.authority?.certPem, signed],
  )
  assert.match(all.request('dc1'), /^CN=dc1\./)
})

test("a secondary that is promoted while Vault's new root is staged completes the switch", () => {
  const { all } = switched()
  all.trusting = 'some'
  const { rootPem } = mount(all)
  all.settle()
  all.trusting = 'all'
  promote(all)
  assert.deepEqual([problemOf(all), activeRoot(all)?.RootCert], [undefined, rootPem])
  assert.match(all.request('dc1'), /^CN=dc1\./)
})

test('a promoted secondary does not return to a replaced root that its mount still has', () => {
  const { all, vault } = switched()
  const { rootPem } = mount(all)
  all.settle()
  all.releaseIssuers()
  vault.use()
  promote(all)
  assert.equal(activeRoot(all)?.RootCert, rootPem)
  assert.match(problemOf(all) ?? '', /already been replaced/)
})

test('imported roots without a key stay, and the primary requests its intermediate', () => {
  const { all, vault } = switched()
  const bundle = all.bundle('dc1')
  all.stored.set('dc1', { ...toStoredCA(all.primary), authority: undefined, staging: '' })
  restartPrimary(all)
  assert.deepEqual([all.bundle('dc1'), all.signer('dc1')], [bundle, `CN=${vault.signed[2]}`])
})
