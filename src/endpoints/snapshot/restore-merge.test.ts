/**
 * Tests which records a restore keeps, and whose trust wins.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { type TestContext, test } from 'node:test'
import { GLOBAL_MANAGEMENT_ID } from '#acl'
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLRole,
  ACLToken,
  CARoot,
  DirEntry,
  FederationMember,
  type FederationTrust,
  FollowedPrimary,
  HealthCheck,
  IntentionBlock,
  Node,
  NodeService,
  ResolvedHost,
  ServiceIntentions,
  ServiceVirtualIp,
  StoreIdentity,
  TrustRotation,
} from '#codec'
import { putDivergences, type ReadTx, StoredRoots, StoredSigningCa, type WriteTx } from '#state'
import { allocateVirtualIps, releaseVirtualIps } from '../catalog/virtual-ip-pool.ts'
import { federation } from '../testing/fixture.ts'
import type { RestoreMode } from './snapshot-call.ts'

const day = (number: number) => `2026-01-0${number}T00:00:00Z`
const link = (ID: string) => ({ Policies: [{ ID, Name: '' }] })
const MANAGES = link(GLOBAL_MANAGEMENT_ID)
const member = (Datacenter: string, fields: Partial<FederationMember> = {}) =>
  FederationMember.of({ Datacenter, ID: randomUUID(), Status: 'active', JoinedAt: day(1), ...fields })
const token = (Description: string, fields: Partial<ACLToken> = {}) =>
  ACLToken.of({ AccessorID: randomUUID(), SecretID: randomUUID(), Description, CreateTime: day(1), ...fields })
const policy = (Name: string, fields: Partial<ACLPolicy> = {}) => ACLPolicy.of({ ID: randomUUID(), Name, ...fields })
const setTrust = (tx: WriteTx, fields: Partial<FederationTrust>) =>
  tx.updateFederationTrust((trust) => ({ ...trust, ...fields }))
const rotate = (tx: WriteTx, number: number) => {
  setTrust(tx, { Rotation: TrustRotation.of({ ID: `${number}`, StartedAt: day(number) }) })
  tx.putCaAuthority(StoredSigningCa.of({ KeyPEM: `key ${number}`, CertPEM: `${number}` }))
}

/** Returns a new store of dc1, which is saved and restored through dc2. */
async function datacenter(t: TestContext, Members = [member('dc1'), member('dc2')]) {
  const world = await federation(['dc1', 'dc2'])
  t.after(() => world.close())
  const [{ state }, { snapshots }] = [world.of('dc1'), world.of('dc2').endpoints]
  const options = { datacenter: 'dc1', token: '' }
  const read = <T>(query: (tx: ReadTx) => T) => state.read(query).value
  await state.write((tx) => {
    tx.putDataSet(StoreIdentity.of({ ID: randomUUID() }))
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'configured' }))
    setTrust(tx, { Primary: 'dc1', Members })
    rotate(tx, 1)
  })
  return {
    state,
    read,
    key: () => read((tx) => tx.caAuthority()?.KeyPEM),
    tokens: () => read((tx) => tx.aclTokens.all().map(({ Description }) => Description)).sort(),
    policies: () => read((tx) => tx.aclPolicies.all().map(({ Name }) => Name)).sort(),
    setTokens: (...tokens: readonly ACLToken[]) =>
      state.write((tx) => {
        for (const { AccessorID } of tx.aclTokens.all()) tx.deleteAclToken(AccessorID)
        for (const each of tokens) tx.putAclToken(each)
      }),
    save: async () => buffer((await snapshots.save(options)).archive),
    restore: async (bytes: Buffer, mode?: RestoreMode) =>
      (await snapshots.restore(options, Readable.from([bytes]), mode))!,
  }
}

