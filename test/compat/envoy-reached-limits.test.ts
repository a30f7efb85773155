/**
 * Real Envoys and a built-in sidecar reach their configured limits. They report to one server, and the status of
 * another server lists the limits.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { type TestContext, test } from 'node:test'
import { connect } from 'node:tls'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { FEDERATION_STATUS_RESOURCE, HttpClient } from '#client'
import { ACLToken } from '#codec'
import { findFreePorts } from '#local'
import { fetchSidecarConfig, reportSidecarTraffic, Sidecar } from '#proxy'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const token = '11111111-2222-4333-8444-555555555555'

async function startServers(context: TestContext) {
  const acl = { enabled: true, default_policy: 'allow', tokens: { initial_management: token } }
  const servers = await testServers(context, {
    acl,
    bootstrap_expect: 2,
    gossip_lan: {},
    telemetry: { prometheus_retention_time: '1m' },
  })
  const start = async (name: string) => {
    const [http, server, serf_lan, serf_wan, grpc = 0] = await findFreePorts(5)
    await servers.start(name, { ports: { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 } })
    const address = `${LOOPBACK}:${http}`
    const client = new HttpClient({ address, token })
    context.after(() => client.close())
    return { client, address, grpc, put: (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body }) }
  }
  const [first, second] = [await start('s0'), await start('s1')]
  await eventually('the CA signs', () => first.client.expect('GET', '/v1/agent/connect/ca/leaf/api'))
  return { first, second }
}

/** Starts the proxies. Returns a function that exceeds their limits, in front of an application that never responds. */
async function startProxies(
  context: TestContext,
  { client, put, grpc }: Awaited<ReturnType<typeof startServers>>['first'],
) {
  const bed = new TestBed()
  context.after(() => bed.stop())
  const [Port, viaWeb = 0, viaIngress = 0, viaBuiltIn = 0, api = 0, web = 0, job = 0] = await findFreePorts(7)
  const application = createServer().listen(Port, LOOPBACK)
  context.after(() => application.close().closeAllConnections())
  await once(application, 'listening')
  const defaults = (Name: string, fields: object) => put('config', { Kind: 'service-defaults', Name, ...fields })
  const UpstreamConfig = { Defaults: { Limits: { MaxConcurrentRequests: 1 } } }
  await defaults('api', { Protocol: 'http', RateLimits: { InstanceLevel: { RequestsPerSecond: 1 } } })
  await defaults('web', { MaxInboundConnections: 1, UpstreamConfig })
  await defaults('job', { UpstreamConfig })
  const Services = [{ Name: 'api', Hosts: ['api.test'], MaxConnections: 1, MaxPendingRequests: 1 }]
  await put('config', {
    Kind: 'ingress-gateway',
    Name: 'edge',
    Listeners: [{ Port: viaIngress, Protocol: 'http', Services }],
  })
  for (const [Name, sidecar, ...binds] of [
    ['api', api],
    ['web', web, viaWeb],
    ['job', job, viaBuiltIn],
  ]) {
    const Upstreams = binds.map((LocalBindPort) => ({ DestinationName: 'api', LocalBindPort }))
    const SidecarService = { Port: sidecar, Checks: [{ TTL: '1h', Status: 'passing' }], Proxy: { Upstreams } }
    await put('agent/service/register', { Name, Address: LOOPBACK, Port, Connect: { SidecarService } })
  }
  await put('agent/service/register', { Kind: 'ingress-gateway', Name: 'edge', Address: LOOPBACK, Port })
  const common = {
    folder: bed.root,
    datacenter: { name: 'dc1', ports: { grpc }, client },
    token,
    reports: 'often',
  } as const
  const envoy = (id: string, binary = ENVOY) => startEnvoy(bed.programs, { ...common, id, binary })
  await Promise.all([envoy('api-sidecar-proxy'), envoy('web-sidecar-proxy'), envoy('edge', OLD_ENVOY)])
  const dependencies = { client, clock: systemClock, random: systemRandom, log: silentLogger }
  const builtIn = new Sidecar({ ...dependencies, metrics: new Metrics() })
  context.after(() => builtIn.close())
  await builtIn.apply(await fetchSidecarConfig('job-sidecar-proxy', client))
  const hold = (open: ReturnType<typeof connect | typeof request>) => {
    open.on('error', () => undefined)
    context.after(() => void open.destroy())
  }
  const identity = await identityOf({ client }, 'job')
  let rounds = 0
  return async () => {
    for (let count = rounds++ < 50 ? 3 : 0; count > 0; count--) {
      hold(connect(web, LOOPBACK, identity))
      for (const port of [viaWeb, viaIngress, viaBuiltIn])
        hold(request({ host: LOOPBACK, port, headers: { host: 'api.test' }, agent: false }).end())
    }
    await reportSidecarTraffic('job-sidecar-proxy', builtIn.traffic, { ...dependencies, signal: AbortSignal.abort() })
  }
}

test('reached limits appear in a metric, and in the status for tokens that may read the services', async (context) => {
  const { first, second } = await startServers(context)
  const overload = await startProxies(context, first)
  const reached = async (client: HttpClient) => (await client.get(FEDERATION_STATUS_RESOURCE)).ReachedLimits
  const listed = async (client: HttpClient) =>
    (await reached(client)).map(({ Service, Limit, Upstream }) => `${Service} ${Limit} ${Upstream}`.trim()).sort()
  assert.deepEqual(await listed(second.client), [])
  await eventually('the other server lists the limits', async () => {
    await overload()
    assert.deepEqual(await listed(second.client), [
      'api RateLimits',
      'edge MaxConnections api',
      'edge MaxPendingRequests api',
      'job MaxConcurrentRequests api',
      'web MaxConcurrentRequests api',
      'web MaxInboundConnections',
    ])
  })
  const hints = (await reached(second.client)).map(({ Hint }) => Hint).join('\n')
  assert.match(hints, /Limits.MaxConcurrentRequests in the UpstreamConfig of service-defaults "web"/)
  assert.match(hints, /MaxConnections .* ingress-gateway entry "edge"/)
  const metrics = await first.client.expect('GET', '/v1/agent/metrics?format=prometheus')
  assert.match(metrics.body.toString(), /^hanse_proxies_limit_reached\{limit="MaxInboundConnections"\} [1-9]/m)

  await second.put('acl/policy', { Name: 'no-api', Rules: 'service "api" { policy = "deny" }' })
  const body = { Policies: [{ Name: 'no-api' }] }
  const { SecretID } = await second.client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
  const restricted = new HttpClient({ address: second.address, token: SecretID })
  context.after(() => restricted.close())
  await eventually('the token sees nothing of api', async () =>
    assert.deepEqual(await listed(restricted), ['web MaxInboundConnections']),
  )
})
