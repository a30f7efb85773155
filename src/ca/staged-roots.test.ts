/**
 * Tests roots that are published before they sign: in rotations, after a promotion, and from the operator's files.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS } from '#base'
import { PromotionProof, signerFromPem, splitPem } from '#codec'
import { CompanyPki } from '../../test/support/company-ca.ts'
import { MAX_TRUSTED_ROOTS } from './authority.ts'
import { newPrimaryCA } from './primary.ts'
import { findRootCAFilesProblem, ROOT_PROPAGATION_GRACE_MS, rootRotationProgress } from './primary-staging.ts'
import { newSecondaryCA } from './secondary.ts'
import { BoundAuthorities } from './testing/bound-authorities.ts'
import { Authorities, configured, verifies } from './testing/fixture.ts'

const company = new CompanyPki()

const activeId = (all: Authorities) => all.primary.authority?.rootId
const idsOf = (all: Authorities, name: string) => all.of(name).roots.map(({ ID }) => ID)
const progress = (all: Authorities, id = 'r1') => rootRotationProgress(all.primary, id, all.moment).kind

function rotateFully(all: BoundAuthorities, id: string, compromised = false): void {
  all.trusting = 'all'
  all.rotate('activate', id, compromised)
  all.releaseIssuers()
  all.rotate('retire', id, compromised)
}

/** Puts a CA into the operator's files. */
function supply(all: Authorities, options: Parameters<CompanyPki['meshCa']>[0] = {}) {
  const { certPem, keyPem, key } = company.meshCa({ nowMs: all.clock.wallMs(), ...options })
  const signer = signerFromPem(certPem, keyPem, 'files')
  all.federation = { ...all.federation, files: { signer } }
  return { signer, key }
}

test('a new root becomes active only when the rotation allows it and all proxies trust it', () => {
  const all = new BoundAuthorities('enforced')
  const [old, oldBundle, signers] = [activeId(all), all.bundle('dc2'), [all.signer('dc1'), all.signer('dc2')]]
  all.trusting = 'all'
  all.rotate('distribute')
  assert.deepEqual([activeId(all), idsOf(all, 'dc2').length], [old, 2])
  assert.throws(() => all.configure('dc1', configured({ PrivateKeyBits: 384 })), { code: 'CA_BUSY' })
  all.trusting = 'some'
  all.rotate('activate')
  assert.equal(progress(all), 'staged')
  all.trusting = 'reporting'
  all.settle()
  assert.equal(progress(all), 'active')
  assert.deepEqual([all.signer('dc1'), all.signer('dc2')], signers, 'the new issuers are not released yet')
  all.releaseIssuers()
  for (const name of ['dc1', 'dc2']) {
    assert.equal(all.signer(name), all.subjects(name)[1])
    assert.ok(verifies(all.leaf(name, 'web'), oldBundle, all), 'the old root has cross-signed')
  }
  all.rotate('distribute')
  assert.equal(idsOf(all, 'dc1').length, 2, 'a repeated step creates no further root')
})

test('an old root stays while a member uses it', () => {
  const all = new BoundAuthorities('enforced')
  rotateFully(all, 'r1')
  for (const [using, roots] of [
    ['yes', 2],
    ['no', 1],
  ] as const) {
    all.using = using
    all.clock.advance(7 * DAY_MS)
    all.settle()
    assert.deepEqual([idsOf(all, 'dc1').length, idsOf(all, 'dc2').length], [roots, roots])
  }
})

test('a compromised rotation uses no root that existed before, and drops only those roots', () => {
  const all = new BoundAuthorities('enforced')
  const leaf = all.leaf('dc2', 'web')
  all.rotate('distribute', 'superseded')
  const [known, oldBundle] = [idsOf(all, 'dc1'), all.bundle('dc1')]
  rotateFully(all, 'r1', true)
  const own = activeId(all) ?? ''
  assert.ok(!known.includes(own))
  for (const name of ['dc1', 'dc2']) {
    assert.deepEqual([idsOf(all, name), all.subjects(name)], [[own], [all.signer(name)]])
    assert.ok(!verifies(leaf, all.bundle(name), all))
    assert.ok(!verifies(all.leaf(name, 'web'), oldBundle, all))
  }
  all.configure('dc1', configured({ PrivateKeyBits: 384 }))
  all.settle()
  all.rotate('retire', 'r1', true)
  assert.deepEqual(idsOf(all, 'dc1'), [own, activeId(all)])
})

test('repeated rotations drop unused roots, and wait if the roots may be in use', () => {
  const all = new BoundAuthorities('enforced')
  for (let round = 0; round <= MAX_TRUSTED_ROOTS; round++) rotateFully(all, `round ${round}`)
  assert.equal(progress(all, `round ${MAX_TRUSTED_ROOTS}`), 'active')
  assert.deepEqual([idsOf(all, 'dc1').length, idsOf(all, 'dc2').length], [MAX_TRUSTED_ROOTS, MAX_TRUSTED_ROOTS])
  all.using = 'unknown'
  all.rotate('distribute')
  assert.equal(progress(all), 'needs room')
})