test('a restore keeps trust unless told otherwise, and a dry run only reports', async (t) => {
  const { state, read, key, save, restore } = await datacenter(t)
  await state.write((tx) => tx.putTrustSecret('invitation', 'unused'))
  const snapshot = await save()
  const { index } = await state.write((tx) => {
    rotate(tx, 2)
    tx.deleteTrustSecret('invitation')
    tx.putKv(DirEntry.of({ Key: 'new' }))
  })
  const preview = await restore(snapshot, { dryRun: true })
  assert.deepEqual(preview.Changes, [{ Table: 'kv', Added: 0, Changed: 0, Removed: 1 }])
  assert.match(String(preview.Kept), /mesh CA.*rotation.*invitations/)
  assert.deepEqual((await restore(snapshot, { dryRun: true, rollbackTrust: true })).Discarded, preview.Kept)
  assert.equal(state.index, index)

  assert.deepEqual((await restore(snapshot)).Kept, preview.Kept)
  assert.deepEqual([key(), read((tx) => tx.kv.get('new') ?? tx.trustSecrets.get('invitation'))], ['key 2', undefined])
  const serial = read((tx) => tx.caAuthority()!.NextSerial)
  await restore(snapshot, { rollbackTrust: true })
  assert.equal(key(), 'key 1')
  assert.ok(read((tx) => tx.caAuthority()!.NextSerial) > serial)
})

test('no restore lifts a block, and a lifted one returns only with the trust of the snapshot', async (t) => {
  const { state, read, save, restore } = await datacenter(t)
  const [lifted, later] = ['lifted', 'later'].map((SourceName) =>
    IntentionBlock.of({ SourceName, DestinationName: '*' }),
  )
  const blocked = () => read((tx) => tx.intentionBlocks.all().map(({ SourceName }) => SourceName))
  await state.write((tx) => tx.putIntentionBlock(lifted!))
  const snapshot = await save()
  await state.write((tx) => [tx.deleteIntentionBlock(lifted!), tx.putIntentionBlock(later!)])
  assert.deepEqual((await restore(snapshot)).Kept, ['blocks that were set or lifted: later => *, lifted => *'])
  assert.deepEqual(blocked(), ['later'])
  await restore(snapshot, { rollbackTrust: true })
  assert.deepEqual(blocked(), ['later', 'lifted'])
})

test('a rollback of trust keeps requiring TLS for gossip', async (t) => {
  const { state, read, key, save, restore } = await datacenter(t)
  const snapshot = await save()
  await state.write((tx) => [rotate(tx, 2), setTrust(tx, { RequiresTlsGossip: true })])
  await restore(snapshot, { rollbackTrust: true })
  const { Rotation, RequiresTlsGossip } = read((tx) => tx.federationTrust()!)
  assert.deepEqual([key(), Rotation?.ID, RequiresTlsGossip], ['key 1', '1', true])
})

test('an empty primary with the same cluster ID takes everything, and a newer snapshot beats a raised version', async (t) => {
  const [lost, rebuilt] = [await datacenter(t), await datacenter(t)]
  const older = await lost.save()
  await lost.state.write((tx) => rotate(tx, 2))
  await rebuilt.state.write((tx) => rotate(tx, 3))
  assert.deepEqual([(await rebuilt.restore(older)).Trust, rebuilt.key()], ['unrelated', 'key 1'])
  await rebuilt.state.write((tx) => tx.putFederationTrust({ ...tx.federationTrust()!, Version: 99 }))
  assert.deepEqual([(await rebuilt.restore(await lost.save())).Trust, rebuilt.key()], ['newer', 'key 2'])
  assert.deepEqual([(await rebuilt.restore(older)).Trust, rebuilt.key()], ['live', 'key 2'])
})

test('a snapshot from before the switch to Vault is older, although its root is newer', async (t) => {
  const { state, key, save, restore } = await datacenter(t)
  const setRoot = (tx: WriteTx, KeyPEM: string, NotBefore: string) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'configured', Roots: [CARoot.of({ ID: KeyPEM, NotBefore })] }))
    tx.putCaAuthority(StoredSigningCa.of({ KeyPEM }))
  }
  await state.write((tx) => [setTrust(tx, { Lineage: 'one' }), setRoot(tx, 'root key', day(9))])
  const snapshot = await save()
  await state.write((tx) => [setTrust(tx, { VaultRootID: 'vault' }), setRoot(tx, 'intermediate key', day(2))])
  assert.deepEqual([(await restore(snapshot)).Trust, key()], ['live', 'intermediate key'])
})

