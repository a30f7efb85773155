/**
 * Tests that replicated data never regresses, even if a primary server is partitioned from its store or a deposed
 * leader of the secondary still writes.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import {
  ACLPolicy,
  ACLToken,
  ACLTokenDeleteRequest,
  ACLTokenSetRequest,
  type ConfigEntry,
  configEntryName,
  ServiceDefaults,
} from '#codec'
import {
  ACLS_DISABLED_SETTINGS,
  acl,
  type ForwardedRpcRequest,
  RpcEndpoints,
  type RpcRouter,
  seedAcls,
} from '#endpoints'
import { netError } from '#net'
import { State } from '#state'
import { openMemoryStore, type StoreEngine } from '#store'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { createPrimaryCaClient } from '../primary-ca.ts'
import { configEntryReplicationSpec } from './config-entries.ts'
import { PrimaryIdentityGuard } from './primary-identity.ts'
import { Replicator } from './replication.ts'
import { ReplicationFence } from './replication-term.ts'
import { ReplicationManager } from './replicators.ts'
import { createReplicators } from './testing/replication-fixture.ts'

const MANAGEMENT = '00000000-0000-0000-0000-00000000aaaa'
const LEAVER = '11111111-1111-1111-1111-111111111111'
const NEWCOMER = '22222222-2222-2222-2222-222222222222'
const base = () => ({ clock: systemClock, random: seededRandom(1), log: silentLogger, metrics: new Metrics() })
const nowhere = async () => assert.fail('unexpected call')

/** Wraps the primary's store for a server that the test can partition from it. */
function behind(engine: StoreEngine) {
  let isCutOff = false
  const seen = new Proxy(engine, {
    get(target, name) {
      if (name === 'barrier') {
        return () => (isCutOff ? Promise.reject(new Error('etcd does not answer')) : target.barrier())
      }
      if (name === 'subscribe') {
        return (...[after, onBatch, onLost]: Parameters<StoreEngine['subscribe']>) =>
          target.subscribe(after, (batch) => void (isCutOff || onBatch(batch)), onLost)
      }
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  const freshness = { knownLeader: () => !isCutOff, lastContactMs: () => (isCutOff ? 60_000 : 0) }
  const cutOff = () => {
    isCutOff = true
  }
  return { engine: seen, freshness, cutOff }
}

const ACL = {
  ...ACLS_DISABLED_SETTINGS,
  enabled: true,
  defaultPolicy: 'deny',
  replicatesTokens: true,
  replicationToken: () => MANAGEMENT,
  downPolicy: 'extend-cache',
} as const

/** Creates a primary and a secondary whose replicators are not started yet. */
async function primaryAndCopies(context: TestContext, replicationToken = ACL.replicationToken) {
  const both = await federation(['dc1', 'dc2'], { acl: { ...ACL, replicationToken } })
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const copies = createReplicators(dc2.state, base())
  context.after(async () => {
    copies.stop()
    await both.close()
  })
  return { dc1, dc2, copies }
}

function endpointsOf(
  state: State,
  router: RpcRouter,
  freshness?: ReturnType<typeof behind>['freshness'],
): RpcEndpoints {
  return new RpcEndpoints({
    ...base(),
    datacenter: router.datacenter,
    primaryDatacenter: 'dc1',
    state,
    router,
    acl: ACL,
    // Blocking queries time out quickly, so that the next one reaches the other server.
    waits: { defaultMs: 100, maxMs: 100, callMs: 5_000 },
    ports: {
      keyring: { lan: { list: nowhere, install: nowhere, use: nowhere, remove: nowhere } },
      leaderAddress: () => '',
      peers: () => [],
      ...(freshness && { freshness }),
    },
  })
}

test('a deleted token stays deleted when a server that is partitioned from its store responds', async (context) => {
  const engine = await openMemoryStore()
  const far = behind(engine)
  const open = (of: StoreEngine, datacenter: string) => State.open({ ...base(), engine: of, datacenter })
  const [near, cut] = [await open(engine, 'dc1'), await open(far.engine, 'dc1')]
  const places = { aliveServers: () => [], datacenters: () => ['dc1', 'dc2'], datacenterMaps: () => [], open: nowhere }
  const alone: RpcRouter = { ...places, datacenter: 'dc1', primaryDatacenter: 'dc1', forward: nowhere }
  const servers = { near: endpointsOf(near, alone), cut: endpointsOf(cut, alone, far.freshness) }
  let answering = servers.near
  const forward = async ({ method, body, signal }: ForwardedRpcRequest) => {
    try {
      return await answering.handle(method, body, { remote: 'dc2', signal })
    } catch (error) {
      throw netError('RPC_REMOTE', { text: String(error), method, target: 'dc1' })
    }
  }
  const copyEngine = await openMemoryStore()
  const copy = await open(copyEngine, 'dc2')
  const secondary = endpointsOf(copy, { ...places, datacenter: 'dc2', primaryDatacenter: 'dc1', forward })
  const copies = createReplicators(copy, base())
  context.after(async () => {
    copies.stop()
    for (const state of [near, cut, copy]) await state.close()
    for (const each of [engine, copyEngine]) await each.close()
  })
  await seedAcls(near, base(), { primary: true, initialManagement: MANAGEMENT })
  const tokenOf = (ID: string) => ACLToken.of({ AccessorID: ID, SecretID: ID })
  await near.write((tx) => void tx.putAclToken(tokenOf(LEAVER)))
  await cut.consistent()
  copies.start(secondary)
  const isHere = (secret: string) => copy.read((tx) => tx.aclTokens.bySecret(secret)).value !== undefined
  await eventually('the token is replicated', () => isHere(LEAVER))
  // Without the primary, known tokens stay valid for a time, but not deleted ones.
  assert.ok(await secondary.permissionsOf(LEAVER))

  far.cutOff()
  await near.write((tx) => [tx.deleteAclToken(LEAVER), tx.putAclToken(tokenOf(NEWCOMER))])
  await eventually('both changes are replicated', () => !isHere(LEAVER) && isHere(NEWCOMER))
  answering = servers.cut
  await eventually('all replicators have queried the other server', () =>
    Object.values(copies.status).every(({ lastError }) => /cluster leader/.test(lastError)),
  )
  assert.deepEqual([isHere(LEAVER), isHere(NEWCOMER)], [false, true])
  await assert.rejects(async () => secondary.permissionsOf(LEAVER), { code: 'TOKEN_NOT_CHECKED' })

  answering = servers.near
  copies.wake()
  await assert.rejects(async () => secondary.permissionsOf(LEAVER), { code: 'ACL_NOT_FOUND' })
})

test('a local token with a conflicting accessor ID does not block the replication of other tokens', async (context) => {
  const { dc1, dc2, copies } = await primaryAndCopies(context)
  await seedAcls(dc1.state, base(), { primary: true, initialManagement: MANAGEMENT })
  await dc2.state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: LEAVER, SecretID: LEAVER, Local: true })))
  await dc1.state.write((tx) => {
    for (const ID of [LEAVER, NEWCOMER]) tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID }))
  })
  copies.start(dc2.endpoints)
  const here = (accessor: string) => dc2.state.read((tx) => tx.aclTokens.get(accessor)).value
  await eventually('the other token is replicated', () => here(NEWCOMER) !== undefined)
  await eventually('the conflict is reported', () => copies.status['acl-tokens']?.unreadable.length === 1)
  assert.match(
    copies.status['acl-tokens']?.unreadable[0] ?? '',
    new RegExp(`^"${LEAVER}": .* a local token has the same accessor ID`),
  )
  assert.equal(here(LEAVER)?.Local, true)
})

