/**
 * Tests a datacenter that joins a primary in several attempts: tokens get exactly the permissions that their policies
 * and roles have in the primary.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { afterEach, beforeEach, test } from 'node:test'
import { ANONYMOUS_ACCESSOR, ANONYMOUS_SECRET, policyHash, roleHash, tokenHash } from '#acl'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLLoginRequest,
  ACLPolicy,
  ACLPolicySetRequest,
  ACLRole,
  ACLRoleSetRequest,
  ACLToken,
  ACLTokenSetRequest,
  FollowedPrimary,
  FollowPrimaryRequest,
  ServiceDefaults,
} from '#codec'
import { acl, followPrimary, seedAcls } from '#endpoints'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../endpoints/testing/datacenters-fixture.ts'
import type { ReplicationManager } from './replication/replicators.ts'
import { createReplicators } from './replication/testing/replication-fixture.ts'

const Token = '00000000-0000-0000-0000-00000000bbbb'
const id = (n: number) => `${n}`.repeat(8).concat('-1111-4111-8111-111111111111')
const [CLUSTER, ALLOWING, DENYING, LOCAL, GLOBAL, ROLE] = [id(1), id(2), id(3), id(4), id(5), id(6)]
const READ_ONLY = '00000000-0000-0000-0000-000000000002'
const rules = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => Token } as const
const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }

let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let copies: ReplicationManager

function policy(ID: string, Name: string, Rules: string): ACLPolicy {
  const made = ACLPolicy.of({ ID, Name, Rules })
  return { ...made, Hash: policyHash(made) }
}
const linksTo = (ids: readonly string[]) => ids.map((ID) => ({ ID, Name: '' }))
function role(ID: string, Name: string, links: readonly string[]): ACLRole {
  const made = ACLRole.of({ ID, Name, Policies: linksTo(links) })
  return { ...made, Hash: roleHash(made) }
}
function token(ID: string, Local: boolean, links: readonly string[], roles: readonly string[] = []): ACLToken {
  const made = ACLToken.of({ AccessorID: ID, SecretID: ID, Local, Policies: linksTo(links), Roles: linksTo(roles) })
  return { ...made, Hash: tokenHash(made) }
}
const follow = (Keep: boolean) =>
  dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: CLUSTER, Keep, Token }))
const mayRead = async (secret: string, key: string) => (await dc2.endpoints.permissionsOf(secret)).allows.keyRead(key)
const mayWrite = async (secret: string, key: string) => (await dc2.endpoints.permissionsOf(secret)).allows.keyWrite(key)
const isCopied = () =>
  eventually('the primary is replicated', () =>
    ['acl-policies', 'acl-roles', 'acl-tokens'].every((type) => {
      const status = copies.status[type]
      return status?.lastSuccessWallMs !== undefined && status.failingSinceWallMs === undefined
    }),
  )
/** Writes a conflicting config entry, so that the first attempt fails at its last step. */
const conflict = (Protocol: string) => (where: Datacenter) =>
  where.state.write(
    (tx) => void tx.putConfigEntry(ServiceDefaults.of({ Name: 'web', Protocol, Hash: Protocol.length })),
  )

beforeEach(async () => {
  both = await federation(['dc1', 'dc2'], { acl: rules })
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  for (const { state } of [dc1, dc2]) await seedAcls(state, dependencies, { primary: true, initialManagement: Token })
  await dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER })))
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: id(9) }))
    tx.putAclPolicy(policy(ALLOWING, 'apps', 'key_prefix "" { policy = "write" }'))
    tx.putAclPolicy(policy(DENYING, 'no-secrets', 'key_prefix "secret/" { policy = "deny" }'))
    tx.putAclToken(token(LOCAL, true, [ALLOWING, DENYING]))
  })
  copies = createReplicators(dc2.state, dependencies)
})
afterEach(async () => {
  copies.stop()
  await both.close()
})
const meet = async () => {
  copies.start(dc2.endpoints)
  await eventually('the primary is contacted', () => /"dc1" yet/.test(copies.status['acl-policies']?.lastError ?? ''))
}

test('a migrated policy that is edited in the primary before the final follow-primary still replaces the original', async () => {
  await conflict('http')(dc1)
  await conflict('grpc1')(dc2)
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS' })
  const copy = dc1.state.read((tx) => tx.aclPolicies.byName('no-secrets')).value
  const Rules = 'key_prefix "secret/" { policy = "deny" } key_prefix "private/" { policy = "deny" }'
  await dc1.endpoints.call(acl.policySet, ACLPolicySetRequest.of({ Policy: ACLPolicy.of({ ...copy, Rules }), Token }))
  await follow(false)
  await isCopied()
  const may = await Promise.all(['a', 'secret/x', 'private/x'].map((key) => mayWrite(LOCAL, key)))
  assert.deepEqual(may, [true, false, false])
})

