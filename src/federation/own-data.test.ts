/**
 * Tests a standalone datacenter that joins a federation: its data stays until an operator runs follow-primary, and can
 * be migrated to the primary with the same permissions.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { policyHash, roleHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import {
  ACLBindingRule,
  ACLPolicy,
  ACLPolicyDeleteRequest,
  ACLPolicySetRequest,
  ACLRole,
  ACLRoleSetRequest,
  ACLToken,
  ACLTokenSetRequest,
  type ConfigEntry,
  ConfigEntryRequest,
  FollowPrimaryRequest,
  ServiceDefaults,
} from '#codec'
import { acl, configEntry, followPrimary, seedAcls } from '#endpoints'
import { decodeEntryValue, normalizeEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { ReplicationManager } from './replication/replicators.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const [OWN, PRIMARY] = ['11111111-1111-1111-1111-111111111111', '22222222-2222-2222-2222-222222222222']
const ENDED = '33333333-3333-3333-3333-333333333333'
/** A built-in policy. */
const READ_ONLY = '00000000-0000-0000-0000-000000000002'
const KEYS = 'key_prefix "" { policy = "write" }'
let alone: Federation
let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let identity: PrimaryIdentityGuard
let copies: ReplicationManager
let wayFailures = 0
let globalToken: ACLToken
let localToken: ACLToken

const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
const splitter = normalizeEntry(decodeEntryValue({ Kind: 'service-splitter', Name: 'web', Splits: [{ Weight: 100 }] }))

async function write({ endpoints }: Datacenter, Entry: ConfigEntry): Promise<void> {
  const args = { ...ConfigEntryRequest.zero(), Kind: Entry.Kind, Op: 'upsert', Entry, Token }
  assert.equal(await endpoints.call(configEntry.apply, args), true)
}

const policyOf = ({ endpoints }: Datacenter, Name: string, Rules: string): Promise<ACLPolicy> =>
  endpoints.call(acl.policySet, ACLPolicySetRequest.of({ Policy: ACLPolicy.of({ Name, Rules }), Token }))

const link = (ID: string) => ({ ID, Name: '' })

/** Fills a datacenter as if it had run standalone for a while. */
async function live(where: Datacenter): Promise<void> {
  const { endpoints } = where
  const keys = await policyOf(where, 'keys', KEYS)
  const Role = ACLRole.of({ Name: 'writers', Policies: [{ ID: keys.ID, Name: '' }] })
  const role = await endpoints.call(acl.roleSet, ACLRoleSetRequest.of({ Role, Token }))
  const { ID } = await policyOf(where, 'sessions', 'session_prefix "" { policy = "write" }')
  // Links to a deleted policy stay, without effect.
  const gone = await policyOf(where, 'gone', '')
  const make = (Local: boolean) => {
    const Policies = [ID, gone.ID, READ_ONLY].map(link)
    const NodeIdentities = ['dc1', 'dc2'].map((Datacenter) => ({ NodeName: 'n', Datacenter }))
    const token = ACLToken.of({ Local, Policies, Roles: [role.ID].map(link), NodeIdentities })
    return endpoints.call(acl.tokenSet, ACLTokenSetRequest.of({ Create: true, ACLToken: token, Token }))
  }
  globalToken = await make(false)
  localToken = await make(true)
  await endpoints.call(acl.policyDelete, ACLPolicyDeleteRequest.of({ PolicyID: gone.ID, Token }))
  await write(where, ServiceDefaults.of({ Name: 'web', Protocol: 'http' }))
  await write(where, splitter)
}

