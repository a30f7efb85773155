/**
 * Tests a primary that changes between `follow-primary -keep` and the first replication, while the secondary has both
 * its policies and their migrated copies. No token may lose a deny rule.
 */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, test } from 'node:test'
import { policyHash, roleHash, tokenHash } from '#acl'
import { ACLPolicy, ACLRole, ACLToken, ACLTokenSetRequest, FollowPrimaryRequest, StoreIdentity } from '#codec'
import { acl, followPrimary, seedAcls } from '#endpoints'
import { StoredRoots, type WriteTx } from '#state'
import type { KeyValueRecord } from '#store'
import { eventually } from '../../test/support/eventually.ts'
import {
  dependencies,
  type ReplicatingPair,
  replicatingPair,
  tokenReplicationAcl,
} from './replication/testing/replication-fixture.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const READ_ONLY = '00000000-0000-0000-0000-000000000002'
const id = (n: number) => `${n}`.repeat(8).concat('-1111-4111-8111-111111111111')
const [CLUSTER, OTHER, DENYING, ROLE] = [id(1), id(2), id(3), id(4)]
const link = (ID: string) => ({ ID, Name: '' })

let pair: ReplicatingPair
let secrets: string[]

/** Reinitializes the primary with a new data set, without its policies and roles. */
const begin = (ClusterID: string, ID: string) =>
  pair.dc1.state.write((tx) => {
    for (const policy of tx.aclPolicies.all()) if (policy.Name.startsWith('no-')) tx.deleteAclPolicy(policy.ID)
    for (const role of tx.aclRoles.all()) tx.deleteAclRole(role.ID)
    tx.putDataSet(StoreIdentity.of({ ID }))
    tx.putCaRoots(StoredRoots.of({ ClusterID }))
  })
const putDenial = ({ state }: ReplicatingPair['dc1']) =>
  state.write((tx) => {
    const policy = ACLPolicy.of({ ID: DENYING, Name: 'no-secrets', Rules: 'key_prefix "secret/" { policy = "deny" }' })
    const role = ACLRole.of({ ID: ROLE, Name: 'careful', Policies: [link(DENYING)] })
    tx.putAclPolicy({ ...policy, Hash: policyHash(policy) })
    tx.putAclRole({ ...role, Hash: roleHash(role) })
  })
/**
 * Takes a snapshot of the primary.
 *
 * @returns a function that restores it
 */
async function save(): Promise<() => Promise<unknown>> {
  const records: KeyValueRecord[] = []
  const { index } = await pair.dc1.state.dump((some) => void records.push(...some))
  async function* saved() {
    yield records
  }
  return () => pair.dc1.state.restore(saved(), index)
}
/**
 * Makes the secondary check the primary's identity.
 *
 * @returns whether it would replicate from that primary
 */
const look = () =>
  pair.identity.confirm(pair.dc2.endpoints, new AbortController().signal).then(
    () => true,
    (error: { code: string }) => {
      assert.match(error.code, /^(OWN_DATA|PRIMARY_REPLACED)$/)
      return false
    },
  )
const keep = (ClusterID: string) =>
  pair.dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID, Keep: true, Token }))

/** Creates local tokens that may read everything but secrets, one for each way of linking the deny policy. */
async function makeTokens(): Promise<void> {
  const all = link(READ_ONLY)
  for (const links of [
    { Policies: [all, link(DENYING)] },
    { Policies: [all, { ID: '', Name: 'no-secrets' }] },
    { Policies: [all], Roles: [link(ROLE)] },
    { Policies: [all], Roles: [{ ID: '', Name: 'careful' }] },
  ]) {
    const args = ACLTokenSetRequest.of({ ACLToken: ACLToken.of({ Local: true, ...links }), Token })
    secrets.push((await pair.dc2.endpoints.call(acl.tokenSet, args)).SecretID)
  }
}

