/**
 * Tests `follow-primary -keep` in a datacenter whose policies and tokens have diverged from the primary's: no token
 * gains permissions, and none loses them silently.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, type Authorizer, policyHash, tokenHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLToken, FollowPrimaryRequest } from '#codec'
import { followPrimary, seedAcls } from '#endpoints'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { ReplicationManager } from './replication/replicators.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const [OWN, PRIMARY] = ['11111111-1111-1111-1111-111111111111', '22222222-2222-2222-2222-222222222222']
const [SHARED, READING] = ['44444444-4444-4444-4444-444444444444', '77777777-7777-7777-7777-777777777777']
/** A policy that the primary has renamed since, and that allows more there. */
const RENAMED = '88888888-8888-8888-8888-888888888888'
/** A token that was created locally since, and a shared token that lost a permission locally. */
const [NEW, LESS] = ['55555555-5555-5555-5555-555555555555', '66666666-6666-6666-6666-666666666666']
const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let copies: ReplicationManager

const policy = (ID: string, Name: string, Rules: string) => {
  const made = ACLPolicy.of({ ID, Name, Rules })
  return { ...made, Hash: policyHash(made) }
}
const token = (id: string, policyId: string) => {
  const made = ACLToken.of({ AccessorID: id, SecretID: id, Policies: [{ ID: policyId, Name: '' }] })
  return { ...made, Hash: tokenHash(made) }
}
const may = async ({ endpoints }: Datacenter, secret: string, right: (allows: Authorizer) => boolean) =>
  right((await endpoints.permissionsOf(secret)).allows)

before(async () => {
  both = await federation(['dc1', 'dc2'], { acl: rules })
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  const shared = policy(SHARED, 'shared', 'key_prefix "" { policy = "write" }')
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: PRIMARY }))
    tx.putAclPolicy(shared)
    tx.putAclToken(token(LESS, SHARED))
    tx.putAclPolicy(policy(RENAMED, 'apps-all', 'key_prefix "" { policy = "write" }'))
  })
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: OWN }))
    tx.putAclPolicy(shared)
    tx.putAclPolicy(policy(READING, 'reading', 'service_prefix "" { policy = "read" }'))
    const anonymous = ACLToken.of({ ...tx.aclTokens.get(ANONYMOUS_ACCESSOR), Policies: [{ ID: READING, Name: '' }] })
    tx.putAclToken({ ...anonymous, Hash: tokenHash(anonymous) })
    tx.putAclToken(token(NEW, SHARED))
    tx.putAclToken(token(LESS, READING))
    tx.putAclPolicy(policy(RENAMED, 'apps', 'key_prefix "a" { policy = "write" }'))
  })
  const identity = new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...dependencies, state: dc2.state })
  const locator = { replicationSucceeded: () => {}, replicationFailed: () => {} }
  copies = new ReplicationManager(
    { primaryDatacenter: 'dc1' },
    {
      ...dependencies,
      state: dc2.state,
      locator,
      requireFederationStates: () => {},
      identity,
    },
  )
  copies.start(dc2.endpoints)
})
after(async () => {
  copies.stop()
  await both.close()
})

test('-keep grants no new permissions in either datacenter, and reports the objects that diverged', async () => {
  await eventually('the primary is contacted', () => /"dc1" yet/.test(copies.status['acl-tokens']?.lastError ?? ''))
  const keep = () =>
    dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: PRIMARY, Keep: true, Token }))
  await assert.rejects(keep(), { code: 'PRIMARY_HAS_OTHERS', message: new RegExp(`policy "apps", token "${LESS}"`) })
  assert.equal(await may(dc2, LESS, (allows) => allows.keyWrite('a')), false)
  assert.equal(await may(dc1, NEW, (allows) => allows.keyWrite('a')), false, 'its policy applied only in the secondary')

  await dc1.state.write((tx) => [tx.deleteAclToken(LESS), tx.deleteAclPolicy(RENAMED)])
  await dc2.state.write((tx) => void tx.deleteAclToken(LESS))
  await keep()
  await eventually('the primary is replicated', () =>
    ['acl-tokens', 'acl-policies'].every((type) => copies.status[type]?.lastSuccessWallMs !== undefined),
  )
  assert.equal(await may(dc2, NEW, (allows) => allows.keyWrite('a')), true)
  assert.equal(await may(dc1, NEW, (allows) => allows.keyWrite('a')), false)
  assert.equal(await may(dc2, '', (allows) => allows.serviceRead('web')), true, 'as before, without a token')
  assert.equal(await may(dc1, '', (allows) => allows.serviceRead('web')), false)
})
