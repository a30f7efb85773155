/**
 * An invited member (dc3) beside the primary and a member that joined with the federation secret (dc2): what its
 * credential grants, what it replicates and receives, and what its local tokens may write.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, test } from 'node:test'
import { createTokenAssertion, GLOBAL_MANAGEMENT_ID, parseTokenAssertion, replaceSecretWithVerifier } from '#acl'
import { credentialHash, errorMessageOf } from '#base'
import { type ConfigEntry, decode, encode, FederationMember, type FederationTrust, parseGoJson } from '#codec'
import { type AnyOperation, allRpcOperations, MEMBER_CREDENTIAL_SECRET_NAME, seedAcls } from '#endpoints'
import { decodeEntryValue } from '#mesh'
import { eventually } from '../../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { putTokenReplica } from './acl-replica-writer.ts'
import type { ReplicationManager } from './replicators.ts'
import { createReplicators, dependencies, tokenReplicationAcl } from './testing/replication-fixture.ts'

const MANAGEMENT: string = randomUUID()
const LOCAL: string = randomUUID()
const CREDENTIAL: string = randomUUID()
const GRANT = /hanse federation grant/

let all: Federation
let [dc1, dc2, dc3] = [] as unknown as [Datacenter, Datacenter, Datacenter]
let replicators: ReplicationManager

// biome-ignore lint/suspicious/noExplicitAny: the tests read the replies of many different operations.
type Reply = any

function operationOf(name: string): AnyOperation {
  return allRpcOperations.find((each) => each.name === name) ?? assert.fail(name)
}

/** Builds an operation's arguments from their JSON form. Arguments with a config entry are already decoded. */
function argsOf({ args }: AnyOperation, given: { readonly Entry?: ConfigEntry }): never {
  const { Entry, ...json } = given
  const parsed = parseGoJson(JSON.stringify(json, (key, value) => (key === 'Hash' ? undefined : value)))
  return {
    ...args.fromJson(parsed, '', { unknownKeys: 'skip' }),
    ...(Entry !== undefined && { ...given, Kind: Entry.Kind }),
  } as never
}

/** Makes a call as a client of a datacenter's HTTP API does. */
function call(at: Datacenter, name: string, args: object): Promise<Reply> {
  const operation = operationOf(name)
  return at.endpoints.call(operation as never, argsOf(operation, args))
}

/** Makes a call as a server of the datacenter `from` does. */
async function rpc(from: string, to: Datacenter, name: string, args: object): Promise<Reply> {
  const operation = operationOf(name)
  const isServerOf = (datacenter?: string) => datacenter === undefined || datacenter === from
  const body = encode(operation.args as never, argsOf(operation, args))
  const reply = await to.endpoints.handle(name, body, { remote: from, callerDatacenter: from, isServerOf })
  return decode(operation.reply, reply)
}

async function changeTrust(change: (trust: FederationTrust) => FederationTrust): Promise<void> {
  for (const { state } of [dc1, dc2, dc3]) await state.write((tx) => tx.updateFederationTrust(change))
}

const changeMember = (fields: Partial<FederationMember>) =>
  changeTrust((trust) => ({
    ...trust,
    Members: trust.Members?.map((each) => (each.Datacenter === 'dc3' ? { ...each, ...fields } : each)) ?? null,
  }))

const stored = ({ state }: Datacenter, secret: string) => state.read((tx) => tx.aclTokens.bySecret(secret)).value
const newToken = (ACLToken: object, at = dc1, Token = MANAGEMENT) => call(at, 'ACL.TokenSet', { ACLToken, Token })
const writeEntry = (value: object, at = dc3, Token = LOCAL, Op = 'upsert') => {
  const Entry = decodeEntryValue(value)
  return call(at, 'ConfigEntry.Apply', { Op, Entry, Token })
}
const setPolicy = (Policy: object, Token = LOCAL) => call(dc3, 'ACL.PolicySet', { Policy, Token })

