/**
 * Tests which calls a client agent repeats, and where, against servers that fail in different ways.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { type TestContext, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { endpointError } from '#endpoints'
import type { GossipEvent, Member } from '#gossip'
import { ServerPort, serveRpcStream } from '#net'
import { ServerCalls } from './server-calls.ts'
import { ServerDialer } from './server-dialer.ts'
import { ServerList } from './server-list.ts'

const NIL = Buffer.from([0xc0])
const never = () => new Promise<Buffer>(() => {})

/** A server that records the methods that it is sent. */
async function server(
  t: TestContext,
  respond: (count: number, reset: () => void) => Promise<Buffer> = async () => NIL,
) {
  const methods: string[] = []
  const refuse = (stream: { destroy(): void }) => stream.destroy()
  const listener = new ServerPort({
    ...{ host: '127.0.0.1', port: 0, identity: () => undefined, verifyIncoming: () => false },
    ...{ admits: () => true, refusal: () => undefined },
    handlers: {
      rpc: (stream, { remote }) =>
        serveRpcStream(stream, ({ method }) => respond(methods.push(method), () => stream.destroy()), { remote }),
      ...{ grpc: refuse, snapshot: refuse, packets: refuse, gossipStream: refuse },
    },
  })
  await listener.listen()
  t.after(() => listener.close())
  return { port: listener.address.port, methods }
}

/** An agent that knows these servers, in this order. */
function agent(t: TestContext, ...servers: readonly { port: number }[]) {
  const shared = { clock: systemClock, random: seededRandom(1), metrics: new Metrics(), log: silentLogger }
  let members: Member[] = []
  let emit = (_: GossipEvent) => {}
  const on = (listener: typeof emit) => {
    emit = listener
    return () => {}
  }
  const list = new ServerList({ ...shared, lan: { members: () => members, on } })
  const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 }
  for (const [at, { port }] of servers.entries()) {
    const tags = { role: 'consul', dc: 'dc1', build: '1.21.0:', vsn: '2', port: String(port) }
    members.push({ name: `s${at}`, address: '127.0.0.1', port: 1, status: 'alive', tags, ...versions })
    emit({ type: 'member-join', members })
  }
  const tls = async () => ({ identity: undefined, isRequired: false, verifiesHostname: false })
  const dialer = new ServerDialer({ serverName: '', tls, onHandshake() {}, clock: systemClock })
  const calls = new ServerCalls({ datacenter: 'dc1', holdMs: 7_000 }, { ...shared, servers: list, dialer })
  t.after(() => {
    calls.close()
    list.stop()
  })
  const call = (method: string, repeatable: boolean) => calls.call({ method, body: NIL, timeoutMs: 60_000, repeatable })
  const failFirst = () => {
    members = members.map((member, at) => (at === 0 ? { ...member, status: 'failed' } : member))
    emit({ type: 'member-failed', members })
  }
  return { read: () => call('KVS.Get', true), write: () => call('KVS.Apply', false), failFirst }
}

test('a write goes to the next server if the first accepts connections but never responds', async (t) => {
  const hung = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  t.after(() => hung.close())
  await once(hung, 'listening')
  const good = await server(t)
  await agent(t, hung.address() as AddressInfo, good).write()
  assert.deepEqual(good.methods, ['KVS.Apply'])
})

test('after a reset, a read is repeated and a write is not', async (t) => {
  const resets = (_: number, reset: () => void) => {
    reset()
    return never()
  }
  const [broken, good] = [await server(t, resets), await server(t)]
  await assert.rejects(agent(t, broken, good).write(), { code: 'RPC_CLOSED' })
  await agent(t, broken, good).read()
  assert.deepEqual([broken.methods, good.methods], [['KVS.Apply', 'KVS.Get'], ['KVS.Get']])
})

test('reads leave a server that hangs, and its write fails once gossip gives it up', async (t) => {
  const [hung, good] = [await server(t, never), await server(t)]
  const { read, write, failFirst } = agent(t, hung, good)
  const unknown = write()
  await read()
  await write()
  failFirst()
  await assert.rejects(unknown, { code: 'RPC_CLOSED' })
  assert.deepEqual(good.methods, ['KVS.Get', 'KVS.Apply'])
})

test('a write waits for a leader, unless the store may have committed it', async (t) => {
  const failsOnce = (text: string) => server(t, async (count) => (count === 1 ? Promise.reject(new Error(text)) : NIL))
  const electing = await failsOnce('No cluster leader')
  await agent(t, electing).write()
  assert.equal(electing.methods.length, 2)
  for (const text of ['No cluster leader: etcd "a" is not responding', 'Permission denied']) {
    const failing = await failsOnce(text)
    await assert.rejects(agent(t, failing).write(), { message: text })
    assert.equal(failing.methods.length, 1)
  }
})

test('calls leave a server that has lost its store, and return only if no other server responds', async (t) => {
  const refusal = endpointError('SERVER_OUTDATED', { server: 's0' })
  const isolated = () => server(t, async (count) => (count === 1 ? Promise.reject(refusal) : NIL))
  const [left, good] = [await isolated(), await server(t)]
  const { read, write } = agent(t, left, good)
  await write()
  await read()
  assert.deepEqual([left.methods, good.methods], [['KVS.Apply'], ['KVS.Apply', 'KVS.Get']])
  const only = await isolated()
  await agent(t, only).read()
  assert.equal(only.methods.length, 2)
  const superseded = await server(t, () => Promise.reject(refusal))
  await assert.rejects(agent(t, superseded).read(), { message: refusal.message })
  assert.equal(superseded.methods.length, 2)
})
