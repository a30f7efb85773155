/**
 * Tests leftover global tokens in a secondary without token replication: they are valid only if the primary has them.
 * The anonymous token's permissions also come from the primary.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLToken, ACLTokenDeleteRequest, FollowPrimaryRequest } from '#codec'
import { acl, followPrimary, seedAcls } from '#endpoints'
import { StoredRoots } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import type { ReplicationManager } from './replicators.ts'
import { createReplicators } from './testing/replication-fixture.ts'

const MANAGEMENT = '00000000-0000-0000-0000-00000000bbbb'
const POLICY = 'dddddddd-0000-4000-8000-00000000000d'
const CLUSTER = '22222222-2222-2222-2222-222222222222'
const KNOWN = 'aaaaaaaa-0000-4000-8000-000000000001'
const GONE = 'aaaaaaaa-0000-4000-8000-000000000002'
const LOCAL = 'aaaaaaaa-0000-4000-8000-000000000003'
/** A local token that may run follow-primary. */
const OPERATOR = 'aaaaaaaa-0000-4000-8000-000000000004'
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

let all: Federation
let dc1: Datacenter
let dc2: Datacenter
let copies: ReplicationManager

function put({ state }: Datacenter, ...tokens: Partial<ACLToken>[]) {
  return state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'p', Rules: 'key_prefix "" { policy = "read" }' }))
    const Policies = [{ ID: POLICY, Name: '' }]
    for (const token of tokens) tx.putAclToken(ACLToken.of({ SecretID: token.AccessorID ?? '', Policies, ...token }))
  })
}

before(async () => {
  // Without a replication token, nothing else is replicated.
  all = await federation(['dc1', 'dc2'], { acl: { enabled: true, defaultPolicy: 'deny', tokenTtlMs: 0 } })
  dc1 = all.of('dc1')
  dc2 = all.of('dc2')
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: MANAGEMENT })
  await seedAcls(dc2.state, dependencies, { primary: false, initialManagement: '' })
  await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER })))
  await put(dc1, { AccessorID: KNOWN })
  await put(dc2, { AccessorID: KNOWN }, { AccessorID: GONE }, { AccessorID: LOCAL, Local: true })
  copies = createReplicators(dc2.state, dependencies)
})
after(async () => {
  copies.stop()
  await all.close()
})

const reads = async (token: string) => (await dc2.endpoints.permissionsOf(token)).allows.keyRead('k')
const tokensHere = () => dc2.state.read((tx) => tx.aclTokens.all().map(({ AccessorID }) => AccessorID)).value

test('leftover global tokens stay valid while the primary is unreachable, and until follow-primary', async () => {
  all.silent.add('dc1')
  copies.start(dc2.endpoints)
  await eventually('the primary was queried', () => copies.status['acl-anonymous']?.failingSinceWallMs !== undefined)
  assert.deepEqual([await reads(KNOWN), await reads(GONE), await reads(LOCAL)], [true, true, true])
  all.silent.delete('dc1')
  await eventually('replication waits for follow-primary', () => {
    assert.match(copies.status['acl-anonymous']?.lastError ?? '', /created in this datacenter: 1 policy, 2 tokens$/)
  })
  assert.equal(await reads(GONE), true)
})

test('after follow-primary, only local tokens and tokens that the primary has are valid', async () => {
  const Policies = [{ ID: GLOBAL_MANAGEMENT_ID, Name: '' }]
  await put(dc2, { AccessorID: OPERATOR, Local: true, Policies })
  await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Token: OPERATOR }))
  await dc2.state.write((tx) => tx.deleteAclToken(OPERATOR))
  await eventually('the other tokens are gone', () => {
    assert.deepEqual(tokensHere().sort(), [ANONYMOUS_ACCESSOR, LOCAL].sort())
  })
  await assert.rejects(async () => reads(GONE), { code: 'ACL_NOT_FOUND' })
  assert.deepEqual([await reads(KNOWN), await reads(LOCAL)], [true, true])
  all.silent.add('dc1')
  assert.equal(await reads(KNOWN), true, 'the token is cached as valid')
  assert.equal(await reads(GONE), false, 'the token is unknown')
  all.silent.delete('dc1')
  const args = ACLTokenDeleteRequest.of({ TokenID: KNOWN, Token: MANAGEMENT })
  await dc2.endpoints.call(acl.tokenDelete, args)
  await assert.rejects(async () => reads(KNOWN), { code: 'ACL_NOT_FOUND' })
})

test('anonymous requests get the permissions that the primary grants them', async () => {
  assert.equal(await reads(''), false)
  await put(dc1, { AccessorID: ANONYMOUS_ACCESSOR, SecretID: 'anonymous' })
  await eventually('the anonymous token is replicated', async () => assert.equal(await reads(''), true))
})