test('a token that is recreated with another secret is replicated, and the old secret becomes invalid', async (context) => {
  const { dc1, dc2, copies } = await primaryAndCopies(context)
  const make = (SecretID: string) => {
    const given = ACLToken.of({ AccessorID: LEAVER, SecretID })
    return dc1.endpoints.call(acl.tokenSet, ACLTokenSetRequest.of({ Create: true, ACLToken: given, Token: MANAGEMENT }))
  }
  const here = () => dc2.state.read((tx) => tx.aclTokens.get(LEAVER)).value
  await seedAcls(dc1.state, base(), { primary: true, initialManagement: MANAGEMENT })
  await make(LEAVER)
  copies.start(dc2.endpoints)
  await eventually('the token is replicated', () => here()?.SecretID === LEAVER)
  assert.ok(await dc2.endpoints.permissionsOf(LEAVER))

  copies.stop()
  await dc1.endpoints.call(acl.tokenDelete, ACLTokenDeleteRequest.of({ TokenID: LEAVER, Token: MANAGEMENT }))
  await make(NEWCOMER)
  copies.start(dc2.endpoints)
  await eventually('its new secret is replicated', () => here()?.SecretID === NEWCOMER)
  await assert.rejects(async () => dc2.endpoints.permissionsOf(LEAVER), { code: 'ACL_NOT_FOUND' })

  const index = here()?.ModifyIndex
  assert.equal(await copies.replicateNow('acl-tokens'), true)
  assert.equal(here()?.ModifyIndex, index, 'an unchanged token is not rewritten')
})