before(async () => {
  all = await federation(['dc1', 'dc2', 'dc3'], { acl: tokenReplicationAcl(CREDENTIAL) })
  ;[dc1, dc2, dc3] = [all.of('dc1'), all.of('dc2'), all.of('dc3')]
  await seedAcls(dc1.state, dependencies, { primary: true, initialManagement: MANAGEMENT })
  await seedAcls(dc2.state, dependencies, { primary: false, initialManagement: '' })
  await seedAcls(dc3.state, dependencies, { primary: false, initialManagement: '', localManagement: LOCAL })
  const Members = [
    { Datacenter: 'dc1', JoinedBy: 'founder' },
    { Datacenter: 'dc2', JoinedBy: 'secret' },
    { Datacenter: 'dc3', JoinedBy: 'invitation', CredentialHashes: [credentialHash(CREDENTIAL)] },
    { Datacenter: 'eu-dc3', JoinedBy: 'invitation' },
  ].map((member) => FederationMember.of({ ...member, Status: 'active' }))
  await changeTrust((trust) => ({ ...trust, Primary: 'dc1', Members }))
  await dc3.state.write((tx) => tx.putTrustSecret(MEMBER_CREDENTIAL_SECRET_NAME, CREDENTIAL))
  replicators = createReplicators(dc3.state, dependencies)
  replicators.start(dc3.endpoints)
  await eventually('dc3 has replicated the management token', () => stored(dc3, MANAGEMENT) !== undefined)
})

after(async () => {
  replicators.stop()
  await all.close()
})

test('the member replicates hashes, which identify a token but are not tokens', async () => {
  const replica = stored(dc3, MANAGEMENT)
  assert.equal(replica?.SecretID, '')
  for (const Token of Object.values(replica.Verifier ?? assert.fail())) {
    await assert.rejects(call(dc3, 'ACL.TokenList', { Token }), /ACL not found/)
  }
  await assert.rejects(call(dc3, 'ACL.TokenRead', { TokenID: '', TokenIDType: 'secret' }), /ACL not found/)
  const { Tokens } = await call(dc3, 'ACL.TokenList', { Token: LOCAL })
  assert.deepEqual(Tokens.map(({ SecretID }: Reply) => SecretID).sort(), ['<hidden>', LOCAL, 'anonymous'].sort())
  const { Token } = await call(dc3, 'ACL.TokenRead', { TokenID: MANAGEMENT, TokenIDType: 'secret' })
  assert.deepEqual([Token.SecretID, Token.Verifier], [MANAGEMENT, null])
})

test('global tokens and assertions stay valid in the member while the primary is down', async (context) => {
  all.silent.add('dc1')
  context.after(() => all.silent.clear())
  await call(dc3, 'KVS.Apply', { Op: 'set', DirEnt: { Key: 'k' }, Token: MANAGEMENT })
  assert.equal((await call(dc2, 'KVS.Get', { Datacenter: 'dc3', Key: 'k', Token: MANAGEMENT })).Entries.length, 1)
})

test('a credential is valid only with the certificate of its member, and only while that is a member', async () => {
  const list = (from: string) => rpc(from, dc1, 'ACL.PolicyList', { Token: CREDENTIAL })
  await list('dc3')
  for (const from of ['dc1', 'dc2', 'eu-dc3']) await assert.rejects(list(from), /ACL not found/)
  await assert.rejects(call(dc1, 'ACL.PolicyList', { Token: CREDENTIAL }), /ACL not found/)
  const { Index } = await list('dc3')
  const blocked = assert.rejects(rpc('dc3', dc1, 'ACL.PolicyList', { Token: CREDENTIAL, MinQueryIndex: Index }))
  await changeMember({ Status: 'evicted' })
  await call(dc1, 'ACL.PolicySet', { Policy: { Name: 'after-the-eviction' }, Token: MANAGEMENT })
  await blocked
  await changeMember({ Status: 'active' })
})