test('a policy that the primary has renamed and narrowed no longer grants its old permissions', async () => {
  await dc1.state.write((tx) => void tx.putAclPolicy(policy(ALLOWING, 'apps-a', 'key_prefix "a" { policy = "write" }')))
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message: /policy "apps"/ })
  await follow(false)
  await isCopied()
  assert.deepEqual([await mayWrite(LOCAL, 'a'), await mayWrite(LOCAL, 'b')], [true, false])
})

test('an interrupted attempt never leaves a token with an allow rule but without its deny rule', async () => {
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  let written = 0
  dc1.endpoints.handle = async (method, ...rest) => {
    if (method === acl.policySet.name && ++written > 1) throw new Error('the store is away')
    return handle(method, ...rest)
  }
  await meet()
  await assert.rejects(follow(true), /the store is away/)
  dc1.endpoints.handle = handle
  await assert.rejects(follow(false), { code: 'KEEP_UNFINISHED' })
  assert.deepEqual([await mayWrite(LOCAL, 'a'), await mayWrite(LOCAL, 'secret/x')], [true, false])
  await follow(false)
  await isCopied()
  assert.deepEqual([await mayWrite(LOCAL, 'a'), await mayWrite(LOCAL, 'secret/x')], [false, false])
})

/** After follow-primary, delays responses to `method` until `end()` is called. */
function holdBack(method: string): { readonly asked: Promise<void>; readonly end: () => void } {
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  const [asked, end] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const isDecided = () => dc2.state.read((tx) => tx.followedPrimary()?.ClusterID).value === CLUSTER
  dc1.endpoints.handle = async (called, ...rest) => {
    if (called === method && isDecided()) {
      asked.resolve()
      await end.promise
    }
    return handle(called, ...rest)
  }
  return { asked: asked.promise, end: end.resolve }
}

test('a global token keeps its deny rule if the primary fails before the token is replicated', async () => {
  await dc2.state.write((tx) => void tx.putAclToken(token(GLOBAL, false, [READ_ONLY, DENYING])))
  const { asked, end } = holdBack(acl.tokenList.name)
  await meet()
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  await follow(true)
  await asked
  both.silent.add('dc1')
  assert.deepEqual([await mayRead(GLOBAL, 'a'), await mayRead(GLOBAL, 'secret/x')], [true, false])
  end()
})

test('a role that exists in both datacenters keeps its deny rule until it is replicated', async () => {
  await dc1.state.write((tx) => void tx.putAclRole(role(ROLE, 'readers', [READ_ONLY])))
  await dc2.state.write((tx) => {
    tx.putAclRole(role(ROLE, 'readers', [READ_ONLY, DENYING]))
    tx.putAclToken(token(LOCAL, true, [], [ROLE]))
  })
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message: /: role "readers"$/ })
  const copy = dc1.state.read((tx) => tx.aclPolicies.byName('no-secrets')).value
  const Role = role(ROLE, 'readers', [READ_ONLY, copy?.ID ?? ''])
  await dc1.endpoints.call(acl.roleSet, ACLRoleSetRequest.of({ Role, Token }))
  const { asked, end } = holdBack(acl.roleList.name)
  await follow(false)
  await asked
  assert.deepEqual([await mayRead(LOCAL, 'a'), await mayRead(LOCAL, 'secret/x')], [true, false])
  end()
})

test("a role's new allow rules are replicated only together with its deny rules", async () => {
  await dc1.state.write((tx) => void tx.putAclRole(role(ROLE, 'readers', [])))
  await meet()
  await follow(true)
  await isCopied()
  await dc2.state.write((tx) => void tx.putAclToken(token(GLOBAL, true, [], [ROLE])))
  both.failing.set(acl.policyBatchRead.name, 'not now')
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy(id(8), 'new', 'key_prefix "secret/" { policy = "deny" }'))
    tx.putAclRole(role(ROLE, 'readers', [READ_ONLY, id(8)]))
  })
  await eventually('the role waits', () => /not now/.test(copies.status['acl-roles']?.lastError ?? ''))
  assert.equal(await mayRead(GLOBAL, 'secret/x'), false)
  both.failing.clear()
  await eventually('the role is replicated', () => mayRead(GLOBAL, 'a'))
  assert.equal(await mayRead(GLOBAL, 'secret/x'), false)
})

