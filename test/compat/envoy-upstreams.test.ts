/**
 * Outbound traffic through real Envoys: an explicit upstream, a transparent upstream, an ingress gateway and an API
 * gateway all route to one service. Its settings apply at each of them, changes to its discovery chain fail no request,
 * and outlier detection causes no outage.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, type RequestListener, request, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { rounds } from '../support/long.ts'

const LOOPBACK = '127.0.0.1'
/** Services that the sidecar calls besides `api`, each for one test. */
const OTHERS = [
  'pair',
  'tuned',
  'shrinking',
  'lonely',
  'guarded',
  'several',
  'dying',
  'legacy',
  'rolling',
  'cut',
  'stream',
] as const
const HOPS = ['explicit', 'transparent', 'ingress', 'gateway'] as const
type Entry = (typeof HOPS)[number] | (typeof OTHERS)[number] | 'twin'

const bed = new TestBed()
const instances = new Map<string, Server>()
const ports = new Map<Entry, number>()
const envoys: Envoy[] = []
let datacenter: Datacenter

const put = (path: string, body: object) => datacenter.client.expect('PUT', path, { body })
const write = (Kind: string, Name: string, body: object = {}) => put('/v1/config', { Kind, Name, ...body })
const remove = (kind: string, name: string) => datacenter.client.expect('DELETE', `/v1/config/${kind}/${name}`)

/**
 * Starts a connect-native instance, or one outside the mesh. It responds with its ID and the request's path and headers: with 500 at `/bug` or if its ID ends
 * in `broken`, and never at `/hang`.
 */
async function startInstance(service: string, id: string, kind: 'native' | 'external' = 'native'): Promise<void> {
  const { cert, key } = await identityOf(datacenter, service)
  const respond: RequestListener = ({ url, headers }, response) => {
    if (url === '/hang') return
    response.statusCode = url === '/bug' || id.endsWith('broken') ? 500 : 200
    response.end(JSON.stringify({ id, url, headers }))
  }
  const server = kind === 'native' ? createTlsServer({ cert, key }, respond) : createServer(respond)
  instances.set(id, server)
  await once(server.listen(0, LOOPBACK), 'listening')
  await register(service, id, 'passing', kind === 'native')
}

function register(Service: string, ID: string, Status: string, Native = true) {
  const { port: Port } = instances.get(ID)!.address() as AddressInfo
  return put('/v1/catalog/register', {
    ...{ Node: 'apps', Address: LOOPBACK },
    Service: { ID, Service, Port, Meta: { version: ID.split('-')[1] ?? '' }, Connect: { Native } },
    Check: { CheckID: ID, Name: ID, ServiceID: ID, Status },
  })
}

function stopInstance(id: string): void {
  instances.get(id)?.close().closeAllConnections()
}

interface Reply {
  readonly status: number
  readonly cookies: readonly string[]
  readonly id?: string
  readonly url?: string
  readonly headers?: Readonly<Record<string, string>>
}

async function call(entry: Entry, path = '/', headers: object = {}, agent: Agent | false = false): Promise<Reply> {
  const options = { host: LOOPBACK, port: ports.get(entry), path, agent, headers: { host: 'api.test', ...headers } }
  const [response] = (await once(request(options).end(), 'response')) as [IncomingMessage]
  const body = await text(response)
  const cookies = response.headers['set-cookie'] ?? []
  return { status: response.statusCode ?? 0, cookies, ...(body.startsWith('{') ? JSON.parse(body) : {}) }
}

/** The distinct results of some sequential requests, sorted. */
async function distinct(count: number, send: () => Promise<string>): Promise<string[]> {
  const results = new Set<string>()
  for (let sent = 0; sent < count; sent++) results.add(await send())
  return [...results].sort()
}

const responders = (entry: Entry, count: number, path = '/', headers: object = {}) =>
  distinct(count, async () => {
    const { status, id = '' } = await call(entry, path, headers)
    return `${status} ${id}`
  })

const admin = async ({ admin: client }: Envoy, path: string) => String((await client.request('GET', path)).body)
const distinctClusters = () => admin(envoys[0]!, '/clusters')

