/**
 * The Prometheus series of traffic. test/compat/alert-rules.test.ts checks their format with promtool.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MINUTE_MS } from '#base'
import { EVERYTHING, StoreFixture, sample } from './testing/store-fixture.ts'

/** Returns `source>destination value` for each series of a metric. */
function values(
  { store }: StoreFixture,
  name: string,
  reader: Parameters<typeof store.prometheusText>[0] = EVERYTHING,
) {
  const line = new RegExp(`^hanse_traffic_${name}\\{source="(.*?)",.*?,destination="(.*?)",.* (\\S+)$`, 'gm')
  return [...store.prometheusText(reader).matchAll(line)].map(([, from, to, value]) => `${from}>${to} ${value}`)
}

test('counters keep growing after their reports have left the store', () => {
  const fixture = new StoreFixture()
  const Latency = [
    { Ms: 5, Count: 1 },
    { Ms: 20_000, Count: 1 },
  ]
  for (let round = 0; round < 10; round++) {
    fixture.nowMs += 30 * MINUTE_MS
    fixture.report('shop_web', [sample('api', { PeerDatacenter: 'dc2', Requests: 2, OpenConnections: 3, Latency })])
  }
  const labels =
    'source="shop_web",source_namespace="shop",source_datacenter="dc1",destination="api",destination_namespace="default",destination_datacenter="dc2"'
  const lines = fixture.store.prometheusText(EVERYTHING).replaceAll(labels, '…').split('\n')
  for (const expected of [
    'requests_total{…} 20',
    'errors_total{…} 0',
    'open_connections{…} 3',
    'request_duration_seconds_bucket{…,le="0.0025"} 0',
    'request_duration_seconds_bucket{…,le="0.005"} 10',
    'request_duration_seconds_bucket{…,le="10"} 10',
    'request_duration_seconds_bucket{…,le="+Inf"} 20',
    'request_duration_seconds_sum{…} 200.05',
    'request_duration_seconds_count{…} 20',
  ]) {
    assert.ok(lines.includes(`hanse_traffic_${expected}`), expected)
  }
})

test('an edge that both ends report has the number of series that the manual states', () => {
  for (const [Requests, expected] of [
    [1, 25],
    [0, 7],
  ]) {
    const fixture = new StoreFixture()
    fixture.report('web', [sample('api', { Requests, Connections: 1 })])
    fixture.store.reportDenials('api', [sample('web', { IsInbound: true, Denied: 1 })])
    const series = fixture.store.prometheusText(EVERYTHING).match(/^hanse\S+/gm) ?? []
    assert.deepEqual([series.length, new Set(series).size], [expected, expected])
  }
})

test('edges beyond the limit are summed by destination, and then altogether', () => {
  const fixture = new StoreFixture({
    edgeSeries: { perService: 1, total: 2 },
    destinationSeries: { perService: 1, total: 2 },
  })
  const report = () => {
    for (const service of ['web', 'cron', 'batch'])
      fixture.report(
        service,
        ['a', 'b', 'c'].map((peer) => sample(peer)),
      )
  }
  report()
  const expected = ['web>a 1', '(other)>b 3', '(other)>(other) 2', 'cron>a 1', '(other)>c 2']
  assert.deepEqual(values(fixture, 'requests_total'), expected)
  const some = { serviceRead: () => true, serviceReadAll: () => false }
  assert.deepEqual(values(fixture, 'requests_total', some), ['web>a 1', 'cron>a 1'])
  fixture.nowMs += 65 * MINUTE_MS
  report()
  assert.deepEqual(values(fixture, 'requests_total'), expected, 'expired series are given back')
})

test("denied callers do not take the series of a service's own calls", () => {
  const fixture = new StoreFixture({
    edgeSeries: { perService: 1, total: 1 },
    deniedSeries: { perService: 1, total: 9 },
  })
  fixture.store.reportDenials(
    'web',
    ['a', 'b', 'c'].map((caller) => sample(caller, { IsInbound: true, Denied: 1 })),
  )
  fixture.report('web', [sample('db')])
  assert.deepEqual(values(fixture, 'requests_total'), ['web>db 1'])
  assert.equal(fixture.store.prometheusText(EVERYTHING).match(/reporter="destination"/g)?.length, 2)
})

test('a token gets only the edges of which it may read both ends', () => {
  const fixture = new StoreFixture()
  fixture.report('web', [sample('api'), sample('secret')])
  fixture.report('secret', [sample('api')])
  const reader = { serviceRead: (name: string) => name !== 'secret', serviceReadAll: () => false }
  assert.deepEqual(values(fixture, 'requests_total', reader), ['web>api 1'])
  assert.doesNotMatch(fixture.store.prometheusText(reader), /secret/)
})
