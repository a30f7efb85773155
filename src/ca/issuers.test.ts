/**
 * Tests the names and limits of intermediates, and when a datacenter starts to sign with a new one.
 */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { DAY_MS } from '#base'
import { readPathLenConstraint } from '#codec'
import { datacenterIssuers, MAX_ISSUERS_PER_DATACENTER, MAX_NEW_ISSUERS_PER_WINDOW } from './issuers.ts'
import { ISSUER_REPLICATION_GRACE_MS } from './secondary-staging.ts'
import { BoundAuthorities } from './testing/bound-authorities.ts'
import { verifies } from './testing/fixture.ts'
import { withUpdatedFederationMember } from './trust-record.ts'

const BOTH = ['dc1', 'dc2']

test('an intermediate is named after its datacenter, with a generation that rises, and signs only leaves', () => {
  const all = new BoundAuthorities('', ['My_DC'])
  const now = Math.floor(all.clock.wallMs() / 1000)
  assert.deepEqual([all.request('my_dc'), all.request('MY_dc')], [`CN=my_dc.${now}`, `CN=my_dc.${now + 1}`])
  const issuers = datacenterIssuers(all.federation.trust, 'my_dc')
  assert.deepEqual(
    issuers.map(({ CertPEM }) => readPathLenConstraint(new X509Certificate(CertPEM))),
    [0, 0],
  )
  assert.match(all.signer('dc1'), /^CN=pri-/, 'the primary signs with its root until the binding starts')
})

test('long datacenter names give distinct common names of at most 64 characters', () => {
  const names = ['a'.repeat(53), `${'a'.repeat(63)}x`, `${'a'.repeat(63)}y`]
  const all = new BoundAuthorities('', names)
  const subjects = names.map((name) => all.request(name).slice('CN='.length))
  assert.equal(new Set(subjects).size, names.length)
  assert.deepEqual(
    subjects.map(({ length }) => length),
    [64, 64, 64],
  )
})

test('Consul gets a named intermediate only once the binding is enforced', () => {
  for (const binding of ['', 'preparing'])
    assert.equal(new BoundAuthorities(binding, ['dc3']).request('dc3', false), '')
  const all = new BoundAuthorities('enforced', ['dc3'])
  assert.match(all.request('dc3', false), /^CN=dc3\./)
  assert.equal(datacenterIssuers(all.federation.trust, 'dc3')[0]?.Released, true, 'a first issuer is released at once')
})

test("nobody gets an intermediate without a secondary's certificate, in the primary's name, or after an eviction", () => {
  const all = new BoundAuthorities('preparing')
  all.changeTrust((trust) => withUpdatedFederationMember(trust, 'dc2', (member) => ({ ...member, Status: 'evicted' })))
  const before = all.federation.trust
  for (const name of [undefined, 'DC1', 'dc2', 'unknown'])
    assert.throws(() => all.request(name), { code: 'CA_ISSUER_REFUSED' })
  assert.equal(all.federation.trust, before)
})

test('a member can neither change its issuers often nor make their list grow', () => {
  const all = new BoundAuthorities('enforced', ['dc3'])
  for (let round = 0; round < 4; round++) {
    for (let each = 0; each < MAX_NEW_ISSUERS_PER_WINDOW; each++) all.request('dc3')
    assert.throws(() => all.request('dc3'), { code: 'CA_TOO_MANY_ISSUERS' })
    all.clock.advance(610_000)
  }
  assert.equal(all.subjects('dc3').length, MAX_ISSUERS_PER_DATACENTER)
  assert.equal(all.subjects('dc2').length, 1)
})

test('a renewed intermediate signs only after its release, also after a restart', () => {
  const all = new BoundAuthorities('enforced')
  const first = BOTH.map((name) => all.signer(name))
  all.clock.advance(200 * DAY_MS)
  all.settle()
  all.inPrimary({ kind: 'start', stored: all.stored.get('dc1') })
  all.inSecondary('dc2', { kind: 'start', stored: all.stored.get('dc2') })
  all.clock.advance(DAY_MS)
  all.settle()
  assert.deepEqual(
    BOTH.map((name) => all.signer(name)),
    first,
  )
  all.releaseIssuers()
  for (const [at, name] of BOTH.entries()) {
    assert.deepEqual(all.subjects(name), [first[at], all.signer(name)])
    for (const other of BOTH) assert.ok(verifies(all.leaf(name, 'web'), all.bundle(other), all))
  }
})

test('an intermediate that is about to expire is replaced without a release', () => {
  const all = new BoundAuthorities('enforced')
  for (const days of [200, 163]) {
    all.clock.advance(days * DAY_MS)
    all.settle()
  }
  for (const name of BOTH) assert.equal(all.signer(name), all.subjects(name)[1])
})

test('a secondary replaces an intermediate that a restored primary has forgotten, but allows for replication lag', () => {
  const all = new BoundAuthorities('enforced')
  const first = all.signer('dc2')
  all.changeTrust((trust) => withUpdatedFederationMember(trust, 'dc2', (member) => ({ ...member, Issuers: [] })))
  all.settle()
  assert.equal(all.signer('dc2'), first)
  all.clock.advance(ISSUER_REPLICATION_GRACE_MS)
  all.settle()
  assert.notEqual(all.signer('dc2'), first)
  assert.deepEqual(all.subjects('dc2'), [all.signer('dc2')])
})
