/**
 * The entry point for all operations, across two datacenters: routing, forwarding, blocking queries, cancellation and
 * incoming RPCs.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { NS_PER_SECOND } from '#base'
import {
  DCSpecificRequest,
  DirEntry,
  decode,
  encode,
  IndexedNodes,
  MsgpackWriter,
  Node,
  NodeService,
  QuerySource,
  writeMsgpackValue,
} from '#codec'
import { UnknownMethodError } from '#net'
import * as families from './index.ts'
import { allRpcOperations, catalog, federationState, health, kvs, status } from './index.ts'
import { defineReadOperation } from './operation.ts'
import { type Datacenter, type Federation, federation } from './testing/fixture.ts'

let both: Federation
let dc1: Datacenter
let dc2: Datacenter

before(async () => {
  both = await federation(['dc1', 'dc2'])
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
})
after(() => both.close())

interface HandMade {
  readonly method: string
  readonly request_body_hex: string
  readonly response_header: { readonly Error: string }
}

function register(where: Datacenter, service: string, Datacenter = ''): Promise<unknown> {
  const Service = NodeService.of({ Service: service, Port: 80 })
  const args = catalog.register.args.of({ Datacenter, Node: `${service}-node`, Address: '192.0.2.1', Service })
  return where.endpoints.call(catalog.register, args)
}

async function instances(where: Datacenter, service: string, asked: object = {}) {
  return where.endpoints.call(health.serviceNodes, health.serviceNodes.args.of({ ServiceName: service, ...asked }))
}

function put(where: Datacenter, key: string, value: string, Datacenter = ''): Promise<boolean> {
  const DirEnt = DirEntry.of({ Key: key, Value: Buffer.from(value) })
  return where.endpoints.call(kvs.apply, kvs.apply.args.of({ Op: 'set', Datacenter, DirEnt }))
}

test('allRpcOperations lists every exported operation exactly once, by its wire name', () => {
  const names = allRpcOperations.map(({ name }) => name)
  const listed: ReadonlySet<unknown> = new Set(allRpcOperations)
  const missing = Object.entries(families)
    .flatMap(([name, family]) =>
      typeof family === 'object' ? Object.entries(family).map((each) => [name, ...each]) : [],
    )
    .filter(([, , each]) => typeof each === 'object' && 'access' in each && !listed.has(each))
    .map(([name, operation]) => `${name}.${operation}`)
  assert.deepEqual(missing, [])
  assert.equal(new Set(names).size, names.length)
  assert.ok(names.every((name) => /^[A-Z]\w+\.[A-Z]\w+$/.test(name)))
  assert.ok(names.length >= 80)
})

test('handle() accepts the 64-bit durations and indexes that Consul sends with every DNS lookup', async () => {
  await register(dc1, 'old')
  const asked = new MsgpackWriter()
  writeMsgpackValue(asked, {
    ServiceName: 'old',
    AllowStale: true,
    MaxStaleDuration: 315_360_000_000_000_000n,
    MaxAge: 2n ** 63n - 1n,
    MinQueryIndex: 0,
    MaxQueryTime: -(2n ** 63n),
  })
  const reply = await dc1.endpoints.handle('Health.ServiceNodes', asked.finish(), { remote: 'test' })
  assert.equal(decode(health.serviceNodes.reply, reply).Nodes?.length, 1)
})

test('call() is routed to the given Datacenter, and runs locally if that is empty or the local datacenter', async () => {
  await register(dc1, 'web', 'dc2')
  assert.equal((await instances(dc1, 'web')).Nodes?.length, 0)
  assert.equal((await instances(dc1, 'web', { Datacenter: 'dc1' })).Nodes?.length, 0)
  const there = await instances(dc1, 'web', { Datacenter: 'dc2' })
  assert.equal(there.Nodes?.[0]?.Node?.Datacenter, 'dc2')
  assert.deepEqual(there, await instances(dc2, 'web'))
})

test('call() to an unknown datacenter fails with the message that clients match on', async () => {
  await assert.rejects(instances(dc1, 'web', { Datacenter: 'dc9' }), { message: 'No path to datacenter' })
  await assert.rejects(register(dc1, 'web', 'dc9'), { code: 'NO_PATH_TO_DATACENTER' })
})

test('an error from another datacenter keeps its text and gets a prefix for the hop', async () => {
  await assert.rejects(instances(dc1, '', { Datacenter: 'dc2' }), {
    code: 'REMOTE_ERROR',
    message: 'rpc error making call: Must provide service name',
  })
  const args = encode(health.serviceNodes.args, health.serviceNodes.args.of({ Datacenter: 'dc9', ServiceName: 'x' }))
  await assert.rejects(dc1.endpoints.handle('Health.ServiceNodes', args, { remote: 'test' }), {
    message: 'No path to datacenter',
  })
})

test('the timeout of a forwarded call covers the wait time of its blocking query', async () => {
  const limits: number[] = []
  for (const asked of [
    {},
    { MinQueryIndex: 1, MaxQueryTime: 16 * NS_PER_SECOND },
    { MinQueryIndex: 1 },
    { MinQueryIndex: 1, MaxQueryTime: 3600 * NS_PER_SECOND },
  ]) {
    await instances(dc1, 'web', { Datacenter: 'dc2', ...asked })
    limits.push(dc1.sent.at(-1)?.timeoutMs ?? 0)
  }
  assert.deepEqual(limits, [60_000, 24_000, 325_750, 644_500])
})

test('primary-only operations run in the primary, whichever datacenter they name', async () => {
  const State = { Datacenter: 'dc2', MeshGateways: null, UpdatedAt: '2024-05-06T07:08:09Z' }
  const shape = federationState.apply.args
  const full = decode(shape, encode(shape, shape.of({ Op: 'upsert', Datacenter: 'dc2', State: stateOf(State) })))
  assert.equal(await dc2.endpoints.call(federationState.apply, full), true)
  assert.equal(dc2.sent.at(-1)?.datacenter, 'dc1')
  const list = await dc1.endpoints.call(federationState.list, federationState.list.args.of())
  assert.equal(list.States?.[0]?.UpdatedAt, '2024-05-06T07:08:09Z')
  assert.equal(list.States?.[0]?.PrimaryModifyIndex, list.Index)
  assert.deepEqual((await dc2.endpoints.call(federationState.list, federationState.list.args.of())).States, [])
})

function stateOf(given: object) {
  const empty = {
    Datacenter: '',
    MeshGateways: null,
    UpdatedAt: '',
    PrimaryModifyIndex: 0,
    Servers: null,
    HasServiceRecords: false,
    ReplicatedIndex: 0,
    Pushes: 0,
    Services: null,
    KubernetesServices: null,
    ServiceExports: null,
    GatewayRoutes: null,
    RenamedCallers: null,
    LocalAllows: null,
    CreateIndex: 0,
    ModifyIndex: 0,
  }
  return { ...empty, ...given }
}

test('FederationState.Get queries TargetDatacenter for the state of Datacenter', async () => {
  const shape = federationState.get.args
  const here = await dc2.endpoints.call(federationState.get, shape.of({ Datacenter: 'dc2' }))
  assert.equal(here.State, null)
  const asked = shape.of({ Datacenter: 'dc2', TargetDatacenter: 'dc1' })
  assert.equal((await dc2.endpoints.call(federationState.get, asked)).State?.Datacenter, 'dc2')
  const other = shape.of({ Datacenter: 'dc1', TargetDatacenter: 'dc1' })
  assert.equal((await dc2.endpoints.call(federationState.get, other)).State, null)
})

test('local operations are never forwarded', async () => {
  const before = dc1.sent.length
  assert.deepEqual(await dc1.endpoints.call(catalog.listDatacenters, catalog.listDatacenters.args.of()), ['dc1', 'dc2'])
  await dc1.endpoints.call(status.ping, status.ping.args.of({ Datacenter: 'dc2' }))
  assert.equal(dc1.sent.length, before)
  assert.equal(await dc1.endpoints.call(status.leader, status.leader.args.of({ Datacenter: 'dc2' })), '127.0.0.1:8300')
  assert.equal(dc1.sent.length, before + 1)
})

test('a blocking query wakes only for a change of its own result', async () => {
  const { Index } = await instances(dc1, 'sleeper')
  let woken = false
  const waiting = instances(dc1, 'sleeper', { MinQueryIndex: Math.max(Index, dc1.state.index) })
  waiting.then(() => {
    woken = true
  })
  await register(dc1, 'someone-else')
  assert.equal(woken, false)
  await register(dc1, 'sleeper')
  const answer = await waiting
  assert.equal(answer.Nodes?.length, 1)
  assert.ok(answer.Index > Index)
  assert.equal(answer.KnownLeader, true)
  assert.equal(answer.LastContact, 0)
})

test('a blocking query for another datacenter blocks and wakes in that datacenter', async () => {
  await register(dc2, 'far')
  const { Index } = await instances(dc1, 'far', { Datacenter: 'dc2' })
  const waiting = instances(dc1, 'far', { Datacenter: 'dc2', MinQueryIndex: Index })
  const Service = NodeService.of({ ID: 'second', Service: 'far', Port: 81 })
  const args = catalog.register.args.of({ Node: 'other-node', Address: '192.0.2.2', Service })
  await dc2.endpoints.call(catalog.register, args)
  assert.equal((await waiting).Nodes?.length, 2)
})

test('a blocking query returns the unchanged result when it times out', async () => {
  const now = await instances(dc1, 'web')
  const later = await instances(dc1, 'web', { MinQueryIndex: 1_000_000, MaxQueryTime: 1000 })
  assert.equal(later, now)
})

test('waitMs() applies the default, the cap and up to 1/16 of jitter', () => {
  const within = (ms: number, from: number) => assert.ok(ms >= from && ms <= (from * 17) / 16, `${ms} for ${from}`)
  within(dc1.endpoints.waitMs(0), 300_000)
  within(dc1.endpoints.waitMs(10 * NS_PER_SECOND), 10_000)
  within(dc1.endpoints.waitMs(10_000 * NS_PER_SECOND), 600_000)
})

test('a local or forwarded blocking query is cancelled with its request', async () => {
  for (const Datacenter of ['dc1', 'dc2']) {
    const caller = new AbortController()
    const args = health.serviceNodes.args.of({ ServiceName: 'nobody', Datacenter, MinQueryIndex: 1_000_000 })
    const waiting = dc1.endpoints.call(health.serviceNodes, args, { signal: caller.signal })
    setImmediate(() => caller.abort())
    await assert.rejects(waiting, /the client cancelled the request/)
  }
})

test('a consistent read sees every previously acknowledged write', async () => {
  await put(dc1, 'consistent', 'yes')
  const args = kvs.get.args.of({ Key: 'consistent', RequireConsistent: true })
  assert.equal(dc1.endpoints.cachedRead(kvs.get, args), undefined)
  assert.equal((await dc1.endpoints.call(kvs.get, args)).Entries?.[0]?.Value?.toString(), 'yes')
})

test('watchers miss nothing during a burst of writes: indexes only increase and the final state arrives', async () => {
  const LAST = 'last'
  const follow = async (Key: string): Promise<void> => {
    let index = 0
    for (;;) {
      const args = kvs.get.args.of({ Key, MinQueryIndex: index, MaxQueryTime: 20 * NS_PER_SECOND })
      const reply = await dc1.endpoints.call(kvs.get, args)
      assert.ok(reply.Index > index, `${Key}: ${reply.Index} after ${index}`)
      index = reply.Index
      if (reply.Entries?.[0]?.Value?.toString() === LAST) return
    }
  }
  const keys = ['storm/a', 'storm/b', 'storm/c']
  const followers = keys.flatMap((key) => Array.from({ length: 20 }, () => follow(key)))
  for (let round = 0; round < 50; round++) await Promise.all(keys.map((key) => put(dc1, key, String(round))))
  await Promise.all(keys.map((key) => put(dc1, key, LAST)))
  await Promise.all(followers)
})

test('cachedRead() shares one result between queries that differ only in their options', async () => {
  const shape = catalog.listServices.args
  const plain = dc1.endpoints.cachedRead(catalog.listServices, shape.of())
  const Source = QuerySource.of({ Datacenter: 'dc1', Ip: '192.0.2.77' })
  const stale = shape.of({ AllowStale: true, Datacenter: 'dc1', Token: 'x', Source })
  assert.ok(plain)
  assert.equal(dc1.endpoints.cachedRead(catalog.listServices, stale), plain)
  assert.notEqual(dc1.endpoints.cachedRead(catalog.listServices, shape.of({ NodeMetaFilters: { a: 'b' } })), plain)
  assert.equal(dc1.endpoints.cachedRead(catalog.listServices, shape.of({ Datacenter: 'dc2' })), undefined)
  const near = catalog.listNodes.args.of({ Source: QuerySource.of({ Datacenter: 'dc1', Node: 'n' }) })
  assert.equal(dc1.endpoints.cachedRead(catalog.listNodes, near), undefined, 'distances change without an index')
  await register(dc1, 'brand-new')
  assert.equal(plain.validity.invalidated, true)
  const next = dc1.endpoints.cachedRead(catalog.listServices, stale)
  assert.ok(next && next.index > plain.index)
  assert.deepEqual(next.reply.Services?.['brand-new'], [])
})

test('cachedRead().wait() wakes all waiters with the same result', async () => {
  const args = kvs.list.args.of({ Key: 'live/' })
  const live = dc1.endpoints.cachedRead(kvs.list, args)
  assert.ok(live)
  const wait = () => new Promise<typeof live>((ended, failed) => live.wait(live.index, 60_000, '', { ended, failed }))
  const waiting = [wait(), wait()]
  await put(dc1, 'live/a', '1')
  const [first, second] = await Promise.all(waiting)
  assert.equal(first, second)
  assert.equal(first?.reply.Entries?.length, 1)
})

test('above the limit, the client with the most blocking queries loses its oldest, whether local or forwarded', async () => {
  const small = await federation(['dc1', 'dc2'], { limits: { parkedWaiters: 3 } })
  const { endpoints } = small.of('dc1')
  const caller = new AbortController()
  const wait = (remoteAddress: string, Datacenter: string) => {
    const args = kvs.get.args.of({ Key: 'k', MinQueryIndex: 1_000_000, Datacenter })
    const waiting = endpoints.call(kvs.get, args, { signal: caller.signal, remoteAddress })
    waiting.catch(() => {})
    return waiting
  }
  const modest = wait('10.0.0.1', 'dc1')
  const greedy = ['dc2', 'dc1', 'dc2', 'dc1'].map((datacenter) => wait('10.0.0.2', datacenter))
  for (const refused of greedy.slice(0, 2)) await assert.rejects(refused, { code: 'TOO_MANY_WAITERS', status: 429 })
  assert.equal(endpoints.waiterSlots.taken, 3)
  caller.abort()
  for (const each of [modest, ...greedy.slice(2)]) await assert.rejects(each, /the client cancelled the request/)
  assert.equal(endpoints.waiterSlots.taken, 0)
  await small.close()
})

test('handle() reports unknown services and methods in the wording of the wire protocol', async () => {
  const handle = (method: string) => dc1.endpoints.handle(method, Buffer.from([0x80]), { remote: 'test' })
  await assert.rejects(handle('Nope.Nope'), { message: "rpc: can't find service Nope.Nope" })
  await assert.rejects(handle('Catalog.Nope'), { message: "rpc: can't find method Catalog.Nope" })
  await assert.rejects(handle('Nope'), UnknownMethodError)
})

test('handle() rejects the recorded hand-made invalid calls with the recorded messages', async () => {
  const url = new URL('../../test/vectors/rpc-cross-dc-2.json', import.meta.url)
  const { hand_made: calls }: { hand_made: HandMade[] } = JSON.parse(readFileSync(url, 'utf8'))
  const mistakes = calls.filter(
    ({ method, response_header: { Error: text } }) => method === 'Health.ServiceNodes' && text,
  )
  assert.equal(mistakes.length, 3)
  for (const { method, request_body_hex: hex, response_header } of mistakes) {
    const handled = dc1.endpoints.handle(method, Buffer.from(hex, 'hex'), { remote: 'test' })
    await assert.rejects(handled, { message: response_header.Error })
  }
})

test('handle() serves operations that other components register', async () => {
  const echo = { ...status.ping, name: 'Hanse.Echo' }
  const alone = await federation(['dc1'], { operations: [echo] })
  const reply = await alone.of('dc1').endpoints.handle('Hanse.Echo', Buffer.from([0x80]), { remote: 'test' })
  assert.deepEqual([...reply], [0x80])
  await alone.close()
})

test('handle() forwards a call for a third datacenter', async () => {
  const args = encode(
    kvs.apply.args,
    kvs.apply.args.of({
      Op: 'set',
      Datacenter: 'dc2',
      DirEnt: DirEntry.of({ Key: 'through', Value: Buffer.from('v') }),
    }),
  )
  const reply = await dc1.endpoints.handle('KVS.Apply', args, { remote: 'test' })
  assert.deepEqual([...reply], [0xc2], 'false: a plain write meets no condition')
  const there = await dc2.endpoints.call(kvs.get, kvs.get.args.of({ Key: 'through' }))
  assert.equal(there.Entries?.[0]?.Value?.toString(), 'v')
})

test('a query runs once for any number of filters, and a change wakes the waiters of every filter', async () => {
  let lookups = 0
  const counted = defineReadOperation({
    name: 'Test.Nodes',
    args: DCSpecificRequest,
    reply: IndexedNodes,
    scope: 'datacenter',
    publicReason: 'a test',
    query(tx) {
      lookups++
      return IndexedNodes.of({ Nodes: tx.nodes.all() })
    },
    select: (reply, { Filter }) => ({ ...reply, Nodes: (reply.Nodes ?? []).filter(({ Node }) => Node === Filter) }),
  })
  const alone = await federation(['dc1'], { operations: [counted] })
  const { endpoints, state } = alone.of('dc1')
  const ask = (Filter: string, MinQueryIndex = 0) =>
    endpoints.call(counted, DCSpecificRequest.of({ Filter, MinQueryIndex }))
  try {
    const [first] = await Promise.all(['a', 'b', 'c', ''].map((filter) => ask(filter)))
    assert.equal(lookups, 1)
    const waiting = ['a', 'b'].map((filter) => ask(filter, first?.Index))
    await state.write((tx) => tx.putNode(Node.of({ Node: 'a', Address: '10.0.0.1' })))
    const found = await Promise.all(waiting)
    assert.deepEqual(
      found.map(({ Nodes }) => Nodes?.length),
      [1, 0],
    )
    assert.equal(lookups, 2)
  } finally {
    await alone.close()
  }
})

test('a server without its store can redirect every read of the catalog, but no question about itself', async () => {
  const admit = () => assert.fail('redirected')
  const ask = (method: string) =>
    dc1.endpoints.handle(method, encode(DCSpecificRequest, DCSpecificRequest.of()), { remote: 'test', admit })
  for (const { name } of [catalog.listNodes, catalog.getServiceImport, catalog.listImplicitUpstreams]) {
    await assert.rejects(ask(name), { message: 'redirected' }, name)
  }
  await ask(status.ping.name)
})