test('a promoted primary signs with its intermediate until its root is trusted, and the former primary follows', () => {
  const all = new BoundAuthorities('enforced')
  const [oldBundle, promoted, demoted] = [all.bundle('dc1'), all.signer('dc2'), all.signer('dc1')]
  // The fixture calls the primary "dc1", so the two datacenters exchange their stores and their entries in the record.
  const [ofPrimary, ofSecondary] = [all.stored.get('dc1'), all.stored.get('dc2')]
  all.changeTrust((trust) => ({
    ...trust,
    Promotion: PromotionProof.of(),
    Members: (trust.Members ?? []).map((member, at) => ({ ...member, Datacenter: at === 0 ? 'dc2' : 'dc1' })),
  }))
  all.primary = newPrimaryCA({ datacenter: 'dc1', domain: 'consul' }, all.clock.wallMs())
  all.secondaries.set('dc2', newSecondaryCA({ datacenter: 'dc2', domain: 'consul' }, all.clock.wallMs()))
  all.inPrimary({ kind: 'start', stored: ofSecondary })
  all.inSecondary('dc2', { kind: 'start', stored: ofPrimary })
  all.settle()
  assert.equal(idsOf(all, 'dc2').length, 2)
  assert.throws(() => all.request('dc2'), /not all datacenters trust its root CA yet/)
  for (const trusting of ['some', 'all'] as const) {
    all.trusting = trusting
    all.settle()
    assert.deepEqual([all.signer('dc1'), all.signer('dc2')], [promoted, demoted])
    for (const name of ['dc1', 'dc2']) assert.ok(verifies(all.leaf(name, 'web'), oldBundle, all))
  }
  all.releaseIssuers()
  const newRoot = all.bundle('dc1').slice(1)
  for (const name of ['dc1', 'dc2']) assert.ok(verifies(all.leaf(name, 'web'), newRoot, all))
  assert.ok(!JSON.stringify(all.stored.get('dc2')).includes(JSON.stringify(ofPrimary?.authority?.keyPem)))
})

test('a new federation waits for usable files, and never generates a root instead', () => {
  const all = new Authorities(['dc2'])
  all.federation = { files: {} }
  all.inPrimary({ kind: 'start', stored: undefined })
  supply(all, { maxPathLength: 0 })
  all.inPrimary({ kind: 'tick' })
  assert.deepEqual(all.bundle('dc1'), [])
  const { signer } = supply(all)
  all.inPrimary({ kind: 'tick' })
  all.deliverRoots('dc2')
  assert.deepEqual(all.bundle('dc2'), [signer.certPem])
  assert.ok(verifies(all.leaf('dc2', 'web'), [signer.certPem], all))
  assert.throws(() => all.configure('dc1', configured({ PrivateKey: company.root.keyPem })), /connect.ca_cert_file/)
})

test('a CA that cannot cross-sign its successor gives silent members time, and older files are ignored', () => {
  const all = new BoundAuthorities('')
  all.trusting = 'reporting'
  const first = supply(all)
  all.settle()
  assert.equal(all.primary.authority?.signer, first.signer)
  const second = supply(all)
  all.settle()
  assert.equal(all.primary.authority?.signer, first.signer)
  all.clock.advance(ROOT_PROPAGATION_GRACE_MS)
  all.settle()
  assert.equal(all.primary.authority?.signer, second.signer)
  assert.equal(splitPem(all.leaf('dc1', 'web').certificate.CertPEM).length, 1)
  all.federation = { ...all.federation, files: first }
  all.settle()
  assert.equal(all.primary.authority?.signer, second.signer)
  assert.match(findRootCAFilesProblem(all.primary, first.signer, all.moment) ?? '', /already been replaced/)
})

test('with files, a rotation keeps the root and replaces every intermediate once', () => {
  const all = new BoundAuthorities('enforced')
  all.trusting = 'all'
  const { signer } = supply(all)
  all.settle()
  all.releaseIssuers()
  const signers = () => [all.signer('dc1'), all.signer('dc2')]
  const before = signers()
  all.rotate('distribute')
  assert.deepEqual([progress(all), signers()], ['active', before])
  rotateFully(all, 'r1')
  assert.equal(all.primary.authority?.signer, signer)
  for (const [at, name] of ['dc1', 'dc2'].entries())
    assert.deepEqual(all.subjects(name).slice(1), [before[at], all.signer(name)])
})

test('with files, a compromised rotation waits for a new key, but applies a renewal with the old key', () => {
  const all = new BoundAuthorities('enforced')
  all.trusting = 'all'
  const { key } = supply(all)
  all.settle()
  all.rotate('activate', 'r1', true)
  const renewed = supply(all, { key, days: 120 })
  all.settle()
  assert.deepEqual([progress(all), all.primary.authority?.signer], ['needs files', renewed.signer])
  supply(all)
  all.settle()
  assert.equal(progress(all), 'active')
})
