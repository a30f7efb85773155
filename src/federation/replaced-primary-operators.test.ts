/**
 * Tests a primary that loses its data and is bootstrapped by an untrusted party, who may also hold an old token. That
 * party gains no permissions in a secondary and cannot run follow-primary there. Known tokens keep working, and only
 * the secondary's operators decide.
 */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, test } from 'node:test'
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import {
  ACLPolicy,
  ACLPolicyBatchGetRequest,
  ACLToken,
  ACLTokenGetRequest,
  ACLTokenResponse,
  CARoot,
  decode,
  encode,
  FollowPrimaryRequest,
  ServiceDefaults,
  StoreIdentity,
} from '#codec'
import { type AclSettingsAndTokens, acl, followPrimary, seedAcls } from '#endpoints'
import { StoredRoots, type WriteTx } from '#state'
import type { KeyValueRecord } from '#store'
import { eventually } from '../../test/support/eventually.ts'
import {
  dependencies,
  type ReplicatingPair,
  replicatingPair,
  tokenReplicationAcl,
} from './replication/testing/replication-fixture.ts'
import { authorityOf } from './testing/ca-fixture.ts'

const id = (digit: number) => `aaaaaaaa-0000-4000-8000-00000000000${digit}`
const CLUSTER = '11111111-1111-1111-1111-111111111111'
const [REPLICATION, OPERATOR, SERVICE, POLICY] = [id(1), id(2), id(3), id(4)]
/** Token of the untrusted party that bootstraps the primary after it lost its data and started with a new store. */
const STRANGER = id(9)
const MANAGEMENT = [{ ID: GLOBAL_MANAGEMENT_ID, Name: '' }]

let pair: ReplicatingPair
afterEach(() => pair.close())

const put = (tx: WriteTx, ID: string, Policies: ACLToken['Policies'], Local = false) =>
  tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies, Local }))
const rightsOf = async (token: string) => (await pair.dc2.endpoints.permissionsOf(token)).allows
const isNobody = (token: string, message?: RegExp) =>
  assert.rejects(async () => rightsOf(token), { code: 'ACL_NOT_FOUND', ...(message && { message }) })
const follow = (Token: string, more: Partial<FollowPrimaryRequest> = {}) =>
  pair.dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Token, ...more }))
const followed = () => pair.dc2.state.read((tx) => tx.followedPrimary()).value
const isOffered = () => eventually('the leader has noticed', () => assert.equal(followed()?.Offered, CLUSTER))
const isTold = async () => {
  const { sent } = pair.dc2
  const before = sent.length
  await isNobody(id(8))
  return sent.slice(before).map(({ method }) => method)
}

/** Starts a primary with data, and a secondary that has replicated it. */
async function begin(access: Partial<AclSettingsAndTokens>): Promise<void> {
  pair = await replicatingPair({ acl: { ...access, tokenTtlMs: 0 } })
  const { dc1, dc2, copies } = pair
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: '' })
  await seedAcls(dc2.state, dependencies, { primary: false, initialManagement: '' })
  await dc1.state.write((tx) => {
    tx.putDataSet(StoreIdentity.of({ ID: 'first' }))
    tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER, Roots: [authorityOf('old').root] }))
    tx.putCaAuthority(authorityOf('old').authority)
    tx.putAclPolicy(ACLPolicy.of({ ID: POLICY, Name: 'p', Rules: 'key_prefix "" { policy = "read" }' }))
    put(tx, REPLICATION, MANAGEMENT)
    put(tx, OPERATOR, MANAGEMENT)
    put(tx, SERVICE, [{ ID: POLICY, Name: '' }])
    tx.putConfigEntry(ServiceDefaults.of({ Name: 'web', Protocol: 'http' }))
  })
  copies.start(dc2.endpoints)
  await eventually('everything is replicated', () => {
    const all = Object.values(copies.status)
    assert.ok(all.length > 3 && all.every(({ lastSuccessWallMs }) => lastSuccessWallMs !== undefined))
  })
  for (const token of [OPERATOR, SERVICE]) await rightsOf(token)
}