const protocol = (Protocol: string, ModifyIndex: number): ConfigEntry =>
  ServiceDefaults.of({ Name: 'web', Protocol, Hash: ModifyIndex, ModifyIndex })

/** Replicates config entries from a list that the test controls. */
function copier(state: State, primary: { index: number; readonly items: readonly ConfigEntry[] }) {
  const type = configEntryReplicationSpec(state, async (minIndex, { signal }) => {
    if (primary.index > minIndex) return { ...primary, isCurrent: true }
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
  })
  const term = new ReplicationFence(state)
  return new Replicator(type, { ...base(), confirmPrimary: async () => {}, term, onRound: () => {} })
}

test('one entry replaces another atomically', async (context) => {
  const engine = await openMemoryStore()
  const state = await State.open({ ...base(), engine, datacenter: 'dc2' })
  const copies = copier(state, { index: 5, items: [protocol('http', 5)] })
  context.after(async () => {
    copies.stop()
    await state.close()
    await engine.close()
  })
  await state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Name: 'former' })))
  const seen: string[] = []
  const look = () => {
    const { value, watch } = state.read((tx) => tx.federationEntries.all().map(configEntryName).join())
    seen.push(value)
    watch.onFire(look)
  }
  look()
  copies.start()
  await eventually('everything is replicated', () => copies.status.index === 5)
  assert.deepEqual(seen, ['former', 'web'])
})

/** Creates two servers of a secondary. The first server's config entry writes are held until the test releases them. */
async function twoServers(context: TestContext) {
  const engine = await openMemoryStore()
  const [writing, held] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const slow = new Proxy(engine, {
    get(target, name) {
      if (name === 'commit') {
        return async (transaction: Parameters<StoreEngine['commit']>[0]) => {
          if (transaction.writes.some(({ key }) => key.startsWith('config-entries/'))) {
            writing.resolve()
            await held.promise
          }
          return target.commit(transaction)
        }
      }
      const value: unknown = Reflect.get(target, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })
  // The first server to open the store writes its header.
  const two = await State.open({ ...base(), engine, datacenter: 'dc2' })
  const one = await State.open({ ...base(), engine: slow, datacenter: 'dc2' })
  context.after(async () => {
    for (const state of [one, two]) await state.close()
    await engine.close()
  })
  return { one, two, writing: writing.promise, letGo: held.resolve }
}

test("a deposed leader does not overwrite the new leader's replicated data", async (context) => {
  const { one, two, writing, letGo } = await twoServers(context)
  const here = () => two.read((tx) => tx.federationEntries.get('service-defaults', 'web')?.Protocol).value
  const former = copier(one, { index: 100, items: [protocol('http', 100)] })
  former.start()
  await writing
  const next = copier(two, { index: 105, items: [protocol('grpc', 105)] })
  next.start()
  await eventually('the new leader has replicated', () => here() === 'grpc')
  // The former leader has not noticed yet that it was replaced.
  letGo()
  await eventually('the former leader detects the conflict', () => /another server/.test(former.status.lastError))
  assert.equal(here(), 'grpc')
  former.stop()
  next.stop()
})

test('a deposed leader does not resurrect deleted entries', async (context) => {
  const { one, two, writing, letGo } = await twoServers(context)
  const here = () => two.read((tx) => tx.federationEntries.get('service-defaults', 'web')?.Protocol).value
  const former = copier(one, { index: 100, items: [protocol('http', 100)] })
  former.start()
  await writing
  const primary = { index: 100, items: [protocol('http', 100)] }
  const next = copier(two, primary)
  next.start()
  await eventually('the new leader has replicated', () => here() === 'http')
  Object.assign(primary, { index: 105, items: [] })
  next.resync()
  await eventually('the entry is deleted', () => here() === undefined)
  letGo()
  await eventually(
    "the former leader's write has finished or failed",
    () => former.status.lastError !== '' || here() !== undefined,
  )
  assert.equal(here(), undefined)
  former.stop()
  next.stop()
})

test('policies are replicated with a replication token that cannot read token secrets', async (context) => {
  const { dc1, dc2, copies } = await primaryAndCopies(context, () => NEWCOMER)
  await seedAcls(dc1.state, base(), { primary: true, initialManagement: MANAGEMENT })
  await dc1.state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: NEWCOMER, Name: 'reader', Rules: 'acl = "read" operator = "read"' }))
    const Policies = [{ ID: NEWCOMER, Name: '' }]
    tx.putAclToken(ACLToken.of({ AccessorID: NEWCOMER, SecretID: NEWCOMER, Policies }))
  })
  copies.start(dc2.endpoints)
  await eventually('the policy is replicated', () => {
    return dc2.state.read((tx) => tx.aclPolicies.get(NEWCOMER)).value !== undefined
  })
  await eventually('the token replication error is reported', () => {
    assert.match(copies.status['acl-tokens']?.lastError ?? '', /redacts their secret IDs/)
  })
  assert.equal(dc2.state.read((tx) => tx.aclTokens.get(NEWCOMER)).value, undefined)
})

