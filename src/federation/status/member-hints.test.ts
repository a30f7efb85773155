/**
 * Tests that hints fit the way that a datacenter joined.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FederationMember, FederationTrust, FollowedPrimary } from '#codec'
import { withMemberHint } from './member-hints.ts'
import { diagnoseDialFailure, diagnoseLocalDataConflict, diagnoseReplicationFailure } from './problem-texts.ts'

const TRUST = FederationTrust.of({
  Members: Object.entries({ dc1: 'founder', dc2: 'invitation', dc3: 'secret' }).map(([Datacenter, JoinedBy]) =>
    FederationMember.of({ Datacenter, JoinedBy, Status: 'active' }),
  ),
})
const at = (datacenter: string) => ({ datacenter, primaryDatacenter: 'dc1', domain: 'consul' })
const rejected = (own: string, peer: string) =>
  withMemberHint(diagnoseDialFailure('DIAL_REJECTED', '', peer, at(own)), peer, TRUST, at(own))

test('only a member that has the federation secret is told to use it', () => {
  assert.match(rejected('dc1', 'dc3').Hint, /federation secret/)
  assert.match(rejected('dc1', 'dc2').Hint, /invite -dc dc2 > INVITATION_FILE; then in "dc2" with its own token/)
  assert.doesNotMatch(rejected('dc2', 'dc1').Hint, /federation secret/)
  assert.match(diagnoseReplicationFailure({ x: 'ACL not found' }, at('dc2'), true).Hint, /federation invite -dc dc2/)
})

test('a rejected secondary prescribes no invitation, because it may have been evicted', () => {
  assert.equal(rejected('dc2', 'dc1').Remedy, undefined)
})

test('a name from another datacenter cannot add a shell command to a hint', () => {
  const { Hint } = diagnoseLocalDataConflict(FollowedPrimary.of({ Offered: 'a;b' }), '', at('dc2'), true)
  assert.match(Hint, /-keep -invited -primary-token-file GLOBAL_TOKEN_FILE 'a;b'/)
})

test('a secondary names the invitation that leads to a primary at a new address', () => {
  const stepsFor = (peer: string, Lineage: string) => {
    const silent = diagnoseDialFailure('DIAL_REFUSED', '', peer, at('dc2'))
    return withMemberHint(silent, peer, { ...TRUST, Lineage }, at('dc2')).Remedy?.map(({ Args }) => Args[1])
  }
  assert.deepEqual(stepsFor('dc1', 'one'), ['invite', 'join'])
  assert.deepEqual([stepsFor('dc3', 'one'), stepsFor('dc1', '')], [undefined, undefined])
})
