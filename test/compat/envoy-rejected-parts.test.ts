/**
 * Invalid routes, virtual hosts and filter chains, which stored or replicated entries can produce: a real Envoy still
 * serves all the valid parts.
 *
 * The test feeds the xDS stream directly, because a server rejects such entries on write.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { type AddressInfo, createServer } from 'node:net'
import { after, test } from 'node:test'
import { findFreePorts } from '#local'
import { serveGrpc } from '#net'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import {
  buildEnvoyAddress,
  FedStream,
  type FilterChain,
  httpConnectionManager,
  type Route,
  type RouteConfiguration,
} from '../../src/xds/delta/testing/fed-stream-fixture.ts'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const bed = new TestBed()
after(() => bed.stop())

type Hosts = NonNullable<RouteConfiguration['virtual_hosts']>

const route = (match: Route['match'] | string, status: number, more: Route = {}): Route => ({
  match: typeof match === 'string' ? { prefix: match } : (match ?? {}),
  direct_response: { status },
  ...more,
})
const SETS_HOST = { request_headers_to_add: [{ header: { key: 'host', value: 'other' } }] }

/** A filter chain that matches connections to one address. */
const chain = (address_prefix: string, statPrefix: string, only: Route): FilterChain => ({
  filter_chain_match: { prefix_ranges: [{ address_prefix, prefix_len: 32 }] },
  filters: [
    httpConnectionManager('upstream', {
      statPrefix,
      protocol: 'http',
      routes: { virtual_hosts: [{ name: 'all', domains: ['*'], routes: [only] }] },
    }),
  ],
})

for (const [name, binary] of [
  ['newest', ENVOY],
  ['oldest', OLD_ENVOY],
] as const) {
  test(`only the invalid parts are closed, at startup and on updates: the ${name} Envoy`, async (context) => {
    const [port = 0] = await findFreePorts(1)
    const fed = await FedStream.load()
    const tell = (virtual_hosts: Hosts, chains: readonly FilterChain[], fields: RouteConfiguration = {}) => {
      const listener = {
        ...{ name: 'shared', address: buildEnvoyAddress({ Address: '0.0.0.0', Port: port }), filter_chains: chains },
        default_filter_chain: {
          filters: [httpConnectionManager('upstream', { statPrefix: 'rest', protocol: 'http', routes: 'shared' })],
        },
      }
      fed.feed([listener], [{ name: 'shared', virtual_hosts, validate_clusters: true, ...fields }])
    }
    const server = createServer((socket) =>
      serveGrpc(socket, (call) => fed.serve(call), {
        remote: { address: LOOPBACK, port: 0 },
        streamed: new Set([DELTA_ADS_METHOD_PATH]),
      }),
    )
    await once(server.listen(0, LOOPBACK), 'listening')
    context.after(() => server.close())
    const status = async (path: string, headers = {}, host = LOOPBACK): Promise<number> => {
      const [response] = await once(request({ host, port, path, headers, agent: false }).end(), 'response')
      return response.resume().statusCode
    }

    const hosts = (shop: number): Hosts => [
      { name: 'twin', domains: ['one.test'], routes: [route('/', 201)] },
      { name: 'other twin', domains: ['One.test', 'two.test'], routes: [route('/', 202)] },
      {
        name: 'all',
        domains: ['*'],
        routes: [
          route({ safe_regex: { regex: '/blog/(?!admin).*' } }, 201),
          route({ safe_regex: { regex: '*.php' } }, 201),
          route('/blog/images', 202),
          route('/wiki', 201, SETS_HOST),
          { match: { prefix: '/lost' }, route: { cluster: 'unknown' } },
          route('/unwritable', 201, { per_request_buffer_limit_bytes: -1 }),
          route('/shop', shop),
          route('/', 200),
        ],
      },
    ]
    tell(hosts(201), [
      chain('127.0.0.2', 'api', route('/', 201)),
      chain('127.0.0.3', 'bad', route('/', 201, SETS_HOST)),
    ])
    const datacenter = { name, ports: { grpc: (server.address() as AddressInfo).port }, client: undefined }
    const envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'shared', binary })
    await eventually('shop is served', async () => assert.equal(await status('/shop'), 201))
    const paths = ['/blog/post', '/blog/images', '/wiki', '/lost', '/unwritable', '/']
    assert.deepEqual(await Promise.all(paths.map((path) => status(path))), [503, 202, 503, 503, 503, 200])
    assert.deepEqual([await status('/', { host: 'one.test' }), await status('/', { host: 'two.test' })], [201, 503])
    assert.equal(await status('/', {}, '127.0.0.2'), 201)
    await assert.rejects(status('/', {}, '127.0.0.3'), 'it does not fall through to the default chain')
    assert.equal(fed.stream.nacks.length, 6)

    tell(hosts(202), [
      chain('127.0.0.2', 'squatter', route('/', 203)),
      chain('127.0.0.2', 'api', route('/', 201)),
      chain('127.0.0.3', 'bad', route('/', 202)),
    ])
    await eventually('shop has changed', async () => assert.equal(await status('/shop'), 202))
    await eventually('the chain is fixed', async () => assert.equal(await status('/', {}, '127.0.0.3'), 202))
    assert.equal(await status('/', {}, '127.0.0.2'), 201, 'an address stays with the chain that had it')

    tell(hosts(202), [
      chain('127.0.0.2', 'api', route('/', 204, SETS_HOST)),
      chain('127.0.0.3', 'bad', route('/', 203)),
    ])
    await eventually('the other chain has changed', async () => assert.equal(await status('/', {}, '127.0.0.3'), 203))
    assert.equal(await status('/', {}, '127.0.0.2'), 201, 'an outbound chain keeps its last good version')
    await eventually('the probe is gone', async () =>
      assert.doesNotMatch(String((await envoy.admin.request('GET', '/listeners')).body), /probe/),
    )

    const enforcing = (fields: RouteConfiguration) => {
      const rbac = { '@type': 'type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBACPerRoute' }
      const host = { name: 'all', domains: ['*'], routes: [route('/', 200)], typed_per_filter_config: { rbac } }
      tell([host], [], fields)
    }
    enforcing(SETS_HOST)
    await eventually('stale intentions are removed', async () => assert.equal(await status('/shop'), 503))
    assert.match(fed.stream.nacks[0]?.reason ?? '', /the route table/)
    enforcing({})
    await eventually('the table is fixed', async () => assert.equal(await status('/shop'), 200))

    // The server does not send so many route configurations again, so each new listener must warm with Envoy's own.
    const names = Array.from({ length: 24 }, (_, at) => `127.0.1.${at + 1}`)
    const virtual_hosts = [{ name: 'all', domains: ['*'], routes: [route('/', 204)] }]
    for (const count of [20, 21, 22]) {
      const filter_chains = names.slice(0, count).map((routes) => ({
        filter_chain_match: { prefix_ranges: [{ address_prefix: routes, prefix_len: 32 }] },
        filters: [httpConnectionManager('upstream', { statPrefix: `v${count >> 1}`, protocol: 'http', routes })],
      }))
      fed.feed(
        [{ name: 'shared', address: buildEnvoyAddress({ Address: '0.0.0.0', Port: port }), filter_chains }],
        names.map((each) => ({ name: each, virtual_hosts })),
      )
      await eventually('the listener is warm', async () => assert.equal(await status('/', {}, names[count - 1]), 204))
      assert.equal(await status('/', {}, names[0]), 204)
    }
    await envoy.program.stop()
  })
}
