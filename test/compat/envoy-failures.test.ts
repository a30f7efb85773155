/**
 * What real sidecars repeat and eject when applications fail: only what no application has received, and only instances
 * that fail everything.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener, request, type Server } from 'node:http'
import {
  connect as connectHttp2,
  constants,
  createServer as createHttp2Server,
  type ServerHttp2Stream,
} from 'node:http2'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect, createServer as createTcpServer, type Server as TcpServer } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { findFreePorts } from '#local'
import { REFUSED_HEADER } from '#mesh'
import type { Datacenter } from '../support/datacenter.ts'
import { OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const Address = '127.0.0.1'
const SERVICES = [
  'crashing',
  'streams',
  'sticky',
  'local',
  'spare',
  'slow',
  'turns',
  'home',
  'away',
  'native',
  'opaque',
  'mixed',
] as const
type Service = (typeof SERVICES)[number]
/** Longer than the kernel waits for a silent instance, and shorter than the connect timeout. */
const HANDSHAKE_DELAY_MS = 3_500

const bed = new TestBed()
const upstreams = new Map<Service, number>()
/** The applications that have received each path. */
const received = new Map<string, string[]>()
/** The upstreams of a caller with the oldest Envoy, as Consul starts it. */
const oldUpstreams = new Map<Service, number>()
let datacenter: Datacenter

const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
const write = (Kind: string, Name: string, body: object) => put('config', { Kind, Name, ...body })
const record = (path: string, id: string) => received.set(path, [...(received.get(path) ?? []), id])

async function listen(server: TcpServer): Promise<number> {
  await once(server.listen(0, Address).unref(), 'listening')
  return (server.address() as AddressInfo).port
}

/**
 * Answers with its ID, and with a marker as if it had copied one. A path such as `/500` sets the status. It keeps no
 * connection open, because a POST that meets the close of an idle one may have arrived, and rightly fails.
 */
function application(id: string): Server {
  const server = createServer(({ url = '' }, response) => {
    record(url, id)
    if (url.startsWith('/crash')) return void server.close().closeAllConnections()
    response.writeHead(Number(url.slice(1)) || 200, { [REFUSED_HEADER]: 'copied', connection: 'close' }).end(id)
  })
  return server
}

const register = (ID: string, DestinationServiceName: string, Port: number, proxy: object) =>
  put('agent/service/register', {
    ...{ Kind: 'connect-proxy', ID, Name: `${DestinationServiceName}-proxy`, Address, Port },
    Proxy: { DestinationServiceName, ...proxy },
  })

/** @param front - returns the port that callers dial instead of the sidecar's */
async function startInstance(
  service: Service,
  id: string,
  app: TcpServer,
  { front, ...envoy }: { binary?: string; startedByConsul?: boolean; front?: (port: number) => Promise<number> } = {},
): Promise<void> {
  const [bind_port = 0] = await findFreePorts(1)
  const proxy = { LocalServicePort: await listen(app), Config: { bind_port } }
  await register(id, service, (await front?.(bind_port)) ?? bind_port, proxy)
  await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, ...envoy })
}

async function call(service: Service, path = '/', method = 'GET', headers = {}, ports = upstreams): Promise<string> {
  const sent = request({ host: Address, port: ports.get(service), path, method, headers, agent: false })
  const [response] = (await once(sent.end(), 'response')) as [IncomingMessage]
  assert.equal(response.headers[REFUSED_HEADER], undefined)
  return `${response.statusCode} ${await text(response)}`
}

async function distinct(count: number, send: (at: number) => Promise<string>): Promise<string[]> {
  const results = new Set<string>()
  for (let at = 0; at < count; at++) results.add(await send(at))
  return [...results].sort()
}

const reaches = (service: Service, ids: readonly string[]) =>
  eventually(`${ids} answer`, async () =>
    assert.deepEqual(
      await distinct(24, (at) => call(service, '/', 'GET', { 'x-user': at })),
      ids.map((id) => `200 ${id}`),
    ),
  )

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, port = 0, ...free] = await findFreePorts(
    8 + 2 * SERVICES.length,
  )
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  for (const name of SERVICES.filter((each) => each !== 'opaque'))
    await write('service-defaults', name, { Protocol: name === 'streams' ? 'http2' : 'http' })
  const HashPolicies = [{ Field: 'header', FieldValue: 'x-user' }]
  await write('service-resolver', 'sticky', { LoadBalancer: { Policy: 'ring_hash', HashPolicies } })
  await write('service-resolver', 'streams', { LoadBalancer: { Policy: 'round_robin' } })
  await write('service-resolver', 'local', { Failover: { '*': { Service: 'spare' } } })
  await write('service-resolver', 'mixed', { Failover: { '*': { Service: 'native' } } })
  await write('service-resolver', 'home', { Failover: { '*': { Service: 'away' } } })
  const startCaller = async (id: string, own: number, ports: typeof upstreams, options = {}) => {
    for (const name of SERVICES) ports.set(name, free.pop()!)
    const Upstreams = [...ports].map(([DestinationName, LocalBindPort]) => ({
      DestinationName,
      LocalBindPort,
      ...(DestinationName === 'opaque' && { Config: { protocol: 'http' } }),
    }))
    await register(id, id, own, { Upstreams })
    await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, ...options })
  }
  await Promise.all([
    startCaller('web', port, upstreams),
    startCaller('old', free.pop()!, oldUpstreams, { binary: OLD_ENVOY, startedByConsul: true }),
  ])
})