test("a global token's new allow rules are replicated only together with its deny rules, even if the primary fails", async () => {
  await dc1.state.write((tx) => void tx.putAclToken(token(GLOBAL, false, [])))
  await meet()
  await follow(true)
  await isCopied()
  both.failing.set(acl.policyBatchRead.name, 'not now')
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy(id(8), 'new', 'key_prefix "secret/" { policy = "deny" }'))
    tx.putAclToken(token(GLOBAL, false, [READ_ONLY, id(8)]))
  })
  await eventually('the token waits', () => /not now/.test(copies.status['acl-tokens']?.lastError ?? ''))
  both.silent.add('dc1')
  assert.equal(await mayRead(GLOBAL, 'secret/x'), false)
  both.silent.clear()
  both.failing.clear()
  await eventually('the token is replicated', () => mayRead(GLOBAL, 'a'))
  assert.equal(await mayRead(GLOBAL, 'secret/x'), false)
})

test('a deny rule that moves from one role to another is in effect at every moment', async () => {
  const [emptied, deleted, taking] = [id(6), id(7), id(8)]
  const deny = (prefix: string) => `key_prefix "${prefix}/" { policy = "deny" }`
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy(emptied, 'a', deny('a')))
    tx.putAclPolicy(policy(deleted, 'b', deny('b')))
    for (const ID of [emptied, deleted]) tx.putAclRole(role(ID, ID, [ID]))
    tx.putAclRole(role(id(9), 'readers', [READ_ONLY]))
  })
  await meet()
  await follow(true)
  await isCopied()
  await dc2.state.write((tx) => void tx.putAclToken(token(GLOBAL, true, [], [emptied, deleted, id(9)])))
  const seen: boolean[][] = []
  const look = () => {
    const rights = dc2.endpoints.permissionsOf(GLOBAL)
    assert.ok(!(rights instanceof Promise))
    seen.push(['a/x', 'b/x', 'c'].map((key) => rights.allows.keyRead(key)))
    dc2.endpoints.onPermissionsChange(GLOBAL, look)
  }
  look()
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy(taking, 'both', deny('a') + deny('b')))
    tx.putAclRole(role(id(9), 'readers', [READ_ONLY, taking]))
    tx.putAclRole(role(emptied, emptied, []))
    tx.deleteAclRole(deleted)
  })
  await eventually('the roles are replicated', () => {
    const roles = dc2.state.read((tx) => tx.aclRoles.all().map(({ Policies }) => Policies?.length ?? 0)).value
    assert.deepEqual(roles, [0, 2])
  })
  assert.ok(seen.length > 1)
  for (const may of seen) assert.deepEqual(may, [false, false, true])
})

test('a role used by a binding rule is reported if it lacks a deny rule in the primary', async () => {
  await dc1.state.write((tx) => {
    tx.putAclPolicy(policy(id(7), 'apps', 'key_prefix "" { policy = "write" }'))
    tx.putAclRole(role(id(8), 'writers', [id(7)]))
  })
  await dc2.state.write((tx) => {
    tx.putAclRole(role(ROLE, 'writers', [ALLOWING, DENYING]))
    tx.putAclBindingRule(ACLBindingRule.of({ ID: id(5), AuthMethod: 'pods', BindType: 'role', BindName: 'writers' }))
  })
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message: /: role "writers"$/ })
})

test("the primary's roles are reported if a local binding rule would newly match them", async () => {
  await dc1.state.write((tx) => {
    for (const [n, name] of ['admins', 'team-a', 'others'].entries()) tx.putAclRole(role(id(n + 6), name, [READ_ONLY]))
  })
  const bind = (ID: string, BindName: string) =>
    ACLBindingRule.of({ ID, AuthMethod: 'pods', BindType: 'role', BindName })
  await dc2.state.write((tx) => {
    tx.putAclBindingRule(bind(id(5), 'admins'))
    tx.putAclBindingRule(bind(id(6), `team-\${serviceaccount.name}`))
  })
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message: /: role "admins", role "team-a"$/ })
})

