/**
 * Real Envoys, with the bootstrap of `hanse connect envoy`, report a known load to two servers.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer as createPlainServer } from 'node:http'
import { createServer, get } from 'node:https'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { HttpClient, TRAFFIC_SUMMARY_RESOURCE } from '#client'
import { ACLToken, IssuedCert, ProxyDefaults } from '#codec'
import { findFreePorts } from '#local'
import { alignQueryWindow, computeTrafficStats, mergeEdgeCounters } from '#traffic'
import { buildBootstrap } from '#xds'
import { bootstrapConfigOf, ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { type TestServer, testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
const WINDOW_MS = 60_000
const SLOW_MS = 300
const UPSTREAMS = ['api', 'shop', 'db', 'gone'] as const

/** Starts two servers, and the services `api`, `spare` and `db`. `shop` has no instance, and fails over to `spare`. */
async function startMesh(context: TestContext) {
  const servers = await testServers(context, {
    acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    bootstrap_expect: 2,
    gossip_lan: {},
  })
  const grpcPorts = await findFreePorts(2)
  const started: TestServer[] = []
  for (const [index, grpc] of grpcPorts.entries()) {
    const [http, server, serf_lan, serf_wan] = await findFreePorts(4)
    const ports = { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
    started.push(await servers.start(`s${index}`, { ports }))
  }
  const client = new HttpClient({ address: started[0]?.agent.ports.http[0] ?? '', token: MANAGEMENT })
  context.after(() => client.close())
  const put = (path: string, body: object) => client.expect('PUT', path, { body })
  await eventually('the CA signs', () => client.expect('GET', '/v1/agent/connect/ca/leaf/api'))
  for (const Name of ['api', 'shop', 'spare'])
    await put('/v1/config', { Kind: 'service-defaults', Name, Protocol: 'http' })
  const Failover = { '*': { Targets: [{ Service: 'spare' }] } }
  await put('/v1/config', { Kind: 'service-resolver', Name: 'shop', Failover })
  for (const Service of ['api', 'spare', 'db']) {
    const leaf = await client.get({ path: `/v1/agent/connect/ca/leaf/${Service}`, kind: IssuedCert })
    const server = createServer({ cert: leaf.CertPEM, key: leaf.PrivateKeyPEM }, ({ url }, response) => {
      response.statusCode = url === '/bug' ? 500 : 200
      setTimeout(() => response.end('x'.repeat(1_000)), url === '/slow' ? SLOW_MS : 0)
    })
    context.after(() => server.close().closeAllConnections())
    await once(server.listen(0, LOOPBACK), 'listening')
    const { port: Port } = server.address() as AddressInfo
    await put('/v1/catalog/register', {
      Node: 'apps',
      Address: LOOPBACK,
      Service: { Service, Port, Connect: { Native: true } },
    })
  }
  /** Returns the figures of a service's calls, by callee. */
  const callsOf = (service: string) => {
    const bounds = alignQueryWindow(Date.now(), WINDOW_MS)
    const tallies = started.flatMap(
      ({ agent }) => agent.core.traffic!.read(bounds, ({ Source }) => Source === service).tallies,
    )
    return Object.fromEntries(
      mergeEdgeCounters(tallies).map((edge) => [edge.Destination, computeTrafficStats([edge], WINDOW_MS)]),
    )
  }
  const podsOf = async (service: string) =>
    (await client.get(TRAFFIC_SUMMARY_RESOURCE, { query: { service, pods: 'true' } })).Instances ?? []
  return { client, put, grpcPorts, callsOf, podsOf }
}

async function startCaller(
  context: TestContext,
  { client, put, grpcPorts }: Awaited<ReturnType<typeof startMesh>>,
  service: string,
  binary: string,
) {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const [Port, adminPort = 0, ...ports] = await findFreePorts(2 + UPSTREAMS.length)
  const app = createPlainServer(({ url = '' }, response) => response.writeHead(Number(url.slice(1))).end())
  context.after(() => app.close().closeAllConnections())
  await once(app.listen(0, LOOPBACK), 'listening')
  await put('/v1/config', { Kind: 'service-defaults', Name: service, Protocol: 'http' })
  await put('/v1/config', { Kind: 'service-intentions', Name: service, Sources: [{ Name: 'api', Action: 'allow' }] })
  const { CertPEM: cert, PrivateKeyPEM: key } = await client.get({
    path: '/v1/agent/connect/ca/leaf/api',
    kind: IssuedCert,
  })
  const receive = (status: number) =>
    once(
      get(`https://${LOOPBACK}:${Port}/${status}`, { cert, key, agent: false, rejectUnauthorized: false }, (response) =>
        response.resume(),
      ),
      'close',
    )
  const proxyId = `${service}-sidecar-proxy`
  const Upstreams = UPSTREAMS.map((DestinationName, index) => ({ DestinationName, LocalBindPort: ports[index] }))
  const Service = {
    Kind: 'connect-proxy',
    Service: proxyId,
    Port,
    Meta: { 'pod-name': `${service}-0` },
    Proxy: { DestinationServiceName: service, Upstreams, LocalServicePort: (app.address() as AddressInfo).port },
  }
  await put('/v1/catalog/register', { Node: 'apps', Address: LOOPBACK, Service })
  const body = { ServiceIdentities: [{ ServiceName: service }] }
  const { SecretID: token } = await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
  const bootstrap = buildBootstrap({
    ...{ proxyId, service, datacenter: 'dc1', node: 'apps', omitDeprecatedTags: false, environment: {} },
    server: { at: { host: LOOPBACK, port: grpcPorts[0] ?? 0 }, token },
    admin: { host: LOOPBACK, port: adminPort },
    prometheus: { path: '/metrics' },
    config: { ...(await bootstrapConfigOf(client, proxyId, 'apps')), envoy_stats_flush_interval: '0.5s' },
    accessLogs: ProxyDefaults.zero().AccessLogs,
  })
  // Envoy takes the servers in turn, as it does those of the chart's headless Service.
  const config = JSON.parse(JSON.stringify(bootstrap))
  config.static_resources.clusters[0].load_assignment.endpoints[0].lb_endpoints = grpcPorts.map((port_value) => ({
    endpoint: { address: { socket_address: { address: LOOPBACK, port_value } } },
  }))
  const file = join(bed.root, 'envoy.json')
  writeFileSync(file, JSON.stringify(config))
  const flags = ['--concurrency', '1', '--disable-hot-restart', '--log-level', 'warning']
  const program = bed.programs.start(`Envoy of ${service}`, [binary, '-c', file, ...flags])
  const [admin, api, shop, db, gone] = [adminPort, ...ports].map((port) => {
    const each = new HttpClient({ address: `${LOOPBACK}:${port}` })
    context.after(() => each.close())
    return each
  })
  await eventually('Envoy is ready', () => admin!.expect('GET', '/ready').catch(() => assert.fail(program.output)))
  return { program, receive, admin: admin!, api: api!, shop: shop!, db: db!, gone: gone! }
}

test('Envoys report their calls', { concurrency: true }, async (context) => {
  const mesh = await startMesh(context)
  const run = async (each: TestContext, service: string, binary: string) => {
    const { program, receive, admin, api, shop, db, gone } = await startCaller(each, mesh, service, binary)
    for (let round = 0; round < 4; round++) {
      const paths = Array.from({ length: 25 }, (_, index) => (index < 2 ? '/bug' : index < 7 ? '/slow' : '/'))
      await Promise.all(paths.map((path) => api.request('GET', path)))
      await shop.request('GET', round === 0 ? '/bug' : '/')
      await db.request('GET', '/')
    }
    await assert.rejects(gone.request('POST', '/'))
    await Promise.all([200, 200, 404, 503].map(receive))
    await eventually('the figures are those of the load', () => {
      const to = mesh.callsOf(service)
      assert.deepEqual(Object.keys(to).sort(), ['api', 'db', 'gone', 'spare'])
      assert.deepEqual([to.api?.Requests, to.api?.Errors, to.spare?.Requests, to.spare?.Errors], [100, 8, 4, 1])
      assert.deepEqual(
        [to.api?.Statuses, to.spare?.Statuses],
        [
          { 200: 92, 500: 8 },
          { 200: 3, 500: 1 },
        ],
      )
      assert.ok(to.api!.P50Ms! < SLOW_MS * 0.9 && to.api!.P95Ms! > SLOW_MS * 0.9, JSON.stringify(to.api))
      assert.deepEqual([to.db?.Requests, to.db?.Connections, to.gone?.Connections], [0, 1, 0])
      assert.ok(to.db!.BytesReceived > 4_000 && to.db!.BytesSent > 0 && to.gone!.FailedConnections > 0)
    })
    await eventually('the pod has its own figures', async () => {
      const pods = (await mesh.podsOf(service)).map(({ Instance, Figures }) => [
        Instance,
        Figures.Errors,
        { ...Figures.Statuses },
      ])
      assert.deepEqual(pods, [[`${service}-0`, 1, { 200: 2, 404: 1, 503: 1 }]])
    })
    const stats = (await admin.expect('GET', '/stats')).body.toString()
    assert.match(stats, /^cluster\.api\..*\.consul\.upstream_rq_total: 100$/m, "Envoy's own statistics stay cumulative")
    assert.doesNotMatch(program.output, /metrics/i)
    assert.deepEqual(await program.stop(), { code: 0, signal: null })
  }
  await Promise.all([
    context.test('with the newest Envoy', (each) => run(each, 'web', ENVOY)),
    context.test('with the oldest Envoy', (each) => run(each, 'old', OLD_ENVOY)),
  ])
})
