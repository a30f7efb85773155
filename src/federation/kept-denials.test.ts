/**
 * What a token of one datacenter alone is denied stays denied at every moment while its datacenter joins a primary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { policyHash, roleHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLRole, ACLToken, FollowPrimaryRequest } from '#codec'
import { type AclPermissions, acl, followPrimary, seedAcls } from '#endpoints'
import { entryFromValue, normalizeEntry, storedEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { createReplicators } from './replication/testing/copies-fixture.ts'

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

// More policies than one transaction copies, or a role, which is copied beside them.
for (const { how, others, byRole } of [
  { how: 'by a policy of many', others: 40, byRole: false },
  { how: 'by a role', others: 5, byRole: true },
]) {
  test(`a token keeps its rights, and what it is denied ${how}, all the time`, async () => {
    const both = await federation(['dc1', 'dc2'], { acl: rules })
    const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
    for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
    await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) })))
    await dc2.state.write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
      tx.putAclPolicy(policy(ALLOWING, 'apps', 'key_prefix "" { policy = "write" }'))
      tx.putAclPolicy(policy(DENYING, 'no-secrets', 'key_prefix "secret/" { policy = "deny" }'))
      // Says the same under a name that the other one could get in the primary.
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
      await eventually('the primary is met', () => /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''))
      const seen = new Set<string>()
      const look = () => {
        const { watch } = dc2.state.read((tx) => [tx.aclPolicies.all(), tx.aclRoles.all()])
        const { allows } = dc2.endpoints.permissionsOf(LOCAL) as AclPermissions
        seen.add(
          `${allows.keyWrite('a') ? 'writes' : 'lost its rights'}${allows.keyWrite('secret/x') ? ', also secrets' : ''}`,
        )
        watch.onFire(look)
      }
      look()
      await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep: true, Token }))
      await eventually('the primary is copied', () =>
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
  { what: 'others keep what the primary has', isRefused: false },
  { what: 'nothing counts as there that the primary does not show', isRefused: true },
]) {
  test(`without -keep, a token that would lose a denial goes, and ${what}`, async () => {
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
      // The primary has this role without the denial.
      tx.putAclRole(ACLRole.of({ ID: SHARED_ROLE, Name: 'readers', Policies: [link(READ_ONLY), link(DENYING)] }))
      put(BY_SHARED, [], [SHARED_ROLE])
      // The primary has the denial without this role.
      tx.putAclRole(ACLRole.of({ ID: OWN_ROLE, Name: 'cautious', Policies: [link(shared.ID)] }))
      put(BY_OWN, [], [OWN_ROLE])
      put(KEPT, [shared.ID])
      put(LESS, [ALLOWING])
    })
    const copies = createReplicators(dc2.state, dependencies)
    copies.start(dc2.endpoints)
    try {
      await eventually('the primary is met', () => /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''))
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
      await eventually('what was made here is gone', () => {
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

test('a token that would lose a denial with a role goes also after an attempt with -keep', async () => {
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
    await eventually('the primary is met', () => /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''))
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

test('what an intention allows to all is in the primary only after its exceptions', async () => {
  const both = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const intention = (Name: string, Source: string, Action: string) =>
    normalizeEntry(entryFromValue({ Kind: 'service-intentions', Name, Sources: [{ Name: Source, Action }] }))
  await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) })))
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
    tx.putConfigEntry(intention('*', '*', 'allow'))
    tx.putConfigEntry(intention('web', 'strangers', 'deny'))
  })
  const copies = createReplicators(dc2.state, dependencies)
  copies.start(dc2.endpoints)
  try {
    await eventually('the primary is met', () => /"dc1" yet/.test(copies.status['config-entries']?.lastError ?? ''))
    const seen: string[] = []
    const look = () => {
      const { value, watch } = dc1.state.read((tx) => tx.configEntries.ofKind('service-intentions'))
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

test('what is denied to all is taken along, though the primary has other exceptions', async () => {
  const both = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const intention = (Name: string, Source: string, Action: string) =>
    storedEntry(entryFromValue({ Kind: 'service-intentions', Name, Sources: [{ Name: Source, Action }] }))
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(1) }))
    tx.putConfigEntry(intention('web', 'shop', 'allow'))
    // As servers write it that know no hashes.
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
    await eventually('the primary is met', () => /"dc1" yet/.test(copies.status['config-entries']?.lastError ?? ''))
    await assert.rejects(
      dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: id(1), Keep: true })),
      /: service-intentions "api", service-intentions "web"$/,
    )
    const there = dc1.state.read((tx) => tx.configEntries.get('service-intentions', '*')).value
    assert.equal(there?.Sources?.[0]?.Action, 'deny')
  } finally {
    copies.stop()
    await both.close()
  }
})
