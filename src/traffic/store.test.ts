/**
 * The traffic store: exact sums at every resolution, open connections, expiry and limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MINUTE_MS } from '#base'
import { MAX_LATENCY_POINTS, MAX_PEER_NAME_LENGTH, MAX_SAMPLES_PER_REPORT } from './samples.ts'
import { EVERYTHING, StoreFixture, sample } from './testing/store-fixture.ts'
import { alignQueryWindow, chartStepBoundaries, MAX_SERIES_STEPS, RETENTION_MARGIN_MS } from './windows.ts'

const peers = (count: number) => Array.from({ length: count }, (_, at) => sample(`peer-${at}`))

test('every window and step has exactly the reports that arrived in it, also when the query arrives late', () => {
  const fixture = new StoreFixture()
  const sent: { ms: number; peer: string; requests: number }[] = []
  for (let round = 0; round < 2600; round++) {
    const report = { ms: fixture.nowMs, peer: `peer-${(round * round) % 7}`, requests: 1 + (round % 13) }
    fixture.report('web', [sample(report.peer, { Requests: report.requests })])
    sent.push(report)
    fixture.nowMs += 1700
    if (round % 173 !== 0) continue
    const askedMs = fixture.nowMs - RETENTION_MARGIN_MS + 1000
    for (const minutes of [0.1, 1, 1.5, 5, 7, 15, 16, 60]) {
      const windowMs = minutes * MINUTE_MS
      const earlier = alignQueryWindow(askedMs, windowMs / 2, askedMs - windowMs / 2)
      for (const bounds of [alignQueryWindow(askedMs, windowMs), chartStepBoundaries(askedMs, windowMs), earlier]) {
        assert.ok(bounds.length >= 2 && bounds.length <= MAX_SERIES_STEPS + 1)
        const expected: Record<string, number> = {}
        for (const { ms, peer, requests } of sent) {
          const step = bounds.findLastIndex((bound) => bound <= ms)
          if (step >= 0 && step < bounds.length - 1)
            expected[`${peer} ${step}`] = (expected[`${peer} ${step}`] ?? 0) + requests
        }
        const found = fixture.store
          .read(bounds)
          .tallies.map((each) => [`${each.Destination} ${each.Step}`, each.Requests])
        assert.deepEqual(Object.fromEntries(found), expected, `${minutes} minutes in round ${round}`)
      }
    }
  }
})

test('sums stay exact while many edges are downsampled in steps', () => {
  // The larger store is not done in time, and finishes at once.
  for (const edges of [150, 900]) {
    const fixture = new StoreFixture()
    fixture.report('web', peers(edges))
    for (let second = 1; second <= 105; second++) {
      fixture.report('web', [sample(`new-${second}`)])
      const { tallies } = fixture.read(5 * MINUTE_MS)
      assert.equal(
        tallies.reduce((sum, { Requests }) => sum + Requests, 0),
        edges + second,
      )
    }
    for (let hour = 0; hour < 2; hour++) {
      fixture.nowMs += 64 * MINUTE_MS
      fixture.store.expire()
    }
    assert.deepEqual(fixture.store.usage, { edges: 0, bytes: 0, proxies: 0 })
  }
})

test('a steady load has a steady rate, whenever it is read', () => {
  const fixture = new StoreFixture()
  for (let second = 0; second < 130; second++) {
    if (second % 5 === 0) fixture.report('web', [sample('api', { Requests: 50 })])
    const { RequestsPerSecond } = fixture.figures()
    if (second >= 60) assert.equal(RequestsPerSecond, 10)
  }
})

test('fractions of a request in the latency points add up over the reports', () => {
  const fixture = new StoreFixture()
  const Latency = [
    { Ms: 10, Count: 0.98 },
    { Ms: 1000, Count: 0.02 },
  ]
  for (let round = 0; round < 500; round++) fixture.report('web', [sample('api', { Requests: 1, Latency })])
  const { P95Ms, P99Ms } = fixture.figures()
  assert.ok(Math.abs((P95Ms ?? 0) - 10) < 0.4 && Math.abs((P99Ms ?? 0) - 1000) < 40, `${P95Ms}, ${P99Ms}`)
})

test("open connections are the sum of each live proxy's latest report", () => {
  const fixture = new StoreFixture()
  const open = (proxy: string, OpenConnections: number) =>
    fixture.report('web', [sample('db', { OpenConnections })], proxy)
  open('a', 3)
  open('b', 4)
  open('a', 2)
  fixture.store.reportDenials('web', [sample('db', { Denied: 1, OpenConnections: 9 })])
  assert.equal(fixture.figures().OpenConnections, 6)
  fixture.report('web', [], 'a')
  assert.equal(fixture.figures().OpenConnections, 4)
  fixture.nowMs += 10_000
  open('a', 1)
  fixture.nowMs += 5000
  assert.deepEqual(fixture.store.reporters(), [{ service: 'web', proxy: 'a' }])
  assert.equal(fixture.figures().OpenConnections, 1)
})

test("a report is about the reporter's own service, and a callee reports only denials", () => {
  const fixture = new StoreFixture()
  const claims = { Requests: 9, Errors: 9, Denied: 2, BytesSent: 9, Latency: [{ Ms: 1, Count: 9 }] }
  fixture.report('api', [sample('web', { ...claims, IsInbound: true, PeerDatacenter: 'dc2' })])
  const found = fixture
    .read()
    .tallies.map((tally) => Object.fromEntries(Object.entries(tally).filter(([, value]) => value)))
  const ends = { Source: 'web', SourceDatacenter: 'dc2', Destination: 'api', DestinationDatacenter: 'dc1' }
  assert.deepEqual(found, [{ ...ends, DeniedAtCallee: 2, DeniedRequests: 2 }])
})

test("a peer's name cannot select the edge of a denied caller", () => {
  const fixture = new StoreFixture()
  fixture.report('api', [sample('web', { IsInbound: true, Denied: 1 }), sample('<dc1\0web')])
  assert.deepEqual([fixture.read().tallies.map(({ Requests }) => Requests), fixture.dropped], [[0], ['invalid']])
})

test('invalid samples are dropped one by one and leave nothing behind', () => {
  const fixture = new StoreFixture()
  const invalid = [
    ...['', 'x'.repeat(MAX_PEER_NAME_LENGTH + 1), 'a\u001b[2J', 'a\0b', '\ud800'].map((name) => sample(name)),
    sample('api', { Requests: 1, PeerDatacenter: 'dc\n' }),
    ...[-1, Number.NaN, 2 ** 53].map((Requests) => sample('api', { Requests })),
    sample('api', { Latency: [{ Ms: 1, Count: Number.POSITIVE_INFINITY }] }),
    sample('api', { Latency: Array(MAX_LATENCY_POINTS + 1).fill({ Ms: 1, Count: 1 }) }),
  ]
  fixture.store.reportDenials('web', invalid)
  assert.deepEqual(fixture.store.usage, { edges: 0, bytes: 0, proxies: 0 })
  assert.deepEqual(fixture.dropped, Array(invalid.length).fill('invalid'))
  fixture.report('web', [...invalid, sample('db')])
  assert.deepEqual(fixture.edges(), ['web>db'])
})

test('a huge report is cut off, and the periods that it affects are marked', () => {
  const fixture = new StoreFixture()
  fixture.report('web', peers(MAX_SAMPLES_PER_REPORT + 500))
  const { tallies, isTruncated } = fixture.read()
  assert.deepEqual([tallies.length, isTruncated], [MAX_SAMPLES_PER_REPORT, true])
  fixture.nowMs += MINUTE_MS
  assert.equal(fixture.read().isTruncated, false)
})

test("denied callers do not displace a service's own calls, and make room when they expire", () => {
  const fixture = new StoreFixture({ edges: { perService: 1, total: 1 }, deniedEdges: { perService: 2, total: 100 } })
  const deny = (...callers: string[]) =>
    fixture.store.reportDenials(
      'web',
      callers.map((caller) => sample(caller, { IsInbound: true, Denied: 1 })),
    )
  deny('a', 'b', 'c', 'd')
  fixture.report('web', [sample('db')])
  assert.deepEqual(fixture.edges(), ['a>web', 'b>web', 'web>db'])
  assert.deepEqual([fixture.read().isTruncated, fixture.dropped], [false, ['limit', 'limit']])
  fixture.nowMs += 40 * MINUTE_MS
  fixture.report('web', [sample('db')])
  fixture.nowMs += 40 * MINUTE_MS
  deny('c')
  assert.deepEqual(fixture.edges(), ['c>web'])
})

test("a namespace that fills the store with many services does not take another one's share", () => {
  const fixture = new StoreFixture({ edges: { perService: 10, total: 40 } })
  fixture.report('shop_web', [sample('api')])
  for (let at = 0; at < 100; at++) fixture.report(`greedy_s${at}`, peers(20))
  assert.equal(fixture.store.usage.edges, 45)
  fixture.report('bank_web', peers(4))
  fixture.report('shop_web', [sample('api'), sample('db')])
  const others = fixture.edges().filter((edge) => !edge.startsWith('greedy_'))
  assert.equal(others.length, 6)
})

test('a flood of reports stays within the bytes of its service', () => {
  const fixture = new StoreFixture({ bytes: { perService: 20_000, total: 1_000_000 } })
  const Latency = Array.from({ length: 200 }, (_, at) => ({ Ms: 1.08 ** at, Count: 1e9 }))
  for (let round = 0; round < 200; round++) {
    fixture.report('flood', [sample(`peer-${round % 50}`, { Requests: 1, OpenConnections: 1, Latency })], `p${round}`)
    fixture.nowMs += 100
  }
  assert.ok(fixture.store.usage.bytes < 22_000)
  fixture.report('web', [sample('api')])
  assert.ok(fixture.edges().includes('web>api'))
})

test('a busy edge needs under 3 kB for an hour, and everything is freed an hour after the last report', () => {
  const fixture = new StoreFixture()
  const Latency = Array.from({ length: 30 }, (_, at) => ({ Ms: 2 * 1.08 ** at, Count: 3 }))
  const busy = { Requests: 90, Errors: 1, OpenConnections: 4, BytesSent: 50_000, BytesReceived: 900_000, Latency }
  for (let round = 0; round < 800; round++) {
    fixture.report('web', [sample('api', busy)])
    fixture.nowMs += 5000
  }
  assert.ok(fixture.store.usage.bytes < 3000, `${fixture.store.usage.bytes} bytes`)
  fixture.nowMs += MINUTE_MS
  fixture.store.expire()
  fixture.nowMs += 64 * MINUTE_MS
  assert.equal(fixture.store.prometheusText(EVERYTHING), '')
  assert.deepEqual(fixture.store.usage, { edges: 0, bytes: 0, proxies: 0 })
})

test('the store keeps working when the clock is set back', () => {
  const fixture = new StoreFixture()
  fixture.report('web', [sample('api')])
  fixture.nowMs -= 2000
  fixture.report('web', [sample('api')])
  fixture.nowMs += 2000
  assert.equal(fixture.figures().Requests, 2)
  fixture.nowMs -= 24 * 60 * MINUTE_MS
  fixture.report('web', [sample('db')])
  assert.deepEqual(fixture.edges(), ['web>db'])
  assert.equal(fixture.store.usage.edges, 1)
})

test('a series has the finest steps that are stored, at whatever second it is asked for', () => {
  for (let nowMs = 1_800_000_000_000; nowMs < 1_800_000_180_000; nowMs += 700) {
    const steps = [1, 5, 15, 60].map((minutes) => {
      const [start = 0, next = 0] = chartStepBoundaries(nowMs, minutes * 60_000)
      return (next - start) / 1000
    })
    assert.deepEqual(steps, [5, 20, 60, 180])
  }
})

test('statuses survive downsampling, and requests without a status do not become 200s', () => {
  const fixture = new StoreFixture()
  for (const counts of [{ 200: 9 }, { 200: 7, 503: 2, 13: 4 }, { 404: 9 }, { 200: 1 }, {}]) {
    const Statuses = Object.entries<number | undefined>(counts).map(([code, Count = 0]) => ({
      Code: Number(code),
      Count,
    }))
    fixture.report('web', [sample('api', { Requests: 9, Statuses })])
    fixture.nowMs += 5_000
  }
  fixture.nowMs += 30 * MINUTE_MS
  assert.deepEqual(fixture.figures(60 * MINUTE_MS).Statuses, { 200: 17, 404: 9, 503: 2, INTERNAL: 4 })
})