test('a credential grants nothing beyond replication', async () => {
  await call(dc1, 'KVS.Apply', { Op: 'set', DirEnt: { Key: 'k' }, Token: MANAGEMENT })
  const AccessorID = stored(dc1, MANAGEMENT)?.AccessorID
  const refused: Record<string, object> = {
    'KVS.Get': { Key: 'k' },
    'ACL.TokenRead': { TokenID: AccessorID },
    'ACL.TokenDelete': { TokenID: AccessorID },
    'ACL.TokenSet': { ACLToken: { Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] } },
    'ACL.AuthMethodList': {},
    'Operator.AutopilotGetConfiguration': {},
    'FederationState.Apply': { Op: 'upsert', State: { Datacenter: 'dc2' } },
  }
  for (const [name, args] of Object.entries(refused)) {
    await assert.rejects(rpc('dc3', dc1, name, { ...args, Token: CREDENTIAL }), /Permission denied|server/, name)
  }
  const own = { Op: 'upsert', State: { Datacenter: 'dc3' }, Token: CREDENTIAL }
  assert.equal(await rpc('dc3', dc1, 'FederationState.Apply', own), true)
})

test('even with a management token that it has seen, the member cannot call what reveals or issues secrets', async () => {
  const closed: string[] = []
  for (const { name } of allRpcOperations) {
    const error = await rpc('dc3', dc1, name, { Token: MANAGEMENT }).then(() => '', errorMessageOf)
    if (/joined by invitation|servers/.test(error)) closed.push(name)
  }
  const expected = `ACL.AuthMethodRead ACL.AuthMethodSet ACL.BindingRuleSet ACL.BootstrapTokens ACL.Login ACL.TokenClone
    ACL.OIDCAuthURL ACL.OIDCCallback
    ACL.TokenSet AutoEncrypt.Sign Catalog.Deregister Catalog.Register ConnectCA.ConfigurationGet
    ConnectCA.ConfigurationSet ConnectCA.Sign Hanse.FollowPrimary Internal.KeyringOperation
    Operator.RaftRemovePeerByID PreparedQuery.Apply PreparedQuery.Explain PreparedQuery.Get PreparedQuery.List`
  for (const name of expected.split(/\s+/)) assert.ok(closed.includes(name), name)
  const Ops = [{ Node: { Verb: 'set', Node: { Node: 'n', Address: '192.0.2.1' } } }]
  await assert.rejects(rpc('dc3', dc1, 'Txn.Apply', { Ops, Token: MANAGEMENT }), /joined by invitation/)
  await assert.rejects(dc3.endpoints.snapshots.save({ datacenter: 'dc1', token: MANAGEMENT }), /joined by invitation/)
  const relayed = rpc('dc3', dc2, 'ACL.TokenList', { Datacenter: 'dc1', Token: MANAGEMENT })
  await assert.rejects(relayed, /Send the request directly to a server of "dc1"/)
})

test('no token read by the member has a secret, even if the same read was cached for another datacenter', async () => {
  const { AccessorID, SecretID } = await newToken({})
  const local = await newToken({ Local: true })
  const reads = {
    'ACL.TokenList': {},
    'ACL.TokenRead': { TokenID: AccessorID },
    'ACL.TokenBatchRead': { AccessorIDs: [AccessorID, local.AccessorID] },
  }
  for (const [name, args] of Object.entries(reads)) {
    const read = async (from: string) => JSON.stringify(await rpc(from, dc1, name, { ...args, Token: MANAGEMENT }))
    assert.ok((await read('dc2')).includes(SecretID), name)
    for (const from of ['dc3', 'unregistered']) {
      const text = await read(from)
      assert.ok(text.includes(AccessorID) && !text.includes(SecretID) && !text.includes(local.AccessorID), name)
    }
  }
})

test('a batch read hashes each token once, however often the member names it', async () => {
  const id = stored(dc1, MANAGEMENT)?.AccessorID ?? assert.fail()
  const args = { AccessorIDs: [id, id, id.toUpperCase()], Token: CREDENTIAL }
  assert.equal((await rpc('dc3', dc1, 'ACL.TokenBatchRead', args)).Tokens.length, 1)
})

