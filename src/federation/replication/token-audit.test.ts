/**
 * Revocation in a secondary whose replication token no longer works.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, GLOBAL_MANAGEMENT_ID } from '#acl'
import { ManualClock } from '#base'
import { ACLPolicy, ACLRole, ACLToken, FollowPrimaryRequest } from '#codec'
import { followPrimary, seedAcls } from '#endpoints'
import { StoredRoots, type WriteTx } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { createReplicators, dependencies, tokenReplicationAcl } from './testing/replication-fixture.ts'

const id = (n: number) => `aaaaaaaa-0000-4000-8000-${String(n).padStart(12, '0')}`
const [MANAGEMENT, REPLICATION, SERVICE, OTHER, LOCAL, POLICY, ROLE] = [id(1), id(2), id(3), id(4), id(5), id(6), id(7)]
const [CLUSTER, OTHER_CLUSTER] = [id(8), id(9)]
const READS_KEYS = 'key_prefix "" { policy = "read" }'

const link = (ID: string) => [{ ID, Name: '' }]
const token = (secret: string, fields: Partial<ACLToken>) =>
  ACLToken.of({ AccessorID: secret, SecretID: secret, Hash: Buffer.from(JSON.stringify(fields)), ...fields })
const policy = (Rules: string) => ACLPolicy.of({ ID: POLICY, Name: 'p', Rules, Hash: Buffer.from(`p${Rules}`) })
const role = (Policies: ACLRole['Policies']) => ACLRole.of({ ID: ROLE, Name: 'r', Policies, Hash: Buffer.from('r') })

/** Starts a primary and a secondary that has replicated all tokens. Retries run on a manual clock. */
async function replicated(context: TestContext) {
  let replicationToken = REPLICATION
  const all = await federation(['dc1', 'dc2'], {
    acl: { ...tokenReplicationAcl(''), replicationToken: () => replicationToken },
  })
  const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
  const inPrimary = (write: (tx: WriteTx) => unknown) => dc1.state.write((tx) => void write(tx))
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: MANAGEMENT })
  await inPrimary((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER }))
    tx.putAclPolicy(policy(READS_KEYS))
    tx.putAclRole(role(link(POLICY)))
    tx.putAclToken(token(REPLICATION, { Policies: link(GLOBAL_MANAGEMENT_ID) }))
    tx.putAclToken(token(SERVICE, { Policies: link(POLICY) }))
    tx.putAclToken(token(OTHER, { Roles: link(ROLE) }))
  })
  const clock = new ManualClock()
  const audits = { failed: 0 }
  const log = {
    ...dependencies.log,
    named: () => log,
    debug(message: string) {
      if (message === 'token audit failed') audits.failed++
    },
  }
  const copies = createReplicators(dc2.state, { ...dependencies, clock, log })
  context.after(async () => {
    copies.stop()
    await all.close()
  })
  const until = (what: string, check: () => boolean | Promise<boolean>) =>
    eventually(what, () => {
      clock.advance(5_000)
      return check()
    })
  const has = (secret: string) => dc2.state.read((tx) => tx.aclTokens.bySecret(secret)).value !== undefined
  copies.start(dc2.endpoints)
  await until('the tokens are replicated', () => has(REPLICATION) && has(OTHER))
  await dc2.state.write((tx) => void tx.putAclToken(token(LOCAL, { Local: true, Policies: link(POLICY) })))
  return {
    ...{ all, dc2, clock, copies, audits, inPrimary, until, has },
    reads: async (secret: string) => (await dc2.endpoints.permissionsOf(secret)).allows.keyRead('k'),
    useToken(secret: string) {
      replicationToken = secret
      copies.resync()
    },
  }
}

test('a deleted replication token stops working, and so do tokens that are deleted after it', async (context) => {
  const { all, inPrimary, until, has, reads, useToken } = await replicated(context)
  assert.equal(await reads(REPLICATION), true)
  await inPrimary((tx) => tx.deleteAclToken(REPLICATION))
  await until('the replication token is deleted', () => !has(REPLICATION))
  await assert.rejects(reads(REPLICATION), { code: 'ACL_NOT_FOUND' })
  await inPrimary((tx) => tx.deleteAclToken(SERVICE))
  await until('the service token is deleted', () => !has(SERVICE))

  all.silent.add('dc1')
  for (const revoked of [REPLICATION, SERVICE]) await assert.rejects(reads(revoked), { code: 'ACL_NOT_FOUND' })
  assert.deepEqual(await Promise.all([MANAGEMENT, OTHER, LOCAL].map(reads)), [true, true, true])

  all.silent.delete('dc1')
  await inPrimary((tx) => tx.putAclToken(token(id(10), {})))
  useToken(MANAGEMENT)
  await until('replication resumes with a new token', () => has(id(10)))
})