test('token deletions are replicated even if the replication token can no longer read new secrets', async (context) => {
  let replicationToken = MANAGEMENT
  const { dc1, dc2, copies } = await primaryAndCopies(context, () => replicationToken)
  const READER = '33333333-3333-3333-3333-333333333333'
  const isHere = () => dc2.state.read((tx) => tx.aclTokens.get(LEAVER)).value !== undefined
  await seedAcls(dc1.state, base(), { primary: true, initialManagement: MANAGEMENT })
  await dc1.state.write((tx) => {
    tx.putAclPolicy(ACLPolicy.of({ ID: READER, Name: 'reader', Rules: 'acl = "read" operator = "read"' }))
    tx.putAclToken(ACLToken.of({ AccessorID: READER, SecretID: READER, Policies: [{ ID: READER, Name: '' }] }))
    tx.putAclToken(ACLToken.of({ AccessorID: LEAVER, SecretID: LEAVER }))
  })
  copies.start(dc2.endpoints)
  await eventually('the token is replicated', isHere)
  replicationToken = READER
  await dc1.state.write((tx) => {
    tx.deleteAclToken(LEAVER)
    tx.putAclToken(ACLToken.of({ AccessorID: NEWCOMER, SecretID: NEWCOMER }))
  })
  await eventually('the token replication error is reported', () => {
    assert.match(copies.status['acl-tokens']?.lastError ?? '', /redacts their secret IDs/)
  })
  assert.equal(isHere(), false)
})

test("a server's own requests to the primary are marked so that client load cannot crowd them out", async (context) => {
  const { dc1, dc2, copies } = await primaryAndCopies(context)
  await seedAcls(dc1.state, base(), { primary: true, initialManagement: MANAGEMENT })
  await dc1.state.write((tx) => tx.putConfigEntry(protocol('http', 1)))
  copies.start(dc2.endpoints)
  await eventually(
    'the entry is replicated',
    () => dc2.state.read((tx) => tx.federationEntries.all()).value.length === 1,
  )
  const identity = new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...base(), state: dc2.state })
  const authority = createPrimaryCaClient(
    () => dc2.endpoints,
    () => MANAGEMENT,
    identity,
  )
  await authority.roots(0, new AbortController().signal)
  await assert.rejects(authority.signIntermediate('no request'))
  const crowdedOut = dc2.sent.filter(({ own }) => !own).map(({ method }) => method)
  assert.deepEqual([...new Set(crowdedOut)], [])
})

test("a leader term that ends late does not stop the next term's replication", async (context) => {
  const both = await federation(['dc1', 'dc2'])
  const { state, endpoints } = both.of('dc2')
  const copies = new ReplicationManager(
    { primaryDatacenter: 'dc1' },
    {
      ...base(),
      state,
      locator: { replicationSucceeded: () => {}, replicationFailed: () => {} },
      requireFederationStates: () => {},
      identity: new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...base(), state }),
    },
  )
  context.after(async () => {
    copies.stop()
    await both.close()
  })
  const endFirst = copies.start(endpoints)
  const endSecond = copies.start(endpoints)
  endFirst()
  await both.of('dc1').state.write((tx) => tx.putConfigEntry(protocol('http', 1)))
  await eventually('the entry is replicated', () => state.read((tx) => tx.federationEntries.all()).value.length === 1)
  assert.deepEqual(Object.keys(copies.status).sort(), ['blocks', 'config-entries', 'federation-state'])
  endSecond()
  assert.deepEqual(copies.status, {})
})
