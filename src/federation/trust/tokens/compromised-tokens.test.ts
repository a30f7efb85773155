/**
 * Tests which tokens `rotate -compromised` revokes, and which it leaves to the operator.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync, randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID } from '#acl'
import { ACLAuthMethod, ACLBindingRule, ACLPolicy, ACLRole, ACLTemplatedPolicy, ACLToken } from '#codec'
import {
  acl,
  createCompromiseCutoffGuard,
  isLoginDeniedAfterCompromise,
  recordCompromiseCutoff,
  seedAcls,
} from '#endpoints'
import { federation } from '../../../endpoints/testing/datacenters-fixture.ts'
import { dependencies, tokenReplicationAcl } from '../../replication/testing/replication-fixture.ts'
import {
  listCredentialsNeedingReview,
  MAX_TOKEN_DELETES_PER_TXN,
  retainCompromisedCredentials,
  revokeCompromisedTokens,
} from './compromised-tokens.ts'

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
  await put('by template', { TemplatedPolicies: [ACLTemplatedPolicy.of({ TemplateName: 'builtin/nomad-server' })] })
  await put('lists gossip keys', { Policies: [{ ID: '00000000-0000-0000-0000-000000000002', Name: '' }] })
  for (let count = 0; count <= MAX_TOKEN_DELETES_PER_TXN; count++) await put('pod', { AuthMethod: 'pods' })
  await put('person', { AuthMethod: 'people' })
  await put('old replica', { Local: false, ...MANAGES })
  await put('new replica', { Local: false, ...MANAGES, CreateTime: exposure.At })
  await put('plain replica', { Local: false })

  await revokeCompromisedTokens(state, exposure)
  await put('later', MANAGES)
  await revokeCompromisedTokens(state, exposure)
  assert.deepEqual(await seed(configured), ['local_management'])
  const left = state.read((tx) => tx.aclTokens.all().map(({ Description }) => Description)).value
  assert.deepEqual(left.sort(), ['Anonymous Token', 'later', 'new replica', 'person', 'plain replica'])

  const listed = () => {
    const { tokens, methods } = state.read((tx) => listCredentialsNeedingReview(tx, false)).value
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

async function primary(context: TestContext) {
  const all = await federation(['dc1'], { acl: tokenReplicationAcl('') })
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  const Token = randomUUID()
  await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  const expose = () => state.write((tx) => recordCompromiseCutoff(tx, exposure, { inPrimary: true }))
  const keep = () => state.write((tx) => retainCompromisedCredentials(tx, exposure.ID))
  return { state, endpoints, expose, keep, asManager: { Token, Datacenter: '', CAS: false } }
}

test('an exposed token is invalid while it is privileged, even if it is still stored', async (context) => {
  const { state, endpoints, expose, keep, asManager } = await primary(context)
  const policy = ACLPolicy.of({ ID: randomUUID(), Name: 'dormant' })
  const dormant = ACLToken.of({ AccessorID: randomUUID(), SecretID: randomUUID(), Policies: [policy] })
  await state.write((tx) => [tx.putAclPolicy(policy), tx.putAclToken(dormant)])
  const manages = async (secret: string) => (await endpoints.permissionsOf(secret)).allows.aclWrite()
  assert.equal(await manages(asManager.Token), true)
  const inFlight = createCompromiseCutoffGuard(state)(state)

  await expose()
  await assert.rejects(manages(asManager.Token), /ACL not found/)
  await assert.rejects(
    inFlight.write((tx) => tx.deleteAclPolicy(policy.ID)),
    { code: 'STATE_GROUNDS_CHANGED' },
  )
  assert.equal(await manages(dormant.SecretID), false)
  await state.write((tx) => tx.putAclPolicy({ ...policy, Rules: 'acl = "write"', Hash: Buffer.from('changed') }))
  await assert.rejects(manages(dormant.SecretID), /ACL not found/)
  await keep()
  assert.equal(await manages(dormant.SecretID), true)
})

test('an operator can give the anonymous token its privileges again', async (context) => {
  const { state, endpoints, expose } = await primary(context)
  const grant = (Description: string) =>
    state.write((tx) => {
      const anonymous = tx.aclTokens.get(ANONYMOUS_ACCESSOR) ?? assert.fail()
      tx.putAclToken({ ...anonymous, ...MANAGES, Description, Hash: Buffer.from(Description) })
    })
  const manages = async () => (await endpoints.permissionsOf('')).allows.aclWrite()
  await grant('before')
  await expose()
  assert.equal(await manages(), false)
  await grant('after')
  assert.equal(await manages(), true)
})

const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')

test('an exposed auth method issues no privileged token until it is kept', async (context) => {
  const { endpoints, expose, keep, asManager } = await primary(context)
  const { publicKey, privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 })
  const Config = { JWTValidationPubKeys: [publicKey.export({ type: 'spki', format: 'pem' }).toString()] }
  for (const [Name, BindType] of [
    ['global-management', 'policy'],
    ['web', 'service'],
  ] as const) {
    await endpoints.call(acl.authMethodSet, {
      ...asManager,
      AuthMethod: ACLAuthMethod.of({ Name, Type: 'jwt', Config }),
    })
    const BindingRule = ACLBindingRule.of({ AuthMethod: Name, BindType, BindName: Name })
    await endpoints.call(acl.bindingRuleSet, { ...asManager, BindingRule })
  }
  const signed = `${encoded({ alg: 'RS256' })}.${encoded({ sub: 'a', exp: Math.floor(Date.now() / 1000) + 600 })}`
  const BearerToken = `${signed}.${createSign('sha256').update(signed).sign(privateKey, 'base64url')}`
  const login = (AuthMethod: string) =>
    endpoints.call(acl.login, { Auth: { AuthMethod, BearerToken, Meta: null }, Token: '', Datacenter: '' })

  await expose()
  await assert.rejects(login('global-management'), /federation exposed -datacenter dc1 -keep/)
  await login('web')
  await keep()
  await login('global-management')
})

test("the servers' own cluster is exempt, except for the ServiceAccount whose JWT the thief could read", async (context) => {
  const { state, expose } = await primary(context)
  const jwt = (sub?: string) => `a.${encoded({ sub })}.c`
  const isRefused = (Host: string, account?: string) => {
    const method = ACLAuthMethod.of({ Type: 'kubernetes', Config: { Host, ServiceAccountJWT: jwt('reviewer') } })
    return state.read((tx) => isLoginDeniedAfterCompromise(tx, method, jwt(account), ACLToken.of(MANAGES))).value
  }
  await expose()
  assert.equal(isRefused('https://kubernetes.default.svc', 'controller'), false)
  assert.equal(isRefused('https://kubernetes.default.svc', 'reviewer'), true)
  assert.equal(isRefused('https://kubernetes.default.svc'), true)
  assert.equal(isRefused('https://kubernetes.default.svc.example.com', 'controller'), true)
})

test('a restore neither invalidates the later tokens nor clears the exposed objects', async (context) => {
  const { state, endpoints, expose } = await primary(context)
  const token = (CreateTime: string) =>
    ACLToken.of({ AccessorID: randomUUID(), SecretID: randomUUID(), CreateTime, ...MANAGES })
  const [old, later] = [token('2026-01-01T00:00:00Z'), token(exposure.At)]
  await state.write((tx) => [tx.putAclToken(old), tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'planted' }))])
  await expose()
  await state.write((tx) => tx.putAclToken(later))
  const as = { datacenter: '', token: later.SecretID }
  await endpoints.snapshots.restore(as, (await endpoints.snapshots.save(as)).archive)

  assert.equal((await endpoints.permissionsOf(later.SecretID)).allows.aclWrite(), true)
  await assert.rejects(async () => endpoints.permissionsOf(old.SecretID), /ACL not found/)
  const isRefused = state.read((tx) =>
    isLoginDeniedAfterCompromise(tx, tx.aclAuthMethods.get('planted') ?? assert.fail(), '', later),
  )
  assert.equal(isRefused.value, true)
})