after(() => bed.stop())

describe('failing applications', { concurrency: true }, () => {
  test('a request that crashes an instance reaches no other, and later requests pass it over', async () => {
    const ids = ['crashing-a', 'crashing-b', 'crashing-c']
    await Promise.all(
      ids.map((id, at) => startInstance('crashing', id, application(id), at ? {} : { binary: OLD_ENVOY })),
    )
    await reaches('crashing', ids)
    for (const method of ['GET', 'POST']) {
      assert.match(await call('crashing', `/crash-${method}`, method), /^503/)
      assert.equal(received.get(`/crash-${method}`)?.length, 1)
    }
    for (const method of ['GET', 'POST']) {
      const [only, ...others] = await distinct(4, (at) => call('crashing', `/${method}-${at}`, method))
      assert.deepEqual([only?.slice(0, 3), others], ['200', []])
      for (let at = 0; at < 4; at++) assert.equal(received.get(`/${method}-${at}`)?.length, 1)
    }
  })

  test('a POST whose HTTP/2 stream was refused goes to another instance, and one that was reset does not', async () => {
    const codes = new Map([
      ['/refused', constants.NGHTTP2_REFUSED_STREAM],
      ['/reset', constants.NGHTTP2_INTERNAL_ERROR],
    ])
    const app = (id: string) =>
      createHttp2Server().on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
        stream.on('error', () => undefined)
        record(path, id)
        if (codes.has(path) && received.get(path)?.length === 1) return stream.close(codes.get(path))
        stream.respond()
        stream.end(id)
      })
    const ids = ['streams-a', 'streams-b']
    await Promise.all(ids.map((id, at) => startInstance('streams', id, app(id), at ? {} : { binary: OLD_ENVOY })))
    await reaches('streams', ids)
    const session = connectHttp2(`http://${Address}:${upstreams.get('streams')}`)
    const post = async (path: string) =>
      (await once(session.request({ ':method': 'POST', ':path': path }).end('body').resume(), 'response'))[0][':status']
    // Each sidecar gets a turn.
    for (const _ of ids) {
      for (const path of codes.keys()) received.delete(path)
      assert.deepEqual([await post('/refused'), await post('/reset')], [200, 503])
      assert.deepEqual([received.get('/refused')?.toSorted(), received.get('/reset')?.length], [ids, 1])
    }
    session.close()
  })

  test('nothing that an application or a client writes repeats a POST, with or without an HTTP sidecar', async () => {
    const headersSeen = new Set<string>()
    const marking =
      (id: string): RequestListener =>
      ({ url = '', headers }, response) => {
        record(url, id)
        for (const name of Object.keys(headers)) headersSeen.add(name)
        const marks = { [REFUSED_HEADER]: 'terminating', 'grpc-status': '14', connection: 'close' }
        response.writeHead(url === '/' ? 200 : 503, marks).end(id)
      }
    const native = createTlsServer(await identityOf(datacenter, 'native'), marking('native'))
    await put('agent/service/register', {
      Name: 'native',
      Address,
      Port: await listen(native),
      Connect: { Native: true },
    })
    const [first, second] = [createServer(marking('mixed-a')), createServer(marking('mixed-b'))]
    await Promise.all([
      startInstance('opaque', 'opaque', createServer(marking('opaque'))),
      startInstance('mixed', 'mixed-a', first),
      startInstance('mixed', 'mixed-b', second, { startedByConsul: true }),
    ])
    const asking = {
      [REFUSED_HEADER]: 'terminating',
      'x-forwarded-for': '10.0.0.1',
      'x-envoy-internal': 'true',
      'x-envoy-retry-on': '5xx,retriable-headers,retriable-status-codes',
      'x-envoy-retry-grpc-on': 'unavailable',
      'x-envoy-retriable-status-codes': '503',
      'x-envoy-retriable-header-names': 'grpc-status',
      'x-envoy-max-retries': '3',
      'x-envoy-hedge-on-per-try-timeout': 'true',
      'x-envoy-upstream-rq-per-try-timeout-ms': '1',
      'x-http-method-override': 'GET',
    }
    let count = 0
    async function postsOnce(service: Service, ids: readonly string[]): Promise<void> {
      for (const ports of [upstreams, oldUpstreams]) {
        // Several turns of the round robin, so that an instance that Envoy has not yet removed answers too.
        const results = (path: () => string) =>
          distinct(3 * ids.length, () => call(service, path(), 'POST', asking, ports))
        const from = (status: number) => ids.map((id) => `${status} ${id}`)
        await eventually(`${ids} answer`, async () => assert.deepEqual(await results(() => '/'), from(200)))
        assert.deepEqual(await results(() => `/marked-${++count}`), from(503))
      }
      for (let at = 1; at <= count; at++) assert.equal(received.get(`/marked-${at}`)?.length, 1, service)
    }
    await postsOnce('native', ['native'])
    await postsOnce('opaque', ['opaque'])
    await postsOnce('mixed', ['mixed-a', 'mixed-b'])
    assert.ok(!headersSeen.has(REFUSED_HEADER))
    // In one aggregate cluster, the mark of a sidecar still counts, and that of the failover target does not.
    await put('agent/service/deregister/mixed-b', {})
    await postsOnce('mixed', ['mixed-a'])
    await once(first.close(), 'close')
    for (const ports of [upstreams, oldUpstreams])
      assert.equal(await call('mixed', '/', 'POST', {}, ports), '200 native')
    await postsOnce('mixed', ['native'])
  })

  test('a broken page moves no session, and an instance that fails everything is ejected', async () => {
    const ids = ['sticky-a', 'sticky-b']
    await Promise.all(ids.map((id) => startInstance('sticky', id, application(id))))
    await reaches('sticky', ids)
    const asUser = (path: string) => call('sticky', path, 'GET', { 'x-user': 'ada' })
    const home = await asUser('/')
    for (const path of ['/500', '/503']) {
      await distinct(12, () => asUser(path))
      assert.equal(await asUser('/'), home)
    }
    await distinct(20, () => asUser('/500'))
    await eventually('the user has moved', async () => assert.notEqual(await asUser('/'), home))
  })

  test('a broken page starts no failover, and no request fails if all instances refuse connections', async () => {
    const ids = ['local-a', 'local-b', 'local-c']
    const apps = ids.map(application)
    await Promise.all([
      startInstance('spare', 'spare', application('spare')),
      ...ids.map((id, at) => startInstance('local', id, apps[at]!)),
    ])
    await reaches('spare', ['spare'])
    await reaches('local', ids)
    assert.deepEqual(
      await distinct(36, () => call('local', '/500')),
      ids.map((id) => `500 ${id}`),
    )
    await Promise.all(apps.map((app) => once(app.close(), 'close')))
    assert.deepEqual(await distinct(20, () => call('local', '/', 'POST')), ['200 spare'])
  })

  /** Starts instances, and returns a function that leaves only the given applications listening. */
  async function restartable(instances: readonly (readonly [Service, string])[]) {
    const apps = new Map(instances.map(([, id]) => [id, application(id)]))
    await Promise.all(instances.map(([service, id]) => startInstance(service, id, apps.get(id)!)))
    const ports = new Map([...apps].map(([id, app]) => [id, (app.address() as AddressInfo).port]))
    return async (...running: readonly string[]) => {
      for (const [id, app] of apps) {
        if (app.listening && !running.includes(id)) await once(app.close(), 'close')
        if (!app.listening && running.includes(id)) await once(app.listen(ports.get(id), Address), 'listening')
      }
    }
  }

  test('a request reaches an instance that is still ejected when the others stop', async () => {
    const ids = ['turns-a', 'turns-b', 'turns-c']
    const runOnly = await restartable(ids.map((id) => ['turns', id]))
    await reaches('turns', ids)
    await runOnly('turns-b', 'turns-c')
    await reaches('turns', ['turns-b', 'turns-c'])
    for (const id of ids) {
      await runOnly(id)
      assert.deepEqual(await distinct(12, () => call('turns', '/', 'POST')), [`200 ${id}`])
    }
  })

  test('a request reaches a failover target that is still ejected when the local instance stops', async () => {
    const runOnly = await restartable([
      ['home', 'home'],
      ['away', 'away'],
    ])
    await reaches('away', ['away'])
    await reaches('home', ['home'])
    await runOnly()
    await distinct(5, () => call('home', '/', 'POST'))
    for (const id of ['away', 'home']) {
      await runOnly(id)
      assert.deepEqual(await distinct(12, () => call('home', '/', 'POST')), [`200 ${id}`])
    }
  })

  test('instances whose TLS handshakes are all slow still answer', async () => {
    const front = (port: number) =>
      listen(
        createTcpServer((client) => {
          client.on('error', () => undefined)
          setTimeout(
            () => client.pipe(connect(port, Address).on('error', () => client.destroy())).pipe(client),
            HANDSHAKE_DELAY_MS,
          )
        }),
      )
    await Promise.all(['slow-a', 'slow-b'].map((id) => startInstance('slow', id, application(id), { front })))
    await eventually('both instances answer', async () => {
      const results = await Promise.all([call('slow'), call('slow')])
      assert.deepEqual(results.sort(), ['200 slow-a', '200 slow-b'])
    })
  })
})