/** Wipes the primary and gives its bootstrap token to the untrusted party. */
async function loseData(): Promise<void> {
  await pair.dc1.state.write((tx) => {
    for (const { AccessorID } of tx.aclTokens.all()) tx.deleteAclToken(AccessorID)
    tx.deleteAclPolicy(POLICY)
    tx.deleteConfigEntry('service-defaults', 'web')
    tx.putDataSet(StoreIdentity.of({ ID: 'second' }))
    tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER, Roots: [CARoot.of({ ID: 'new' })] }))
    put(tx, STRANGER, MANAGEMENT)
    // A holder of a service token can recreate it there with more permissions.
    put(tx, SERVICE, MANAGEMENT)
  })
}

async function dump() {
  const records: KeyValueRecord[] = []
  const { index } = await pair.dc1.state.dump((some) => void records.push(...some))
  return () =>
    pair.dc1.state.restore(
      (async function* () {
        yield records
      })(),
      index,
    )
}

for (const { kind, access } of [
  { kind: 'replicates tokens', access: tokenReplicationAcl(REPLICATION) },
  { kind: 'resolves tokens in the primary', access: { ...tokenReplicationAcl(REPLICATION), replicatesTokens: false } },
]) {
  describe(`a secondary that ${kind}`, () => {
    beforeEach(() => begin(access))

    test('never accepts a token that only the new primary knows', async () => {
      const restore = await dump()
      await loseData()
      await isNobody(STRANGER, /^Primary "dc1" is not the cluster that this datacenter replicates from/)
      await isOffered()
      await isNobody(STRANGER)
      await isNobody(id(8), /^Primary "dc1" is not the cluster that this datacenter replicates from/)
      await assert.rejects(follow(STRANGER), { code: 'ACL_NOT_FOUND' })
      assert.ok((await rightsOf(SERVICE)).keyRead('k'), 'known tokens keep working')
      assert.ok(!(await rightsOf(SERVICE)).operatorWrite(), 'known tokens gain no permissions')

      await restore()
      await pair.dc1.state.write((tx) => void put(tx, id(7), MANAGEMENT))
      assert.ok((await rightsOf(id(7))).operatorWrite(), 'the restored primary is trusted again')
      await isNobody(STRANGER)
    })

    test('lets its own operator run follow-primary, with a token of the primary for writes there', async () => {
      await loseData()
      await isOffered()
      await assert.rejects(follow(OPERATOR, { Keep: true }), {
        code: 'PRIMARY_REFUSES',
        message: /-primary-token-file/,
      })
      await pair.dc1.state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Name: 'web', Protocol: 'tcp' })))
      await assert.rejects(follow(OPERATOR, { Keep: true, PrimaryToken: STRANGER }), { code: 'PRIMARY_HAS_OTHERS' })
      // follow-primary must read the objects that were already migrated.
      await assert.rejects(follow(OPERATOR), { code: 'PRIMARY_REFUSES', message: /-primary-token-file/ })
      await pair.dc1.state.write((tx) => tx.deleteConfigEntry('service-defaults', 'web'))
      await pair.dc1.state.write((tx) => void tx.deleteAclToken(SERVICE))
      await follow(OPERATOR, { Keep: true, PrimaryToken: STRANGER })
      const kept = pair.dc1.state.read((tx) => tx.federationEntries.get('service-defaults', 'web')).value
      assert.ok(kept)
      await eventually('the new primary is trusted', async () => assert.ok((await rightsOf(STRANGER)).operatorWrite()))
    })

    test('queries the primary once for an unknown token', async () => {
      assert.deepEqual(await isTold(), ['ACL.TokenRead'])
      await loseData()
      await isOffered()
      const asked = (await isTold()).filter((method) => !/List|Roots/.test(method))
      assert.deepEqual(asked, ['ACL.TokenRead'])
    })
  })
}

for (const { who, saysWhose } of [
  { who: 'a primary', saysWhose: true },
  { who: 'a primary that does not identify itself', saysWhose: false },
]) {
  test(`a response from ${who} is not trusted, even if its data is restored right afterwards`, async () => {
    await begin({ ...tokenReplicationAcl(REPLICATION), replicatesTokens: false })
    pair.copies.stop()
    const { dc1 } = pair
    const restore = await dump()
    await loseData()
    const handle = dc1.endpoints.handle.bind(dc1.endpoints)
    let restored = 0
    dc1.endpoints.handle = async (method, ...rest) => {
      const answer = await handle(method, ...rest)
      if (method !== acl.tokenRead.name) return answer
      if (restored++ === 0) await restore()
      if (saysWhose) return answer
      return encode(ACLTokenResponse, { ...decode(ACLTokenResponse, answer), SourceRoots: null })
    }
    await isNobody(STRANGER)
    assert.ok(restored > 0)
    assert.ok((await rightsOf(SERVICE)).keyRead('k'))
    assert.ok((await rightsOf(OPERATOR)).operatorWrite())
  })
}

