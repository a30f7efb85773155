/**
 * Tests that an access denied in the primary both before and after a change is always denied in a secondary, even if
 * the deny rule moves to another policy or role and the primary fails midway.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { afterEach, beforeEach, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, ANONYMOUS_SECRET, policyHash, roleHash, tokenHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { ACLPolicy, ACLPolicyListRequest, ACLRole, ACLToken, decode } from '#codec'
import { type AclPermissions, acl, connectCa, seedAcls } from '#endpoints'
import type { WriteTx } from '#state'
import type { KeyValueRecord } from '#store'
import { eventually } from '../../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import type { ReplicationManager } from './replicators.ts'
import { createReplicators } from './testing/replication-fixture.ts'

const MANAGEMENT = '00000000-0000-0000-0000-00000000bbbb'
const id = (n: number) => `${n}`.padStart(8, '0').concat('-1111-4111-8111-111111111111')
const [GLOBAL, LOCAL, ALLOWING, DENYING, SUCCESSOR, ROLE] = [id(1), id(2), id(3), id(4), id(5), id(6)]
const ALL = 'key_prefix "" { policy = "read" }'
const NO_SECRETS = 'key_prefix "secret/" { policy = "deny" }'
const rules = {
  enabled: true,
  defaultPolicy: 'deny',
  replicatesTokens: true,
  replicationToken: () => MANAGEMENT,
} as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let copies: ReplicationManager
/** Responses from the primary that are held until `end` resolves. */
let held = { method: '', answers: 0, end: Promise.withResolvers<void>() }

const linksTo = (ids: readonly string[]) => ids.map((ID) => ({ ID, Name: '' }))
function putPolicy(tx: WriteTx, ID: string, Rules: string, Name = `p-${ID}`): void {
  const made = ACLPolicy.of({ ID, Name, Rules })
  tx.putAclPolicy({ ...made, Hash: policyHash(made) })
}
function putRole(tx: WriteTx, ID: string, policies: readonly string[]): void {
  const made = ACLRole.of({ ID, Name: ID, Policies: linksTo(policies) })
  tx.putAclRole({ ...made, Hash: roleHash(made) })
}
function putToken(tx: WriteTx, ID: string, policies: readonly string[], more: Partial<ACLToken> = {}): void {
  const made = ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: linksTo(policies), ...more })
  tx.putAclToken({ ...made, Hash: tokenHash(made) })
}

async function begin(acls: object = rules): Promise<void> {
  both = await federation(['dc1', 'dc2'], { acl: acls })
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: MANAGEMENT })
  await seedAcls(dc2.state, dependencies, { primary: false, initialManagement: '' })
  copies = createReplicators(dc2.state, dependencies)
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  dc1.endpoints.handle = async (method, ...rest) => {
    const answer = await handle(method, ...rest)
    if (method === held.method) {
      held.answers++
      await held.end.promise
    }
    return answer
  }
}
beforeEach(() => begin())
afterEach(async () => {
  held.method = ''
  held.end.resolve()
  copies.stop()
  await both.close()
})

const mayRead = async (secret: string, key: string) => (await dc2.endpoints.permissionsOf(secret)).allows.keyRead(key)
const isCopied = async () => {
  for (const type of Object.keys(copies.status)) {
    await eventually(`${type} is replicated`, () => copies.replicateNow(type))
  }
}
/** Makes the primary unreachable once the secondary has received every response except the one to `method`. */
async function loseThePrimary(method: string, change: (tx: WriteTx) => void): Promise<() => Promise<void>> {
  held = { method, answers: 0, end: Promise.withResolvers() }
  await dc1.state.write(change)
  const { index } = dc1.state.read((tx) => tx.aclPolicies.all())
  await eventually('the other responses are replicated, or are waiting for this one', () => {
    return held.answers > 1 || (held.answers > 0 && (copies.status['acl-policies']?.index ?? 0) >= index)
  })
  both.silent.add('dc1')
  return async () => {
    both.silent.clear()
    held.method = ''
    held.end.resolve()
    await isCopied()
  }
}

test('a token keeps its deny rule if the deny policy is replaced and the primary then fails', async () => {
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, ALL)
    putPolicy(tx, DENYING, NO_SECRETS)
    putToken(tx, GLOBAL, [ALLOWING, DENYING])
  })
  copies.start(dc2.endpoints)
  await isCopied()
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  const goOn = await loseThePrimary(acl.tokenList.name, (tx) => {
    putPolicy(tx, SUCCESSOR, NO_SECRETS)
    putToken(tx, GLOBAL, [ALLOWING, SUCCESSOR])
    tx.deleteAclPolicy(DENYING)
  })
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  await goOn()
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  assert.equal(dc2.state.read((tx) => tx.aclPolicies.get(DENYING)).value, undefined)
})

