/**
 * Real Envoys call the instances of a service in another datacenter through Envoy mesh gateways, while instances,
 * gateways and servers come and go.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { createSecureServer, type Http2SecureServer, type Http2ServerResponse } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { findFreePorts } from '#local'
import { INSTANCE_ROUTING_META } from '#mesh'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { LONG } from '../support/long.ts'

const Address = '127.0.0.1'
const REACTION_MS = 5_000
/** More than the buffers between an instance and its caller hold. */
const LARGE = Buffer.alloc(12 << 20)
const bed = new TestBed()
const instances = new Map<string, Http2SecureServer>()
const held: Http2ServerResponse[] = []
const broken = new Set<string>()
let dc1: Datacenter
let dc2: Datacenter
let sidecar: Envoy
let ingress: Envoy
let gateways: readonly Envoy[]
/** HTTP/1.1 in gateway mode `local`, and HTTP/2 in mode `remote`. */
let direct: readonly number[]
/** A sidecar's upstream and an ingress gateway, which fail over from dc1 to dc2. */
let failingOver: readonly number[]

const put = ({ client }: Datacenter, path: string, body?: object) => client.expect('PUT', `/v1/${path}`, { body })
const extraStats = ['*.init_fetch_timeout', '*.upstream_cx_max_duration_reached', '*.ssl.session_reused']
const start = (datacenter: Datacenter, id: string, more: object = {}) =>
  startEnvoy(bed.programs, { folder: bed.root, datacenter, id, extraStats, ...more })
/** Only round robin gives the exact shares that show which instances Envoy knows. */
const writeResolver = (more: object = {}) =>
  put(dc1, 'config', {
    Kind: 'service-resolver',
    Name: 'api',
    Failover: { '*': { Datacenters: ['dc2'] } },
    LoadBalancer: { Policy: 'round_robin' },
    ...more,
  })

async function startDatacenter(name: string, more: object = {}): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const datacenter = await bed.make({ name, ports: { http, dns, server, serf_lan, serf_wan, grpc }, ...more })
  datacenter.startServer()
  return datacenter
}

async function startGateway(datacenter: Datacenter, ID: string, Port: number): Promise<Envoy> {
  const Meta = { 'consul-wan-federation': '1', ...INSTANCE_ROUTING_META }
  const gateway = { Kind: 'mesh-gateway', ID, Name: 'mesh-gateway', Address, Port, Meta, Check: { TTL: '1h' } }
  await put(datacenter, 'agent/service/register', gateway)
  const envoy = await start(datacenter, ID)
  await setHealth(datacenter, ID, 'pass')
  return envoy
}

const setHealth = (datacenter: Datacenter, id: string, status: 'pass' | 'fail') =>
  put(datacenter, `agent/check/${status}/service:${id}`)

/** Starts a connect-native instance of `api`. */
async function startInstance(datacenter: Datacenter, ID: string): Promise<void> {
  await eventually('the CA is ready', () => identityOf(datacenter, 'api'))
  const { cert, key } = await identityOf(datacenter, 'api')
  const server = createSecureServer({ cert, key, allowHTTP1: true }, ({ url, httpVersionMajor }, response) => {
    if (['/large', '/close'].includes(url) && httpVersionMajor === 1) response.setHeader('connection', 'close')
    response.writeHead(broken.has(ID) ? 500 : 200)
    if (url === '/hold') held.push(response)
    else response.end(url === '/large' ? LARGE : ID)
  })
  await once(server.listen(0, Address), 'listening')
  instances.set(ID, server)
  const { port: Port } = server.address() as AddressInfo
  const Check = { TTL: '1h', Status: 'passing' }
  await put(datacenter, 'agent/service/register', { ID, Name: 'api', Address, Port, Check, Connect: { Native: true } })
}

/** Returns the instance that responded, after the status if the call failed. */
async function call(port: number, path = '/', headers = {}): Promise<string> {
  const options = { host: Address, port, path, headers: { host: 'api.ingress.consul', ...headers }, method: 'POST' }
  const [response] = await once(request({ ...options, agent: false }).end(), 'response')
  return `${response.statusCode === 200 ? '' : `${response.statusCode} `}${await text(response)}`
}

async function tally(port: number, headers = {}): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (let sent = 0; sent < 12; sent++) {
    const result = await call(port, '/', headers)
    counts[result] = (counts[result] ?? 0) + 1
  }
  return counts
}

const spreads = (ports: readonly number[], counts: Record<string, number>, timeoutMs = REACTION_MS) =>
  Promise.all(
    ports.map((port) =>
      eventually(`calls reach ${Object.keys(counts)}`, async () => assert.deepEqual(await tally(port), counts), {
        timeoutMs,
      }),
    ),
  )