/** Replicates, after follow-primary if necessary, and asserts that all tokens have their original permissions. */
async function copyAndCompare(ClusterID: string): Promise<void> {
  const { dc1, dc2, copies } = pair
  if (!(await look())) await keep(ClusterID)
  copies.start(dc2.endpoints)
  const ids = ({ state }: typeof dc1) =>
    state.read((tx) => [...tx.aclPolicies.all(), ...tx.aclRoles.all()].map(({ ID }) => ID)).value
  await eventually('the primary is replicated', () => assert.deepEqual(ids(dc2), ids(dc1)))
  const may = await Promise.all(
    secrets.map(async (secret) => {
      const { allows } = await dc2.endpoints.permissionsOf(secret)
      return ['a', 'secret/x'].filter((key) => allows.keyRead(key)).join()
    }),
  )
  assert.deepEqual(may, Array(secrets.length).fill('a'))
}

beforeEach(async () => {
  pair = await replicatingPair({ acl: tokenReplicationAcl(Token) })
  secrets = []
  for (const { state } of [pair.dc1, pair.dc2]) {
    await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  }
  await begin(CLUSTER, 'first')
  await pair.dc2.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) })))
  await putDenial(pair.dc2)
  await makeTokens()
  await look()
})
afterEach(() => pair.close())

test('tokens keep their deny rules when yet another primary is followed', async () => {
  await keep(CLUSTER)
  await makeTokens()
  await begin(OTHER, 'second')
  assert.equal(await look(), false)
  await makeTokens()
  await copyAndCompare(OTHER)
})

for (const [which, cluster] of [
  ['another', OTHER],
  ['the same', CLUSTER],
] as const) {
  test(`tokens keep their deny rules when the primary is restored on an empty server with ${which} cluster ID`, async () => {
    await keep(CLUSTER)
    const restore = await save()
    await begin(cluster, 'second')
    assert.equal(await look(), false)
    await makeTokens()
    await restore()
    await look()
    await makeTokens()
    await copyAndCompare(CLUSTER)
  })
}

test('a primary that was replicated after follow-primary needs no confirmation once it is restored', async () => {
  await keep(CLUSTER)
  await copyAndCompare(CLUSTER)
  pair.copies.stop()
  const restore = await save()
  await begin(OTHER, 'second')
  assert.equal(await look(), false)
  await restore()
  assert.equal(await look(), true)
})

/**
 * Replicates from a primary that has the deny policy, then wipes that primary.
 *
 * @returns a function that restores its data
 */
async function loseCopiedPrimary(next: string): Promise<() => Promise<unknown>> {
  await putDenial(pair.dc1)
  await copyAndCompare(CLUSTER)
  pair.copies.stop()
  const restore = await save()
  await begin(next, 'second')
  assert.equal(await look(), false)
  return restore
}

test("tokens keep their deny rules when the new primary restores the previous primary's snapshot", async () => {
  const restore = await loseCopiedPrimary(CLUSTER)
  await keep(CLUSTER)
  await makeTokens()
  await restore()
  assert.equal(await look(), false)
  // The local role now links to the migrated copy of its policy, and the role in the snapshot does not.
  await assert.rejects(keep(CLUSTER), { code: 'PRIMARY_HAS_OTHERS', message: /: role "careful"$/ })
  await pair.dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Token }))
  await copyAndCompare(CLUSTER)
})

test('tokens keep their deny rules when the primary returns after follow-primary for another one failed midway', async () => {
  const restore = await loseCopiedPrimary(OTHER)
  const { state } = pair.dc2
  const write = state.write.bind(state)
  const hasCopies = () => state.read((tx) => tx.aclRoles.all().length > 1).value
  state.write = (...args) => (hasCopies() ? Promise.reject(new Error('the store is away')) : write(...args))
  await assert.rejects(keep(OTHER), /the store is away/)
  state.write = write
  await makeTokens()
  await restore()
  await copyAndCompare(CLUSTER)
})

/** Makes follow-primary for OTHER fail after tokens already link to the migrated copies. */
async function failMidway(): Promise<void> {
  const { state } = pair.dc2
  // More tokens than the final transaction relinks, so that some are relinked before it.
  for (let times = 0; times < 2; times++) await makeTokens()
  const write = state.write.bind(state)
  const isKept = ({ ID }: { readonly ID: string }) => [READ_ONLY, DENYING].includes(ID)
  const isLinked = () =>
    state.read((tx) => tx.aclTokens.all().some(({ Local, Policies }) => Local && !Policies?.every(isKept))).value
  state.write = (...args) => (isLinked() ? Promise.reject(new Error('the store is away')) : write(...args))
  await assert.rejects(keep(OTHER), /the store is away/)
  state.write = write
}

