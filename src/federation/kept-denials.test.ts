/**
 * Tests that a local token's deny rules stay in effect at every moment while its datacenter joins a primary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { policyHash, roleHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLRole, ACLToken, FollowPrimaryRequest } from '#codec'
import { type AclPermissions, acl, followPrimary, seedAcls } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry, normalizeEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { createReplicators } from './replication/testing/replication-fixture.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const id = (n: number) => `${n}`.padStart(8, '0').concat('-1111-4111-8111-111111111111')
const [ALLOWING, DENYING, ROLE, LOCAL] = [id(2), id(3), id(4), id(5)]
const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

function policy(ID: string, Name: string, Rules: string): ACLPolicy {
  const made = ACLPolicy.of({ ID, Name, Rules })
  return { ...made, Hash: policyHash(made) }
}
const link = (ID: string) => ({ ID, Name: '' })

// Either more policies than one transaction replicates, or a role, which is replicated separately.
for (const { how, others, byRole } of [
  { how: 'from one of many policies', others: 40, byRole: false },
  { how: 'from a role', others: 5, byRole: true },
]) {
  test(`a token keeps its permissions, and a deny rule ${how}, at every moment`, async () => {
    const both = await federation(['dc1', 'dc2'], { acl: rules })
    const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
    for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
    await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) })))
    await dc2.state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
      tx.putAclPolicy(policy(ALLOWING, 'apps', 'key_prefix "" { policy = "write" }'))
      tx.putAclPolicy(policy(DENYING, 'no-secrets', 'key_prefix "secret/" { policy = "deny" }'))
      // The same rules, under a name that the other policy could get in the primary.
      tx.putAclPolicy(policy(id(7), 'no-secrets-dc2', 'key_prefix "secret/" { policy = "deny" }'))
      for (let n = 0; n < others; n++) tx.putAclPolicy(policy(id(100 + n), `m${n}`, `key "k${n}" { policy = "read" }`))
      const role = ACLRole.of({ ID: ROLE, Name: 'careful', Policies: [link(DENYING)] })
      tx.putAclRole({ ...role, Hash: roleHash(role) })
      const Policies = byRole ? [link(ALLOWING)] : [link(ALLOWING), link(DENYING)]
      const Roles = byRole ? [link(ROLE)] : []
      tx.putAclToken(ACLToken.of({ AccessorID: LOCAL, SecretID: LOCAL, Local: true, Policies, Roles }))
    })
    const copies = createReplicators(dc2.state, dependencies)
    copies.start(dc2.endpoints)
    try {
      await eventually('the primary is contacted', () =>
        /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''),
      )
      const seen = new Set<string>()
      const look = () => {
        const { watch } = dc2.state.read((tx) => [tx.aclPolicies.all(), tx.aclRoles.all()])
        const { allows } = dc2.endpoints.permissionsOf(LOCAL) as AclPermissions
        seen.add(
          `${allows.keyWrite('a') ? 'writes' : 'lost its permissions'}${allows.keyWrite('secret/x') ? ', also secrets' : ''}`,
        )
        watch.onFire(look)
      }
      look()
      await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep: true, Token }))
      await eventually('the primary is replicated', () =>
        ['acl-policies', 'acl-roles'].every((type) => copies.status[type]?.lastSuccessWallMs !== undefined),
      )
      assert.deepEqual([...seen], ['writes'])
    } finally {
      copies.stop()
      await both.close()
    }
  })
}

for (const { what, isRefused } of [
  { what: 'other tokens keep the policies that the primary has', isRefused: false },
  { what: 'a policy that the primary does not return counts as missing', isRefused: true },
]) {
  test(`without -keep, a token that would lose a deny rule is deleted, and ${what}`, async () => {
    const both = await federation(['dc1', 'dc2'], { acl: rules })
    const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
    for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
    const [READ_ONLY, KEPT, LESS, BY_ROLE] = ['00000000-0000-0000-0000-000000000002', id(7), id(8), id(9)]
    const [SHARED_ROLE, BY_SHARED, OWN_ROLE, BY_OWN] = [id(10), id(11), id(12), id(13)]
    const shared = policy(id(6), 'shared', 'key_prefix "secret/" { policy = "deny" }')
    await dc1.state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) }))
      tx.putAclPolicy(shared)
      tx.putAclRole(ACLRole.of({ ID: SHARED_ROLE, Name: 'readers', Policies: [link(READ_ONLY)] }))
    })
    await dc2.state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
      tx.putAclPolicy(policy(ALLOWING, 'apps', 'key_prefix "" { policy = "write" }'))
      tx.putAclPolicy(policy(DENYING, 'no-secrets', 'key_prefix "secret/" { policy = "deny" }'))
      tx.putAclPolicy(shared)
      const role = ACLRole.of({ ID: ROLE, Name: 'careful', Policies: [link(DENYING)] })
      tx.putAclRole({ ...role, Hash: roleHash(role) })
      const put = (ID: string, links: readonly string[], roles: readonly string[] = []) =>
        tx.putAclToken(
          ACLToken.of({
            ...{ AccessorID: ID, SecretID: ID, Local: true },
            ...{ Policies: [READ_ONLY, ...links].map(link), Roles: roles.map(link) },
          }),
        )
      put(LOCAL, [DENYING])
      put(BY_ROLE, [], [ROLE])
      // The primary has this role without the deny policy.
      tx.putAclRole(ACLRole.of({ ID: SHARED_ROLE, Name: 'readers', Policies: [link(READ_ONLY), link(DENYING)] }))
      put(BY_SHARED, [], [SHARED_ROLE])
      // The primary has the deny policy but not this role.
      tx.putAclRole(ACLRole.of({ ID: OWN_ROLE, Name: 'cautious', Policies: [link(shared.ID)] }))
      put(BY_OWN, [], [OWN_ROLE])
      put(KEPT, [shared.ID])
      put(LESS, [ALLOWING])
    })
    const copies = createReplicators(dc2.state, dependencies)
    copies.start(dc2.endpoints)
    try {
      await eventually('the primary is contacted', () =>
        /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''),
      )
      const seen = new Set<boolean>()
      const look = () => {
        const { watch } = dc2.state.read((tx) => [tx.aclPolicies.all(), tx.aclRoles.all(), tx.aclTokens.all()])
        for (const secret of [LOCAL, BY_ROLE, BY_SHARED, BY_OWN, KEPT]) {
          const isHere = dc2.state.read((tx) => tx.aclTokens.get(secret)).value !== undefined
          if (isHere) seen.add((dc2.endpoints.permissionsOf(secret) as AclPermissions).allows.keyRead('secret/x'))
        }
        watch.onFire(look)
      }
      look()
      if (isRefused) both.failing.set(acl.policyBatchRead.name, 'ACL not found')
      await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Token }))
      both.failing.clear()
      await eventually('the local policy is gone', () => {
        assert.equal(dc2.state.read((tx) => tx.aclPolicies.get(DENYING)).value, undefined)
      })
      const here = dc2.state.read((tx) =>
        tx.aclTokens.all().flatMap((token) => (token.Local ? token.AccessorID : [])),
      ).value
      assert.deepEqual(here, isRefused ? [LESS] : [KEPT, LESS])
      assert.deepEqual([...seen], [false])
      const { allows } = await dc2.endpoints.permissionsOf(LESS)
      assert.deepEqual([allows.keyRead('a'), allows.keyWrite('a')], [true, false])
    } finally {
      copies.stop()
      await both.close()
    }
  })
}

test("a token that would lose a role's deny rule is deleted, even after an attempt with -keep", async () => {
  const both = await federation(['dc1', 'dc2'], { acl: rules })
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  const role = (...policies: string[]) => {
    const made = ACLRole.of({ ID: ROLE, Name: 'readers', Policies: policies.map(link) })
    return { ...made, Hash: roleHash(made) }
  }
  const apps = policy(ALLOWING, 'apps', 'key_prefix "" { policy = "write" }')
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) }))
    tx.putAclPolicy(apps)
    tx.putAclRole(role(ALLOWING))
  })
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
    tx.putAclPolicy(apps)
    tx.putAclPolicy(policy(DENYING, 'no-secrets', 'key_prefix "secret/" { policy = "deny" }'))
    tx.putAclRole(role(ALLOWING, DENYING))
    tx.putAclToken(ACLToken.of({ AccessorID: LOCAL, SecretID: LOCAL, Local: true, Roles: [link(ROLE)] }))
  })
  const copies = createReplicators(dc2.state, dependencies)
  copies.start(dc2.endpoints)
  try {
    await eventually('the primary is contacted', () => /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''))
    const follow = (Keep: boolean) =>
      dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep, Token }))
    await assert.rejects(follow(true), /role "readers"/)
    await follow(false)
    assert.equal(dc2.state.read((tx) => tx.aclTokens.get(LOCAL)).value, undefined)
  } finally {
    copies.stop()
    await both.close()
  }
})

test('a wildcard allow intention is written to the primary only after its exceptions', async () => {
  const both = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const intention = (Name: string, Source: string, Action: string) =>
    normalizeEntry(decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: Source, Action }] }))
  await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) })))
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
    tx.putConfigEntry(intention('*', '*', 'allow'))
    tx.putConfigEntry(intention('web', 'strangers', 'deny'))
  })
  const copies = createReplicators(dc2.state, dependencies)
  copies.start(dc2.endpoints)
  try {
    await eventually('the primary is contacted', () =>
      /"dc1" yet/.test(copies.status['config-entries']?.lastError ?? ''),
    )
    const seen: string[] = []
    const look = () => {
      const { value, watch } = dc1.state.read((tx) => tx.federationEntries.ofKind('service-intentions'))
      seen.push(value.map(({ Name }) => Name).join())
      watch.onFire(look)
    }
    look()
    await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep: true }))
    assert.deepEqual(seen, ['', 'web', '*,web'])
  } finally {
    copies.stop()
    await both.close()
  }
})

test('a wildcard deny intention is migrated even if the primary has different exceptions', async () => {
  const both = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const intention = (Name: string, Source: string, Action: string) =>
    normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: Source, Action }] }))
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) }))
    tx.putConfigEntry(intention('web', 'shop', 'allow'))
    // As written by servers that do not compute hashes.
    tx.putConfigEntry({ ...intention('api', 'shop', 'allow'), Hash: 0 })
  })
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
    tx.putConfigEntry(intention('*', '*', 'deny'))
    tx.putConfigEntry(intention('web', 'strangers', 'allow'))
    tx.putConfigEntry({ ...intention('api', 'strangers', 'deny'), Hash: 0 })
  })
  const copies = createReplicators(dc2.state, dependencies)
  copies.start(dc2.endpoints)
  try {
    await eventually('the primary is contacted', () =>
      /"dc1" yet/.test(copies.status['config-entries']?.lastError ?? ''),
    )
    await assert.rejects(
      dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep: true })),
      /: service-intentions "api", service-intentions "web"$/,
    )
    const there = dc1.state.read((tx) => tx.federationEntries.get('service-intentions', '*')).value
    assert.equal(there?.Sources?.[0]?.Action, 'deny')
  } finally {
    copies.stop()
    await both.close()
  }
})
