/**
 * Checks that no generated cluster, TCP proxy or HTTP connection manager bypasses the table of hops.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { basename } from 'node:path'
import { test } from 'node:test'
import { readScenario, replay } from '../testing/scenario-fixture.ts'
import { buildCluster } from './cluster.ts'
import { HOPS } from './hops.ts'

const sources = globSync('src/xds/**/*.ts')
  .filter((path) => !/\.test\.ts$|\/(testing|definitions)\//.test(path))
  .map((path) => ({ name: basename(path), text: readFileSync(path, 'utf8') }))
const filesWith = (pattern: RegExp, among = sources) =>
  among.filter(({ text }) => pattern.test(text)).map(({ name }) => name)

test('only the builders create terminal filters and set the connection options of clusters', () => {
  assert.deepEqual(filesWith(/packAny\(\s*'[\w.]+\.(TcpProxy|HttpConnectionManager)'/), ['http-manager.ts'])
  assert.deepEqual(filesWith(/\b(connect_timeout|upstream_connection_options|typed_extension_protocol_options):/), [
    'cluster.ts',
  ])
  const others = sources.filter(({ text }) => !text.includes('buildCluster('))
  assert.deepEqual(filesWith(/\btype: '(STATIC|EDS|\w+_DNS|ORIGINAL_DST)'|cluster_type: \{/, others), ['discovery.ts'])
})

// Mark every row, so that a resource shows whether it was built from the table.
const idle_timeout = '4321s'
const max_retries = 4321
for (const row of Object.values(HOPS)) {
  Object.assign(row, {
    thresholds: { max_retries },
    tcpProxy: { idle_timeout },
    manager: { stream_idle_timeout: idle_timeout },
  })
}

const SCENARIOS = [
  'api-gateway-tcp',
  'extension-ext-authz-grpc',
  'failover-tcp',
  'inbound-expose-paths',
  'ingress-http',
  'mesh-gateway-two-datacenters',
  'terminating-tls',
  'tproxy-destination',
  'tproxy-dialed-directly',
]

for (const name of SCENARIOS) {
  test(`the table's settings reach every cluster and filter chain of ${name}`, async () => {
    const { clusters, listeners } = await replay(readScenario(name))
    assert.ok(clusters.length > 0 && listeners.length > 0)
    for (const each of clusters)
      assert.equal(each.circuit_breakers?.thresholds?.[0]?.max_retries, max_retries, each.name)
    for (const chain of listeners.flatMap((each) => [...(each.filter_chains ?? []), each.default_filter_chain])) {
      const config = chain?.filters?.at(-1)?.typed_config
      if (!config || config['@type'].includes('direct_response')) continue
      assert.equal(config['idle_timeout'] ?? config['stream_idle_timeout'], idle_timeout, String(config['stat_prefix']))
    }
  })
}

test('configured timeouts and thresholds take precedence over the table', () => {
  const circuit_breakers = { thresholds: [{ max_retries: 0 }] }
  const cluster = buildCluster('passthrough', { name: 'a', connectTimeoutMs: 250, circuit_breakers })
  assert.deepEqual(cluster, { name: 'a', connect_timeout: '0.25s', circuit_breakers })
})