/** Makes follow-primary for OTHER fail at its first request to that primary. */
function failAtStart(): Promise<void> {
  const mistyped = FollowPrimaryRequest.of({ ClusterID: OTHER, Keep: true, Token, PrimaryToken: id(5) })
  return assert.rejects(pair.dc2.endpoints.call(followPrimary, mistyped), { code: 'PRIMARY_REFUSES' })
}

const twoFailures = {
  async 'and the next one at its start'() {
    await failMidway()
    await failAtStart()
  },
  async 'while another one was about to start'() {
    const { state } = pair.dc2
    const write = state.write.bind(state)
    state.write = async (...args) => {
      state.write = write
      await failMidway()
      return write(...args)
    }
    await failAtStart()
  },
}
for (const [when, fail] of Object.entries(twoFailures)) {
  test(`tokens keep their deny rules when the primary returns after one attempt failed midway ${when}`, async () => {
    const restore = await loseCopiedPrimary(OTHER)
    await fail()
    await restore()
    assert.equal(await look(), false)
    await assert.rejects(keep(CLUSTER), { code: 'PRIMARY_HAS_OTHERS', message: /: role "careful"$/ })
    await pair.dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Token }))
    await copyAndCompare(CLUSTER)
  })
}

test('the original primary needs no confirmation if attempts to follow another one changed nothing locally', async () => {
  const restore = await loseCopiedPrimary(OTHER)
  await failAtStart()
  await restore()
  assert.equal(await look(), true)
})

test('tokens keep their deny rules if another primary is detected just before the first replication writes', async () => {
  await keep(CLUSTER)
  const { state } = pair.dc2
  const write = state.write.bind(state)
  const [held, released, ended] = [
    Promise.withResolvers(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  state.write = async (plan, ...rest) => {
    const unlessDeleting: typeof plan = (tx) => {
      const value = plan(tx)
      if (tx.aclPolicies.get(DENYING) === undefined) throw held
      return value
    }
    try {
      return await write(unlessDeleting, ...rest)
    } catch (error) {
      if (error !== held) throw error
      state.write = write
      held.resolve(undefined)
      await released.promise
      return write(plan, ...rest).finally(ended.resolve)
    }
  }
  pair.copies.start(pair.dc2.endpoints)
  await held.promise
  await begin(OTHER, 'second')
  assert.equal(await look(), false)
  await makeTokens()
  released.resolve()
  await ended.promise
  await copyAndCompare(OTHER)
})

/** `-keep` migrates everything but one global token, which the primary has with a different secret. */
async function keepAllButOne(): Promise<void> {
  for (const [n, { state }] of [pair.dc1, pair.dc2].entries()) {
    const token = ACLToken.of({ AccessorID: id(8), SecretID: id(6 + n), Policies: [link(READ_ONLY)] })
    await state.write((tx) => tx.putAclToken({ ...token, Hash: tokenHash(token) }))
  }
  await assert.rejects(keep(CLUSTER), { code: 'PRIMARY_HAS_OTHERS' })
}
const follow = () => pair.dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Token }))

const weakenings: Record<string, (tx: WriteTx, copy: ACLPolicy) => unknown> = {
  deleted: (tx, { ID }) => tx.deleteAclPolicy(ID),
  'given other rules': (tx, copy) => tx.putAclPolicy({ ...copy, Rules: '' }),
  'moved to another datacenter': (tx, copy) => tx.putAclPolicy({ ...copy, Datacenters: ['dc1'] }),
}
for (const [how, weaken] of Object.entries(weakenings)) {
  test(`tokens are deleted if their deny policy was ${how} in the primary before follow-primary, even via a role`, async () => {
    await keepAllButOne()
    await pair.dc1.state.write((tx) => weaken(tx, tx.aclPolicies.byName('no-secrets') ?? assert.fail()))
    await follow()
    const local = pair.dc2.state.read((tx) => tx.aclTokens.all().filter(({ Local }) => Local)).value
    assert.deepEqual(local, [])
  })
}