async function withoutFailedCalls(event: () => Promise<unknown>): Promise<void> {
  let isDone = false
  const failures: string[] = []
  const load = [...direct, ...failingOver].map(async (port) => {
    while (!isDone) {
      const result = await call(port).catch(String)
      if (!instances.has(result)) failures.push(result)
    }
  })
  await event().finally(() => {
    isDone = true
  })
  await Promise.all(load)
  assert.deepEqual(failures, [])
}

/** Starts one call per port, and returns a function that ends the calls and checks that they survived. */
async function holdCalls(ports: readonly number[]): Promise<() => Promise<void>> {
  const calls = Promise.all(ports.map((port) => call(port, '/hold').catch(String)))
  await eventually('the calls have arrived', async () => held.length === ports.length)
  return async () => {
    for (const response of held.splice(0)) response.end('done')
    assert.deepEqual(new Set(await calls), new Set(['done']))
  }
}

const admin = async ({ admin }: Envoy, path: string) => String((await admin.request('GET', path)).body)
const replacedClusters = () => admin(sidecar, '/stats?filter=cluster_modified')

before(async () => {
  const [first = 0, second = 0, Port = 0, ...ports] = await findFreePorts(7)
  ;[direct, failingOver] = [ports.slice(0, 2), ports.slice(2)]
  dc1 = await startDatacenter('dc1')
  dc2 = await startDatacenter('dc2', { primaryGateways: [`${Address}:${first}`] })
  await Promise.all([dc1.ready(), dc2.ready()])
  gateways = await Promise.all([startGateway(dc1, 'gateway', first), startGateway(dc2, 'gateway', second)])
  await readEachOther([dc1, dc2])
  await put(dc1, 'config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
  await put(dc1, 'config', { Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  await writeResolver({ RequestTimeout: '5m' })
  const Listeners = [{ Port: failingOver[1], Protocol: 'http', Services: [{ Name: 'api' }] }]
  await put(dc1, 'config', { Kind: 'ingress-gateway', Name: 'ingress', Listeners })
  await put(dc1, 'agent/service/register', { Kind: 'ingress-gateway', Name: 'ingress', Address })
  for (const id of ['a', 'b']) await startInstance(dc2, id)
  const Upstreams = [
    { Datacenter: 'dc2' },
    { Datacenter: 'dc2', MeshGateway: { Mode: 'remote' }, Config: { protocol: 'http2' } },
    {},
  ].map((each, index) => ({ ...each, DestinationName: 'api', LocalBindPort: ports[index] }))
  const Connect = { SidecarService: { Port, Proxy: { Upstreams } } }
  await put(dc1, 'agent/service/register', { Name: 'web', Port: 1, Connect })
  ;[sidecar, ingress] = await Promise.all([
    start(dc1, 'web-sidecar-proxy'),
    start(dc1, 'ingress', { binary: OLD_ENVOY }),
  ])
  await spreads(ports, { a: 6, b: 6 }, 30_000)
})

after(async () => {
  for (const server of instances.values()) server.close()
  await bed.stop()
})

test('new connections resume their TLS sessions through the gateways', async () => {
  const resumedAfter = async (calls: number) => {
    for (let sent = 0; sent < calls; sent++) await call(direct[0]!, '/close')
    const counts = (await admin(sidecar, '/stats?filter=^cluster.*ssl.session_reused')).matchAll(/: (\d+)$/gm)
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0)
  }
  // Unlike Envoy, a Node.js server issues tickets only in a full handshake, and then two. So every third call needs one.
  await eventually('two of three sessions resume', async () => {
    const before = await resumedAfter(0)
    assert.ok((await resumedAfter(12)) - before >= 8)
  })
})

test('calls spread evenly, reach a new instance and leave an unhealthy or removed one', async () => {
  const all = [...direct, ...failingOver]
  const replaced = await replacedClusters()
  const finish = await holdCalls([...all, ...all])
  await startInstance(dc2, 'c')
  await spreads(all, { a: 4, b: 4, c: 4 })
  await setHealth(dc2, 'a', 'fail')
  await spreads(all, { b: 6, c: 6 })
  await put(dc2, 'agent/service/deregister/b')
  await spreads(all, { c: 12 })
  await finish()
  await setHealth(dc2, 'a', 'pass')
  await spreads(all, { a: 6, c: 6 })
  assert.equal(await replacedClusters(), replaced)
})

test('a hash policy selects the same remote instance from every proxy and in both gateway modes', async () => {
  await writeResolver({
    LoadBalancer: { Policy: 'ring_hash', HashPolicies: [{ Field: 'header', FieldValue: 'user' }] },
  })
  await eventually('each user has one instance', async () => {
    const chosen = new Set<string>()
    for (let user = 0; user < 20; user++) {
      const results = await Promise.all([...direct, ...direct, ...failingOver].map((port) => call(port, '/', { user })))
      chosen.add([...new Set(results)].join())
    }
    assert.deepEqual(chosen, new Set(['a', 'c']))
  })
  await writeResolver({ RequestTimeout: '5m' })
  // Replacing every cluster keeps Envoy busy, which must not count towards the next test's reaction time.
  for (const envoy of [sidecar, ingress]) {
    await eventually('the hash policy is gone', async () =>
      assert.doesNotMatch(await admin(envoy, '/config_dump?resource=dynamic_active_clusters'), /RING_HASH/),
    )
  }
})

test('calls fail back, fail over on 5xx, and return when the other datacenter has no healthy instance', async () => {
  await startInstance(dc1, 'near')
  await spreads(failingOver, { near: 12 })
  broken.add('near')
  await spreads(failingOver, { a: 6, c: 6 })
  for (const id of ['a', 'c']) await setHealth(dc2, id, 'fail')
  await spreads(failingOver, { '500 near': 12 })
  broken.clear()
  for (const port of failingOver) assert.deepEqual(await tally(port), { near: 12 })
  for (const id of ['a', 'c']) await setHealth(dc2, id, 'pass')
  await setHealth(dc1, 'near', 'fail')
  await spreads([...direct, ...failingOver], { a: 6, c: 6 })
})

test('a split that the other datacenter lacks gives its share away, and the check says so', async (context) => {
  context.after(() => dc1.client.expect('DELETE', '/v1/config/service-splitter/api'))
  await put(dc1, 'config', { Kind: 'service-defaults', Name: 'canary', Protocol: 'http' })
  await put(dc1, 'config', { Kind: 'service-resolver', Name: 'canary', Redirect: { Datacenter: 'dc2' } })
  const split = (Weight: number) => {
    const Splits = [{ Weight: 100 - Weight }, { Weight, Service: 'canary' }]
    return put(dc1, 'config', { Kind: 'service-splitter', Name: 'api', Splits })
  }
  const ports = [...direct, ...failingOver]
  await split(100)
  await Promise.all(ports.map((port) => eventually('calls fail', async () => assert.match(await call(port), /^503/))))
  await split(90)
  await eventually('calls succeed', async () => {
    for (const port of ports) for (let sent = 0; sent < 12; sent++) assert.ok(instances.has(await call(port)))
  })
  const { body } = await dc1.client.expect('GET', '/v1/internal/troubleshoot/failover')
  assert.match(String(body), /its share goes to api in dc1/)
})

test('no cluster was rejected or waited in vain for its endpoints', async () => {
  for (const envoy of [sidecar, ingress]) {
    assert.deepEqual((await admin(envoy, '/stats')).match(/.*(init_fetch_timeout|update_rejected): [1-9].*/g), null)
  }
})

if (LONG) {
  test('a slow reader gets all of a response after which the instance closes the connection', async () => {
    const read = async (port: number) => {
      const options = { host: Address, port, path: '/large', headers: { host: 'api.ingress.consul' }, agent: false }
      const [response] = await once(request(options).end(), 'response')
      let bytes = 0
      for await (const chunk of response) bytes += await delay(10, chunk.length)
      assert.equal(bytes, LARGE.length)
    }
    await Promise.all([...direct, ...failingOver].map(read))
  })

  test('without the remote servers no call fails, and connections are renewed without cutting calls', async () => {
    const replaced = await replacedClusters()
    await withoutFailedCalls(async () => {
      await dc2.server?.stop()
      await eventually('the gateways choose the instances', async () =>
        assert.doesNotMatch(await admin(sidecar, '/clusters'), /hostname::i--/),
      )
      assert.equal(await replacedClusters(), replaced)
      await sidecar.admin.request('POST', '/reset_counters')
      const finish = await holdCalls(direct)
      await eventually('all three clusters have renewed a connection', async () =>
        assert.equal((await admin(sidecar, '/stats')).match(/upstream_cx_max_duration_reached: [1-9]/g)?.length, 3),
      )
      await finish()
      dc2.startServer()
      await eventually('the sidecar chooses the instances', async () =>
        assert.match(await admin(sidecar, '/clusters'), /hostname::i--/),
      )
    })
  })

  test('no call fails while the mesh gateways of both datacenters are replaced', async () => {
    await withoutFailedCalls(async () => {
      for (const [index, datacenter] of [dc1, dc2].entries()) {
        const [port = 0] = await findFreePorts(1)
        await startGateway(datacenter, 'successor', port)
        await setHealth(datacenter, 'gateway', 'fail')
        const isIdle = async () =>
          assert.doesNotMatch(await admin(gateways[index]!, '/stats'), /\.internal\..*upstream_cx_active: [1-9]/)
        // Shorter than the maximum age of a connection.
        await eventually('no service connection passes the old gateway', isIdle, { timeoutMs: 15_000 })
        await gateways[index]!.program.stop()
      }
    })
    await spreads(direct, { a: 6, c: 6 }, 15_000)
  })
}
