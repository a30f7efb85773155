/**
 * Tests the order in which waiting streams start, and that none of them waits without end.
 */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, MINUTE_MS } from '#base'
import { GRPC_STATUS, type GrpcCall, GrpcError } from '#net'
import { RECENT_WRITES, TURNS_PER_CYCLE } from './start-order.ts'
import {
  GROWTH_MS,
  MAX_REPORT_WAIT_MS,
  MAX_UNREAD_REPORT_STREAMS,
  START_SLOTS,
  StartQueue,
  TICKS_PER_START,
} from './start-queue.ts'

const NOW = 10_000
const OLD = NOW - RECENT_WRITES

const newCall = (): GrpcCall => ({
  path: '',
  message: Buffer.alloc(0),
  messages: Readable.from([]),
  metadata: () => '',
  signal: new AbortController().signal,
  remote: { address: '127.0.0.1', port: 1 },
})

async function passStarts(count: number): Promise<void> {
  for (let tick = 0; tick < count * TICKS_PER_START.usual; tick++) await setImmediate()
}

function setUp(room = 1_000) {
  const [clock, accepts, watches] = [new ManualClock(), { isBusy: false }, new Set<GrpcCall>()]
  const queue = new StartQueue({
    clock,
    accepts,
    metrics: new Metrics(),
    hasRoomFor: (waiting) => waiting <= room,
    refusal: () => new GrpcError(GRPC_STATUS.resourceExhausted, 'full'),
  })
  const [started, refused]: [string[], string[]] = [[], []]
  const work = { reads: 0 }
  const denyLater = new Map<string, (index: number) => void>()
  const connect = (key: string, { intentions = 1, inbound = 1, upstreams = 1, isNew = false, client = key } = {}) => {
    const call = newCall()
    const onStart = () => {
      started.push(key)
      queue.release(call)
    }
    queue.wait(call, client).then(onStart, () => refused.push(key))
    const counted = (read: () => number) => ({
      get value() {
        work.reads++
        return read()
      },
    })
    const indexes = {
      intentions: counted(() => intentions),
      inbound: counted(() => inbound),
      upstreams: counted(() => upstreams),
    }
    const onChange = (listener: () => void) =>
      denyLater.set(key, (index) => {
        intentions = index
        listener()
      })
    watches.add(call)
    queue.rank(call, { ...indexes, key, connected: NOW, onChange, end: () => watches.delete(call) }, isNew)
    return call
  }
  const connectMany = (name: string, count: number, facts?: Parameters<typeof connect>[1]) => {
    for (let at = 0; at < count; at++) connect(`${name} ${at}`, facts)
  }
  return { queue, clock, accepts, watches, started, refused, work, denyLater, connect, connectMany }
}

test('changed intentions start first, then new proxies, changed upstreams and the rest', async () => {
  const { queue, connect, started, watches } = setUp()
  connect('unchanged')
  connect('old deny', { intentions: OLD, inbound: OLD })
  connect('caller', { upstreams: NOW + 5 })
  connect('new', { isNew: true })
  connect('deleted allow', { inbound: NOW + 2 })
  connect('earlier deny', { intentions: NOW - 1 })
  connect('deny', { intentions: NOW + 1 })
  queue.release(connect('closed', { intentions: NOW + 3 }))
  await passStarts(10)
  assert.deepEqual(started, ['deny', 'earlier deny', 'deleted allow', 'new', 'caller', 'old deny', 'unchanged'])
  assert.equal(watches.size, 0)
})

test('a change of all intentions leaves a turn of each cycle to every other priority', async () => {
  const { connect, connectMany, started } = setUp()
  connect('unchanged')
  connectMany('denying', 100, { intentions: NOW })
  connect('caller', { upstreams: NOW })
  connect('new', { isNew: true })
  connect('deleted allow', { inbound: NOW + 1 })
  await passStarts(TURNS_PER_CYCLE)
  const others = started.slice(0, TURNS_PER_CYCLE).filter((name) => !name.startsWith('denying'))
  assert.deepEqual(others, ['deleted allow', 'new', 'caller', 'unchanged'])
})

test('a deny moves a waiting stream to the front', async () => {
  const { connectMany, denyLater, started } = setUp()
  connectMany('pod', 40)
  await passStarts(TURNS_PER_CYCLE)
  const before = started.length
  denyLater.get('pod 30')?.(NOW + 1)
  denyLater.get('pod 0')?.(NOW + 2)
  await passStarts(40)
  assert.deepEqual([started[before], started.length], ['pod 30', 40])
})

test('the work of ordering grows in proportion to the queue', async () => {
  const { connectMany, started, work } = setUp(2_000)
  connectMany('pod', 2_000)
  await passStarts(2_001)
  assert.deepEqual(
    started,
    Array.from({ length: 2_000 }, (_, at) => `pod ${at}`),
  )
  assert.ok(work.reads <= 4 * 2_000, `${work.reads} reads of indexes`)
})

test('further streams of a proxy gain no priority', async () => {
  const { connect, started, watches } = setUp()
  for (let count = 0; count < 10; count++) connect('greedy', { intentions: NOW })
  connect('web')
  await passStarts(12)
  assert.deepEqual([started.indexOf('web'), started.length, watches.size], [1, 11, 0])
})

test('a full queue refuses streams that need nothing, and keeps a late deny', async () => {
  const { connect, connectMany, started, refused, watches } = setUp(40)
  connectMany('early', 50)
  connect('deny', { intentions: NOW })
  connectMany('late', 49)
  await passStarts(41)
  assert.deepEqual(started.slice(0, 2), ['deny', 'early 0'])
  assert.deepEqual([started.length, refused.length, watches.size], [40, 60, 0])
})

test("one token's urgent proxies do not push the others out of a full queue", async () => {
  const { connect, connectMany, started } = setUp(40)
  connect('web')
  connectMany('greedy', 100, { client: 'one', isNew: true })
  await passStarts(41)
  assert.ok(started.includes('web'))
})

test('new connections go first, but only while they bring further proxies', async () => {
  const { connectMany, accepts, clock, started } = setUp()
  accepts.isBusy = true
  connectMany('pod', 10)
  await passStarts(10)
  assert.equal(started.length, 1)
  clock.advance(GROWTH_MS)
  await passStarts(10)
  assert.equal(started.length, 10)
})

test('traffic reports wait behind a long queue, for a limited time, and only some are buffered', async () => {
  const { queue, connectMany, clock, started } = setUp()
  const startsBeforeReport = () => queue.deferReports(newCall())?.turn.then(() => started.length)
  connectMany('few', START_SLOTS)
  assert.equal(startsBeforeReport(), undefined)
  connectMany('more', START_SLOTS)
  const expiring = startsBeforeReport()
  clock.advance(MAX_REPORT_WAIT_MS)
  assert.equal(await expiring, 0)
  const patient = startsBeforeReport()
  clock.advance(2 * MINUTE_MS)
  const deferrals = Array.from({ length: 600 }, () => queue.deferReports(newCall()))
  assert.equal(deferrals.filter((each) => each?.staysUnread).length, MAX_UNREAD_REPORT_STREAMS - 1)
  assert.equal(await patient, 2 * START_SLOTS)
})