/** Waits until a check passes at every hop. */
const atEveryHop = (what: string, check: (hop: Entry) => Promise<void>, hops: readonly Entry[] = HOPS) =>
  Promise.all(hops.map((hop) => eventually(`${what} (${hop})`, () => check(hop))))

const httpRoute = (...Rules: readonly object[]) =>
  write('http-route', 'api', { Parents: [{ Kind: 'api-gateway', Name: 'gateway' }], Rules })

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  const entries = [...HOPS, ...OTHERS, 'twin' as const]
  const [sidecar, ingress, gateway, ...free] = await findFreePorts(3 + entries.length)
  for (const [index, entry] of entries.entries()) ports.set(entry, free[index]!)

  // With access logs, Envoy announces its timeout to the instance.
  const AccessLogs = { Enabled: true, Type: 'file', Path: '/dev/null' }
  await write('proxy-defaults', 'global', { Config: { protocol: 'http' }, AccessLogs })
  for (const id of ['api-v1-a', 'api-v1-b', 'api-v2-a', 'api-v2-b']) await startInstance('api', id)
  await startInstance('spare', 'spare')
  await write('service-defaults', 'stream', { Protocol: 'tcp' })
  const Services = [{ Name: 'api', Hosts: ['api.test'] }]
  await write('ingress-gateway', 'ingress', { Listeners: [{ Port: ports.get('ingress'), Protocol: 'http', Services }] })
  await write('api-gateway', 'gateway', { Listeners: [{ Name: 'http', Port: ports.get('gateway'), Protocol: 'http' }] })
  await httpRoute({ Services: [{ Name: 'api' }] })

  const tuned = { passive_health_check: { max_failures: 2, max_ejection_percent: 100 } }
  const Upstreams = [
    { DestinationName: 'api', LocalBindPort: ports.get('explicit') },
    { DestinationName: 'api', LocalBindPort: ports.get('twin'), Config: { connect_timeout_ms: 4_321 } },
    ...OTHERS.map((name) => ({
      DestinationName: name,
      LocalBindPort: ports.get(name),
      Config: name === 'tuned' || name === 'cut' ? tuned : {},
    })),
  ]
  const TransparentProxy = { OutboundListenerPort: ports.get('transparent') }
  const web = { DestinationServiceName: 'web', LocalServicePort: 1, Mode: 'transparent', TransparentProxy, Upstreams }
  const proxies = [
    { Kind: 'connect-proxy', Name: 'web-proxy', Port: sidecar, Proxy: web },
    { Kind: 'ingress-gateway', Name: 'ingress', Port: ingress },
    { Kind: 'api-gateway', Name: 'gateway', Port: gateway },
  ]
  for (const proxy of proxies) await put('/v1/agent/service/register', { ...proxy, Address: LOOPBACK })
  // Without a redirect, the original destination of a connection is the listener's own address.
  await eventually('api has the loopback address as a virtual IP', async () => {
    const { body } = await put('/v1/internal/service-virtual-ip', { Service: 'api', ManualVIPs: [LOOPBACK] })
    assert.match(String(body), /"Found": ?true/)
  })
  const start = (id: string, binary?: string) =>
    startEnvoy(bed.programs, { folder: bed.root, datacenter, id, ...(binary ? { binary } : {}) })
  envoys.push(...(await Promise.all([start('web-proxy'), start('ingress', OLD_ENVOY), start('gateway')])))
  await atEveryHop('api responds', async (hop) => assert.equal((await call(hop)).status, 200))
})

after(async () => {
  for (const id of instances.keys()) stopInstance(id)
  await bed.stop()
})

const Subsets = { v1: { Filter: 'Service.Meta.version == v1' }, v2: { Filter: 'Service.Meta.version == v2' } }
const resolver = (body: object) => write('service-resolver', 'api', body)

