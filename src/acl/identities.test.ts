/**
 * Compares identities, templated policies, builtin objects and hashes with recordings, and tests token expansion.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLPolicy, ACLRole, ACLToken, type Kind } from '#codec'
import { blake2b256 } from './blake2b.ts'
import { buildAnonymousToken, buildManagementToken, builtinPolicies } from './builtin.ts'
import { policyHash, roleHash, tokenHash } from './hashes.ts'
import { renderSyntheticPolicy } from './identities.ts'
import { expandToken, isTokenExpired, policiesForDatacenter, refreshAclLinks } from './resolve.ts'
import { parsePolicyRules } from './rules.ts'
import { builtinPolicyTemplates, checkTemplateVariables, getPolicyTemplate } from './templated-policies.ts'
import { MemoryObjects, recordedExchanges, vector } from './testing/fixture.ts'

interface Expansion {
  readonly name: string
  readonly expanded_response: { readonly ExpandedPolicies: unknown[]; readonly ExpandedRoles: unknown[] | null }
}
const recorded = vector<{
  acl: {
    token_expansion: Expansion[]
    templated_policy_previews: { request: { path: string; body: { Name?: string } }; response: unknown }[]
    templated_policies: unknown
    builtin_policies: unknown[]
    anonymous_token: { CreateTime: string }
  }
}>('identities.json').acl

function read<T>(kind: Kind<T>, json: unknown): T {
  return kind.fromJson(json, '', { unknownKeys: 'skip' })
}

test('expandToken() expands every recorded token to the recorded policies: IDs, names, rules, hashes, order', () => {
  for (const { name, expanded_response: response } of recorded.token_expansion) {
    const stored = new MemoryObjects()
    for (const policy of response.ExpandedPolicies.map((json) => read(ACLPolicy, json))) {
      if (!policy.Name.startsWith('synthetic-')) stored.policies.set(policy.ID, policy)
    }
    for (const role of (response.ExpandedRoles ?? []).map((json) => read(ACLRole, json)))
      stored.roles.set(role.ID, role)
    const token = read(ACLToken, response)
    const { policies, roles } = expandToken(token, stored)
    assert.deepEqual(policies.map(ACLPolicy.toJson), response.ExpandedPolicies, name)
    assert.deepEqual(roles.map(ACLRole.toJson), response.ExpandedRoles ?? [], name)
    for (const policy of policies) parsePolicyRules(policy.Rules)
  }
  assert.ok(recorded.token_expansion.length >= 9)
})

test('policiesForDatacenter() leaves out policies of other datacenters', () => {
  const stored = new MemoryObjects().withPolicy('here', { Datacenters: ['dc1'] }).withPolicy('everywhere')
  const token = ACLToken.of({
    Policies: [
      { ID: 'here', Name: '' },
      { ID: 'everywhere', Name: '' },
      { ID: 'deleted', Name: '' },
    ],
    NodeIdentities: [{ NodeName: 'n1', Datacenter: 'dc2' }],
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc2'] }],
  })
  const { policies } = expandToken(token, stored)
  const rulesIn = (datacenter: string) => policiesForDatacenter(policies, datacenter).map(({ ID }) => ID.slice(0, 10))
  assert.deepEqual(rulesIn('dc1'), ['here', 'everywhere'])
  assert.deepEqual(rulesIn('dc2'), ['everywhere', '0a73657276', '0a6e6f6465'])
})

test('expandToken() grants an identity that both token and role have in the union of their datacenters', () => {
  const web = (Datacenters: string[] | null) => [{ ServiceName: 'web', Datacenters }]
  const stored = new MemoryObjects()
    .withRole('a', { ServiceIdentities: web(['dc2']) })
    .withRole('b', { ServiceIdentities: web(null) })
  const datacenters = (...roles: string[]) => {
    const Roles = roles.map((ID) => ({ ID, Name: '' }))
    const { policies } = expandToken(ACLToken.of({ ServiceIdentities: web(['dc1']), Roles }), stored)
    return policies.map((policy) => policy.Datacenters)
  }
  assert.deepEqual(datacenters(), [['dc1']])
  assert.deepEqual(datacenters('a'), [['dc1', 'dc2']])
  assert.deepEqual(datacenters('a', 'b'), [null])
})

test('templated policies and their previews are the recorded ones', () => {
  assert.deepEqual(builtinPolicyTemplates(), recorded.templated_policies)
  for (const { request, response } of recorded.templated_policy_previews) {
    const template = request.path.replace('/v1/acl/templated-policy/preview/', '')
    const name = request.body.Name ?? ''
    checkTemplateVariables(template, name)
    assert.deepEqual(ACLPolicy.toJson(renderSyntheticPolicy(template, name, null)), response)
  }
})

test('getPolicyTemplate() and checkTemplateVariables() reject invalid input as recorded', () => {
  let checked = 0
  for (const { request, response } of recordedExchanges) {
    const preview = /^\/v1\/acl\/templated-policy\/preview\/(.*)/.exec(request.path)?.[1]
    const named = /^\/v1\/acl\/templated-policy\/name\/(.*)/.exec(request.path)?.[1]
    if (response.status !== 400 || (preview !== undefined && request.body === undefined)) continue
    const refused = { message: response.body, status: 400 }
    if (named !== undefined) assert.throws(() => getPolicyTemplate(named), refused)
    else if (preview !== undefined) {
      const { Name } = JSON.parse(request.body ?? '{}') as { Name?: string }
      assert.throws(() => checkTemplateVariables(preview, Name ?? ''), refused)
    } else continue
    checked++
  }
  assert.equal(checked, 4)
})

test('builtin policies, the anonymous and the bootstrap token are the recorded ones', () => {
  const withoutIndexes = (json: unknown) => ({ ...(json as object), CreateIndex: 0, ModifyIndex: 0 })
  assert.deepEqual(builtinPolicies.map(ACLPolicy.toJson), recorded.builtin_policies.map(withoutIndexes))
  const anonymous = recorded.anonymous_token
  assert.deepEqual(ACLToken.toJson(buildAnonymousToken(anonymous.CreateTime)), withoutIndexes(anonymous))
  const bootstrap = read(ACLToken, JSON.parse(recordedExchanges[1]?.response.body ?? ''))
  const made = buildManagementToken({
    accessor: bootstrap.AccessorID,
    secret: bootstrap.SecretID,
    description: bootstrap.Description,
    createTime: bootstrap.CreateTime,
  })
  assert.deepEqual(ACLToken.toJson(made), withoutIndexes(ACLToken.toJson(bootstrap)))
})

test('the hash of every recorded policy, role and token matches its content', () => {
  let checked = 0
  for (const { n, request, response } of recordedExchanges) {
    const kind = /^\/v1\/acl\/(policy|role|token)(\/|\?|$)/.exec(request.path)?.[1]
    if (response.status !== 200 || kind === undefined || !response.body.startsWith('{')) continue
    const json: unknown = JSON.parse(response.body)
    const [made, held] =
      kind === 'policy'
        ? [policyHash(read(ACLPolicy, json)), read(ACLPolicy, json).Hash]
        : kind === 'role'
          ? [roleHash(read(ACLRole, json)), read(ACLRole, json).Hash]
          : [tokenHash(read(ACLToken, json)), read(ACLToken, json).Hash]
    assert.equal(made.toString('base64'), held?.toString('base64'), `#${n}`)
    checked++
  }
  assert.ok(checked > 25)
  for (const { expanded_response } of recorded.token_expansion) {
    const token = read(ACLToken, expanded_response)
    assert.equal(tokenHash(token).toString('base64'), token.Hash?.toString('base64'))
  }
})

test('blake2b256() is correct for inputs around the block size', () => {
  // Reference values: b2sum -l 256.
  const hex = (text: string) => blake2b256(Buffer.from(text)).toString('hex')
  assert.equal(hex(''), '0e5751c026e543b2e8ab2eb06099daa1d1e5df47778f7787faab45cdf12fe3a8')
  assert.equal(hex('abc'), 'bddd813c634239723171ef3fee98579b94964e3bb1cb3e427262c8c068d52319')
  assert.equal(hex('a'.repeat(128)), 'ae2aa48507885c4c950fb809b2076f959cde9f8ea6da260d9a3587df33dac450')
  assert.equal(hex('a'.repeat(129)), '2f64744a6de0d2c0b56e64cf6e29a5aaa255010d415d51c75ccc82f73dccd865')
})

test('refreshAclLinks() returns current names and drops links to deleted objects', () => {
  const names = new Map([['a', { Name: 'new name' }]])
  const find = (id: string) => names.get(id)
  assert.deepEqual(
    refreshAclLinks(
      [
        { ID: 'a', Name: 'old' },
        { ID: 'b', Name: 'gone' },
      ],
      find,
    ),
    [{ ID: 'a', Name: 'new name' }],
  )
  assert.equal(refreshAclLinks([{ ID: 'b', Name: 'gone' }], find), null)
  assert.equal(refreshAclLinks(null, find), null)
})

test('isTokenExpired() becomes true exactly at the expiration time', () => {
  const token = { ExpirationTime: '2026-11-23T10:18:04.5Z' }
  const end = Date.UTC(2026, 10, 23, 10, 18, 4, 500)
  assert.deepEqual(
    [end - 1, end].map((now) => isTokenExpired(token, now)),
    [false, true],
  )
  assert.equal(isTokenExpired({ ExpirationTime: null }, end), false)
})
