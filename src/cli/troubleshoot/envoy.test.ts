/**
 * Tests `hanse troubleshoot upstreams` and `proxy` against abridged admin API responses of Envoy 1.40.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

const tcp = (cluster: string) => ({ filters: [{ name: 'envoy.filters.network.tcp_proxy', typed_config: { cluster } }] })
const [API, DEAD] = ['api.default.dc1.internal.t.consul', 'dead.default.dc1.internal.t.consul']
const caught = {
  filter_chain_match: { prefix_ranges: [{ address_prefix: '240.0.0.1', prefix_len: 32 }] },
  ...tcp(DEAD),
}
const routed = { filters: [{ typed_config: { rds: { route_config_name: 'shop' } } }] }
const LISTENERS = [
  { name: 'public_listener:0.0.0.0:21000', filter_chains: [tcp('local_app')] },
  { name: 'api:127.0.0.1:9191', filter_chains: [tcp(API)] },
  { name: 'shop:127.0.0.1:9192', filter_chains: [routed] },
  { name: 'outbound_listener:127.0.0.1:15001', filter_chains: [caught] },
]
const virtual_hosts = [{ routes: [{ route: { weighted_clusters: { clusters: [{ name: API }, { name: 'gone' }] } } }] }]
const host = (eds_health_status: string) => ({ health_status: { eds_health_status }, weight: 1 })
const ANSWERS = {
  'GET /config_dump': {
    body: {
      configs: [
        { '@type': 'type.googleapis.com/envoy.admin.v3.BootstrapConfigDump', bootstrap: {} },
        { dynamic_listeners: LISTENERS.map((listener) => ({ name: listener.name, active_state: { listener } })) },
        { dynamic_route_configs: [{ route_config: { name: 'shop', virtual_hosts } }] },
      ],
    },
  },
  'GET /clusters?format=json': {
    body: {
      cluster_statuses: [
        { name: API, host_statuses: [host('HEALTHY')] },
        { name: DEAD, host_statuses: [host('UNHEALTHY')] },
      ],
    },
  },
  'GET /certs': { body: { certificates: [{ cert_chain: [{ expiration_time: '2999-01-01T00:00:00Z' }] }] } },
  'GET /stats?format=json&filter=update_rejected%24%7Cupstream_cx_connect_fail%24': {
    body: { stats: [{ name: 'listener_manager.lds.update_rejected', value: 0 }, { name: `cluster.${API}.x` }] },
  },
}

/** Runs the command against a fake Envoy admin API. */
async function run(...words: readonly string[]) {
  const { createServer } = await import('node:http')
  const envoy = createServer((request, response) => {
    const answer = Object.entries(ANSWERS).find(([line]) => line === `${request.method} ${request.url}`)?.[1]
    response.writeHead(answer ? 200 : 404).end(JSON.stringify(answer?.body ?? `no ${request.url}`))
  })
  await new Promise<void>((resolve) => envoy.listen(0, '127.0.0.1', resolve))
  const address = envoy.address()
  const port = typeof address === 'object' ? address?.port : 0
  try {
    return await runCommand(['troubleshoot', ...words, '-envoy-admin-endpoint', `127.0.0.1:${port}`])
  } finally {
    envoy.closeAllConnections()
    envoy.close()
  }
}

test('hanse troubleshoot upstreams lists the identifiers that hanse troubleshoot proxy accepts', async () => {
  const { status, both } = await run('upstreams')
  assert.deepEqual(
    [status, both],
    [
      0,
      `==> Upstreams (explicit upstreams only) (2)
api
shop

==> Upstream IPs (transparent proxy only) (1)
240.0.0.1  ${DEAD}
`,
    ],
  )
})

test('hanse troubleshoot proxy reports missing listeners, clusters and endpoints', async () => {
  const good = await run('proxy', '-upstream-envoy-id', 'api')
  assert.equal(good.status, 0, good.both)
  assert.match(good.stdout, /^==> Validation\n✓ Certificates are valid\n✓ Envoy has 0 rejected configurations\n/)
  for (const [flag, name, wanted] of [
    ['-upstream-ip', '240.0.0.1', `! No healthy endpoints for cluster "${DEAD}"`],
    ['-upstream-envoy-id', 'shop', '! No cluster "gone" for upstream "shop" found'],
    ['-upstream-envoy-id', 'nobody', '! No listener for upstream "nobody" found'],
  ] as const) {
    const { status, stdout } = await run('proxy', flag, name)
    assert.equal(status, 1)
    assert.ok(stdout.includes(wanted), stdout)
  }
})

test('the Envoy admin address must be given explicitly', async () => {
  const { status, stderr } = await runCommand(['troubleshoot', 'upstreams'])
  assert.equal(status, 1)
  assert.match(stderr, /-envoy-admin-endpoint flag is required/)
})

test('old failures do not fail hanse troubleshoot proxy, but an endpoint that never connects does', async (context) => {
  const counters = ANSWERS['GET /stats?format=json&filter=update_rejected%24%7Cupstream_cx_connect_fail%24'].body
  context.mock.property(
    counters,
    'stats',
    ['update_rejected', 'upstream_cx_connect_fail'].map((name) => ({ name, value: 2 })),
  )
  const total = { name: 'cx_total', value: '9' }
  const endpoint = { ...host('HEALTHY'), stats: [{ name: 'cx_connect_fail', value: '2' }, total] }
  context.mock.property(ANSWERS['GET /clusters?format=json'].body, 'cluster_statuses', [
    { name: API, host_statuses: [endpoint] },
  ])
  const recovered = await run('proxy', '-upstream-envoy-id', 'api')
  assert.equal(recovered.status, 0, recovered.both)
  assert.match(recovered.stdout, /2 connection failure\(s\) since it started/)
  total.value = '2'
  assert.equal((await run('proxy', '-upstream-envoy-id', 'api')).status, 1)
})