test("a policy's new allow rule is replicated only together with the token's earlier deny rule", async () => {
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, 'key_prefix "a" { policy = "read" }')
    putToken(tx, GLOBAL, [ALLOWING])
  })
  copies.start(dc2.endpoints)
  await isCopied()
  const goOn = await loseThePrimary(acl.tokenList.name, (tx) => {
    putPolicy(tx, DENYING, NO_SECRETS)
    putToken(tx, GLOBAL, [ALLOWING, DENYING])
    putPolicy(tx, ALLOWING, ALL)
  })
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  await goOn()
  assert.deepEqual([await mayRead(GLOBAL, 'b'), await mayRead(GLOBAL, 'secret/x')], [true, false])
})

test('a deny rule that moves from a policy to a role is always in effect, also for local tokens', async () => {
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, ALL)
    putPolicy(tx, DENYING, NO_SECRETS)
    putRole(tx, ROLE, [ALLOWING])
  })
  copies.start(dc2.endpoints)
  await isCopied()
  await dc2.state.write((tx) => putToken(tx, LOCAL, [DENYING], { Local: true, Roles: linksTo([ROLE]) }))
  assert.deepEqual([await mayRead(LOCAL, 'a'), await mayRead(LOCAL, 'secret/x')], [true, false])
  const goOn = await loseThePrimary(acl.roleList.name, (tx) => {
    putPolicy(tx, SUCCESSOR, NO_SECRETS)
    putRole(tx, ROLE, [ALLOWING, SUCCESSOR])
    putPolicy(tx, DENYING, '')
  })
  assert.deepEqual([await mayRead(LOCAL, 'a'), await mayRead(LOCAL, 'secret/x')], [true, false])
  await goOn()
  assert.deepEqual([await mayRead(LOCAL, 'a'), await mayRead(LOCAL, 'secret/x')], [true, false])
})

test('text that only moves between the description and the rules is replicated', async () => {
  await dc1.state.write((tx) => putPolicy(tx, ALLOWING, ALL))
  await dc1.state.write((tx) => putToken(tx, GLOBAL, [ALLOWING]))
  copies.start(dc2.endpoints)
  await isCopied()
  assert.equal(await mayRead(GLOBAL, 'a'), true)
  await dc1.state.write((tx) => {
    const made = ACLPolicy.of({ ...tx.aclPolicies.get(ALLOWING), Description: ALL, Rules: '' })
    tx.putAclPolicy({ ...made, Hash: policyHash(made) })
  })
  await isCopied()
  assert.equal(await mayRead(GLOBAL, 'a'), false)
})

test('a node identity that becomes a service identity with the same name is replicated', async () => {
  const put = (more: Partial<ACLRole>) =>
    dc1.state.write((tx) => {
      const made = ACLRole.of({ ID: ROLE, Name: ROLE, ...more })
      tx.putAclRole({ ...made, Hash: roleHash(made) })
      putToken(tx, GLOBAL, [], more)
    })
  await put({ NodeIdentities: [{ NodeName: 'web', Datacenter: 'dc2' }] })
  copies.start(dc2.endpoints)
  await isCopied()
  await put({ ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc2'] }] })
  await isCopied()
  const { allows } = await dc2.endpoints.permissionsOf(GLOBAL)
  assert.deepEqual([allows.nodeWrite('web'), allows.serviceWrite('web')], [false, true])
  assert.equal(dc2.state.read((tx) => tx.aclRoles.get(ROLE)?.NodeIdentities).value, null)
})

test("a token regains a deny rule that the primary's snapshot restores", async () => {
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, ALL)
    putPolicy(tx, DENYING, NO_SECRETS)
    putRole(tx, ROLE, [DENYING])
    putToken(tx, GLOBAL, [ALLOWING, DENYING])
    putToken(tx, SUCCESSOR, [ALLOWING], { Roles: linksTo([ROLE]) })
  })
  const snapshot: (readonly KeyValueRecord[])[] = []
  const { index } = await dc1.state.dump((records) => void snapshot.push(records))
  await dc1.state.write((tx) => tx.deleteAclPolicy(DENYING))
  copies.start(dc2.endpoints)
  await isCopied()
  assert.equal(await mayRead(GLOBAL, 'secret/x'), true)
  await dc1.state.restore(Readable.from(snapshot), index)
  await isCopied()
  const seen = await Promise.all([GLOBAL, SUCCESSOR].map((secret) => mayRead(secret, 'secret/x')))
  assert.deepEqual(seen, [false, false])
})

