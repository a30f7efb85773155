/**
 * Token resolution in two datacenters: immediate validity, expiry, locality, and the down policy while the primary is
 * unreachable.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { ManualClock, systemClock, systemRandom } from '#base'
import {
  ACLPolicy,
  ACLPolicyBatchGetRequest,
  ACLRole,
  ACLRoleBatchGetRequest,
  ACLToken,
  ACLTokenGetRequest,
  DCSpecificRequest,
  DirEntry,
  decode,
  FollowedPrimary,
  KeyRequest,
  Node,
  StoreIdentity,
} from '#codec'
import * as acl from './acl/acl.ts'
import { seedAcls } from './acl/bootstrap.ts'
import type { AclSettingsAndTokens } from './acl-settings.ts'
import * as catalog from './catalog/catalog.ts'
import * as kvs from './kv/kvs.ts'
import { type Datacenter, type Federation, federation } from './testing/fixture.ts'
import { UNKNOWN_TOKEN_LOOKUP_LIMITS } from './token-resolver.ts'

const POLICY = 'dddddddd-0000-4000-8000-00000000000d'
const id = (digit: number) => `aaaaaaaa-0000-4000-8000-00000000000${digit}`
const ON: Partial<AclSettingsAndTokens> = {
  enabled: true,
  defaultPolicy: 'deny',
  replicatesTokens: true,
  replicationToken: () => 'x',
}

async function withFederation(
  use: (all: Federation) => Promise<void>,
  options: Partial<AclSettingsAndTokens> = {},
): Promise<void> {
  const all = await federation(['dc1', 'dc2'], { acl: { ...ON, ...options } })
  try {
    for (const name of ['dc1', 'dc2']) {
      const settings = { primary: name === 'dc1', initialManagement: '' }
      await seedAcls(all.of(name).state, { clock: systemClock, random: systemRandom }, settings)
    }
    await use(all)
  } finally {
    await all.close()
  }
}

async function putToken(where: Datacenter, digit: number, more: Partial<ACLToken> = {}): Promise<string> {
  const Policies = [{ ID: POLICY, Name: '' }]
  const token = ACLToken.of({ AccessorID: id(digit), SecretID: id(digit), Policies, ...more })
  await where.state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'p', Rules: 'node_prefix "" { policy = "read" }' }))
    tx.putAclToken(token)
  })
  return id(digit)
}

const nodes = (where: Datacenter, Token: string, more: Partial<DCSpecificRequest> = {}) =>
  where.endpoints.call(catalog.listNodes, DCSpecificRequest.of({ Token, ...more }))

test('a token known only to the primary is valid in a secondary immediately, and is fetched once', () =>
  withFederation(async (all) => {
    const token = await putToken(all.of('dc1'), 1)
    const dc2 = all.of('dc2')
    await dc2.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
    assert.equal((await nodes(dc2, token)).Nodes?.length, 1)
    assert.equal((await nodes(dc2, token)).Nodes?.length, 1)
    assert.equal(dc2.sent.filter(({ method }) => method === 'ACL.TokenRead').length, 1)
  }))

test('a local token of the primary is not found in a secondary', () =>
  withFederation(async (all) => {
    const token = await putToken(all.of('dc1'), 1, { Local: true })
    await assert.rejects(nodes(all.of('dc2'), token), { code: 'ACL_NOT_FOUND' })
  }))

test('a local token is not sent to another datacenter', () =>
  withFederation(async (all) => {
    const dc2 = all.of('dc2')
    const local = await putToken(dc2, 1, { Local: true })
    const global = await putToken(dc2, 2)
    await nodes(dc2, local, { Datacenter: 'dc1' })
    await assert.rejects(nodes(dc2, global, { Datacenter: 'dc1' }), { code: 'REMOTE_REFUSED', status: 403 })
    const tokens = dc2.sent.map(({ body }) => decode(DCSpecificRequest, body).Token)
    assert.deepEqual(tokens, ['', global])
    // The token reads itself in the other datacenter.
    const self = { Datacenter: 'dc1', TokenID: local, TokenIDType: 'secret', Token: local }
    await assert.rejects(dc2.endpoints.call(acl.tokenRead, ACLTokenGetRequest.of(self)), { code: 'REMOTE_REFUSED' })
    assert.deepEqual(
      dc2.sent.filter(({ body }) => body.includes(local)).map(({ method }) => method),
      [],
    )
  }))

test('a token expires on time, even though its permissions are cached', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const ExpirationTime = new Date(systemClock.wallMs() + 300).toISOString()
    const token = await putToken(dc1, 1, { ExpirationTime })
    await nodes(dc1, token)
    await new Promise((resolve) => setTimeout(resolve, 350))
    await assert.rejects(nodes(dc1, token), { code: 'ACL_NOT_FOUND' })
  }))

test('a policy change and a token deletion apply to the next request', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const Token = await putToken(dc1, 1)
    const read = () => dc1.endpoints.call(kvs.get, KeyRequest.of({ Key: 'k', Token }))
    await assert.rejects(read(), { code: 'PERMISSION_DENIED' })
    await dc1.state.write((tx) =>
      tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'p', Rules: 'key "k" { policy = "read" }' })),
    )
    await read()
    await dc1.state.write((tx) => tx.deleteAclToken(Token))
    await assert.rejects(read(), { code: 'ACL_NOT_FOUND' })
  }))

test('a blocking query is authorized again when it wakes', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const token = await putToken(dc1, 1)
    const { Index } = await nodes(dc1, token)
    const waiting = nodes(dc1, token, { MinQueryIndex: Index })
    const refused = assert.rejects(waiting, { code: 'ACL_NOT_FOUND' })
    await dc1.state.write((tx) => tx.deleteAclToken(token))
    await dc1.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
    await refused
  }))

test('tokens with equal permissions share a result; anonymous requests never get ResultsFilteredByACLs', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const [one, two] = [await putToken(dc1, 1), await putToken(dc1, 2)]
    const other = await putToken(dc1, 3, { Policies: null })
    await dc1.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
    const live = (Token: string) => dc1.endpoints.cachedRead(catalog.listNodes, DCSpecificRequest.of({ Token }))
    assert.ok(live(one))
    assert.equal(live(one)?.reply, live(two)?.reply)
    assert.equal(live(one)?.reply.ResultsFilteredByACLs, false)
    assert.equal(live(other)?.reply.ResultsFilteredByACLs, true)
    assert.deepEqual(live(other)?.reply.Nodes, [])
    assert.deepEqual(live('')?.reply.Nodes, [])
    assert.equal(live('')?.reply.ResultsFilteredByACLs, false)
  }))

test('deleting a token invalidates a shared result for that token only', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const [one, two] = [await putToken(dc1, 1), await putToken(dc1, 2)]
    const live = (Token: string) => dc1.endpoints.cachedRead(catalog.listNodes, DCSpecificRequest.of({ Token }))
    const held = [live(one), live(two)]
    await dc1.state.write((tx) => tx.deleteAclToken(one))
    assert.deepEqual(
      held.map((answer) => answer?.validity.invalidated),
      [true, false],
    )
    const waited = (answer: (typeof held)[number]) =>
      new Promise((ended, failed) => answer?.wait(answer.index, 60_000, '', { ended, failed }))
    const waiting = held.map(waited)
    await dc1.state.write((tx) => tx.putNode(Node.of({ Node: 'new', Address: '10.0.0.9' })))
    await assert.rejects(Promise.resolve(waiting[0]), { code: 'ACL_NOT_FOUND' })
    assert.ok(await waiting[1])
  }))

test('each token resolves only its own policies and roles, regardless of earlier identical queries', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const [DENY, ROLE] = [id(5), id(6)]
    const Roles = [{ ID: ROLE, Name: '' }]
    await dc1.state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID: DENY, Name: 'deny', Rules: 'service "payroll" { policy = "deny" }' }))
      tx.putAclRole(ACLRole.of({ ID: ROLE, Name: 'r' }))
    })
    const plain = await putToken(dc1, 1)
    const denied = await putToken(dc1, 2, { Policies: [{ ID: DENY, Name: '' }], Roles })
    const of = async (Token: string) => {
      const { endpoints } = dc1
      const asked = { Token, Datacenter: 'dc1' }
      const { Policies } = await endpoints.call(
        acl.policyResolve,
        ACLPolicyBatchGetRequest.of({ ...asked, PolicyIDs: [POLICY, DENY] }),
      )
      const { Roles } = await endpoints.call(acl.roleResolve, ACLRoleBatchGetRequest.of({ ...asked, RoleIDs: [ROLE] }))
      return [...(Policies ?? []), ...(Roles ?? [])].map(({ Name }) => Name)
    }
    assert.deepEqual(await of(plain), ['p'])
    assert.deepEqual(await of(denied), ['deny', 'r'])
    assert.deepEqual(await of(plain), ['p'])
    await assert.rejects(of(id(9)), { code: 'ACL_NOT_FOUND' })
  }))

for (const downPolicy of ['extend-cache', 'deny', 'allow'] as const) {
  test(`down policy ${downPolicy} decides about tokens while the primary is unreachable`, () =>
    withFederation(
      async (all) => {
        const dc2 = all.of('dc2')
        const known = await putToken(all.of('dc1'), 1)
        await dc2.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
        assert.equal((await nodes(dc2, known)).Nodes?.length, 1)
        all.silent.add('dc1')
        const seen = async (token: string) => (await nodes(dc2, token)).Nodes?.length
        assert.equal(await seen(known), downPolicy === 'deny' ? 0 : 1)
        assert.equal(await seen(id(9)), downPolicy === 'allow' ? 1 : 0)
      },
      // With a TTL of 0, a cached token is stale immediately.
      { downPolicy, tokenTtlMs: 0, replicatesTokens: false },
    ))
}

test('the first call waits for an unreachable primary, and later calls with the same token do not', () =>
  withFederation(async (all) => {
    const dc2 = all.of('dc2')
    const token = await putToken(dc2, 1, { Policies: [{ ID: id(8), Name: 'deleted' }] })
    all.silent.add('dc1')
    await nodes(dc2, token)
    const asked = dc2.sent.length
    assert.ok(asked > 0, 'the primary may have the policy by now')
    await nodes(dc2, token)
    assert.equal(dc2.sent.length, asked)
    await dc2.state.write((tx) => tx.deleteAclToken(token))
    await assert.rejects(nodes(dc2, token), { code: 'ACL_NOT_FOUND' })
  }))

test('a token resolved by the primary stays valid while the primary is down, although its policy is not replicated', () =>
  withFederation(
    async (all) => {
      const dc2 = all.of('dc2')
      const token = await putToken(all.of('dc1'), 1)
      const copy = ACLToken.of({ AccessorID: token, SecretID: token, Policies: [{ ID: POLICY, Name: '' }] })
      await dc2.state.write((tx) => tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc1' })))
      await dc2.state.write((tx) => [tx.putAclToken(copy), tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' }))])
      const seen = async () => (await nodes(dc2, token)).Nodes?.length
      assert.equal(await seen(), 1)
      all.silent.add('dc1')
      assert.equal(await seen(), 1)
      await dc2.state.write((tx) => tx.putAclToken({ ...copy, Policies: [{ ID: id(8), Name: '' }] }))
      assert.equal(await seen(), 0, 'a token replicated later takes precedence')
    },
    { tokenTtlMs: 0 },
  ))

test('a deleted token stays deleted while the primary is down, even if it was only used before it was replicated', () =>
  withFederation(async (all) => {
    const dc2 = all.of('dc2')
    const token = await putToken(all.of('dc1'), 1)
    await nodes(dc2, token)
    await putToken(dc2, 1)
    for (const name of ['dc1', 'dc2']) await all.of(name).state.write((tx) => tx.deleteAclToken(token))
    all.silent.add('dc1')
    await assert.rejects(nodes(dc2, token), { code: 'ACL_NOT_FOUND' })
  }))

test('a cached token that could not be replicated stays valid while the primary is down', () =>
  withFederation(
    async (all) => {
      const dc2 = all.of('dc2')
      const token = await putToken(all.of('dc1'), 1)
      await dc2.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
      assert.equal((await nodes(dc2, token)).Nodes?.length, 1)
      all.silent.add('dc1')
      assert.equal((await nodes(dc2, token)).Nodes?.length, 1)
    },
    { tokenTtlMs: 0 },
  ))

test('cached tokens stay valid after the primary loses its data, until an operator follows the new data set', () =>
  withFederation(
    async (all) => {
      const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
      const begin = (ID: string) => dc1.state.write((tx) => tx.putDataSet(StoreIdentity.of({ ID })))
      const follow = (DataOrigin: string) =>
        dc2.state.write((tx) => tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc1', DataOrigin })))
      await begin('first')
      await follow('first')
      const [known, deleted] = [await putToken(dc1, 1), await putToken(dc1, 2)]
      await Promise.all([nodes(dc2, known), nodes(dc2, deleted)])
      await dc1.state.write((tx) => tx.deleteAclToken(deleted))
      await assert.rejects(nodes(dc2, deleted), { code: 'ACL_NOT_FOUND' })
      await begin('second')
      await dc1.state.write((tx) => tx.deleteAclToken(known))
      await nodes(dc2, known)
      for (const token of [deleted, id(9)]) await assert.rejects(nodes(dc2, token), { code: 'ACL_NOT_FOUND' })
      await follow('second')
      await assert.rejects(nodes(dc2, known), { code: 'ACL_NOT_FOUND' })
    },
    { tokenTtlMs: 0, replicatesTokens: false },
  ))

test('with token replication, an unknown token is denied while the primary is down, regardless of the down policy', () =>
  withFederation(
    async (all) => {
      const dc2 = all.of('dc2')
      const copied = await putToken(dc2, 1)
      all.silent.add('dc1')
      await nodes(dc2, copied)
      const DirEnt = DirEntry.of({ Key: 'k' })
      const write = dc2.endpoints.call(kvs.apply, { Token: id(9), Datacenter: 'dc2', Op: 'set', DirEnt })
      await assert.rejects(write, { code: 'ACL_NOT_FOUND', status: 403 })
    },
    { downPolicy: 'allow' },
  ))

test('the down policy never applies while the primary responds, however many unknown tokens arrive at once', () =>
  withFederation(
    async (all) => {
      const dc2 = all.of('dc2')
      const [known, fresh] = [await putToken(all.of('dc1'), 1), await putToken(all.of('dc1'), 2)]
      await nodes(dc2, known)
      const made = Array.from({ length: 2 * UNKNOWN_TOKEN_LOOKUP_LIMITS.running }, (_, n) => `made-up-${n}`)
      const refused = made.map((token) => assert.rejects(nodes(dc2, token), { code: 'ACL_NOT_FOUND' }))
      // Valid tokens succeed: the previously seen token immediately, the new token after queueing.
      await Promise.all([nodes(dc2, known), nodes(dc2, fresh), ...refused])
    },
    { downPolicy: 'allow', replicatesTokens: false, tokenTtlMs: 0 },
  ))

test('a token for which the primary returns an error is rejected, and the down policy does not apply', () =>
  withFederation(
    async (all) => {
      const dc2 = all.of('dc2')
      all.failing.set('ACL.TokenRead', 'rate limit exceeded, try again later')
      await assert.rejects(nodes(dc2, id(9)), { code: 'TOKEN_NOT_CHECKED', status: 503 })
      await assert.rejects(nodes(dc2, 'x'.repeat(1000)), { code: 'ACL_NOT_FOUND' })
    },
    { downPolicy: 'allow', replicatesTokens: false },
  ))

test('anonymous requests work in a secondary when the anonymous token links to a deleted policy', () =>
  withFederation(async (all) => {
    for (const name of ['dc1', 'dc2']) {
      await all.of(name).state.write((tx) => {
        const anonymous = tx.aclTokens.bySecret('anonymous')
        assert.ok(anonymous)
        tx.putAclToken({ ...anonymous, Policies: [{ ID: id(8), Name: 'deleted' }] })
      })
    }
    assert.deepEqual((await nodes(all.of('dc2'), '')).Nodes, [])
  }))

test('a secondary forwards global token writes to the primary, and token reads too without token replication', () =>
  withFederation(
    async (all) => {
      const management = id(7)
      await all.of('dc1').state.write((tx) => {
        const Policies = [{ ID: '00000000-0000-0000-0000-000000000001', Name: '' }]
        tx.putAclToken(ACLToken.of({ AccessorID: management, SecretID: management, Policies }))
      })
      const { endpoints, sent } = all.of('dc2')
      const Token = management
      const made = await endpoints.call(acl.tokenSet, {
        ...{ Token, Datacenter: '', Create: true, CAS: false },
        ACLToken: ACLToken.of({ Description: 'global' }),
      })
      assert.equal(all.of('dc1').state.read((tx) => tx.aclTokens.get(made.AccessorID)).value?.Description, 'global')
      const local = { Token, Datacenter: '', Create: true, CAS: false, ACLToken: ACLToken.of({ Local: true }) }
      await assert.rejects(endpoints.call(acl.tokenSet, local), { message: 'Local tokens are disabled' })
      await endpoints.call(acl.tokenDelete, { Token, Datacenter: '', TokenID: made.AccessorID })
      const asked = sent.map(({ method }) => method).filter((method) => method !== 'ACL.TokenRead')
      assert.deepEqual(asked, ['ACL.TokenSet', 'ACL.TokenDelete'])
    },
    { replicatesTokens: false },
  ))

test('onPermissionsChange() fires when a token expires, however far in the future', async () => {
  const clock = new ManualClock()
  const all = await federation(['dc1'], { acl: ON, clock })
  const days = 3 * 24 * 3_600_000
  const token = await putToken(all.of('dc1'), 1, { ExpirationTime: new Date(clock.wallMs() + days).toISOString() })
  await all.of('dc1').endpoints.permissionsOf(token)
  let calls = 0
  all.of('dc1').endpoints.onPermissionsChange(token, () => calls++)
  clock.advance(days - 1)
  assert.equal(calls, 0)
  clock.advance(1)
  assert.equal(calls, 1)
  await all.close()
})

test('the permissions of a deleted token leave memory, although nobody presents it again', async (t) => {
  const clock = new ManualClock()
  const all = await federation(['dc1'], { acl: ON, clock })
  t.after(() => all.close())
  const dc1 = all.of('dc1')
  const [deleted, other] = [await putToken(dc1, 1), await putToken(dc1, 2, { Policies: null })]
  const weakly = async () => new WeakRef((await dc1.endpoints.permissionsOf(deleted)).allows)
  const authorizer = await weakly()
  await dc1.state.write((tx) => tx.deleteAclToken(deleted))
  clock.advance(60_000)
  await dc1.endpoints.permissionsOf(other)
  await turn()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc')()
  assert.equal(authorizer.deref(), undefined)
})