test('the member receives an assertion in place of a token, which is useless elsewhere', async () => {
  const { SecretID: Token } = await newToken({ Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] })
  dc1.sent.length = 0
  await call(dc1, 'KVS.Get', { Datacenter: 'dc3', Key: 'k', Token })
  const self = await call(dc1, 'ACL.TokenRead', {
    Datacenter: 'dc3',
    TokenID: MANAGEMENT,
    TokenIDType: 'secret',
    Token,
  })
  assert.equal(self.Token.SecretID, '<hidden>')
  await assert.rejects(call(dc1, 'KVS.Get', { Datacenter: 'unregistered', Key: 'k', Token }))
  const query = { Datacenter: 'dc3', Op: 'create', Query: { Name: 'q', Token, Service: { Service: 'web' } }, Token }
  await assert.rejects(call(dc1, 'PreparedQuery.Apply', query), /must not learn/)
  assert.equal(dc1.sent.length, 3)
  for (const { body } of dc1.sent) assert.ok(!body.includes(Token) && !body.includes(MANAGEMENT))

  const seen = (decode(operationOf('KVS.Get').args as never, dc1.sent[0]?.body ?? assert.fail()) as Reply).Token
  assert.equal(parseTokenAssertion(seen)?.datacenter, 'dc3')
  for (const to of [dc1, dc2])
    await assert.rejects(rpc('dc3', to, 'KVS.Get', { Key: 'k', Token: seen }), /forwarded to "dc3"/)
  await assert.rejects(rpc('dc3', dc1, 'KVS.Get', { Key: 'k', Token: seen.replace('.dc3.', '.dc1.') }), /ACL not found/)
  const expired = createTokenAssertion(Token, 'dc3', Date.now() - 2 * 3_600_000)
  await assert.rejects(call(dc3, 'KVS.Get', { Key: 'k', Token: expired }), /ACL not found/)
})

test('a token that the member has not replicated yet is looked up with its assertion', async (context) => {
  replicators.stop()
  context.after(() => replicators.start(dc3.endpoints))
  const { SecretID: Token } = await newToken({ Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] })
  assert.equal((await call(dc1, 'KVS.Get', { Datacenter: 'dc3', Key: 'k', Token })).Entries.length, 1)
  assert.equal(stored(dc3, Token), undefined)
})

test('a primary that has only the hash of a token updates, clones, replicates and deletes it', async () => {
  const made = await newToken({ Description: 'old' })
  await dc2.state.write((tx) => tx.putAclToken(made))
  await dc1.state.write((tx) => tx.putAclToken(replaceSecretWithVerifier(made)))
  const { AccessorID, SecretID } = made
  assert.equal((await newToken({ AccessorID, SecretID: '<hidden>', Description: 'new' })).SecretID, '<hidden>')
  await assert.rejects(newToken({ AccessorID, SecretID: randomUUID() }), /not permitted/)
  await assert.rejects(newToken({ SecretID }), /already in use/)
  const clone = await call(dc1, 'ACL.TokenClone', { ACLToken: { AccessorID }, Token: MANAGEMENT })
  assert.deepEqual([stored(dc1, clone.SecretID)?.Verifier, stored(dc1, SecretID)?.AccessorID], [null, AccessorID])
  await eventually('dc3 has the update', () => stored(dc3, SecretID)?.Description === 'new')

  const { Tokens } = await rpc('dc2', dc1, 'ACL.TokenBatchRead', { AccessorIDs: [AccessorID], Token: MANAGEMENT })
  await dc2.state.write((tx) => putTokenReplica(tx, Tokens[0]))
  assert.partialDeepStrictEqual(stored(dc2, SecretID), { SecretID, Description: 'new' })

  await call(dc1, 'ACL.TokenDelete', { TokenID: AccessorID, Token: MANAGEMENT })
  await eventually('dc3 has the deletion', () => stored(dc3, SecretID) === undefined)
})

