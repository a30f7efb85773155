/**
 * Which of a datacenter's tokens a compromise revokes, and which it leaves to the operator.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { test } from 'node:test'
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import { ACLAuthMethod, ACLBindingRule, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { seedAcls } from '#endpoints'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { dependencies } from '../../replication/testing/replication-fixture.ts'
import { remainingExposed, revokeExposedTokens, TOKENS_PER_COMMIT } from './exposure.ts'

const exposure = { ID: 'first', At: '2026-01-02T00:00:00Z' }
const MANAGES = { Policies: [{ ID: GLOBAL_MANAGEMENT_ID, Name: '' }] }

test('a secondary revokes its privileged tokens and those of pods, and lists its other local tokens', async (context) => {
  const both = await federation(['dc1', 'dc2'])
  context.after(() => both.close())
  const { state } = both.of('dc2')
  const seed = (localManagement: string) =>
    seedAcls(state, dependencies, { primary: false, initialManagement: '', localManagement })
  const put = (Description: string, fields: Partial<ACLToken>) =>
    state.write((tx) => {
      const ids = { AccessorID: randomUUID(), SecretID: randomUUID(), CreateTime: '2026-01-01T00:00:00Z' }
      tx.putAclToken(ACLToken.of({ ...ids, Description, Local: true, ...fields }))
    })
  const configured = randomUUID()
  await seed(configured)
  const [policy, role] = [randomUUID(), randomUUID()]
  const rule = ACLBindingRule.of({ ID: randomUUID(), AuthMethod: 'people' })
  await state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: policy, Name: 'operator', Rules: 'operator = "write"', Datacenters: ['dc9'] }))
    tx.putAclRole(ACLRole.of({ ID: role, Name: 'operator', Policies: [{ ID: policy, Name: '' }] }))
    tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'pods', Type: 'kubernetes' }))
    tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'people', Type: 'jwt' }))
    tx.putAclBindingRule(rule)
    tx.updateFederationTrust((trust) => ({ ...trust, TokenExposure: exposure }))
  })
  await put('by role', { Roles: [{ ID: role, Name: '' }] })
  for (let count = 0; count <= TOKENS_PER_COMMIT; count++) await put('pod', { AuthMethod: 'pods' })
  await put('person', { AuthMethod: 'people' })
  await put('old replica', { Local: false, ...MANAGES })
  await put('new replica', { Local: false, ...MANAGES, CreateTime: exposure.At })
  await put('plain replica', { Local: false })

  await revokeExposedTokens(state, exposure)
  await put('later', MANAGES)
  await revokeExposedTokens(state, exposure)
  assert.deepEqual(await seed(configured), ['local_management'])
  const left = state.read((tx) => tx.aclTokens.all().map(({ Description }) => Description)).value
  assert.deepEqual(left.sort(), ['Anonymous Token', 'later', 'new replica', 'person', 'plain replica'])

  const listed = () => {
    const { tokens, methods } = state.read((tx) => remainingExposed(tx, false)).value
    return [...tokens.map(({ Description }) => Description), ...methods.map(({ Name }) => Name)]
  }
  assert.deepEqual(listed(), ['person', 'people', 'pods'])
  await state.write((tx) => {
    for (const method of tx.aclAuthMethods.all()) tx.putAclAuthMethod({ ...method, Description: 'replaced' })
  })
  assert.deepEqual(listed(), ['person', 'people'], 'an old binding rule keeps its auth method on the list')
  await state.write((tx) => tx.deleteAclBindingRule(rule.ID))
  assert.deepEqual(listed(), ['person'])
})
