/**
 * Tests that the removal of a datacenter deletes no replication token that something else still needs.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLToken, FederationMember } from '#codec'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { deleteReplicationTokens } from './acl-cleanup.ts'

const member = (Datacenter: string, JoinedBy: string, ...ReplicationAccessors: readonly string[]) =>
  FederationMember.of({ Datacenter, Status: 'active', JoinedBy, HeldSecret: true, ReplicationAccessors })

test('a replication token stays if another member, or the operator, may be using it', async (context) => {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const cases = [
    [member('dc2', 'secret', 'token'), 'operator', /in use in dc2/],
    [member('dc2', 'secret'), 'operator', /in use in dc2/],
    [member('dc2', 'secret', 'other'), 'token', /you ran this command with that token/],
    [member('dc2', 'secret', 'other'), 'operator', undefined],
    [member('dc2', 'invitation', 'token'), 'operator', undefined],
  ] as const
  for (const [other, caller, reason] of cases) {
    const { value } = await all.of('dc1').state.write((tx) => {
      tx.putAclToken(ACLToken.of({ AccessorID: 'token', SecretID: 'secret' }))
      tx.updateFederationTrust((trust) => ({ ...trust, Primary: 'dc1', Members: [member('dc1', 'founder'), other] }))
      const { remaining } = deleteReplicationTokens(tx, [member('dc3', 'secret', 'token')], caller)
      return { remaining, isKept: tx.aclTokens.get('token') !== undefined }
    })
    assert.equal(value.isKept, reason !== undefined)
    assert.match(value.remaining.join(), reason ?? /^$/)
  }
})