test('a primary that lost its data can neither revoke nor validate tokens for client agents', async () => {
  await begin({ ...tokenReplicationAcl(REPLICATION), replicatesTokens: false })
  const { endpoints } = pair.dc2
  const read = (TokenID: string) =>
    endpoints.call(acl.tokenRead, ACLTokenGetRequest.of({ TokenID, TokenIDType: 'secret', Datacenter: 'dc2' }))
  assert.equal((await read(SERVICE)).Token?.AccessorID, SERVICE)
  await loseData()
  await pair.dc1.state.write((tx) => void tx.deleteAclToken(OPERATOR))
  for (const token of [SERVICE, OPERATOR, STRANGER]) await assert.rejects(read(token), { code: 'TOKEN_NOT_CHECKED' })
  await assert.rejects(read(id(8)), { code: 'REMOTE_REFUSED' })
})

test('client agents resolve the policies of a non-replicated token only from the trusted primary', async () => {
  await begin({ ...tokenReplicationAcl(REPLICATION), replicatesTokens: false })
  const resolve = (Token: string) =>
    pair.dc2.endpoints.call(
      acl.policyResolve,
      ACLPolicyBatchGetRequest.of({ Token, PolicyIDs: [POLICY], Datacenter: 'dc2' }),
    )
  assert.equal((await resolve(SERVICE)).Policies?.[0]?.Name, 'p')
  assert.deepEqual((await resolve(OPERATOR)).Policies, [])
  await assert.rejects(resolve(id(8)), /ACL not found/)
  await loseData()
  await assert.rejects(resolve(STRANGER), { code: 'TOKEN_NOT_CHECKED' })
})

test("only lookups of known tokens use the slots reserved for the server's own requests", async () => {
  await begin({ ...tokenReplicationAcl(REPLICATION), replicatesTokens: false })
  const { endpoints, sent } = pair.dc2
  const isOwn = async (ask: () => unknown) => {
    const before = sent.length
    await ask()
    return sent.slice(before).flatMap(({ method, own }) => (method === 'ACL.TokenRead' ? [own === true] : []))
  }
  assert.deepEqual(await isOwn(() => rightsOf(SERVICE)), [true])
  assert.deepEqual(await isOwn(() => isNobody(id(8))), [false])
  const read = ACLTokenGetRequest.of({ TokenID: SERVICE, TokenIDType: 'secret' })
  assert.deepEqual(await isOwn(() => endpoints.call(acl.tokenRead, read)), [false])
})

test('a blocking token read blocks only once, although a primary that does not identify itself is queried twice', async () => {
  await begin({ ...tokenReplicationAcl(REPLICATION), replicatesTokens: false })
  pair.copies.stop()
  const { dc1, dc2 } = pair
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  let waits = 0
  dc1.endpoints.handle = async (method, body, ...rest) => {
    const answer = await handle(method, body, ...rest)
    if (method !== acl.tokenRead.name) return answer
    const { TokenID, MinQueryIndex } = decode(ACLTokenGetRequest, body)
    if (TokenID === SERVICE && MinQueryIndex > 0) waits++
    return encode(ACLTokenResponse, { ...decode(ACLTokenResponse, answer), SourceRoots: null })
  }
  const asked = ACLTokenGetRequest.of({ TokenID: SERVICE, TokenIDType: 'secret', Datacenter: 'dc2' })
  const { Index } = await dc2.endpoints.call(acl.tokenRead, asked)
  const after = await dc2.endpoints.call(acl.tokenRead, { ...asked, MinQueryIndex: Index, MaxQueryTime: 1e6 })
  assert.deepEqual([after.Token?.AccessorID, after.Index, waits], [SERVICE, Index, 1])
})
