/**
 * Property test with random ACL data: after follow-primary, a local token keeps every deny rule or is deleted.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileAuthorizer, roleHash } from '#acl'
import { errorMessageOf, Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { type ACLToken, FollowPrimaryRequest } from '#codec'
import { followPrimary, seedAcls } from '#endpoints'
import { type ReadTx, StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { createReplicators } from './replication/testing/replication-fixture.ts'
import { allowed, id, POLICIES, ROLES, randomAclGenerator, rulesOf } from './testing/random-fixture.ts'

const [SHARED, OWN] = ['00000000-0000-0000-0000-00000000bbbb', '00000000-0000-0000-0000-00000000cccc']
const CLUSTER = '11111111-1111-1111-1111-111111111111'
const TOKENS = 24
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

for (const { how, Token, Keep, defaultPolicy, seeds } of [
  { how: 'with a shared management token', Token: SHARED, Keep: false, defaultPolicy: 'deny', seeds: [1, 2, 3] },
  {
    how: "with the secondary's own management token",
    Token: OWN,
    Keep: false,
    defaultPolicy: 'deny',
    seeds: [5, 6, 7],
  },
  { how: 'after -keep', Token: SHARED, Keep: true, defaultPolicy: 'deny', seeds: [9, 10, 11] },
  { how: 'with a default allow policy', Token: SHARED, Keep: false, defaultPolicy: 'allow', seeds: [13, 14, 15] },
] as const) {
  test(`no token loses a deny rule when a primary is followed ${how}`, async () => {
    for (const seed of seeds) {
      const acl = {
        enabled: true,
        defaultPolicy,
        replicatesTokens: true,
        replicationToken: () => SHARED,
      } as const
      const both = await federation(['dc1', 'dc2'], { acl })
      const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
      const copies = createReplicators(dc2.state, dependencies)
      try {
        await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: SHARED })
        await seedAcls(dc2.state, dependencies, { primary: true, initialManagement: Token })
        const make = randomAclGenerator(seed)
        const policies = Array.from({ length: POLICIES }, (_, n) => make.policy(n))
        const roles = Array.from({ length: ROLES }, (_, n) => make.role(n))
        const tokens = Array.from({ length: TOKENS }, (_, n) => make.token(n, true))
        await dc2.state.write((tx) => {
          tx.putCaRoots(StoredRoots.of({ ClusterID: id(1, 1) }))
          for (const policy of policies) tx.putAclPolicy(policy)
          for (const role of roles) tx.putAclRole(role)
          for (const token of tokens) tx.putAclToken(token)
        })
        await dc1.state.write((tx) => {
          tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER }))
          for (const [n, policy] of make.some([...policies.entries()], 0.6)) {
            tx.putAclPolicy(make.some([policy], 0.6)[0] ?? make.policy(n))
          }
          for (const [n, role] of make.some([...roles.entries()], 0.6)) {
            tx.putAclRole(make.some([role], 0.6)[0] ?? make.role(n))
          }
        })
        const before = dc2.state.read((tx) => tokens.map((token) => rulesOf(tx, token))).value
        const compiled = (rules: ReturnType<typeof rulesOf>) => allowed(compileAuthorizer(rules, acl))
        const isHere = (tx: ReadTx, { AccessorID }: ACLToken) => tx.aclTokens.get(AccessorID) !== undefined
        /** Returns the permissions that a token has now and that a rule used to deny. */
        const lostBy = (tx: ReadTx, token: ACLToken, n: number): string => {
          const [old, now] = [before[n] ?? [], rulesOf(tx, tx.aclTokens.get(token.AccessorID) ?? token)]
          const [could, undenied] = [compiled(old), compiled([...old, ...now])]
          return [...compiled(now)].filter((right) => !could.has(right) && !undenied.has(right)).join()
        }
        const everLost = new Set<string>()
        const look = () => {
          const { value, watch } = dc2.state.read((tx) => {
            for (const all of [tx.aclTokens, tx.aclPolicies, tx.aclRoles]) all.all()
            return tokens.flatMap((token, n) => (isHere(tx, token) ? [`token ${n}: ${lostBy(tx, token, n)}`] : []))
          })
          for (const one of value) if (!one.endsWith(': ')) everLost.add(one)
          watch.onFire(look)
        }
        look()
        copies.start(dc2.endpoints)
        await eventually('the primary is contacted', () =>
          /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''),
        )
        const follow = (keep: boolean) =>
          dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Keep: keep, Token }))
        await follow(Keep).catch((error: unknown) => {
          assert.match(errorMessageOf(error), /has different objects with the same names/)
          return follow(false)
        })
        await eventually('the primary is replicated', () =>
          ['acl-policies', 'acl-roles'].every((type) => copies.status[type]?.lastSuccessWallMs !== undefined),
        )
        assert.deepEqual([...everLost], [])
        if (Keep) continue
        const lost = dc2.state.read((tx) =>
          tokens.map((token, n) => (isHere(tx, token) ? 'here' : lostBy(tx, token, n))),
        ).value
        for (const [n, rights] of lost.entries()) assert.notEqual(rights, '', `token ${n} was deleted unnecessarily`)
      } catch (error) {
        throw new Error(`seed ${seed}: ${errorMessageOf(error)}`, { cause: error })
      } finally {
        copies.stop()
        await both.close()
      }
    }
  })
}

