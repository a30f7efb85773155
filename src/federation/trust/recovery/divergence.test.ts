/**
 * Tests which differences between trust records count as outdated, and who must act.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederationMember, FederationTrust, TrustRotation, TrustSummary } from '#codec'
import { hasForgottenTrust, withTrustChangeRecorded } from '#state'
import { findDivergences } from './divergence.ts'

const changed = (trust: FederationTrust, fields: Partial<FederationTrust>) =>
  withTrustChangeRecorded({ ...trust, ...fields, Version: trust.Version + 1 })
const rotated = (trust: FederationTrust, ID: string) => changed(trust, { Rotation: TrustRotation.of({ ID }) })
const backup = changed(FederationTrust.of(), { Primary: 'dc1', Lineage: 'lineage' })
const live = rotated(backup, 'first')
const later = rotated(live, 'second')
const promoted = changed(live, { Primary: 'dc2', Epoch: 1 })

const at = (Datacenter: string, { Primary, Epoch, History }: FederationTrust, more: Partial<TrustSummary> = {}) =>
  TrustSummary.of({ Datacenter, Primary, Epoch, History, ...more })
const seenBy = (own: TrustSummary, ...others: TrustSummary[]) =>
  findDivergences(own, others)
    .map(({ kind, datacenter }) => `${kind} ${datacenter}`)
    .join()

test('a member refuses a record that lacks its last change, however many others it has', () => {
  const refuses = (stored: FederationTrust, received: FederationTrust) =>
    hasForgottenTrust(received.Primary, received.History, stored.History)
  const forked = rotated(rotated(backup, 'other'), 'another')
  const distant = Array.from({ length: 200 }, (_, index) => String(index)).reduce(rotated, live)
  assert.deepEqual(
    [backup, forked, live, later, distant].map((received) => refuses(live, received)),
    [true, true, false, false, false],
  )
  assert.equal(refuses(later, promoted), false)
  const Members = [FederationMember.of({ Datacenter: 'dc2', ID: '2', Status: 'active', JoinedBy: 'secret' })]
  assert.equal(refuses(changed(backup, { Members }), backup), false)
})

test('all datacenters name the same successor of an outdated primary', () => {
  const all = [at('dc1', backup), at('dc2', live), at('dc3', later)]
  for (const own of all) assert.equal(seenBy(own, ...all.filter((each) => each !== own)), 'primary dc3')
})

test('neither an evicted member nor one without tokens is named as the successor', () => {
  const Removed = ['dc3']
  assert.equal(seenBy(at('dc1', backup), at('dc3', live, { Removed })), '')
  assert.equal(
    seenBy(at('dc1', backup), at('dc3', live), at('dc2', later, { Removed, CannotTakeOver: true })),
    'member dc2',
  )
  assert.equal(seenBy(at('dc3', live), at('dc1', later, { Removed })), 'removed dc3')
})

test('a forgotten promotion shows as two primaries, or as a primary to replace', () => {
  assert.equal(seenBy(at('dc1', backup), at('dc3', promoted)), 'rival dc1')
  assert.equal(seenBy(at('dc2', promoted), at('dc1', later)), 'rival dc1')
  assert.equal(seenBy(at('dc2', live), at('dc1', promoted)), 'primary dc1')
  assert.equal(seenBy(at('dc2', live), at('dc1', promoted, { Removed: ['dc1'] })), 'primary dc2')
})

test('a member is outdated if it lacks a change or the gossip key, but not because the primary is down', () => {
  assert.equal(seenBy(at('dc2', backup), at('dc1', live), at('dc3', live)), 'member dc2')
  assert.equal(seenBy(at('dc2', live, { GossipKeys: ['a'] }), at('dc1', live, { GossipKeys: ['b'] })), 'member dc2')
  assert.equal(seenBy(at('dc2', live), at('dc1', live, { Known: ['dc1'] })), 'member dc2')
  assert.equal(seenBy(at('dc2', backup), at('dc3', live)), '')
})

test('a member that the outdated primary has removed is its successor only if it has joined again since', () => {
  const head = at('dc1', backup, { Removed: ['dc2'], Since: { dc2: '2026-02-01' } })
  const successor = (dc2: string) => seenBy(at('dc3', live), head, at('dc2', later, { Since: { dc2 } }))
  assert.deepEqual(['2026-01-01', '2026-03-01'].map(successor), ['primary dc3', 'primary dc2'])
})