test('no request fails on keep-alive connections while resolvers, redirects, failovers and overrides are added and removed', async () => {
  const failures: string[] = []
  const agent = new Agent({ keepAlive: true })
  const idle = new Agent({ keepAlive: true })
  let step = 'start'
  const send = async (hop: Entry, by: Agent) => {
    const { status } = await call(hop, '/', {}, by).catch((error) => ({ status: String(error) }))
    if (status !== 200) failures.push(`${step}: ${status} at ${hop}`)
  }
  const load = HOPS.map(async (hop) => {
    while (step !== 'end') await send(hop, agent)
  })
  const noResolver = () => remove('service-resolver', 'api')
  const defaults = (Defaults: object) => () => write('service-defaults', 'web', { UpstreamConfig: { Defaults } })
  const failover =
    (...names: string[]) =>
    () =>
      resolver({ Failover: { '*': { Targets: names.map((Service) => ({ Service })) } } })
  // Each change, with the clusters that are present and absent once Envoy has applied it.
  const plain = { has: /^api\./m, lacks: /^(v1\.api|failover-target~\d~api)\./m }
  const steps = [
    {
      name: 'default subset',
      change: () => resolver({ Subsets, DefaultSubset: 'v1' }),
      has: /^v1\.api\./m,
      lacks: /^api\./m,
    },
    { name: 'no subset', change: noResolver, ...plain },
    {
      name: 'redirect',
      change: () => resolver({ Redirect: { Service: 'spare' } }),
      has: /^spare\./m,
      lacks: /^api\./m,
    },
    { name: 'no redirect', change: noResolver, ...plain },
    { name: 'failover', change: failover('spare'), has: /^failover-target~1~api\./m, lacks: /^api\.\S+::127/m },
    {
      name: 'second target',
      change: failover('none', 'spare'),
      has: /^failover-target~2~api\./m,
      lacks: /^api\.\S+::127/m,
    },
    { name: 'no failover', change: noResolver, ...plain },
    {
      name: 'connect timeout',
      change: defaults({ ConnectTimeoutMs: 3_000 }),
      has: /~api\./,
      lacks: /^api\./m,
      sidecar: true,
    },
    { name: 'no connect timeout', change: defaults({}), ...plain },
    {
      name: 'gateway mode',
      change: defaults({ MeshGateway: { Mode: 'local' } }),
      has: /~api\./,
      lacks: /^api\./m,
      sidecar: true,
    },
    { name: 'no gateway mode', change: defaults({}), ...plain },
  ]
  try {
    for (let round = 0; round < rounds(1, 20); round++) {
      for (const { name, change, has, lacks, ...only } of steps) {
        await Promise.all(HOPS.map((hop) => send(hop, idle)))
        step = name
        await change()
        for (const envoy of 'sidecar' in only ? envoys.slice(0, 1) : envoys) {
          await eventually(`Envoy has applied "${name}"`, async () => {
            const clusters = await admin(envoy, '/clusters')
            return has.test(clusters) && !lacks.test(clusters)
          })
        }
      }
    }
    await Promise.all(HOPS.map((hop) => send(hop, idle)))
  } finally {
    step = 'end'
    await Promise.all(load)
    for (const each of [agent, idle]) each.destroy()
  }
  assert.deepEqual([...new Set(failures)], [])
})