test('no token is deleted because of a primary that silently replaced the offered one', async () => {
  await keepAllButOne()
  const restore = await save()
  await begin(OTHER, 'second')
  await assert.rejects(follow(), { code: 'PRIMARY_CHANGED' })
  await restore()
  await follow()
  await copyAndCompare(CLUSTER)
})

test('nothing is migrated to a primary that silently replaced the offered one', async () => {
  await begin(CLUSTER, 'second')
  await assert.rejects(keep(CLUSTER), { code: 'PRIMARY_CHANGED' })
  assert.equal(pair.dc1.state.read((tx) => tx.aclPolicies.byName('no-secrets')).value, undefined)
})

/**
 * A failing attempt fetches the migrated deny policy while it has no rules; then the policy is repaired.
 *
 * @returns the policy's ID
 */
async function getWeakCopy(): Promise<string> {
  await keepAllButOne()
  const { dc1, dc2 } = pair
  const copy = dc1.state.read((tx) => tx.aclPolicies.byName('no-secrets')).value ?? assert.fail()
  await dc1.state.write((tx) => tx.putAclPolicy({ ...copy, Rules: '' }))
  const write = dc2.state.write.bind(dc2.state)
  const hasCopies = () => dc2.state.read((tx) => tx.aclRoles.all().length > 1).value
  dc2.state.write = (...args) => (hasCopies() ? Promise.reject(new Error('the store is away')) : write(...args))
  await assert.rejects(follow(), /the store is away/)
  dc2.state.write = write
  await dc1.state.write((tx) => tx.putAclPolicy(copy))
  return copy.ID
}

test('tokens are not linked to a weakened policy that an attempt fetched before it was repaired', async () => {
  await getWeakCopy()
  await follow()
  for (const secret of secrets)
    assert.equal((await pair.dc2.endpoints.permissionsOf(secret)).allows.keyRead('secret/x'), false)
})

test('if another token pins the weakened policy, the affected tokens are deleted and new tokens get the repaired one', async () => {
  const Policies = [link(await getWeakCopy())]
  const { state } = pair.dc2
  await state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: id(5), SecretID: id(5), Local: true, Policies })))
  await follow()
  const local = state.read((tx) => tx.aclTokens.all().filter(({ Local }) => Local)).value
  assert.deepEqual(
    local.map(({ AccessorID }) => AccessorID),
    [id(5)],
  )
  secrets = []
  await makeTokens()
  for (const secret of secrets)
    assert.equal((await pair.dc2.endpoints.permissionsOf(secret)).allows.keyRead('secret/x'), false)
})

test('a token is deleted if its role survives but links only to a policy that follow-primary weakens', async () => {
  await keepAllButOne()
  const { dc1, dc2 } = pair
  const copy = dc1.state.read((tx) => tx.aclPolicies.byName('no-secrets')).value ?? assert.fail()
  const shared = (policy: string) => ACLRole.of({ ID: id(6), Name: 'shared', Policies: [link(policy)] })
  // The state after a failed attempt. The primary has since moved the deny rule to another policy.
  await dc2.state.write((tx) => {
    tx.putAclPolicy({ ...copy, CreateIndex: 0 })
    tx.putAclRole(shared(copy.ID))
    const links = { Policies: [link(READ_ONLY)], Roles: [link(id(6))] }
    tx.putAclToken(ACLToken.of({ AccessorID: id(5), SecretID: id(5), Local: true, ...links }))
  })
  await dc1.state.write((tx) => {
    tx.putAclPolicy({ ...copy, ID: id(7), Name: 'moved' })
    tx.putAclPolicy({ ...copy, Rules: '' })
    tx.putAclRole(shared(id(7)))
  })
  await follow()
  assert.equal(dc2.state.read((tx) => tx.aclTokens.get(id(5))).value, undefined)
})
