/**
 * Tests the conversion of Envoy's metrics service messages to traffic samples.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServiceResolver } from '#codec'
import type { ConfigEntrySource } from '#mesh'
import { findServiceForCluster } from './callees.ts'
import { quantilesToLatencyPoints } from './latency.ts'
import { readMetricsReport } from './metrics-report.ts'
import { MAX_CLUSTERS_PER_REPORT } from './report-layout.ts'
import { clusterStatsToSamples, receivedSamples } from './samples.ts'
import { clusterOf, field, metricsReport, QUANTILES, TRUST_DOMAIN } from './testing/report-fixture.ts'

const RESOLVERS = [
  { Name: 'api', Subsets: { v1: {}, v2: {} }, DefaultSubset: 'v1', Failover: { v2: { Datacenters: ['dc2', 'dc3'] } } },
  { Name: 'shop', Failover: { '*': { Targets: [{ Datacenter: 'dc1' }, { Service: 'alias' }] } } },
  { Name: 'alias', Redirect: { Service: 'spare', Datacenter: 'dc2' } },
].map((json) => ServiceResolver.fromJson(json, 'resolver', { unknownKeys: 'refuse' }))

const entries: ConfigEntrySource = {
  get: (kind, name) =>
    kind === 'service-resolver' ? (RESOLVERS.find(({ Name }) => Name === name) as never) : undefined,
  all: () => [],
}
const callee = (cluster: string) =>
  findServiceForCluster(cluster, { entries, serviceOfQuery: (name) => (name === 'nearest' ? 'db' : undefined) })
const samples = (clusters: Parameters<typeof metricsReport>[0]) =>
  clusterStatsToSamples(readMetricsReport(metricsReport(clusters)).clusters, callee)

test('the name of a cluster leads to the service that it calls', () => {
  const expected = {
    [clusterOf('team_web', 'dc2')]: 'team_web dc2',
    [`f8f8f8f8~${clusterOf('v2.api')}`]: 'api dc1',
    [clusterOf('v3.api')]: 'v3.api dc1',
    [`service~${clusterOf('v1.api')}`]: 'v1.api dc1',
    [`port_admin~service~${clusterOf('a.port.b')}`]: 'a.port.b dc1',
    [clusterOf('admin.port.api')]: 'api dc1',
    [`pod_db-0_port_peer~${clusterOf('db')}`]: 'db dc1',
    [`passthrough~${clusterOf('db')}`]: 'db dc1',
    [clusterOf('destination.10-0-0-1.billing')]: 'billing dc1',
    [`exporter_clusterset_80~${clusterOf('web', 'dc3')}`]: 'web dc3',
    [`failover-target~0~${clusterOf('shop')}`]: 'shop dc1',
    [`failover-target~1~${clusterOf('shop')}`]: 'spare dc2',
    [`failover-target~1~${clusterOf('shop', 'dc2')}`]: 'shop dc1',
    [`failover-target~2~main_http~${clusterOf('v2.api')}`]: 'api dc3',
    [`failover-target~1~${clusterOf('v1.api')}`]: undefined,
    [`nearest.default.dc1.query.${TRUST_DOMAIN}`]: 'db dc1',
    [`unknown.default.dc1.query.${TRUST_DOMAIN}`]: undefined,
    [`dc2.internal.${TRUST_DOMAIN}`]: undefined,
    local_app: undefined,
  }
  const found = Object.keys(expected).map((name) => [name, callee(name)] as const)
  assert.deepEqual(
    Object.fromEntries(found.map(([name, to]) => [name, to && `${to.service} ${to.datacenter}`])),
    expected,
  )
})

test('retries, and the copies of a statistic, are not counted as requests', () => {
  const [sample, ...others] = samples({
    [clusterOf('api')]: {
      ...{ upstream_rq_completed: 10, upstream_rq_total: 13, upstream_rq_5xx: 1, upstream_rq_200: 9 },
      ...{ 'retry.upstream_rq_5xx': 3, 'external.upstream_rq_completed': 10 },
      ...{ upstream_cx_total: 3, upstream_cx_connect_fail: 1, upstream_cx_active: 2 },
      ...{ upstream_cx_tx_bytes_total: 500, upstream_cx_rx_bytes_total: 900 },
      upstream_rq_time: { count: 0, times: QUANTILES.map(() => Number.NaN) },
    },
    local_app: { upstream_rq_completed: 7 },
  })
  assert.deepEqual(others, [])
  assert.deepEqual(sample, {
    ...{ Peer: 'api', PeerDatacenter: 'dc1', IsInbound: false, Requests: 10, Errors: 1, Denied: 0, Latency: [] },
    ...{
      Connections: 2,
      FailedConnections: 1,
      ProtocolErrors: 0,
      OpenConnections: 2,
      BytesSent: 500,
      BytesReceived: 900,
    },
    Statuses: [{ Code: 200, Count: 9 }],
  })
})

test("an aggregate cluster's responses are shared among its members by their attempts", () => {
  const found = samples({
    [`clusterset_80~${clusterOf('web')}`]: { upstream_rq_completed: 10, upstream_rq_5xx: 1 },
    [`exporter_clusterset_80~${clusterOf('web', 'dc2')}`]: { upstream_rq_total: 8 },
    [`exporter_clusterset_80~${clusterOf('web', 'dc3')}`]: { upstream_rq_total: 4 },
    [clusterOf('web')]: { upstream_rq_completed: 5 },
    // No member was tried, because none has an endpoint.
    [clusterOf('shop')]: { upstream_rq_completed: 2, upstream_rq_5xx: 2 },
  })
  assert.deepEqual(
    found
      .filter((each) => each.Requests > 0)
      .map((each) => `${each.Peer} ${each.PeerDatacenter} ${each.Requests} ${each.Errors}`),
    ['web dc2 7 1', 'web dc3 3 0', 'web dc1 5 0', 'shop dc1 2 2'],
  )
})

test('a time that is reported after its response does not count for a primary target that got no call', () => {
  const timed = (upstream_cx_active: number) =>
    samples({
      [clusterOf('shop')]: { upstream_rq_time: { count: 1, times: QUANTILES.map(() => 20) } },
      [`failover-target~1~${clusterOf('shop')}`]: { upstream_cx_active },
    }).flatMap(({ Peer, Latency }) => (Latency?.length ? [Peer] : []))
  assert.deepEqual([timed(1), timed(0)], [['spare'], []])
})

test('gRPC errors and timeouts count once, also in a report after that of their request', () => {
  const errors = (stats: Record<string, number>) =>
    samples({ [clusterOf('api')]: { upstream_rq_completed: 0, ...stats } })[0]?.Errors
  assert.equal(errors({ 'grpc.a.B.Get.13': 1, 'grpc.a.B.Put.13': 2, 'grpc.a.B.Put.2': 4, 'grpc.a.B.Put.5': 8 }), 7)
  assert.equal(errors({ upstream_rq_5xx: 2, 'grpc.a.B.Get.14': 3, 'grpc.a.B.Get.4': 1 }), 4)
  assert.equal(errors({ upstream_rq_5xx: 2, upstream_rq_504: 2, upstream_rq_timeout: 3 }), 3)
})

test('the method or the status of a gRPC call cannot name another callee', () => {
  const found = samples({
    local_app: { [`grpc.x~${clusterOf('db')}.grpc.B.Get.12`]: 1 },
    [clusterOf('api')]: { upstream_rq_completed: 1, [`grpc.B.Get.x~${clusterOf('db')}.upstream_rq_completed`]: 1 },
  })
  assert.deepEqual(
    found.map(({ Peer, Requests, Errors }) => [Peer, Requests, Errors]),
    [['api', 1, 0]],
  )
})

test("the application's clusters count for their own services, without copies or upstreams of a similar name", () => {
  const stats = { upstream_rq_completed: 3, upstream_rq_200: 3, 'external.upstream_rq_200': 3, 'grpc.a.B.Get.13': 1 }
  const clusters = { local_app: stats, local_app_shop_b_80_grpc: stats, [clusterOf('local_app')]: stats }
  const found = [
    ...receivedSamples(readMetricsReport(metricsReport(clusters)).clusters, ['shop', 'shop_b']),
    ...samples(clusters),
  ]
  assert.deepEqual(
    found.map(
      ({ Peer, Requests, Errors, Statuses }) => `${Peer} ${Requests} ${Errors} ${Statuses?.map(Object.values)}`,
    ),
    ['shop 3 1 200,3,13,1', 'shop_b 3 1 200,3,13,1', 'local_app 3 1 200,3,13,1'],
  )
})

test('a malformed report is rejected', () => {
  const valid = metricsReport({ [clusterOf('api')]: { upstream_rq_completed: 1 } })
  for (let end = 1; end < valid.length; end++)
    assert.throws(() => readMetricsReport(valid.subarray(0, end)), /truncated/)
  for (const value of [-1, Number.NaN, 1e300]) {
    assert.throws(() => samples({ [clusterOf('api')]: { upstream_rq_5xx: value } }), /out of range/)
  }
  assert.throws(() => readMetricsReport(Buffer.alloc(20, 0xff)), /too long/)
  assert.throws(() => readMetricsReport(Buffer.from([0x0b])), /wire type 3/)
  const many = Array.from({ length: MAX_CLUSTERS_PER_REPORT + 1 }, (_, n) => [
    clusterOf(`s${n}`),
    { upstream_rq_5xx: 1 },
  ])
  assert.throws(() => samples(Object.fromEntries(many)), /more than 2000 clusters/)
})

test('percentiles over many intervals are within 10 % of the true ones', () => {
  let seed = 1
  const random = () => {
    seed = (seed * 48_271) % 2_147_483_647
    return seed / 2_147_483_647
  }
  const loads = {
    uniform: () => 20 + 200 * random(),
    exponential: () => 10 - 50 * Math.log(random()),
    delayed: () => (random() < 0.08 ? 500 : 20) * (1 + random() / 10),
  }
  const at = (sorted: readonly number[], quantile: number) =>
    sorted[Math.max(0, Math.ceil(quantile * sorted.length) - 1)]!
  for (const [name, next] of Object.entries(loads)) {
    for (const count of [1, 2, 7, 40, 500]) {
      const intervals = Array.from({ length: Math.ceil(6_000 / count) }, () =>
        Array.from({ length: count }, next).sort((a, b) => a - b),
      )
      const points = intervals
        .flatMap((times) =>
          quantilesToLatencyPoints(
            count,
            QUANTILES.flatMap((quantile) => [quantile, at(times, quantile)]),
          ),
        )
        .sort((a, b) => a.Ms - b.Ms)
      const all = intervals.flat().sort((a, b) => a - b)
      assert.equal(
        points.reduce((sum, { Count }) => sum + Count, 0),
        all.length,
      )
      for (const quantile of [0.5, 0.95, 0.99]) {
        let seen = 0
        const found = points.find(({ Count }) => {
          seen += Count
          return seen >= quantile * all.length
        })
        const ratio = found!.Ms / at(all, quantile)
        assert.ok(Math.abs(ratio - 1) < 0.1, `${name}, ${count} in each interval: ${quantile} is off by ${ratio}`)
      }
    }
  }
})

test("Envoy's rounding down to whole milliseconds is undone", () => {
  const times = quantilesToLatencyPoints(3, [0, 0, 0.5, 1.05, 1, 12.5]).map(({ Ms }) => Ms.toFixed(1))
  assert.deepEqual(times, ['0.5', '1.5', '12.5'])
})

test("a report reuses the previous one's layout only if it has the same names in the same order", () => {
  const report = (count: number, services = ['api', 'web']) => {
    const stats = { upstream_rq_time: { count, times: QUANTILES }, upstream_rq_total: count, upstream_rq_200: count }
    return metricsReport(Object.fromEntries(services.map((name) => [clusterOf(name), stats])))
  }
  const { layout } = readMetricsReport(report(0))
  // The larger counts take more bytes, which moves all later statistics.
  for (const count of [1, 200, 70_000]) {
    const next = readMetricsReport(report(count), layout)
    assert.equal(next.layout, layout)
    assert.deepEqual(next.clusters, readMetricsReport(report(count)).clusters)
    assert.equal(next.clusters[1]?.latency, count)
  }
  for (const services of [['web', 'api'], ['api'], ['api', 'web', 'db'], []]) {
    const { clusters } = readMetricsReport(report(1, services), layout)
    assert.deepEqual(
      clusters.map(({ name }) => name),
      services.map((name) => clusterOf(name)),
    )
  }
  const name = `cluster.${clusterOf('api')}.upstream_rq_200`
  for (let at = 0; at < name.length; at++) {
    const changed = report(0)
    changed.write('#', changed.indexOf(name) + at)
    assert.notEqual(readMetricsReport(changed, layout).layout, layout, `byte ${at}`)
  }
  assert.notEqual(readMetricsReport(report(0), layout, 'example').layout, layout)
})

test('a counter is also read with labels, and without a type or timestamp', () => {
  const value = Buffer.alloc(9, 0x09)
  value.writeDoubleLE(7, 1)
  const metric = field(4, field(1, field(1, Buffer.from('label'))), field(3, value))
  const message = field(2, field(1, Buffer.from('cluster.local_app.upstream_rq_total')), metric)
  assert.equal(readMetricsReport(Buffer.from(message)).clusters[0]?.attempts, 7)
})