test('two upstreams to one service keep their own clusters', async () => {
  const requests = async () => {
    const stats = await admin(envoys[0]!, '/stats?filter=~api.*upstream_rq_total$&usedonly')
    return [...stats.matchAll(/: (\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0)
  }
  const before = await requests()
  await responders('explicit', 2)
  await responders('twin', 3)
  assert.equal((await requests()) - before, 3)
})

/** The timeout that Envoy applies to a request, as it announces it to the instance. */
const timeoutOf = ({ headers }: Reply) => headers?.['x-envoy-expected-rq-timeout-ms'] ?? 'none'
const serviceOf = ({ id = '', status }: Reply) => id.split('-')[0] || String(status)
const timeouts = (hop: Entry, path = '/') =>
  distinct(24, async () => {
    const reply = await call(hop, path)
    return `${serviceOf(reply)} ${timeoutOf(reply)}`
  })
const hasTimeouts = (expected: readonly string[], path = '/', hops: readonly Entry[] = HOPS) =>
  atEveryHop(
    `${path} has the timeouts ${expected}`,
    async (hop) => assert.deepEqual(await timeouts(hop, path), expected),
    hops,
  )
const split = (...Splits: readonly object[]) => write('service-splitter', 'api', { Splits })
/** An API gateway's routes replace the service's router. */
const ROUTED = HOPS.filter((hop) => hop !== 'gateway')

async function reset(): Promise<void> {
  await httpRoute({ Services: [{ Name: 'api' }] })
  for (const kind of ['service-router', 'service-splitter', 'service-resolver']) await remove(kind, 'api')
  await remove('service-resolver', 'spare')
}

test("a resolver's RequestTimeout applies after redirects and behind splitters and routers, and can be turned off", async (context) => {
  context.after(reset)
  await write('service-resolver', 'spare', { RequestTimeout: '40s' })
  await resolver({ Redirect: { Service: 'spare' } })
  await hasTimeouts(['spare 40000'])
  await resolver({ RequestTimeout: '-1s' })
  await hasTimeouts(['api none'])
  await split({ Weight: 50 }, { Weight: 50, Service: 'spare' })
  await hasTimeouts(['api none', 'spare 40000'])

  const at = (PathPrefix: string, Destination?: object) => ({ Match: { HTTP: { PathPrefix } }, Destination })
  const Routes = [
    at('/bare'),
    at('/spare', { Service: 'spare' }),
    at('/own', { RequestTimeout: '7s' }),
    at('/off', { RequestTimeout: '-1s', IdleTimeout: '-1s' }),
    at('/hang', { IdleTimeout: '50ms' }),
  ]
  await write('service-router', 'api', { Routes })
  await hasTimeouts(['api 7000', 'spare 7000'], '/own', ROUTED)
  await hasTimeouts(['api none', 'spare none'], '/off', ROUTED)
  await hasTimeouts(['spare 40000'], '/spare', ROUTED)
  for (const path of ['/bare', '/']) await hasTimeouts(['api none', 'spare 40000'], path)
  // The status of an idle timeout depends on Envoy's version.
  for (const hop of ROUTED) assert.match(String((await call(hop, '/hang')).status), /^(408|504)$/)
  assert.match(await admin(envoys[0]!, '/config_dump?resource=dynamic_route_configs'), /"idle_timeout": "0s"/)
})

test('splits with different timeouts keep their weights', async (context) => {
  context.after(reset)
  await resolver({ Subsets, RequestTimeout: '20s' })
  await split(
    { Weight: 10, ServiceSubset: 'v1' },
    { Weight: 60, Service: 'spare' },
    { Weight: 30, ServiceSubset: 'v2' },
  )
  await hasTimeouts(['api 20000', 'spare none'], '/', ['explicit', 'ingress'])
  const agent = new Agent({ keepAlive: true })
  context.after(() => agent.destroy())
  const ids: string[] = []
  for (let sent = 0; sent < 1_000; sent++) ids.push((await call('explicit', '/', {}, agent)).id ?? '')
  for (const [prefix, expected] of [
    ['api-v1', 100],
    ['api-v2', 300],
    ['spare', 600],
  ] as const) {
    const count = ids.filter((id) => id.startsWith(prefix)).length
    // Six standard deviations.
    assert.ok(Math.abs(count - expected) < 6 * Math.sqrt(expected * (1 - expected / 1_000)), `${prefix}: ${count}`)
  }
})

test('hash policies and header modifiers apply behind splitters and routers', async (context) => {
  context.after(reset)
  const LoadBalancer = { Policy: 'maglev', HashPolicies: [{ Field: 'header', FieldValue: 'x-user' }] }
  await resolver({ Subsets, LoadBalancer })
  const tagged = (ServiceSubset: string) => ({
    Weight: 40,
    ServiceSubset,
    RequestHeaders: { Set: { 'x-split': ServiceSubset } },
  })
  await split(tagged('v1'), tagged('v2'), { Weight: 20, Service: 'spare' })
  const Destination = { RequestHeaders: { Set: { 'x-route': 'yes' } } }
  await write('service-router', 'api', { Routes: [{ Match: { HTTP: { PathPrefix: '/routed' } }, Destination }] })
  await httpRoute(
    { Services: [{ Name: 'api' }] },
    {
      Matches: [{ Path: { Match: 'prefix', Value: '/routed' } }],
      Filters: { Headers: [Destination.RequestHeaders] },
      Services: [{ Name: 'api' }],
    },
  )
  for (const [path, route] of [
    ['/routed', 'yes'],
    ['/', 'no'],
  ] as const) {
    await atEveryHop(`one instance gets all of a user's requests for ${path}`, async (hop) => {
      const seen = new Set<string>()
      for (let user = 0; user < 24; user++) {
        const own = await distinct(3, async () => {
          const { id = '', headers } = await call(hop, path, { 'x-user': `user${user}` })
          return `${id} ${headers?.['x-split'] ?? 'no'} ${headers?.['x-route'] ?? 'no'}`
        })
        assert.equal(own.length, 1)
        seen.add(own[0]!.replace(/-[ab] /, ' '))
      }
      assert.deepEqual([...seen].sort(), [`api-v1 v1 ${route}`, `api-v2 v2 ${route}`, `spare no ${route}`])
    })
  }
})

const versionOf = ({ status, id = '' }: Reply) => `${status} ${id.replace(/-[ab]$/, '')}`
const versions = (hop: Entry) => distinct(24, async () => versionOf(await call(hop)))
const haveVersions = (...ids: readonly string[]) =>
  atEveryHop(`${ids} respond`, async (hop) =>
    assert.deepEqual(
      await versions(hop),
      ids.map((id) => `200 ${id}`),
    ),
  )
const canary = (Weight: number) => split({ Weight: 100 - Weight, ServiceSubset: 'v1' }, { Weight, ServiceSubset: 'v2' })

test('a higher weight of the canary moves no user away from it', async (context) => {
  context.after(reset)
  const LoadBalancer = { Policy: 'ring_hash', HashPolicies: [{ Field: 'cookie', FieldValue: 'user' }] }
  await resolver({ Subsets, LoadBalancer })
  const users = Array.from({ length: 40 }, (_, user) => ({ cookie: `user=${user}` }))
  const ofUsers = (hop: Entry) => Promise.all(users.map(async (user) => versionOf(await call(hop, '/', user))))
  await canary(0)
  await haveVersions('api-v1')
  await canary(30)
  await haveVersions('api-v1', 'api-v2')
  const before = await ofUsers('explicit')
  assert.ok(before.includes('200 api-v2'))
  await canary(60)
  await atEveryHop('more users have the canary', async (hop) => {
    const moved = (await ofUsers(hop)).filter((version, user) => version !== before[user])
    assert.deepEqual([...new Set(moved)], ['200 api-v2'])
  })
})

test('a session with a generated cookie stays at the instance of its first request, until its split has no weight', async (context) => {
  context.after(reset)
  const HashPolicies = [{ Field: 'cookie', FieldValue: 'user', CookieConfig: { TTL: '1h', Path: '/' } }]
  await resolver({ Subsets, LoadBalancer: { Policy: 'ring_hash', HashPolicies } })
  await canary(0)
  await haveVersions('api-v1')
  await canary(50)
  await haveVersions('api-v1', 'api-v2')
  const ofCanary = new Map<Entry, string>()
  for (const hop of HOPS) {
    for (let session = 0; session < 24; session++) {
      const { id = '', cookies } = await call(hop)
      for (const each of cookies) assert.match(each, /; Max-Age=3600; Path=\/; HttpOnly$/)
      const cookie = cookies.map((each) => each.split(';')[0]).join('; ')
      const next = await call(hop, '/', { cookie })
      assert.deepEqual([next.id, next.cookies], [id, []], hop)
      if (id.startsWith('api-v2')) ofCanary.set(hop, cookie)
    }
  }
  await canary(0)
  await atEveryHop('the session leaves the canary', async (hop) =>
    assert.equal(versionOf(await call(hop, '/', { cookie: ofCanary.get(hop) })), '200 api-v1'),
  )
})

test('a split without a ready instance gives its share to the others that have weight, and no listener changes', async (context) => {
  const setCanary = (status: string) => Promise.all(['api-v2-a', 'api-v2-b'].map((id) => register('api', id, status)))
  context.after(() => setCanary('passing').then(reset))
  await resolver({ Subsets })
  await split(
    { Weight: 30, ServiceSubset: 'v1' },
    { Weight: 30, ServiceSubset: 'v2' },
    { Weight: 40, Service: 'absent' },
    { Weight: 0, Service: 'spare' },
  )
  await haveVersions('api-v1', 'api-v2')
  const listeners = () =>
    Promise.all(envoys.map((each) => admin(each, '/stats?filter=listener_manager.*(modified|place)')))
  const before = await listeners()
  await setCanary('critical')
  await haveVersions('api-v1')
  await setCanary('passing')
  await haveVersions('api-v1', 'api-v2')
  assert.deepEqual(await listeners(), before)
})

test('retries apply behind a splitter', async (context) => {
  context.after(reset)
  await write('service-resolver', 'spare', { RequestTimeout: '40s' })
  await startInstance('flaky', 'flaky-good')
  await startInstance('flaky', 'flaky-broken')
  await split({ Weight: 50, Service: 'flaky' }, { Weight: 50, Service: 'spare' })
  const retry = { NumRetries: 2, RetryOn: ['5xx'] }
  const RequestHeaders = { Set: { 'x-route': 'retried' } }
  await write('service-router', 'api', { Routes: [{ Destination: { ...retry, RequestHeaders } }] })
  await httpRoute({ Filters: { RetryFilter: retry, Headers: [RequestHeaders] }, Services: [{ Name: 'api' }] })
  await atEveryHop('the route is there', async (hop) => assert.equal((await call(hop)).headers?.['x-route'], 'retried'))
  for (const hop of HOPS) assert.deepEqual(await responders(hop, 30), ['200 flaky-good', '200 spare'], hop)
})

test("each service of an API gateway's rule keeps its own filters", async (context) => {
  context.after(reset)
  await httpRoute({
    Matches: [{ Path: { Match: 'prefix', Value: '/old' } }],
    Filters: { TimeoutFilter: { RequestTimeout: 9e9 } },
    Services: [
      { Name: 'api', Filters: { TimeoutFilter: { RequestTimeout: -1e9 }, URLRewrite: { Path: '/new' } } },
      { Name: 'spare' },
    ],
  })
  await hasTimeouts(['api none', 'spare 9000'], '/old', ['gateway'])
  assert.deepEqual(await distinct(30, async () => (await call('gateway', '/old')).url ?? ''), ['/new', '/old'])
})

test('a terminating gateway applies timeouts and hash policies and ejects a broken instance, when other services share its port', async () => {
  const [Port] = await findFreePorts(1)
  await startInstance('legacy', 'legacy-a', 'external')
  await startInstance('legacy', 'legacy-b', 'external')
  // Envoy sees this port as the original destination port of every connection to the transparent listener.
  const Destination = { Addresses: ['192.0.2.1'], Port: ports.get('transparent') }
  await write('service-defaults', 'vendor', { Protocol: 'tcp', Destination })
  await write('service-intentions', 'vendor', { Sources: [{ Name: 'web', Action: 'allow' }] })
  await write('terminating-gateway', 'exit', { Services: [{ Name: 'legacy' }, { Name: 'vendor' }] })
  await put('/v1/agent/service/register', { Kind: 'terminating-gateway', Name: 'exit', Address: LOOPBACK, Port })
  const exit = { folder: bed.root, datacenter, id: 'exit' }
  const earlier = await startEnvoy(bed.programs, { ...exit, startedByConsul: true })
  await eventually('the sidecar has the destination', async () =>
    assert.match(await admin(envoys[0]!, '/config_dump?resource=dynamic_listeners'), /192\.0\.2\.1/),
  )
  assert.equal(serviceOf(await call('transparent')), 'api')

  await hasTimeouts(['legacy none'], '/', ['legacy'])
  const LoadBalancer = { Policy: 'maglev', HashPolicies: [{ Field: 'header', FieldValue: 'x-user' }] }
  await write('service-resolver', 'legacy', { RequestTimeout: '40s', LoadBalancer })
  await hasTimeouts(['legacy 40000'], '/', ['legacy'])
  const assertHashed = async () =>
    assert.match((await responders('legacy', 12, '/', { 'x-user': 'ada' })).join(), /^200 legacy-.$/)
  await assertHashed()

  await earlier.program.stop()
  const current = await startEnvoy(bed.programs, exit)
  // A known limitation: the lanes' exit listener removes the header that announces the timeout to the application.
  await hasTimeouts(['legacy none'], '/', ['legacy'])
  assert.match(await admin(current, '/config_dump?resource=dynamic_route_configs'), /"timeout": "40s"/)
  await assertHashed()

  await remove('service-resolver', 'legacy')
  await startInstance('legacy', 'legacy-broken', 'external')
  await eventually('the broken instance is called', async () => assert.equal((await call('legacy')).status, 500))
  await eventually('it is ejected', async () =>
    assert.deepEqual(await responders('legacy', 20), ['200 legacy-a', '200 legacy-b']),
  )
})

/** Starts instances, and waits until the sidecar has all of them. */
async function startInstances(service: string, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) await startInstance(service, `${service}-${id}`)
  for (const id of ids) await hasEndpoint(`${service}-${id}`, 'healthy')
  await eventually('no cluster is warming', async () =>
    assert.match(await admin(envoys[0]!, '/stats?filter=warming_clusters'), /: 0/),
  )
}

/** Envoy gets only the endpoints that are ready. */
function hasEndpoint(id: string, state: 'healthy' | 'gone') {
  const { port } = instances.get(id)!.address() as AddressInfo
  return eventually(`${id} is ${state}`, async () => {
    const [, flags = 'gone'] = new RegExp(`:${port}::health_flags::(.*)$`, 'm').exec(await distinctClusters()) ?? []
    assert.equal(flags, state)
  })
}

async function failOver(service: string, Service: string): Promise<void> {
  await write('service-resolver', service, { Failover: { '*': { Service } } })
  await eventually('Envoy has the failover', async () =>
    assert.match(await distinctClusters(), new RegExp(`^failover-target~1~${service}\\.`, 'm')),
  )
}

test('a broken instance is ejected even if there are only two, and no request fails over', async () => {
  await failOver('pair', 'spare')
  await startInstances('pair', 'good', 'broken')
  await eventually('only the good instance is called', async () =>
    assert.deepEqual(await responders('pair', 30), ['200 pair-good']),
  )
})

test('if every ready instance is ejected, they all get calls, and an unready one gets none', async () => {
  await startInstances('tuned', 'a', 'b', 'critical')
  await register('tuned', 'tuned-critical', 'critical')
  await hasEndpoint('tuned-critical', 'gone')
  await responders('tuned', 12, '/bug')
  assert.deepEqual(await responders('tuned', 12), ['200 tuned-a', '200 tuned-b'])
  assert.equal((await distinctClusters()).match(/^tuned.*outlier_check/gm)?.length, 2)
})

test('TCP connections reach the only instance that is left, while the others still count as ready', async () => {
  const stopped = ['b', 'c', 'd', 'e', 'f']
  await startInstances('stream', 'a', ...stopped)
  for (const id of stopped) stopInstance(`stream-${id}`)
  // An early connection may spend its attempts on ejecting instances.
  await eventually('every connection succeeds', async () =>
    assert.deepEqual(await responders('stream', 12), ['200 stream-a']),
  )
})

test('no request fails while a rolling restart replaces the cluster', async () => {
  await startInstances('rolling', 'a', 'b')
  const agent = new Agent({ keepAlive: true })
  const statuses = new Set<number>()
  const held = Promise.race(['a', 'b'].map((id) => once(instances.get(`rolling-${id}`)!, 'request')))
  const slow = call('rolling', '/hang')
  const [, response] = await held
  let isDone = false
  const load = (async () => {
    while (!isDone) statuses.add((await call('rolling', '/', {}, agent)).status)
  })()
  const restart = async () => {
    for (const id of ['rolling-a', 'rolling-b']) {
      await register('rolling', id, 'critical')
      await hasEndpoint(id, 'gone')
      await register('rolling', id, 'passing')
      await hasEndpoint(id, 'healthy')
    }
  }
  try {
    await restart()
    response.end()
    assert.equal((await slow).status, 200)
    await failOver('rolling', 'spare')
    await restart()
  } finally {
    isDone = true
    await load
    agent.destroy()
  }
  assert.deepEqual([...statuses], [200])
})

test('an ejected instance is called again when it is the only healthy one', async () => {
  await startInstances('shrinking', 'a', 'b')
  await responders('shrinking', 14, '/bug')
  await register('shrinking', 'shrinking-a', 'critical')
  await hasEndpoint('shrinking-a', 'gone')
  await responders('shrinking', 7, '/bug')
  assert.deepEqual(await responders('shrinking', 6), ['200 shrinking-b'])
})

test('requests fail over when all instances return 500', async () => {
  await failOver('several', 'spare')
  await startInstances('several', 'a', 'b', 'c')
  await eventually('the failover target responds', async () => {
    await call('several', '/bug')
    assert.equal((await responders('several', 1, '/bug')).join(), '500 spare')
  })
  assert.deepEqual(await responders('several', 5), ['200 spare'])
})

test('500s at one URL cause no outage if the failover target has no instance, or an unreachable one', async () => {
  await startInstance('dead', 'dead-a')
  stopInstance('dead-a')
  for (const [service, failover] of [
    ['lonely', 'none'],
    ['guarded', 'dead'],
  ] as const) {
    await failOver(service, failover)
    await startInstances(service, 'a')
    assert.deepEqual(await responders(service, 25, '/bug'), [`500 ${service}-a`])
    assert.deepEqual(await responders(service, 10), [`200 ${service}-a`])
  }
})

test('requests fail over when the only instance is unreachable and still healthy in the catalog', async () => {
  await failOver('dying', 'spare')
  await startInstances('dying', 'a')
  assert.deepEqual(await responders('dying', 2), ['200 dying-a'])
  stopInstance('dying-a')
  await eventually('the failover target responds', async () =>
    assert.deepEqual(await responders('dying', 5), ['200 spare']),
  )
})

test('with a MaxEjectionPercent of 100, requests fail over when several instances are unreachable', async () => {
  await failOver('cut', 'spare')
  await startInstances('cut', 'a', 'b')
  for (const id of ['cut-a', 'cut-b']) stopInstance(id)
  await eventually('the failover target responds', async () =>
    assert.deepEqual(await responders('cut', 5), ['200 spare']),
  )
})

test('outbound extensions apply to an upstream without config entries', async (context) => {
  const extend = (...EnvoyExtensions: readonly object[]) => write('service-defaults', 'web', { EnvoyExtensions })
  context.after(() => extend())
  const Script = 'function envoy_on_request(handle) handle:headers():add("x-lua", "yes") end'
  const ResourceFilter = { ResourceType: 'route', TrafficDirection: 'outbound', Services: [{ Name: 'api' }] }
  const Patches = [{ ResourceFilter, Op: 'add', Path: '/max_direct_response_body_size_bytes', Value: 1234 }]
  await extend(
    { Name: 'builtin/lua', Required: true, Arguments: { ProxyType: 'connect-proxy', Listener: 'outbound', Script } },
    { Name: 'builtin/property-override', Required: true, Arguments: { ProxyType: 'connect-proxy', Patches } },
  )
  const hasScript = async (hop: Entry) => assert.equal((await call(hop)).headers?.['x-lua'], 'yes')
  await atEveryHop('the script runs', hasScript, ['explicit', 'twin', 'transparent'])
  await eventually('both route configurations of api are patched', async () => {
    const routes = await admin(envoys[0]!, '/config_dump?resource=dynamic_route_configs')
    assert.equal(routes.match(/body_size_bytes": 1234/g)?.length, 2)
  })
})