test('the history of the trust record outranks the clock', async (t) => {
  const { state, key, save, restore } = await datacenter(t)
  await state.write((tx) => [setTrust(tx, { Lineage: 'one' }), rotate(tx, 9)])
  const earlier = await save()
  await state.write((tx) => rotate(tx, 2))
  const later = await save()
  assert.deepEqual([(await restore(earlier)).Trust, key()], ['live', 'key 2'])
  await restore(earlier, { rollbackTrust: true })
  assert.deepEqual([(await restore(later)).Trust, key()], ['newer', 'key 2'])

  await restore(earlier, { rollbackTrust: true })
  await state.write((tx) => rotate(tx, 3))
  assert.equal((await restore(later)).Trust, 'live')
  const outdated = { kind: 'primary', datacenter: 'dc2', primary: 'dc1', change: '', hasPromotionKey: false } as const
  await state.write((tx) => putDivergences(tx, tx.federationTrust(), [outdated]))
  assert.equal((await restore(later)).Trust, 'newer')
})

test('a datacenter that was invited again on an empty store keeps its new credential', async (t) => {
  const [lost, invited] = [await datacenter(t), await datacenter(t)]
  await lost.state.write((tx) => [rotate(tx, 2), tx.putTrustSecret('member-credential', 'old')])
  await invited.state.write((tx) => tx.putTrustSecret('member-credential', 'new'))
  await invited.restore(await lost.save())
  assert.equal(
    invited.read((tx) => tx.trustSecrets.get('member-credential')),
    'new',
  )
})

test('rotated tokens stay revoked, and their successors keep their policies', async (t) => {
  const { state, setTokens, tokens, policies, save, restore } = await datacenter(t)
  const [before, after] = [policy('copy', { Rules: 'acl = "write"' }), policy('copy', { Rules: 'keyring = "write"' })]
  await state.write((tx) => tx.putAclPolicy(before))
  await setTokens(token('deleted app'), token('old replication', link(before.ID)), token('old admin', MANAGES))
  const snapshot = await save()
  const successor = token('new replication', link(after.ID))
  await setTokens(token('new app'), successor, token('new admin', MANAGES))
  await state.write((tx) => {
    tx.deleteAclPolicy(before.ID)
    tx.putAclPolicy(after)
    tx.putTrustSecret('replication-token', successor.SecretID)
    rotate(tx, 2)
  })
  const report = JSON.stringify(await restore(snapshot, { rollbackTokens: true }))
  assert.deepEqual(tokens(), ['deleted app', 'new admin', 'new replication'])
  assert.deepEqual(policies(), ['copy', `copy-restored-${before.ID.slice(0, 8)}`])
  assert.deepEqual([report.includes(successor.AccessorID), report.includes(successor.SecretID)], [true, false])
})

test('a token that lost its privileges before a rotation does not regain them', async (t) => {
  const { state, read, setTokens, save, restore } = await datacenter(t)
  const wide = policy('ops', { Rules: 'acl = "write"' })
  const [edited, narrowed] = [token('edited', MANAGES), token('narrowed', link(wide.ID))]
  await state.write((tx) => tx.putAclPolicy(wide))
  await setTokens(edited, narrowed)
  const rule = ACLBindingRule.of({ ID: randomUUID(), AuthMethod: 'ci', BindType: 'policy', BindName: 'ops' })
  await state.write((tx) => [tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'ci' })), tx.putAclBindingRule(rule)])
  const snapshot = await save()
  await state.write((tx) => [
    tx.putAclToken({ ...edited, Policies: null }),
    tx.deleteAclBindingRule(rule.ID),
    tx.putAclPolicy({ ...wide, Rules: '' }),
    rotate(tx, 2),
  ])
  await restore(snapshot, { rollbackTokens: true })
  assert.deepEqual(
    read((tx) => [tx.aclTokens.get(edited.AccessorID)?.Policies, tx.aclPolicies.get(wide.ID)?.Rules]),
    [null, ''],
  )
  assert.deepEqual(
    read((tx) => tx.aclBindingRules.all()),
    [],
  )
})