test('a token that would be lost is always listed, however many other conflicts there are', async () => {
  const entries = (Protocol: string) =>
    Array.from({ length: 20 }, (_, n) => ServiceDefaults.of({ Name: `web-${n}`, Protocol, Hash: Protocol.length }))
  await dc1.state.write((tx) => {
    for (const entry of entries('http')) tx.putConfigEntry(entry)
    for (let n = 100; n < 200; n++) tx.putAclRole(role(`${id(6).slice(0, -3)}${n}`, `team-${n}`, [READ_ONLY]))
    tx.putAclToken(token(GLOBAL, false, [READ_ONLY]))
  })
  await dc2.state.write((tx) => {
    for (const entry of entries('http2')) tx.putConfigEntry(entry)
    const BindName = `\${serviceaccount.name}`
    tx.putAclBindingRule(ACLBindingRule.of({ ID: id(5), AuthMethod: 'pods', BindType: 'role', BindName }))
    tx.putAclToken(token(GLOBAL, false, [ALLOWING]))
  })
  await meet()
  const message = new RegExp(`: service-defaults "web-0", .*, token "${GLOBAL}", role "team-100", .* and 21 more$`)
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS', message })
})

test("a migrated policy's new name may equal the name of another local policy", async () => {
  await dc1.state.write((tx) => void tx.putAclPolicy(policy(id(7), 'apps', 'key_prefix "" { policy = "read" }')))
  await dc2.state.write((tx) => {
    tx.putAclPolicy(policy(id(8), 'apps-dc2', 'key_prefix "b" { policy = "write" }'))
    tx.putAclToken(token(GLOBAL, false, [id(8)]))
  })
  await meet()
  await follow(true)
  await isCopied()
  assert.deepEqual([await mayWrite(LOCAL, 'a'), await mayWrite(LOCAL, 'secret/x')], [true, false])
  assert.deepEqual([await mayWrite(GLOBAL, 'a'), await mayWrite(GLOBAL, 'b')], [false, true])
})

test('a join started by an earlier release is completed with -keep, and a superseded attempt removes no permissions', async () => {
  await conflict('http')(dc1)
  await conflict('grpc1')(dc2)
  await meet()
  await assert.rejects(follow(true), { code: 'PRIMARY_HAS_OTHERS' })
  const note = (change: Partial<FollowedPrimary>) =>
    dc2.state.write((tx) => void tx.putFollowedPrimary(FollowedPrimary.of({ ...tx.followedPrimary(), ...change })))
  await note({ Copies: null })
  await assert.rejects(follow(false), { code: 'KEEP_UNFINISHED' })
  await conflict('http')(dc2)

  // Another cluster is offered just before the attempt would finish.
  copies.stop()
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  dc1.endpoints.handle = async (method, ...rest) => {
    if (method === acl.policyBatchRead.name) await note({ Offered: id(8) })
    return handle(method, ...rest)
  }
  await assert.rejects(follow(true), { code: 'PRIMARY_NOT_OFFERED' })
  dc1.endpoints.handle = handle
  const may = () => Promise.all(['a', 'secret/x'].map((key) => mayWrite(LOCAL, key)))
  assert.deepEqual(await may(), [true, false])
  await note({ Offered: CLUSTER })

  copies.start(dc2.endpoints)
  await follow(true)
  await isCopied()
  assert.deepEqual(await may(), [true, false])
  const names = dc1.state.read((tx) => tx.aclPolicies.all().map(({ Name }) => Name)).value
  assert.deepEqual(names.filter((name) => /apps|secrets/.test(name)).sort(), ['apps', 'no-secrets'])
})

test("concurrent removals from and additions to the primary's anonymous token are preserved", async () => {
  const anonymous = (links: readonly string[]) => {
    const made = { ...token(ANONYMOUS_ACCESSOR, false, links), SecretID: ANONYMOUS_SECRET }
    return { ...made, Hash: tokenHash(made) }
  }
  await dc1.state.write((tx) => {
    tx.putAclToken(anonymous([READ_ONLY]))
    tx.putAclPolicy(policy(id(7), 'no-nodes', 'node_prefix "" { policy = "deny" }'))
  })
  await dc2.state.write((tx) => void tx.putAclToken(anonymous([ALLOWING])))
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  let changes = 2
  dc1.endpoints.handle = async (method, ...rest) => {
    if (method === acl.policyList.name && changes === 0) {
      changes++
      await dc1.state.write((tx) => void tx.putAclToken(anonymous([])))
    }
    const answer = await handle(method, ...rest)
    if (method === acl.tokenBatchRead.name && changes === 1) {
      changes++
      await dc1.state.write((tx) => void tx.putAclToken(anonymous([id(7)])))
    }
    return answer
  }
  await meet()
  changes = 0
  await follow(true)
  const links = dc1.state.read((tx) => tx.aclTokens.get(ANONYMOUS_ACCESSOR)?.Policies?.map(({ ID }) => ID)).value
  const copy = dc1.state.read((tx) => tx.aclPolicies.byName('apps')).value
  assert.deepEqual(links, [id(7), copy?.ID])
})