test('local tokens write only the policies and roles that apply in the member alone', async () => {
  const own = await setPolicy({ Name: 'web-dc3', Datacenters: ['dc3'], Rules: 'acl = "read"' })
  const shared = await call(dc1, 'ACL.PolicySet', { Policy: { Name: 'shared-dc3' }, Token: MANAGEMENT })
  for (const policy of [
    { Name: 'all-dc3' },
    { Name: 'two-dc3', Datacenters: ['dc3', 'dc1'] },
    { Name: 'unsuffixed', Datacenters: ['dc3'] },
    { Name: 'web-eu-dc3', Datacenters: ['dc3'] },
    { ...own, Datacenters: null },
    { ...shared, Datacenters: ['dc3'] },
  ]) {
    await assert.rejects(setPolicy(policy), /may change only policies/, policy.Name)
  }
  await assert.rejects(call(dc3, 'ACL.PolicyDelete', { PolicyID: shared.ID, Token: LOCAL }), /may change only policies/)
  await setPolicy(shared)

  const setRole = (Role: object) => call(dc3, 'ACL.RoleSet', { Role: { Name: 'web-dc3', ...Role }, Token: LOCAL })
  for (const role of [
    { Policies: [{ ID: GLOBAL_MANAGEMENT_ID }] },
    { ServiceIdentities: [{ ServiceName: 'web' }] },
    { NodeIdentities: [{ NodeName: 'n', Datacenter: 'dc1' }] },
    { TemplatedPolicies: [{ TemplateName: 'builtin/dns' }] },
    { Name: 'web-dc2' },
  ]) {
    await assert.rejects(setRole(role), /may change only roles/, JSON.stringify(role))
  }
  const role = await setRole({
    Policies: [{ ID: own.ID }],
    ServiceIdentities: [{ ServiceName: 'web', Datacenters: ['dc3'] }],
  })
  await call(dc3, 'ACL.RoleDelete', { RoleID: role.ID, Token: LOCAL })

  const { SecretID: weak } = await newToken({ Local: true }, dc3, LOCAL)
  await assert.rejects(setPolicy({ Name: 'x-dc3', Datacenters: ['dc3'] }, weak), /lacks permission 'acl:write'/)
  await assert.rejects(setPolicy({ Name: 'x-dc3', Datacenters: ['dc3'] }, ''), /anonymous token lacks/)
  await assert.rejects(newToken({}, dc3, LOCAL), /Permission denied/)
})

test('local tokens write only the config entries of granted services', async () => {
  const defaults = { Kind: 'service-defaults', Name: 'shop_web', Protocol: 'http' }
  await assert.rejects(writeEntry(defaults), GRANT)
  await changeMember({ ConfigWritePrefixes: ['shop_', 'default_'] })
  await writeEntry(defaults)
  const intentions = (Name: string) => ({ Kind: 'service-intentions', Name, Sources: [{ Name: 'a', Action: 'allow' }] })
  await writeEntry(intentions('shop_*'))

  const other = { Kind: 'service-defaults', Name: 'payroll', Protocol: 'http' }
  await writeEntry(other, dc1, MANAGEMENT)
  await writeEntry(other)
  await assert.rejects(writeEntry(other, dc3, LOCAL, 'delete'), GRANT)
  for (const entry of [
    { ...other, MaxInboundConnections: 1 },
    intentions('*'),
    intentions('default_*'),
    { Kind: 'service-resolver', Name: 'shop_web', Redirect: { Service: 'payroll' } },
    { Kind: 'service-router', Name: 'shop_web', Routes: [{ Destination: { Service: 'payroll' } }] },
    { Kind: 'service-defaults', Name: 'shop_out', Destination: { Addresses: ['example.com'], Port: 443 } },
    { Kind: 'terminating-gateway', Name: 'shop_gateway', Services: [{ Name: 'payroll' }] },
    { Kind: 'proxy-defaults', Name: 'global' },
  ]) {
    await assert.rejects(writeEntry(entry), GRANT, JSON.stringify(entry))
  }

  const Intention = { SourceName: 'a', DestinationName: 'payroll', Action: 'deny' }
  const ID = await call(dc1, 'Intention.Apply', { Op: 'create', Intention, Token: MANAGEMENT })
  await assert.rejects(
    rpc('dc3', dc1, 'Intention.Apply', { Op: 'delete', Intention: { ID }, Token: CREDENTIAL }),
    GRANT,
  )
})