test('deleted tokens stay deleted and newer privileged ones stay, unless tokens are rolled back', async (t) => {
  const { setTokens, tokens, save, restore } = await datacenter(t)
  const [admin, unchanged] = [token('deleted admin', MANAGES), token('unchanged')]
  await setTokens(admin, token('deleted app'), unchanged)
  const snapshot = await save()
  await setTokens(token('new admin', MANAGES), token('new app'), unchanged)
  const preview = await restore(snapshot, { dryRun: true })
  assert.match(String(preview.Kept), new RegExp(`the revocation of tokens: .*${admin.AccessorID}`))
  for (const _ of ['first', 'repeated']) {
    await restore(snapshot)
    assert.deepEqual(tokens(), ['new admin', 'unchanged'])
  }
  await restore(snapshot, { rollbackTokens: true })
  assert.deepEqual(tokens(), ['deleted admin', 'deleted app', 'unchanged'])
})

test('deleted tokens stay deleted in a datacenter without a CA or a federation', async (t) => {
  const world = await federation(['dc1'])
  t.after(() => world.close())
  const { state, endpoints } = world.of('dc1')
  const [deleted, options] = [token('deleted'), { datacenter: '', token: '' }]
  await state.write((tx) => [tx.putDataSet(StoreIdentity.of({ ID: randomUUID() })), tx.putAclToken(deleted)])
  const { archive } = await endpoints.snapshots.save(options)
  await state.write((tx) => tx.deleteAclToken(deleted.AccessorID))
  await endpoints.snapshots.restore(options, archive)
  assert.deepEqual(state.read((tx) => tx.aclTokens.all()).value, [])
})

test("another store gets all of a snapshot's tokens, and so does its own after a foreign restore", async (t) => {
  const [lost, rebuilt] = [await datacenter(t), await datacenter(t)]
  await rebuilt.setTokens(token('own'))
  const [own, older] = [await rebuilt.save(), await lost.save()]
  await lost.setTokens(token('admin', MANAGES), token('app'))
  await rebuilt.restore(older)
  await rebuilt.restore(await lost.save())
  assert.deepEqual(rebuilt.tokens(), ['admin', 'app'])
  await rebuilt.restore(own)
  assert.deepEqual(rebuilt.tokens(), ['own'])
})

test('no token or login regains a permission, and policies that none uses are rolled back', async (t) => {
  const { state, read, setTokens, policies, save, restore } = await datacenter(t)
  const wide = (name: string) => policy(name, { Rules: 'key_prefix "" { policy = "write" }' })
  const [narrowed, ofRole, bound, unused] = [wide('narrowed'), wide('of-role'), wide('team-a'), wide('unused')]
  const role = ACLRole.of({ ID: randomUUID(), Name: 'role', ...link(ofRole.ID) })
  const rule = (BindName: string) =>
    ACLBindingRule.of({ ID: randomUUID(), AuthMethod: 'sso', BindType: 'policy', BindName })
  const [templated, deleted] = [rule(`team-\${value.team}`), rule('narrowed')]
  const edited = token('edited', MANAGES)
  await state.write((tx) => {
    for (const each of [narrowed, ofRole, bound, unused]) tx.putAclPolicy(each)
    for (const Name of ['sso', 'ci']) tx.putAclAuthMethod(ACLAuthMethod.of({ Name }))
  })
  await state.write((tx) => [tx.putAclRole(role), tx.putAclBindingRule(templated), tx.putAclBindingRule(deleted)])
  await setTokens(edited, token('app', { ...link(narrowed.ID), Roles: [{ ID: role.ID, Name: '' }] }))
  const snapshot = await save()
  await state.write((tx) => {
    tx.putAclToken({ ...edited, Policies: null })
    for (const each of [narrowed, ofRole]) tx.putAclPolicy({ ...each, Rules: '' })
    for (const { ID } of [bound, unused]) tx.deleteAclPolicy(ID)
    tx.deleteAclBindingRule(deleted.ID)
    tx.deleteAclAuthMethod('ci')
  })
  assert.deepEqual(
    (await restore(snapshot)).Kept?.map((line) => line.split(/[:,] /).sort().join()),
    [
      `${edited.AccessorID},tokens`,
      'narrowed,of-role,policies and roles,team-a',
      'auth methods and their binding rules,ci,sso',
    ],
  )
  assert.deepEqual(policies(), ['narrowed', 'of-role', 'unused'])
  assert.deepEqual(
    read((tx) => [
      tx.aclTokens.get(edited.AccessorID)?.Policies,
      [narrowed, ofRole].map(({ ID }) => tx.aclPolicies.get(ID)?.Rules),
      tx.aclAuthMethods.all().map(({ Name }) => Name),
      tx.aclBindingRules.all().map(({ ID }) => ID),
    ]),
    [null, ['', ''], ['sso'], [templated.ID]],
  )
})

