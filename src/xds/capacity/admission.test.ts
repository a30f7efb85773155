/**
 * Tests which xDS streams a server admits, and how many it starts at once.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, MINUTE_MS, SECOND_MS, silentLogger } from '#base'
import { Node, NodeService } from '#codec'
import { GRPC_STATUS, type GrpcCall } from '#net'
import { XdsMemoryBudgets } from '../delta/memory-budget.ts'
import { StreamAdmission } from './admission.ts'
import { deriveStreamLimits } from './limits.ts'
import { MemoryGuard } from './memory-guard.ts'
import { START_SLOTS, TICKS_PER_START } from './start-queue.ts'

const EXHAUSTED = { status: GRPC_STATUS.resourceExhausted }
const CALL: GrpcCall = {
  path: '',
  message: Buffer.alloc(0),
  messages: Readable.from([]),
  metadata: () => '',
  signal: new AbortController().signal,
  remote: { address: '127.0.0.1', port: 1 },
}

async function passStarts(count: number): Promise<void> {
  for (let tick = 0; tick < count * TICKS_PER_START.usual; tick++) await setImmediate()
}

function server(capacity: number) {
  const clock = new ManualClock()
  const usage = { limitBytes: 100_000_000, usedBytes: 0 }
  const useMemory = (share: number) => {
    usage.usedBytes = share * usage.limitBytes
    clock.advance(SECOND_MS)
  }
  const admission = new StreamAdmission('s1', deriveStreamLimits(capacity, 0), {
    clock,
    metrics: new Metrics(),
    log: silentLogger,
    memory: new MemoryGuard({ clock, collect: assert.fail, usage: () => [{ ...usage }] }),
  })
  const admit = (ID: string, Kind = 'connect-proxy', node = 'worker', token = '') => {
    const call = { ...CALL, metadata: () => token }
    admission.admit(
      call,
      { node: Node.of({ Node: node }), service: NodeService.of({ ID, Kind }) },
      token.startsWith('reader'),
    )
    return call
  }
  return { clock, admission, admit, useMemory }
}

test('the capacity follows the memory', () => {
  const { streams, calls, backgroundCalls } = deriveStreamLimits(0, 4 * 1024 ** 3)
  assert.ok(streams >= 10_000 && calls > streams && backgroundCalls >= 3 * streams)
  assert.ok(deriveStreamLimits(0, 1024 ** 3).streams < 5_000)
})

test('a full server still admits a gateway, moves one only to stop, and never moves a proxy of its own agent', () => {
  const { clock, admission, admit } = server(2)
  const web = admit('web')
  admit('local', 'connect-proxy', 's1')
  assert.throws(() => admit('api'), EXHAUSTED)
  const edge = admit('edge', 'api-gateway')
  assert.deepEqual(
    admission.movable({ withGateways: true }).map(({ call }) => call),
    [web, edge],
  )
  assert.deepEqual(
    admission.movable().map(({ call }) => call === web),
    [true],
  )
  assert.equal(admission.isRefusing, true)
  clock.advance(MINUTE_MS)
  assert.equal(admission.isRefusing, false)
})

test('a full server accepts traffic reports only from its own proxies', () => {
  const { admission, admit } = server(1)
  const other = { ...CALL, remote: { address: '127.0.0.2', port: 1 } }
  admission.admitReports(other)
  admission.admitReports(admit('web'))
  assert.throws(() => admission.admitReports(other), EXHAUSTED)
})

test('one proxy cannot fill a server', () => {
  const { admission, admit } = server(20)
  const calls = Array.from({ length: 10 }, () => admit('greedy'))
  assert.throws(() => admit('greedy'), EXHAUSTED)
  admit('web')
  for (const call of calls) admission.end(call)
  assert.equal(admission.count, 1)
})

test("read-only tokens under a mesh gateway's ID neither fill the server nor lock the gateway out", () => {
  const { admit } = server(2)
  const asGateway = (token: string) => admit('mesh', 'mesh-gateway', 'worker', token)
  for (let count = 0; count < 4; count++) asGateway(`reader-${count}`)
  assert.throws(() => asGateway('reader-4'), EXHAUSTED)
  asGateway('gateway')
})

test('streams start a few at a time, and silent streams of one client do not block another', async () => {
  const { clock, admission } = server(1)
  const started: string[] = []
  const start = (client: string, call = { ...CALL }) =>
    admission.starts.wait(call, client).then(() => started.push(client))
  await start('first', CALL)
  for (let count = 0; count < 90; count++) void start('silent')
  void start('web')
  admission.started(CALL)
  await passStarts(START_SLOTS + 1)
  assert.equal(started.length, START_SLOTS + 1)
  clock.advance(SECOND_MS)
  await passStarts(2)
  assert.ok(started.length > START_SLOTS + 1)
  assert.equal(started[2], 'web')
})

test('starts leave event-loop ticks between them, in which the server can accept connections', async () => {
  const { admission } = server(1)
  let started = 0
  for (let pod = 0; pod < 10; pod++) void admission.starts.wait({ ...CALL }, String(pod)).then(() => started++)
  for (let tick = 0; tick < TICKS_PER_START.usual - 1; tick++) await setImmediate()
  assert.equal(started, 1)
  await passStarts(10)
  assert.equal(started, 10)
})

test('reconnecting Envoys whose configs are slow wait for a slot instead of exhausting the memory budget', async () => {
  const { clock, admission } = server(1_000)
  const budget = new XdsMemoryBudgets().authenticated
  let started = 0
  for (let pod = 0; pod < 400; pod++) {
    void admission.starts
      .wait({ ...CALL }, String(pod), () => budget.isCrowded)
      .then(() => {
        budget.open(String(pod), assert.fail).hold(1_200_000)
        started++
      })
  }
  for (let second = 0; second < 25; second++) {
    await passStarts(START_SLOTS)
    clock.advance(SECOND_MS)
  }
  assert.equal(started, 3 * START_SLOTS)
})

test('a sidecar gets no further streams by logging in again', () => {
  const { admit } = server(6)
  const withToken = (token: string) => admit('web', 'connect-proxy', 'worker', token)
  for (const token of 'abcd') withToken(token)
  assert.throws(() => withToken('e'), EXHAUSTED)
})

test('near its memory limit, a server admits only gateways and replacements', () => {
  const { admission, admit, useMemory } = server(5_000)
  const first = admit('web')
  for (let pod = 1; pod < 50; pod++) admit('web')
  useMemory(0.85)
  assert.throws(() => admit('late'), { ...EXHAUSTED, message: /near its memory limit, which allows 50 xDS streams/ })
  assert.deepEqual([admission.isRefusing, admission.capacity], [true, 50])
  assert.throws(() => admission.admitReports({ ...CALL, remote: { address: '127.0.0.2', port: 1 } }), EXHAUSTED)
  admission.end(first)
  assert.throws(() => admit('web'), /streams of this proxy/)
  admit('late')
  admit('edge', 'api-gateway')
})

test('streams wait only as far as the capacity and the free memory allow', async () => {
  const waitingOf = async (capacity: number, usedShare: number) => {
    const { admission, useMemory } = server(capacity)
    useMemory(usedShare)
    let waiting = 1_000
    for (let pod = 0; pod < 1_000; pod++) admission.starts.wait({ ...CALL }, String(pod)).catch(() => waiting--)
    await setImmediate()
    return waiting
  }
  assert.equal(await waitingOf(100, 0), deriveStreamLimits(100, 0).streamsWithGateways)
  assert.equal(await waitingOf(5_000, 0.4), 113)
  assert.equal(await waitingOf(5_000, 0.7), START_SLOTS)
})