test('with -keep, tokens keep their permissions despite name conflicts with the primary, and gain none there', async () => {
  for (const seed of [21, 22, 24]) {
    const acl = {
      enabled: true,
      defaultPolicy: 'deny',
      replicatesTokens: true,
      replicationToken: () => SHARED,
    } as const
    const both = await federation(['dc1', 'dc2'], { acl })
    const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
    const copies = createReplicators(dc2.state, dependencies)
    try {
      for (const { state } of [dc1, dc2]) {
        await seedAcls(state, dependencies, { primary: true, initialManagement: SHARED })
      }
      const make = randomAclGenerator(seed)
      const tokens = Array.from({ length: TOKENS }, (_, n) => make.token(n, n % 2 === 0))
      await dc2.state.write((tx) => {
        tx.putCaRoots(StoredRoots.of({ ClusterID: id(1, 1) }))
        for (let n = 0; n < POLICIES; n++) tx.putAclPolicy(make.policy(n))
        for (let n = 0; n < ROLES; n++) tx.putAclRole(make.role(n))
        for (const token of tokens) tx.putAclToken(token)
      })
      await dc1.state.write((tx) => {
        tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER }))
        for (let n = 0; n < POLICIES; n += 2) tx.putAclPolicy({ ...make.policy(n), ID: id(5, n) })
        for (let n = 0; n < ROLES; n += 2) {
          const role = { ...make.role(n), ID: id(6, n), Policies: [{ ID: id(5, 0), Name: '' }] }
          tx.putAclRole({ ...role, Hash: roleHash(role) })
        }
      })
      const rights = () =>
        dc2.state.read((tx) =>
          tokens.map(({ AccessorID }) => {
            const token = tx.aclTokens.get(AccessorID)
            // A token without links is not migrated.
            return token === undefined ? [] : [...allowed(compileAuthorizer(rulesOf(tx, token), acl))]
          }),
        ).value
      const before = rights()
      copies.start(dc2.endpoints)
      await eventually('the primary is contacted', () =>
        /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''),
      )
      const decision = FollowPrimaryRequest.of({ ClusterID: CLUSTER, Keep: true, Token: SHARED })
      await dc2.endpoints.call(followPrimary, decision)
      await eventually('the primary is replicated', () =>
        ['acl-policies', 'acl-roles', 'acl-tokens'].every(
          (type) => copies.status[type]?.lastSuccessWallMs !== undefined,
        ),
      )
      for (const [n, now] of rights().entries()) assert.deepEqual(now, before[n], `token ${n}`)
      const there = dc1.state.read((tx) =>
        tokens.flatMap(({ AccessorID }) => {
          const token = tx.aclTokens.get(AccessorID)
          return token === undefined ? [] : [...allowed(compileAuthorizer(rulesOf(tx, token, 'dc1'), acl))]
        }),
      ).value
      assert.deepEqual(there, [])
    } catch (error) {
      throw new Error(`seed ${seed}: ${errorMessageOf(error)}`, { cause: error })
    } finally {
      copies.stop()
      await both.close()
    }
  }
})