test('no token or auth method from before a compromise comes back', async (t) => {
  const { state, read, setTokens, tokens, save, restore } = await datacenter(t)
  await setTokens(token('stolen'), token('postdated', { CreateTime: day(9) }))
  await state.write((tx) => tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'planted' })))
  const snapshot = await save()
  await setTokens(token('replacement'))
  await state.write((tx) => [
    tx.deleteAclAuthMethod('planted'),
    setTrust(tx, { TokenExposure: { ID: 'x', At: day(2) } }),
  ])
  await restore(snapshot, { rollbackTokens: true })
  assert.deepEqual([tokens(), read((tx) => tx.aclAuthMethods.all())], [['replacement'], []])
})

test("an evicted member's ACL objects stay deleted, and a new member's stay", async (t) => {
  const [dc1, dc2, dc3] = [member('dc1'), member('dc2'), member('dc3')]
  const { state, setTokens, tokens, policies, save, restore } = await datacenter(t, [dc1, dc2, dc3])
  const evicted = policy('web-dc3', { Datacenters: ['dc3'] })
  await state.write((tx) => tx.putAclPolicy(evicted))
  await setTokens(token('of dc3', link(evicted.ID)))
  const snapshot = await save()
  await setTokens()
  await state.write((tx) => {
    tx.deleteAclPolicy(evicted.ID)
    tx.putAclPolicy(policy('web-dc4', { Datacenters: ['dc4'] }))
    setTrust(tx, { Members: [dc1, dc2, { ...dc3, Status: 'evicted' }, member('dc4')] })
  })
  assert.equal((await restore(snapshot, { rollbackTokens: true })).Kept?.[0], 'members: dc3 (evicted), dc4 (active)')
  assert.deepEqual([tokens(), policies()], [[], ['web-dc4']])
})

test('a demoted primary keeps its replicas, and rolls back only its local tokens', async (t) => {
  const { state, read, setTokens, tokens, save, restore } = await datacenter(t)
  const configured = token('Local Management Token', { Local: true })
  await setTokens(token('old global'), token('old local', { Local: true }), configured)
  const snapshot = await save()
  await setTokens(token('new global'), token('new local', { Local: true }), { ...configured, AccessorID: randomUUID() })
  await state.write((tx) => {
    setTrust(tx, { Primary: 'dc2', Epoch: 1 })
    tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc2', ClusterID: 'configured' }))
    tx.putConfigEntry({ ...ServiceIntentions.of({ Name: 'db' }), Kind: 'service-intentions' })
  })
  assert.equal((await restore(snapshot, { rollbackTokens: true })).Kept?.[0], 'the primary: dc2 (epoch 1)')
  assert.deepEqual(tokens(), ['Local Management Token', 'new global', 'old local'])
  assert.ok(read((tx) => tx.federationEntries.get('service-intentions', 'db')))
})

