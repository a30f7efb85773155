/**
 * Tests the ACL tables: lookups, watches and persistence.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLAuthMethod, ACLBindingRule, ACLPolicy, ACLRole, ACLToken } from '#codec'
import { stateOver, withState } from '../testing/test-state.ts'

const ACCESSOR = 'aaaaaaaa-0000-4000-8000-000000000001'
const SECRET = 'bbbbbbbb-0000-4000-8000-000000000001'
const POLICY = 'cccccccc-0000-4000-8000-000000000001'
const ROLE = 'dddddddd-0000-4000-8000-000000000001'

const token = (more: Partial<ACLToken> = {}): ACLToken =>
  ACLToken.of({ AccessorID: ACCESSOR, SecretID: SECRET, Policies: [{ ID: POLICY, Name: '' }], ...more })

test('aclTokens are indexed by accessor, secret, policy, role and auth method, and the indexes are separate', () =>
  withState(async (state) => {
    await state.write((tx) => tx.putAclToken(token({ Roles: [{ ID: ROLE, Name: '' }], AuthMethod: 'm' })))
    const found = state.read((tx) => [
      tx.aclTokens.get(ACCESSOR.toUpperCase()),
      tx.aclTokens.bySecret(SECRET),
      tx.aclTokens.ofPolicy(POLICY)[0],
      tx.aclTokens.ofRole(ROLE)[0],
      tx.aclTokens.ofAuthMethod('m')[0],
      tx.aclTokens.all()[0],
    ]).value
    for (const one of found) assert.equal(one?.AccessorID, ACCESSOR)
    const none = state.read((tx) => [
      tx.aclTokens.bySecret(ACCESSOR),
      tx.aclTokens.get(SECRET),
      tx.aclTokens.ofRole(POLICY)[0],
    ])
    assert.deepEqual(none.value, [undefined, undefined, undefined])
  }))

test('aclTokens.bySecret() fires only the watch on that secret when the token appears', () =>
  withState(async (state) => {
    const waiting = state.read((tx) => tx.aclTokens.bySecret(SECRET))
    const other = state.read((tx) => tx.aclTokens.bySecret('x'))
    await state.write((tx) => tx.putAclToken(token()))
    assert.equal(waiting.watch.fired, true)
    assert.equal(other.watch.fired, false)
    const there = state.read((tx) => tx.aclTokens.bySecret(SECRET))
    await state.write((tx) => tx.deleteAclToken(ACCESSOR))
    assert.equal(there.watch.fired, true)
    const gone = state.read((tx) => tx.aclTokens.bySecret(SECRET))
    assert.equal(gone.value, undefined)
    assert.ok(gone.index > there.index)
  }))

test('aclPolicies and aclRoles are found by name case-insensitively', () =>
  withState(async (state) => {
    await state.write((tx) => [
      tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'Web', Hash: Buffer.from('h') })),
      tx.putAclRole(ACLRole.of({ ID: ROLE, Name: 'Ops', Policies: [{ ID: POLICY, Name: 'Web' }] })),
    ])
    const { value } = state.read((tx) => [
      tx.aclPolicies.byName('wEB')?.ID,
      tx.aclRoles.byName('oPS')?.ID,
      tx.aclRoles.ofPolicy(POLICY)[0]?.ID,
    ])
    assert.deepEqual(value, [POLICY, ROLE, ROLE])
    assert.equal((await state.write((tx) => tx.deleteAclPolicy(POLICY))).value, true)
    assert.equal(state.read((tx) => tx.aclPolicies.byName('web')).value, undefined)
    assert.equal((await state.write((tx) => tx.deleteAclRole(ROLE))).value, true)
  }))

test('auth methods are found case-insensitively, but by exact name if several differ only in case', () =>
  withState(async (state) => {
    await state.write((tx) => [
      tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'K', Type: 'jwt', Config: { a: ['b'] } })),
      tx.putAclBindingRule(ACLBindingRule.of({ ID: ROLE, AuthMethod: 'K' })),
    ])
    const { value } = state.read((tx) => [
      tx.aclAuthMethods.get('K')?.Config,
      tx.aclAuthMethods.get('k')?.Name,
      tx.aclBindingRules.ofAuthMethod('K').length,
      tx.aclBindingRules.all().length,
    ])
    assert.deepEqual(value, [{ a: ['b'] }, 'K', 1, 1])
    await state.write((tx) => tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'k', Type: 'jwt' })))
    const each = state.read((tx) => ['K', 'k'].map((name) => tx.aclAuthMethods.get(name)?.Name)).value
    assert.deepEqual(each, ['K', 'k'])
    await state.write((tx) => tx.deleteAclAuthMethod('k'))
    const deleted = await state.write((tx) => [tx.deleteAclBindingRule(ROLE), tx.deleteAclAuthMethod('K')])
    assert.deepEqual(deleted.value, [true, true])
    assert.deepEqual(state.read((tx) => [tx.aclAuthMethods.all(), tx.aclBindingRules.get(ROLE)]).value, [[], undefined])
  }))

test('aclBootstrapIndex() returns the index of the last bootstrap, also after a restart', () =>
  withState(async (state, engine) => {
    assert.equal(state.read((tx) => tx.aclBootstrapIndex()).value, undefined)
    const first = await state.write((tx) => tx.putAclBootstrap())
    assert.equal(state.read((tx) => tx.aclBootstrapIndex()).value, first.index)
    const second = await state.write((tx) => [tx.putAclBootstrap(), tx.putAclToken(token())])
    const again = await stateOver(engine)
    assert.equal(again.read((tx) => tx.aclBootstrapIndex()).value, second.index)
    assert.equal(again.read((tx) => tx.aclTokens.bySecret(SECRET)).value?.AccessorID, ACCESSOR)
    await again.close()
  }))