before(async () => {
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }
  alone = await federation(['dc2'], { acl: rules, seed: 2 })
  await seedAcls(alone.of('dc2').state, dependencies, { primary: true, initialManagement: Token })
  await live(alone.of('dc2'))
  both = await federation(['dc1', 'dc2'], { acl: rules })
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: Token })
  await dc1.state.write((tx) => {
    // Equal to the secondary's, from the same setup.
    const policy = ACLPolicy.of({ ID: OWN, Name: 'keys', Rules: KEYS })
    const role = ACLRole.of({ ID: OWN, Name: 'writers', Policies: [{ ID: OWN, Name: 'keys' }] })
    tx.putAclPolicy({ ...policy, Hash: policyHash(policy) })
    tx.putAclRole({ ...role, Hash: roleHash(role) })
    const other = ACLPolicy.of({ ID: PRIMARY, Name: 'sessions', Rules: 'session_prefix "" { policy = "deny" }' })
    tx.putAclPolicy({ ...other, Hash: policyHash(other) })
  })
  await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: PRIMARY })))
  // The same data under another configuration, as after a restart.
  const held = alone.of('dc2').state.read((tx) => ({
    entries: tx.federationEntries.all(),
    policies: tx.aclPolicies.all(),
    roles: tx.aclRoles.all(),
    tokens: tx.aclTokens.all(),
  })).value
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: OWN }))
    for (const entry of held.entries) tx.putConfigEntry(entry)
    for (const policy of held.policies) tx.putAclPolicy(policy)
    for (const role of held.roles) tx.putAclRole(role)
    for (const token of held.tokens) tx.putAclToken(token)
    // Expired but never reaped, because only the primary reaps global tokens.
    tx.putAclToken({ ...globalToken, AccessorID: ENDED, SecretID: ENDED, ExpirationTime: '2020-01-01T00:00:00Z' })
  })
  identity = new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...dependencies, state: dc2.state })
  copies = new ReplicationManager(
    { primaryDatacenter: 'dc1' },
    {
      ...dependencies,
      state: dc2.state,
      locator: { replicationSucceeded: () => {}, replicationFailed: () => void wayFailures++ },
      requireFederationStates: () => {},
      identity,
    },
  )
  copies.start(dc2.endpoints)
})
after(async () => {
  copies.stop()
  await both.close()
  await alone.close()
})

const entriesOf = ({ state }: Datacenter) =>
  state.read((tx) => tx.federationEntries.all().map((entry) => `${entry.Kind}/${'Name' in entry ? entry.Name : ''}`))
    .value
const follow = (Keep: boolean) =>
  dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: PRIMARY, Keep, Token }))

test('local data is not deleted before follow-primary, and the error summarizes it', async () => {
  await eventually('destructive replication is blocked', () => {
    const said = /"dc1" yet: .*: 2 other config entries, 2 policies, 1 role, 2 tokens$/
    for (const type of ['config-entries', 'acl-policies', 'acl-roles', 'acl-tokens']) {
      assert.match(copies.status[type]?.lastError ?? '', said)
    }
  })
  assert.deepEqual(entriesOf(dc2), ['service-defaults/web', 'service-splitter/web'])
  assert.equal(identity.unacceptedPrimary?.Offered, PRIMARY)
  assert.equal(wayFailures, 0, 'this is not a connectivity failure')
})

test('objects that conflict with the primary are reported, and the primary is not followed', async () => {
  await write(dc1, ServiceDefaults.of({ Name: 'web', Protocol: 'http2' }))
  // Binding rules match by name, so logins would get the permissions of the primary's policy.
  const rules = ['keys', 'sessions'].map((BindName, at) => {
    return ACLBindingRule.of({ ID: `${at}${OWN.slice(1)}`, AuthMethod: 'm', BindType: 'policy', BindName })
  })
  await dc2.state.write((tx) => void rules.map((rule) => tx.putAclBindingRule(rule)))
  const message = /: service-defaults "web", policy "sessions"$/
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message })
  await dc2.state.write((tx) => void rules.map(({ ID }) => tx.deleteAclBindingRule(ID)))
  assert.equal(identity.unacceptedPrimary?.Offered, PRIMARY)
  const { AccessorID } = globalToken
  assert.ok(
    dc1.state.read((tx) => tx.aclTokens.get(AccessorID)).value,
    'everything else is migrated, in case the operator gives up the rest',
  )
  await write(dc1, ServiceDefaults.of({ Name: 'web', Protocol: 'http' }))
})

test('kept objects are migrated to the primary, with their permissions scoped to the original datacenter', async () => {
  await follow(true)
  await eventually('the primary is replicated', () => {
    for (const { lastSuccessWallMs, failingSinceWallMs } of Object.values(copies.status)) {
      assert.ok(lastSuccessWallMs !== undefined && failingSinceWallMs === undefined)
    }
  })
  for (const each of [dc1, dc2]) {
    assert.deepEqual(entriesOf(each), ['service-defaults/web', 'service-splitter/web'])
    const rights = await each.endpoints.permissionsOf(globalToken.SecretID)
    assert.equal(rights.allows.keyWrite('any'), each === dc2, `keys in ${each.name}`)
    assert.equal(rights.allows.sessionWrite('any'), each === dc2, `sessions in ${each.name}`)
    assert.equal(rights.allows.nodeWrite('n'), each === dc2, `a node in ${each.name}`)
    assert.equal(rights.allows.operatorRead(), each === dc2, `the built-in policy in ${each.name}`)
  }
  const local = await dc2.endpoints.permissionsOf(localToken.SecretID)
  const isAllowed = local.allows.keyWrite('any') && local.allows.sessionWrite('any')
  assert.ok(isAllowed, 'local tokens link to the migrated policies')
})