test("a local token reads the primary's config entries with its own permissions", async () => {
  const { SecretID: Token } = await newToken({ Local: true }, dc3, LOCAL)
  const args = { Datacenter: 'dc1', Kind: 'service-defaults', Name: 'payroll' }
  assert.equal((await call(dc3, 'ConfigEntry.Get', { ...args, Token: LOCAL })).Entry.Name, 'payroll')
  assert.equal((await call(dc3, 'ConfigEntry.List', { ...args, Token: LOCAL })).Entries.length, 2)
  await assert.rejects(call(dc3, 'ConfigEntry.Get', { ...args, Token }), /service:read/)
  assert.deepEqual((await call(dc3, 'ConfigEntry.List', { ...args, Token })).Entries ?? [], [])
})

test("a local token reads the primary's intentions and applied entries as it may at home", async () => {
  const { SecretID: Token } = await newToken({ Local: true }, dc3, LOCAL)
  const Check = { SourceName: 'a', DestinationName: 'payroll' }
  const Match = { Type: 'destination', Entries: [{ Name: 'payroll' }] }
  const { Entry } = await call(dc3, 'ConfigEntry.Get', {
    Datacenter: 'dc1',
    Kind: 'service-intentions',
    Name: 'payroll',
    Token: LOCAL,
  })
  const reads = {
    'Intention.Check': { Check },
    'Intention.Get': { Exact: Check },
    'Intention.Match': { Match },
    'DiscoveryChain.Get': { Name: 'payroll' },
    'ConfigEntry.ResolveServiceConfig': { Name: 'payroll' },
    'Hanse.PortProtocols': { ServiceName: 'payroll' },
    'Hanse.EntryResources': { Entry },
  }
  for (const [name, args] of Object.entries(reads)) {
    const ask = (Token: string, Datacenter = 'dc1') => call(dc3, name, { ...args, Datacenter, Token })
    await ask(LOCAL)
    for (const other of [Token, '']) await assert.rejects(ask(other), /Permission denied/, name)
    await assert.rejects(ask(LOCAL, 'dc2'), /token is local to "dc3"/, name)
  }
  for (const [name, field] of [
    ['Intention.List', 'Intentions'],
    ['Hanse.EffectiveEntryList', 'Entries'],
  ] as const) {
    const count = async (Token: string) => (await call(dc3, name, { Datacenter: 'dc1', Token }))[field]?.length ?? 0
    assert.deepEqual([(await count(LOCAL)) > 0, await count(Token), await count('')], [true, 0, 0], name)
  }

  const list = (Token: string, name: string) =>
    call(dc3, 'Intention.List', { Datacenter: 'dc1', Token, Filter: `DestinationName == "${name}"` })
  const { Intentions } = await list(LOCAL, 'payroll')
  assert.equal(Intentions.length, 1)
  assert.deepEqual(await list(Token, 'payroll'), await list(Token, 'nothing'), 'a filter reveals nothing')
  const byId = { Datacenter: 'dc1', IntentionID: Intentions[0].ID, Token }
  await assert.rejects(call(dc3, 'Intention.Get', byId), /Permission denied/)
})

test('the number of policies of a member is limited', async () => {
  replicators.stop()
  for (let count = 1; count < 512; count++) await setPolicy({ Name: `p${count}-dc3`, Datacenters: ['dc3'] })
  await assert.rejects(setPolicy({ Name: 'more-dc3', Datacenters: ['dc3'] }), /at most 512 policies/)
})
