/**
 * Tests joining with data that the primary partly rejects: the rejected objects are reported, the rest is migrated, and
 * no unreported permission is lost before or after follow-primary.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { policyHash, roleHash, tokenHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLBindingRule, ACLPolicy, ACLRole, ACLToken, FollowPrimaryRequest } from '#codec'
import { followPrimary, seedAcls } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../endpoints/testing/datacenters-fixture.ts'
import type { ReplicationManager } from './replication/replicators.ts'
import { createReplicators } from './replication/testing/replication-fixture.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const id = (n: number) => `${n}`.repeat(8).concat('-1111-4111-8111-111111111111')
const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let copies: ReplicationManager

const entry = (value: object) => normalizeAndHashEntry(decodeEntryValue(value))
function policy(n: number, Name: string, Rules: string): ACLPolicy {
  const made = ACLPolicy.of({ ID: id(n), Name, Rules })
  return { ...made, Hash: policyHash(made) }
}
const token = (n: number, ids: readonly number[], more: Partial<ACLToken> = {}) =>
  ACLToken.of({
    AccessorID: id(n),
    SecretID: id(n),
    Policies: ids.map((each) => ({ ID: id(each), Name: '' })),
    ...more,
  })
/** A token from a setup that fixes the accessor ID and lets each datacenter generate the secret. */
const agents = (SecretID: string) => {
  const made = token(2, [], { SecretID, NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc2' }] })
  return { ...made, Hash: tokenHash(made) }
}
const mayWriteKeys = async (n: number) => (await dc2.endpoints.permissionsOf(id(n))).allows.keyWrite('a')
const follow = (Keep: boolean) =>
  dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep, Token }))

before(async () => {
  both = await federation(['dc1', 'dc2'], { acl: rules })
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) }))
    tx.putConfigEntry(entry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'tcp' } }))
    tx.putAclPolicy(policy(3, 'dev', 'key_prefix "" { policy = "write" }'))
    tx.putAclToken(token(4, [], { SecretID: id(5) }))
    tx.putAclToken(agents(id(1)))
  })
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(2) }))
    tx.putConfigEntry(entry({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }))
    tx.putConfigEntry(entry({ Kind: 'service-splitter', Name: 'shop', Splits: [{ Weight: 100 }] }))
    tx.putAclPolicy(policy(6, 'dev', 'key_prefix "" { policy = "read" }'))
    tx.putAclPolicy(policy(7, 'writers', 'key_prefix "" { policy = "write" }'))
    const role = ACLRole.of({ ID: id(8), Name: 'devs', Policies: [{ ID: id(6), Name: 'dev' }] })
    tx.putAclRole({ ...role, Hash: roleHash(role) })
    tx.putAclBindingRule(ACLBindingRule.of({ ID: id(8), AuthMethod: 'm', BindType: 'role', BindName: 'devs' }))
    // Another token in the primary has the same secret.
    tx.putAclToken(token(5, [7]))
    tx.putAclToken(agents(id(2)))
    // One of its policies was deleted.
    tx.putAclToken(token(9, [7, 1]))
  })
  copies = createReplicators(dc2.state, dependencies)
  copies.start(dc2.endpoints)
  await eventually('the primary is contacted', () => /"dc1" yet/.test(copies.status['acl-tokens']?.lastError ?? ''))
})
after(async () => {
  copies.stop()
  await both.close()
})

test('no token loses permissions before follow-primary, whatever it links to', async () => {
  assert.equal(await mayWriteKeys(9), true)
})

test('objects that the primary rejects are reported with the reason, and everything else is migrated', async () => {
  const message = (error: Error) => {
    for (const each of [
      'proxy-defaults "global"',
      'service-splitter "shop" (',
      'policy "dev"',
      `token "${id(5)}" (`,
      `token "${id(2)}"`,
    ]) {
      assert.ok(error.message.includes(each), `${each} in: ${error.message}`)
    }
    return true
  }
  await assert.rejects(follow(true), message)
  await assert.rejects(follow(true), message, 'it can be called again')
  const there = dc1.state.read((tx) => [tx.aclTokens.get(id(9)), tx.aclPolicies.all().map(({ Name }) => Name)]).value
  assert.ok(there[0] !== undefined)
  assert.ok([there[1]].flat().includes('writers'))
})

test('a local token keeps its permissions when the primary is followed, even if created after the attempt', async () => {
  await dc2.state.write((tx) => void tx.putAclToken(token(3, [7], { Local: true })))
  both.silent.add('dc1')
  await assert.rejects(follow(false), 'the migrated policies for this token cannot be determined')
  both.silent.delete('dc1')
  await follow(false)
  await eventually('the primary is replicated', () => copies.status['acl-policies']?.lastSuccessWallMs !== undefined)
  assert.equal(dc2.state.read((tx) => tx.aclPolicies.get(id(7))).value, undefined)
  assert.equal(await mayWriteKeys(3), true)
})
