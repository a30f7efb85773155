/**
 * Compares the statistics tags of a namespaced pod's sidecar with those of other proxies.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fastStatsTagExtractors, statsTagExtractors, withLessBacktracking } from './stats-tags.ts'

/** Extracts tags like Envoy: the second group is the value, and the first group is removed from the name. */
function extract(specifiers: ReturnType<typeof fastStatsTagExtractors>, stat: string) {
  const tags: Record<string, string> = {}
  const kept = [...stat]
  for (const { tag_name = '', regex = '' } of specifiers) {
    const match = new RegExp(regex, 'd').exec(stat)
    if (!match) continue
    assert.ok(!(tag_name in tags), `${tag_name} matches ${stat} twice`)
    tags[tag_name] = match[2] ?? ''
    kept.fill('', ...match.indices![1]!)
  }
  return { name: kept.join(''), tags }
}

const DOMAIN = '11111111-2222-3333-4444-555555555555.consul'
const PREFIXES = ['', 'f8f8f8f8~', 'port_admin_f8f8f8f8~', 'failover-target~0~f8f8f8f8~', 'passthrough~', 'pods_20000~']
const SERVICES = ['web', 'shop_web', 'default', 'internal', 'v1.web', 'v1.default', 'v1.shop.web', 'a.b.c.d']
const EXTERNAL = ['destination.10-0-0-1.db', 'destination.443.~http']
const PLACES = ['dc1.internal', 'default.internal', 'internal.internal', 'dc1.query']
const CLUSTERS = [
  ...['local_app', 'local_agent', 'original-destination', `dc2.internal.${DOMAIN}`],
  ...PREFIXES.flatMap((prefix) =>
    [...SERVICES, ...EXTERNAL].flatMap((name) => PLACES.map((place) => `${prefix}${name}.default.${place}.${DOMAIN}`)),
  ),
]
const STATS = [
  ...CLUSTERS.flatMap((name) =>
    ['upstream_rq_200', 'circuit_breakers.default.cx_open', 'internal.upstream_rq_time'].map(
      (stat) => `cluster.${name}.${stat}`,
    ),
  ),
  ...['upstream.shop_web.default.default.dc1', 'upstream.prepared_query_db', 'public_listener'].flatMap((prefix) => [
    `tcp.${prefix}.downstream_cx_total`,
    `http.${prefix}.downstream_rq_2xx`,
  ]),
]

test('the fast regexes give the same metric names and tags, except for the partition of a cluster', () => {
  const usual = statsTagExtractors({ omitDeprecated: true }).filter(
    ({ tag_name }) => tag_name !== 'consul.destination.partition',
  )
  const fast = fastStatsTagExtractors()
  for (const stat of STATS) assert.deepEqual({ stat, ...extract(fast, stat) }, { stat, ...extract(usual, stat) })
  const { name, tags } = extract(fast, `cluster.port_admin~v1.shop_web.default.dc1.internal.${DOMAIN}.upstream_rq_200`)
  assert.deepEqual([name, tags['consul.destination.service']], ['cluster.upstream_rq_200', 'shop_web'])
})

test('each fast regex starts with a literal label, so that Envoy skips it for other statistics', () => {
  for (const { regex = '' } of fastStatsTagExtractors()) assert.match(regex, /^\^[a-z]+\\\./)
})

test("the regexes with less backtracking give exactly the names and tags of Consul's", () => {
  const usual = statsTagExtractors({ omitDeprecated: false })
  const faster = withLessBacktracking(usual)
  const others = [
    's1.example.com.server.dc1.consul',
    'web.default.dc1.internal.x.consul',
    `web.default.p.external.${DOMAIN}`,
  ]
  for (const stat of [...STATS, ...others.map((name) => `cluster.${name}.upstream_cx_total`)])
    assert.deepEqual({ stat, ...extract(faster, stat) }, { stat, ...extract(usual, stat) })
})
