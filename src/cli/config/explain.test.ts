/**
 * Tests `hanse config explain` against a real server: each step of a discovery chain, and the config entry behind it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainDiscoveryChainResource } from '#client'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from '../troubleshoot/testing/mesh-fixture.ts'

const ENTRIES = [
  { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' }, MeshGateway: { Mode: 'local' } },
  {
    Kind: 'service-router',
    Name: 'api',
    Routes: [
      {
        Match: { HTTP: { PathPrefix: '/admin', Methods: ['GET', 'PUT'] } },
        Destination: { Service: 'admin', PrefixRewrite: '/', RequestTimeout: '15s', NumRetries: 3 },
      },
    ],
  },
  { Kind: 'service-resolver', Name: 'admin', Redirect: { Service: 'office', Datacenter: 'dc2' } },
  {
    Kind: 'service-resolver',
    Name: 'api',
    ConnectTimeout: '2s',
    RequestTimeout: '30s',
    Subsets: {
      v1: { Filter: 'Service.Meta.version == 1' },
      v2: { Filter: 'Service.Meta.version == 2', OnlyPassing: true },
    },
    Failover: { v1: { Datacenters: ['dc3'] } },
  },
  {
    Kind: 'service-splitter',
    Name: 'api',
    Splits: [
      { Weight: 90, ServiceSubset: 'v1' },
      { Weight: 10, ServiceSubset: 'v2' },
    ],
  },
]

test('a deleted resource of the owner leaves the entry to the cluster with a copy', async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc1' }
  const body = { Kind: 'service-resolver', Name: 'pay', Meta }
  const origins = async () =>
    (await client.get(explainDiscoveryChainResource('pay'))).ForeignEntries.map(({ From }) => From)
  await client.expect('PUT', '/v1/config', { body: { ...body, Meta: { ...Meta, 'hanse/copies': 'dc2' } } })
  assert.deepEqual(await origins(), [])
  await client.expect('PUT', '/v1/internal/local-entries', { query: { withdraw: true }, body })
  assert.deepEqual(await origins(), ['a Kubernetes resource in dc2'])
})

const TREE = `api uses protocol http  [proxy-defaults/global]
├─ requests with GET or PUT, path /admin…, prefix rewritten to /, timeout 15s, retried up to 3 times  [service-router/api]
│  └─ redirected to office in dc2  [service-resolver/admin]
│     └─ instances of office in dc2
│        ├─ through the mesh gateways of dc1, then those of dc2  [proxy-defaults/global]
│        └─ connect timeout 5s
└─ all other requests
   ├─ 90 % of them  [service-splitter/api]
   │  └─ instances of api in dc1, subset v1 (Service.Meta.version == 1)  [service-resolver/api]
   │     ├─ connect timeout 2s  [service-resolver/api]
   │     ├─ request timeout 30s  [service-resolver/api]
   │     └─ failover if none is healthy: instances of api in dc3, subset v1 (Service.Meta.version == 1)  [service-resolver/api]
   │        └─ through the mesh gateways of dc1, then those of dc3  [proxy-defaults/global]
   └─ 10 % of them  [service-splitter/api]
      └─ instances of api in dc1, subset v2 (Service.Meta.version == 2), only passing instances  [service-resolver/api]
         ├─ connect timeout 2s  [service-resolver/api]
         └─ request timeout 30s  [service-resolver/api]
`

test('hanse config explain prints the discovery chain as a tree, with the entry behind each step', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const run = terminalOf(server)
  const plain = await run('config explain api')
  assert.equal(
    plain.stdout,
    'api uses protocol tcp\n└─ instances of api in dc1\n   └─ connect timeout 5s\n',
    plain.both,
  )
  for (const body of ENTRIES) await server.client.expect('PUT', '/v1/config', { body })
  const { status, stdout } = await run('config explain api')
  assert.deepEqual([status, stdout], [0, TREE])

  const Upstreams = [
    { DestinationName: 'office', LocalBindPort: 9191, Config: { protocol: 'tcp', connect_timeout_ms: 700 } },
  ]
  const Connect = { SidecarService: { Proxy: { Upstreams } } }
  await server.client.expect('PUT', '/v1/agent/service/register', { body: { Name: 'web', Port: 80, Connect } })
  assert.equal(
    (await run('config explain office -from web')).stdout,
    `office uses protocol tcp  [upstream settings of web]
└─ instances of office in dc1
   └─ connect timeout 700ms  [upstream settings of web]
`,
  )
})
