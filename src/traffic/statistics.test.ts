/**
 * Tests merging several servers' traffic counters and computing statistics from them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getHeapStatistics } from 'node:v8'
import { MINUTE_MS } from '#base'
import { decode, encode, TrafficEdgeCounters, TrafficStats } from '#codec'
import { MAX_SKETCH_BYTES } from './sketch.ts'
import { computeTrafficStats, mergeEdgeCounters, sanitizeDatacenterCounters } from './statistics.ts'
import { StoreFixture, sample } from './testing/store-fixture.ts'

const ENDS = { Source: 'web', SourceDatacenter: 'dc1', Destination: 'api', DestinationDatacenter: 'dc2' }
const tally = (fields: Partial<TrafficEdgeCounters>) => TrafficEdgeCounters.of({ ...ENDS, ...fields })

function outcome(...parts: Partial<TrafficEdgeCounters>[]) {
  const { Requests, Errors, Denied, SuccessRate } = computeTrafficStats(mergeEdgeCounters(parts.map(tally)), MINUTE_MS)
  return [Requests, Errors, Denied, SuccessRate]
}

test('the parts of several servers give the same figures as one server with all reports', () => {
  const whole = new StoreFixture()
  const parts = [1, 2, 3].flatMap((at) => {
    const server = new StoreFixture()
    const Latency = [{ Ms: 10 ** at, Count: 1000 / 5 ** at }]
    const samples = [sample('api', { Requests: 1000 / 5 ** at, Errors: at, OpenConnections: at, Latency })]
    for (const each of [server, whole]) each.report('web', samples, `proxy-${at}`)
    return server.read().tallies.map((each) => decode(TrafficEdgeCounters, encode(TrafficEdgeCounters, each)))
  })
  const expected = whole.figures()
  assert.deepEqual([expected.Requests, expected.Errors, expected.OpenConnections], [248, 6, 6])
  assert.deepEqual(computeTrafficStats(mergeEdgeCounters(parts), MINUTE_MS), expected)
  assert.deepEqual(mergeEdgeCounters(parts.toReversed()), mergeEdgeCounters(parts))
})

function edgeWith(...codes: number[]): TrafficEdgeCounters[] {
  const fixture = new StoreFixture()
  const Statuses = codes.map((Code) => ({ Code, Count: Code }))
  fixture.report('web', [sample('api', { Requests: 1_000, Statuses })])
  return fixture.read().tallies
}

const jsonOf = (edge: TrafficEdgeCounters[]) =>
  JSON.stringify(TrafficStats.toJson(computeTrafficStats(edge, MINUTE_MS)))

test('the JSON of an edge has its statuses in sorted order', () => {
  assert.match(jsonOf(edgeWith(503, 14, 200, 1)), /"Statuses":\{"200":200,"503":503,"CANCELLED":1,"UNAVAILABLE":14\}/)
})

test("an edge's statuses allocate less than an array with a slot for each status", () => {
  const rounds = 1_000
  const bytesFor = (edge: TrafficEdgeCounters[]) => {
    const before = getHeapStatistics().total_allocated_bytes
    for (let round = 0; round < rounds; round++) jsonOf(edge)
    return (getHeapStatistics().total_allocated_bytes - before) / rounds
  }
  const added = bytesFor(edgeWith(200, 503)) - bytesFor(edgeWith())
  assert.ok(added < 503 * 8, `${added} bytes`)
})

test('a denial counts once, and not as an error', () => {
  const denied = { DeniedAtCallee: 4, DeniedRequests: 4 }
  assert.deepEqual(outcome({ Requests: 10, Errors: 1 }, denied), [10, 1, 4, 0.5])
  assert.deepEqual(outcome({ Requests: 4, Errors: 4 }, { DeniedAtCallee: 4 }), [4, 0, 4, 0], 'closed connections')
  assert.deepEqual(outcome({ Requests: 10, Errors: 5 }, { DeniedAtCallee: 4 }), [10, 1, 4, 0.5], 'and allowed calls')
  assert.deepEqual(outcome(denied), [4, 0, 4, 0], 'the caller does not report')
  assert.deepEqual(outcome({ DeniedAtCaller: 3 }, { DeniedAtCallee: 3 }), [0, 0, 3, null], 'TCP')
  assert.deepEqual(outcome({ Requests: 6, DeniedAtCaller: 2 }), [8, 0, 2, 0.75], 'allowed in the period')
})

test("one caller's denials do not hide another caller's errors or lower its success rate", () => {
  const other = { Source: 'cron', Requests: 10, Errors: 5 }
  assert.deepEqual(outcome({ DeniedAtCallee: 10, DeniedRequests: 10 }, other), [20, 5, 10, 0.25])
  assert.deepEqual(outcome({ DeniedAtCallee: 10 }, other), [10, 5, 10, 0.5])
})

test('a datacenter speaks only of its own calls and its own denials', () => {
  const claim = tally({ Requests: 5, DeniedAtCallee: 2, Latency: Buffer.of(10) })
  assert.deepEqual(sanitizeDatacenterCounters([claim], 'dc1', 1), [{ ...claim, DeniedAtCallee: 0 }])
  assert.deepEqual(sanitizeDatacenterCounters([claim], 'dc2', 1), [tally({ DeniedAtCallee: 2 })])
  assert.deepEqual(sanitizeDatacenterCounters([claim], 'dc3', 1), [])
  assert.deepEqual(sanitizeDatacenterCounters([tally({ Requests: 5 })], 'dc2', 1), [])
})

test('malformed tallies are dropped, and huge counts still encode', () => {
  const malformed = [
    { Step: 1 },
    { Source: '' },
    { Destination: 'a\u001b[2J' },
    { Requests: -1 },
    { Errors: 2 ** 60 },
    { Latency: Buffer.alloc(MAX_SKETCH_BYTES + 1) },
  ]
  assert.deepEqual(sanitizeDatacenterCounters(malformed.map(tally), 'dc1', 1), [])
  const huge = tally({ Requests: Number.MAX_SAFE_INTEGER })
  const merged = mergeEdgeCounters([huge, huge]).map((each) =>
    decode(TrafficEdgeCounters, encode(TrafficEdgeCounters, each)),
  )
  assert.deepEqual(merged, [huge])
})

test('a wildcard, or a name that reorders or breaks a line, is not an end of an edge', () => {
  const names = ['*', 'shop_*', 'a\u202eb', 'a\u2028b']
  const tallies = names.flatMap((name) => [tally({ Source: name }), tally({ Destination: name })])
  assert.deepEqual(sanitizeDatacenterCounters([...tallies, tally({})], 'dc1', 1), [tally({})])
})