test('without token replication, the anonymous token keeps a deny rule that is replaced', async () => {
  copies.stop()
  await both.close()
  await begin({ ...rules, replicatesTokens: false })
  const anonymous = (tx: WriteTx, links: readonly string[]) =>
    putToken(tx, ANONYMOUS_ACCESSOR, links, { SecretID: ANONYMOUS_SECRET })
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, ALL)
    putPolicy(tx, DENYING, NO_SECRETS)
    anonymous(tx, [ALLOWING, DENYING])
  })
  copies.start(dc2.endpoints)
  await isCopied()
  assert.deepEqual([await mayRead('', 'a'), await mayRead('', 'secret/x')], [true, false])
  const goOn = await loseThePrimary(acl.tokenRead.name, (tx) => {
    putPolicy(tx, SUCCESSOR, NO_SECRETS)
    anonymous(tx, [ALLOWING, SUCCESSOR])
    tx.deleteAclPolicy(DENYING)
  })
  assert.deepEqual([await mayRead('', 'a'), await mayRead('', 'secret/x')], [true, false])
  await goOn()
  assert.deepEqual([await mayRead('', 'a'), await mayRead('', 'secret/x')], [true, false])
})

test('without policy replication, the anonymous token gets no partial permissions while the primary is unreachable', async () => {
  copies.stop()
  await both.close()
  await begin({ ...rules, replicatesTokens: false, replicationToken: () => '', tokenTtlMs: 0 })
  const READ_ONLY = '00000000-0000-0000-0000-000000000002'
  await dc1.state.write((tx) => {
    putPolicy(tx, DENYING, NO_SECRETS)
    putToken(tx, ANONYMOUS_ACCESSOR, [READ_ONLY, DENYING], { SecretID: ANONYMOUS_SECRET })
  })
  copies.start(dc2.endpoints)
  await eventually('the anonymous token is replicated', () => copies.replicateNow('acl-anonymous'))
  both.silent.add('dc1')
  assert.deepEqual([await mayRead('', 'a'), await mayRead('', 'secret/x')], [false, false])
  both.silent.clear()
  await eventually('the primary is queried again', () => mayRead('', 'a'))
  assert.equal(await mayRead('', 'secret/x'), false)
})

test('if policies cannot all be deleted in one transaction, those without deny rules are deleted first', async () => {
  const others = Array.from({ length: 1000 }, (_, n) => id(1000 + n))
  for (let from = 0; from < others.length; from += 250) {
    await dc1.state.write((tx) => {
      for (const other of others.slice(from, from + 250)) putPolicy(tx, other, '')
    })
  }
  const last = id(9999)
  await dc1.state.write((tx) => {
    putPolicy(tx, last, ALL)
    putPolicy(tx, DENYING, NO_SECRETS)
  })
  copies.start(dc2.endpoints)
  await isCopied()
  copies.stop()
  await dc2.state.write((tx) => putToken(tx, LOCAL, [last, DENYING], { Local: true }))
  const seen = new Set<string>()
  const look = () => {
    const { watch } = dc2.state.read((tx) => tx.aclPolicies.all())
    const { allows } = dc2.endpoints.permissionsOf(LOCAL) as AclPermissions
    seen.add([allows.keyRead('a'), allows.keyRead('secret/x')].join())
    watch.onFire(look)
  }
  look()
  for (let from = 0; from < others.length; from += 250) {
    await dc1.state.write((tx) => {
      for (const other of [last, DENYING, ...others.slice(from, from + 250)]) tx.deleteAclPolicy(other)
    })
  }
  copies.start(dc2.endpoints)
  await isCopied()
  assert.deepEqual([...seen], ['true,false', 'false,false'])
})

test('a revoked permission is not restored by the slower replication of another list', async () => {
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, '')
    putToken(tx, GLOBAL, [ALLOWING])
  })
  copies.start(dc2.endpoints)
  await isCopied()
  const [following, changed, listed] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
  ]
  const [looked, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let confirmed = Number.NEGATIVE_INFINITY
  const handle = dc1.endpoints.handle
  dc1.endpoints.handle = async (method, body, ...rest) => {
    const isFollowing = method === acl.policyList.name && decode(ACLPolicyListRequest, body).MinQueryIndex > 0
    // Delay the blocking query for the next policy change.
    if (isFollowing) {
      following.resolve()
      await changed.promise
    }
    const answer = await handle(method, body, ...rest)
    if (isFollowing) listed.resolve()
    // The primary's identity is checked before the lists are read, and again before they are written.
    if (method === connectCa.roots.name && ++confirmed === 2) {
      looked.resolve()
      await written.promise
    }
    return answer
  }
  await dc1.state.write((tx) => putPolicy(tx, SUCCESSOR, ''))
  await following.promise
  confirmed = 0
  await dc1.state.write((tx) => {
    putPolicy(tx, ALLOWING, ALL)
    putRole(tx, ROLE, [])
  })
  await looked.promise
  await dc1.state.write((tx) => putPolicy(tx, ALLOWING, ''))
  changed.resolve()
  await listed.promise
  written.resolve()
  await eventually('the role is replicated', () => dc2.state.read((tx) => tx.aclRoles.get(ROLE)).value !== undefined)
  await eventually('the permission is gone', async () => assert.equal(await mayRead(GLOBAL, 'a'), false))
})