/**
 * Creates the auth method "pods" in the secondary.
 *
 * @returns a function that logs in with it
 */
async function podsLogin(): Promise<() => Promise<ACLToken>> {
  const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const Config = { JWTValidationPubKeys: [keys.publicKey.export({ type: 'spki', format: 'pem' }).toString()] }
  await dc2.state.write((tx) => tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'pods', Type: 'jwt', Config })))
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const nowS = Math.floor(systemClock.wallMs() / 1000)
  const signed = `${part({ alg: 'ES256', typ: 'JWT' })}.${part({ iat: nowS, nbf: nowS, exp: nowS + 600 })}`
  const signature = createSign('sha256').update(signed).sign({ key: keys.privateKey, dsaEncoding: 'ieee-p1363' })
  const Auth = { AuthMethod: 'pods', BearerToken: `${signed}.${signature.toString('base64url')}`, Meta: null }
  return () => dc2.endpoints.call(acl.login, ACLLoginRequest.of({ Auth }))
}

for (const BindType of ['policy', 'role']) {
  test(`a login between follow-primary and the first replication keeps the deny rule of a ${BindType}`, async () => {
    // By ID, the allowing object sorts after its migrated copy, and the denying object before.
    const bound = [
      [id(1).replace(/^1+/, 'ffffffff'), 'all', 'key_prefix "" { policy = "write" }'],
      [id(1).replace(/^1+/, '00000000'), 'not-private', 'key_prefix "private/" { policy = "deny" }'],
    ] as const
    await dc2.state.write((tx) => {
      for (const [ID, BindName, Rules] of bound) {
        tx.putAclPolicy(policy(ID, BindName, Rules))
        tx.putAclRole(role(ID, BindName, [ID]))
        tx.putAclBindingRule(ACLBindingRule.of({ ID, AuthMethod: 'pods', BindType, BindName }))
      }
    })
    const logIn = await podsLogin()
    await meet()
    copies.stop()
    await follow(true)
    const { SecretID } = await logIn()
    const may = () => Promise.all(['a', 'private/x'].map((key) => mayWrite(SecretID, key)))
    assert.deepEqual(await may(), [true, false])
    copies.start(dc2.endpoints)
    await isCopied()
    assert.deepEqual(await may(), [true, false])
  })
}

test('a token created between follow-primary and the first replication keeps a deny rule that it links by ID', async () => {
  await dc2.state.write((tx) => void tx.putAclRole(role(ROLE, 'careful', [DENYING])))
  const { asked, end } = holdBack(acl.roleList.name)
  await meet()
  await follow(true)
  await asked
  const made = [token(id(7), true, [READ_ONLY, DENYING]), token(id(8), true, [READ_ONLY], [ROLE])]
  for (const one of made) {
    const ACLToken = { ...one, SecretID: one.SecretID.replace('4111', '4222') }
    await dc2.endpoints.call(acl.tokenSet, ACLTokenSetRequest.of({ Create: true, ACLToken, Token }))
  }
  end()
  await eventually('the local policy is gone', () => !dc2.state.read((tx) => tx.aclPolicies.get(DENYING)).value)
  for (const { SecretID } of made) {
    const may = await Promise.all(['a', 'secret/x'].map((key) => mayRead(SecretID.replace('4111', '4222'), key)))
    assert.deepEqual(may, [true, false])
  }
})

test('a login before the first replication keeps a deny policy that was renamed during migration', async () => {
  const denial = 'key_prefix "secret/" { policy = "deny" }'
  await dc1.state.write((tx) => void tx.putAclPolicy(policy(id(7), 'no-secrets', denial)))
  await dc2.state.write((tx) => {
    for (const [n, BindName] of ['apps', 'no-secrets'].entries()) {
      tx.putAclBindingRule(ACLBindingRule.of({ ID: id(n + 1), AuthMethod: 'pods', BindType: 'policy', BindName }))
    }
  })
  const logIn = await podsLogin()
  await meet()
  copies.stop()
  await follow(true)
  const { SecretID } = await logIn()
  copies.start(dc2.endpoints)
  await isCopied()
  assert.deepEqual([await mayWrite(SecretID, 'a'), await mayWrite(SecretID, 'secret/x')], [true, false])
})