test('permissions that are withdrawn from a token, a role or a policy are withdrawn in the secondary', async (context) => {
  const { inPrimary, until, reads } = await replicated(context)
  await inPrimary((tx) => tx.putAclToken(token(REPLICATION, {})))
  await until('the replication token loses its policy', async () => !(await reads(REPLICATION)))
  await inPrimary((tx) => tx.putAclRole(role(null)))
  await until('the role loses its policy', async () => !(await reads(OTHER)))
  assert.equal(await reads(SERVICE), true)
  await inPrimary((tx) => tx.putAclPolicy(policy('')))
  await until('the policy loses its rule', async () => !(await reads(SERVICE)) && !(await reads(LOCAL)))
})

test('a deleted policy stops applying, through a role too', async (context) => {
  const { inPrimary, until, reads } = await replicated(context)
  await inPrimary((tx) => {
    tx.deleteAclToken(REPLICATION)
    tx.deleteAclPolicy(POLICY)
  })
  await until('no token may read', async () => !(await Promise.all([SERVICE, OTHER, LOCAL].map(reads))).includes(true))
})

test('an expired replication token does not keep other tokens valid', async (context) => {
  const { inPrimary, until, has } = await replicated(context)
  await inPrimary((tx) => {
    tx.putAclToken(token(REPLICATION, { ExpirationTime: '2020-01-01T00:00:00Z' }))
    tx.deleteAclToken(SERVICE)
  })
  await until('both are deleted', () => !has(REPLICATION) && !has(SERVICE))
})

test('a primary that lost its data revokes nothing, before or after follow-primary', async (context) => {
  const { dc2, audits, inPrimary, until, has, reads } = await replicated(context)
  const tokenReads = () => dc2.sent.filter(({ method }) => method === 'ACL.TokenRead').length
  await inPrimary((tx) => {
    for (const { AccessorID } of tx.aclTokens.all()) tx.deleteAclToken(AccessorID)
    tx.putAclToken(token('anonymous', { AccessorID: ANONYMOUS_ACCESSOR, CreateTime: '2030-01-01T00:00:00Z' }))
    tx.putCaRoots(StoredRoots.of({ ClusterID: OTHER_CLUSTER }))
  })
  await until('audits have failed', () => audits.failed >= 2)
  assert.equal(tokenReads(), 0, 'no secret is sent to the new primary')

  await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: OTHER_CLUSTER, Token: MANAGEMENT }))
  await until('audits have read the anonymous token', () => tokenReads() >= 3)
  assert.deepEqual([MANAGEMENT, REPLICATION, SERVICE].map(has), [true, true, true])
  assert.equal(await reads(MANAGEMENT), true)
})

test('errors other than "not found" revoke nothing', async (context) => {
  const { all, audits, inPrimary, until, has } = await replicated(context)
  all.failing.set('ACL.TokenRead', 'No cluster leader')
  await inPrimary((tx) => tx.deleteAclToken(REPLICATION))
  await until('audits have failed', () => audits.failed >= 2)
  assert.deepEqual([MANAGEMENT, REPLICATION, SERVICE].map(has), [true, true, true])
})

test('audits of many tokens are limited to 100 reads a second on average', async (context) => {
  const { dc2, clock, inPrimary, until, has } = await replicated(context)
  const secrets = Array.from({ length: 3_000 }, (_, n) => id(100 + n))
  for (let from = 0; from < secrets.length; from += 100) {
    await inPrimary((tx) => secrets.slice(from, from + 100).map((secret) => tx.putAclToken(token(secret, {}))))
  }
  await until('all tokens are replicated', () => secrets.every(has))
  const tokenReads = () => dc2.sent.filter(({ method }) => method === 'ACL.TokenRead').length
  await inPrimary((tx) => tx.deleteAclToken(REPLICATION))
  await until('an audit has started', () => tokenReads() > 0)
  // The clock stands still, so the duration of the audit does not lengthen the pause.
  await eventually('it has read every token', () => tokenReads() > secrets.length + 4)
  const [reads, endedMs] = [tokenReads(), clock.nowMs()]
  await until('the next audit has started', () => tokenReads() > reads + 100)
  assert.ok(clock.nowMs() - endedMs >= 30_000)
})