test('running mesh gateways keep their registration and token, and no virtual IP changes its service', async (t) => {
  const { state, read, setTokens, tokens, save, restore } = await datacenter(t)
  const deploy = (tx: WriteTx, name: string) => {
    tx.putNode(Node.of({ Node: name, Address: '10.0.0.1' }))
    tx.putService(name, NodeService.of({ Kind: 'mesh-gateway', ID: name, Service: 'gateway' }))
    tx.putCheck(HealthCheck.of({ Node: name, CheckID: name, ServiceID: name, Status: 'passing' }))
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: name, Address: '240.0.0.1' }))
  }
  await state.write((tx) => deploy(tx, 'old'))
  const snapshot = await save()
  const rules = policy('gateway', { Rules: 'service "gateway" { policy = "write" }' })
  await state.write((tx) => [tx.deleteNode('old'), tx.deleteVirtualAddress('old')])
  await state.write((tx) => [deploy(tx, 'new'), tx.putAclPolicy(rules)])
  await setTokens(token('gateway', link(rules.ID)), token('app'))
  await restore(snapshot)
  assert.deepEqual(tokens(), ['gateway'])
  assert.deepEqual(
    read((tx) => tx.services.all().map(({ node }) => node.Node)),
    ['new'],
  )
  assert.deepEqual(
    read((tx) => tx.virtualAddresses.all().map(({ Service }) => Service)),
    ['new'],
  )
})

test('no write of trust is lost during concurrent restores', async (t) => {
  const { state, read, save, restore } = await datacenter(t)
  const snapshot = await save()
  let [written, isDone] = [0, false]
  const restores = Promise.all([restore(snapshot), restore(snapshot)]).finally(() => {
    isDone = true
  })
  for (; !isDone; written++) await state.write((tx) => tx.putTrustSecret(`secret/${written}`, 'x'))
  await restores
  assert.equal(
    read((tx) => tx.trustSecrets.withPrefix('secret/').length),
    written,
  )
})

test('after a restore, no index or virtual IP is issued again, also in a new store', async (t) => {
  const lost = await datacenter(t)
  const allocate = async ({ state, read }: typeof lost, name: string) => {
    await state.write((tx) => allocateVirtualIps(tx, [name]))
    const address = read((tx) => tx.virtualAddresses.get(name)!.Address)
    await state.write((tx) => releaseVirtualIps(tx, [name], 0))
    return address
  }
  const snapshot = await lost.save()
  const issued = [await allocate(lost, 'a')]
  for (const rollbackTrust of [false, true]) {
    await lost.restore(snapshot, { rollbackTrust })
    issued.push(await allocate(lost, 'b'))
  }
  assert.deepEqual(issued, ['240.0.0.1', '240.0.0.2', '240.0.0.3'])
  assert.ok(lost.state.index < 100, "a store's own snapshot needs no margin")

  const empty = await datacenter(t)
  await empty.restore(snapshot)
  assert.ok(!issued.includes(await allocate(empty, 'c')))
  const { index } = empty.state.read((tx) => tx.nodes.all())
  assert.ok(index > lost.state.index && index < 2 ** 31)
})

test("a restore keeps the live addresses of Destinations, even with the snapshot's trust", async (t) => {
  const { state, read, save, restore } = await datacenter(t)
  const resolveTo = (Address: string) =>
    state.write((tx) =>
      tx.putResolvedHost(ResolvedHost.of({ Host: 'db.test', Addresses: [{ Address, MissingSinceMs: 0 }] })),
    )
  await resolveTo('192.0.2.1')
  const snapshot = await save()
  await resolveTo('192.0.2.2')
  assert.equal((await restore(snapshot, { rollbackTrust: true })).Trust, 'rollback')
  assert.equal(read((tx) => tx.resolvedHosts.all())[0]?.Addresses?.[0]?.Address, '192.0.2.2')
})
