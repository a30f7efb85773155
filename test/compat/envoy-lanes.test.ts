/**
 * Lanes in a real Envoy with the default drain time: a deny ends exactly the denied caller's TCP connections, gRPC
 * streams and WebSockets, and other changes end nothing.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import { type AddressInfo, createServer, type Server } from 'node:net'
import type { Duplex } from 'node:stream'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { type ConnectionOptions, connect } from 'node:tls'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { IndexedCARoots } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import {
  assertEchoes,
  hasEnded,
  MESSAGE,
  type StreamProtocol as Protocol,
  STREAM_APPLICATIONS,
  STREAM_PROTOCOLS,
  startStream,
} from '../support/held-stream.ts'
import { CHECK_STATS, checkStat, checksAreHeld } from '../support/lane-checks.ts'

const LOOPBACK = '127.0.0.1'
/** The promise is 2 s. The rest is for a busy machine. */
const CLOSING = { timeoutMs: 20_000 }
const bed = new TestBed()
const cleanups: (() => void)[] = []
const envoys: Envoy[] = []
let datacenter: Datacenter

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({
    name: 'dc1',
    ports: { http, dns, server, serf_lan, serf_wan, grpc },
    settings: { telemetry: { prometheus_retention_time: '1h' } },
  })
  datacenter.startServer()
  await datacenter.ready()
  const AccessLogs = { Enabled: true, TextFormat: 'to %UPSTREAM_CLUSTER% at %UPSTREAM_HOST%' }
  await put('config', { Kind: 'proxy-defaults', Name: 'global', AccessLogs })
})

after(async () => {
  for (const cleanup of cleanups) cleanup()
  await bed.stop()
})

const ignore = () => undefined

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, LOOPBACK), 'listening')
  cleanups.push(() => server.close())
  return (server.address() as AddressInfo).port
}

const put = (path: string, body: object) => datacenter.client.expect('PUT', `/v1/${path}`, { body })
async function start(id: string, flags: readonly string[] = []): Promise<Envoy> {
  const envoy = await startEnvoy(bed.programs, {
    folder: bed.root,
    datacenter,
    id,
    extraStats: ['cluster.lanes*', 'listener.*.downstream_cx_active', CHECK_STATS],
    flags: ['--file-flush-interval-msec', '200', ...flags],
  })
  envoys.push(envoy)
  return envoy
}
const admin = async (envoy: Envoy, path: string) => String((await envoy.admin.request('GET', path)).body)
const allow = (Name: string) => ({ Name, Action: 'allow' })
const deny = (Name: string) => ({ Name, Action: 'deny' })
const intend = (Name: string, ...Sources: readonly object[]) =>
  put('config', { Kind: 'service-intentions', Name, Sources })

interface Target {
  readonly name: string
  readonly protocol: Protocol
  readonly envoy: Envoy
  readonly address: { readonly port: number; readonly servername?: string }
}

async function startSidecar(
  name: string,
  protocol: Protocol,
  application = STREAM_APPLICATIONS[protocol](),
  flags: readonly string[] = [],
) {
  await put('config', { Kind: 'service-defaults', Name: name, Protocol: protocol })
  const [port = 0] = await findFreePorts(1)
  const moveTo = (Port: number) =>
    put('agent/service/register', { Name: name, Address: LOOPBACK, Port, Connect: { SidecarService: { Port: port } } })
  await moveTo(await listen(application))
  return { name, protocol, moveTo, address: { port }, envoy: await start(`${name}-sidecar-proxy`, flags) }
}

const optionsOf = async ({ address }: Target, caller: string) => ({
  ...{ host: LOOPBACK, ...address },
  ...(await identityOf(datacenter, caller)),
})

function openStream(protocol: Protocol, options: ConnectionOptions): Promise<Duplex> {
  const socket = connect(options)
  cleanups.push(() => socket.destroy())
  return startStream(protocol, socket)
}

/** Opens a connection or stream, and leaves it idle. */
async function hold(target: Target, caller: string): Promise<Duplex> {
  let stream: Duplex | undefined
  await eventually(`${caller} reaches ${target.name}`, async () => {
    stream = await openStream(target.protocol, await optionsOf(target, caller))
    await assertEchoes(stream)
  })
  return stream!
}

const ends = (stream: Duplex) => eventually('the stream ends', () => assert.ok(hasEnded(stream)), CLOSING)

async function get(target: Target, caller: string) {
  const [response] = await once(request({ ...(await optionsOf(target, caller)), agent: false }).end(), 'response')
  return { status: response.statusCode, body: await text(response) }
}

/** Returns the public listener's filter chains. Envoy would drain one that changes. */
async function publicChains({ envoy }: Target): Promise<unknown> {
  const { configs } = JSON.parse(await admin(envoy, '/config_dump?resource=dynamic_listeners'))
  type Dumped = { active_state?: { listener: { traffic_direction?: string } } }
  const found = configs.find((each: Dumped) => each.active_state?.listener.traffic_direction === 'INBOUND')
  return found.active_state.listener.filter_chains
}

/** Allows and denies other callers, and returns the stream of `web`, which must survive that. */
async function denyOneCaller(target: Target, report: (message: string) => void): Promise<Duplex> {
  const { name } = target
  const [web, batch] = await Promise.all([hold(target, 'web'), hold(target, 'batch')])
  const chains = await publicChains(target)
  await intend(name, allow('web'), allow('batch'), allow('monitor'), deny('*'))
  const monitor = await hold(target, 'monitor')
  await intend(name, allow('web'), allow('monitor'), deny('*'))
  const deniedMs = performance.now()
  await ends(batch)
  report(`${name}: closed after ${Math.round(performance.now() - deniedMs)} ms`)
  await assert.rejects(async () => assertEchoes(await openStream(target.protocol, await optionsOf(target, 'batch'))))
  await Promise.all([web, monitor].map(assertEchoes))
  assert.deepEqual(await publicChains(target), chains)
  return web
}

/** Blocks a caller and lifts the block, while `web` keeps its stream. */
async function assertBlocks(target: Target, source: string): Promise<void> {
  const [web, blocked] = await Promise.all([hold(target, 'web'), hold(target, source)])
  const [chains, query] = [await publicChains(target), { source, destination: target.name }]
  await datacenter.client.expect('PUT', '/v1/connect/intentions/blocks', { query })
  await ends(blocked)
  await assert.rejects(async () => assertEchoes(await openStream(target.protocol, await optionsOf(target, source))))
  await datacenter.client.expect('DELETE', '/v1/connect/intentions/blocks', { query })
  await hold(target, source)
  await assertEchoes(web)
  assert.deepEqual(await publicChains(target), chains)
}

const BOTH = [allow('web'), allow('batch'), deny('*')]

describe('while the server runs', { concurrency: true }, () => {
  for (const protocol of STREAM_PROTOCOLS) {
    test(`a deny ends only the denied caller's stream, also after the application has moved: ${protocol}`, async (t) => {
      await intend(protocol, ...BOTH)
      const target = await startSidecar(protocol, protocol)
      const web = await denyOneCaller(target, (message) => t.diagnostic(message))
      if (protocol === 'http') assert.equal((await get(target, 'web')).status, 200)

      const moved = STREAM_APPLICATIONS[protocol]()
      let connections = 0
      await target.moveTo(await listen(moved.on('connection', () => connections++)))
      await intend(protocol, allow('*'))
      await eventually('new streams reach the new port', async () => {
        await hold(target, 'web')
        assert.ok(connections > 0)
      })
      await hold(target, 'batch')
      await assertEchoes(web)
      await intend(protocol, allow('*'), deny('web'))
      await ends(web)
      if (protocol === 'http') assert.equal((await get(target, 'web')).status, 403)
      assert.match(await admin(target.envoy, '/stats?filter=cluster.local_app.upstream_cx_total'), /: [1-9]/)
      await eventually('the log names the application', () =>
        assert.match(target.envoy.program.output, /to local_app at 127\.0\.0\.1:\d+/),
      )
    })
  }

  for (const protocol of STREAM_PROTOCOLS) {
    test(`a block outranks an allow and the default, and ends only its caller's stream: ${protocol}`, async () => {
      const name = `guarded-${protocol}`
      await intend(name, allow('web'), allow('batch'))
      const target = await startSidecar(name, protocol)
      await assertBlocks(target, 'batch')
      await assertBlocks(target, 'unlisted')
    })
  }

  test('the checks of idle lanes are held before and after a deny, which releases them at once', async (t) => {
    await intend('idle', ...BOTH)
    const target = await startSidecar('idle', 'tcp')
    const [web, batch] = [await hold(target, 'web'), await hold(target, 'batch')]
    await checksAreHeld(target.envoy, 4)
    await intend('idle', allow('web'), deny('*'))
    const deniedMs = performance.now()
    await ends(batch)
    t.diagnostic(`closed after ${Math.round(performance.now() - deniedMs)} ms`)
    await checksAreHeld(target.envoy, 3)
    await assertEchoes(web)
    await intend('idle', deny('*'))
    await ends(web)
    assert.ok((await checkStat(target.envoy, 'downstream_rq_rx_reset')) > 0, 'Envoy has cancelled the queued calls')
    assert.equal(await checkStat(target.envoy, 'lua.errors'), 0)
    assert.equal(await admin(target.envoy, '/stats?filter=held_checks'), '')
  })

  for (const filter of ['lua', 'fault']) {
    test(`a deny ends the caller's stream in an Envoy that rejects the ${filter} filter`, async (t) => {
      await intend(`no-${filter}`, ...BOTH)
      const flags = ['--disable-extensions', `envoy.filters.http/envoy.filters.http.${filter}`]
      const target = await startSidecar(`no-${filter}`, 'tcp', undefined, flags)
      await denyOneCaller(target, (message) => t.diagnostic(message))
      assert.match(await admin(target.envoy, '/stats?filter=lds.update_rejected'), /: [1-9]/)
    })
  }

  test('a terminating gateway ends only the denied streams, and still balances each request', async (t) => {
    const register = async (Node: string, protocol: Protocol) => {
      const Service = { Service: `far-${protocol}`, Port: await listen(STREAM_APPLICATIONS[protocol]()) }
      await put('catalog/register', { Node, Address: LOOPBACK, Service })
    }
    for (const protocol of STREAM_PROTOCOLS) {
      await put('config', { Kind: 'service-defaults', Name: `far-${protocol}`, Protocol: protocol })
      await intend(`far-${protocol}`, ...BOTH)
      await register('far', protocol)
    }
    await register('farther', 'http')
    const gateway = { Kind: 'terminating-gateway', Name: 'exit' }
    await put('config', { ...gateway, Services: STREAM_PROTOCOLS.map((protocol) => ({ Name: `far-${protocol}` })) })
    const [port = 0] = await findFreePorts(1)
    await put('agent/service/register', { ...gateway, Address: LOOPBACK, Port: port })
    const envoy = await start('exit')
    const { TrustDomain } = await datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })
    const targetOf = (protocol: Protocol, name = `far-${protocol}`): Target => ({
      ...{ name, protocol, envoy },
      address: { port, servername: `${name}.default.dc1.internal.${TrustDomain}` },
    })
    await Promise.all(STREAM_PROTOCOLS.map((each) => denyOneCaller(targetOf(each), (message) => t.diagnostic(message))))
    await Promise.all(STREAM_PROTOCOLS.map((each) => assertBlocks(targetOf(each), 'monitor')))

    const seen = async () => JSON.parse((await get(targetOf('http'), 'web')).body)
    const [first, second] = [await seen(), await seen()]
    assert.notEqual(first.port, second.port)
    assert.match(first['x-forwarded-client-cert'], /svc\/web/)
    assert.doesNotMatch(Object.keys(first).join(), /hanse|x-forwarded-for/)
  })

  for (const protocol of ['tcp', 'http'] as const) {
    test(`a caller gets all that the application wrote before a close or a reset: ${protocol}`, async () => {
      const body = 'x'.repeat(12_000_000)
      const application = createServer((socket) =>
        socket
          .on('error', ignore)
          .once('data', () => socket.end(`HTTP/1.0 200 OK\r\n\r\n${body}`, () => socket.destroy())),
      )
      const target = await startSidecar(`slow-${protocol}`, protocol, application)
      const options = await optionsOf(target, 'web')
      const asked = request({ ...options, agent: false, headers: { connection: 'keep-alive' } }).end()
      const [response] = await once(asked, 'response')
      let bytes = 0
      for await (const chunk of response) bytes += await setTimeout(2, chunk.length)
      asked.destroy()
      assert.equal(bytes, body.length)

      application.removeAllListeners('connection').on('connection', (socket) => {
        const answer = 'HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok'
        socket.on('error', ignore).once('data', () => socket.write(answer, () => socket.resetAndDestroy()))
      })
      for (let count = 0; count < 15; count++) assert.deepEqual(await get(target, 'web'), { status: 200, body: 'ok' })
    })
  }

  test('a half-closed connection gets its whole response, and one to a stopped application is closed', async () => {
    const application = createServer({ allowHalfOpen: true }, (socket) => {
      const chunks: Buffer[] = []
      socket.on('error', ignore).on('data', (chunk: Buffer) => chunks.push(chunk))
      socket.on('end', () => socket.end(Buffer.concat([MESSAGE, ...chunks])))
    })
    const target = await startSidecar('half', 'tcp', application)
    const options = { ...(await optionsOf(target, 'web')), allowHalfOpen: true }
    for (const bytes of [0, 10, 12_000_000]) {
      const socket = connect(options, () => socket.end(Buffer.alloc(bytes)))
      let received = 0
      for await (const chunk of socket) received += await setTimeout(2, chunk.length)
      assert.equal(received, MESSAGE.length + bytes)
    }
    application.close()
    await ends(
      connect(await optionsOf(target, 'web'))
        .on('error', ignore)
        .resume(),
    )
    const statistics = await admin(target.envoy, '/stats?filter=cluster.lanes')
    assert.match(statistics, /lanes.upstream_cx_connect_fail: 1/)
    assert.doesNotMatch(statistics, /upstream_rq/)
    await eventually('no connection is left', async () =>
      assert.match(await admin(target.envoy, `/stats?filter=_${options.port}.downstream_cx_active`), /: 0/),
    )
  })
})

test('no connection fails while a busy Envoy replaces many lanes', async () => {
  await intend('crowded', allow('web'), ...Array.from({ length: 120 }, (_, index) => allow(`web${index}`)), deny('*'))
  const target = await startSidecar('crowded', 'tcp')
  const options = await optionsOf(target, 'web')
  await hold(target, 'web')
  let hasMoved = false
  const moved = await listen(STREAM_APPLICATIONS.tcp().on('connection', () => (hasMoved = true)))
  const call = async () => {
    while (!hasMoved) {
      const stream = await openStream('tcp', options)
      await assertEchoes(stream)
      stream.destroy()
    }
  }
  await Promise.all([...Array.from({ length: 8 }, call), target.moveTo(moved)])
})

test('after a server restart, a missed deny or narrowed permission ends streams, and a missed allow does not', async () => {
  const paths = (Name: string, ...prefixes: readonly string[]) => ({
    Name,
    Permissions: [
      ...prefixes.map((PathPrefix) => ({ Action: 'allow', HTTP: { PathPrefix } })),
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ],
  })
  await put('config', { Kind: 'service-defaults', Name: 'chat', Protocol: 'http' })
  await intend('chat', paths('web', '/chat'), paths('batch', '/chat'))
  const target = await startSidecar('chat', 'http')
  // Only the default policy allows these registered services.
  const [kept, dropped] = [await hold(target, 'tcp'), await hold(target, 'grpc')]
  assert.equal((await get(target, 'web')).status, 403)
  const [widened, narrowed] = [await hold(target, 'web'), await hold(target, 'batch')]

  process.kill(target.envoy.program.pid, 'SIGSTOP')
  try {
    await datacenter.server?.stop()
    datacenter.startServer()
    await datacenter.ready()
    await intend('chat', allow('tcp'), paths('web', '/news', '/chat'), paths('batch', '/news'), deny('*'))
    const [unused = 0] = await findFreePorts(1)
    await target.moveTo(unused)
  } finally {
    process.kill(target.envoy.program.pid, 'SIGCONT')
  }
  await Promise.all([dropped, narrowed].map(ends))
  await Promise.all([kept, widened].map(assertEchoes))
  assert.equal((await get(target, 'tcp')).status, 503)
  await intend('chat', deny('*'))
  await Promise.all([kept, widened].map(ends))
})

test('a restarted server renders nothing for a current sidecar, and a later deny still ends its streams', async (t) => {
  const startHeld = async (protocol: Protocol) => {
    await intend(`resumed-${protocol}`, ...BOTH)
    const target = await startSidecar(`resumed-${protocol}`, protocol)
    return { target, web: await hold(target, 'web'), batch: await hold(target, 'batch') }
  }
  // The server's counter includes every proxy.
  await Promise.all(envoys.splice(0).map(({ program }) => program.stop('SIGKILL')))
  const sidecars = await Promise.all([startHeld('tcp'), startHeld('http')])
  const secrets = () =>
    Promise.all(sidecars.map(({ target }) => admin(target.envoy, '/config_dump?resource=dynamic_active_secrets')))
  const before = await secrets()
  await datacenter.server?.stop()
  datacenter.startServer()
  await datacenter.ready()
  await eventually(
    'both have a new leaf',
    async () => (await secrets()).every((now, at) => now !== before[at]),
    CLOSING,
  )
  const { body } = await datacenter.client.expect('GET', '/v1/agent/metrics', { query: { format: 'prometheus' } })
  assert.match(String(body), /stage="sidecar"/)
  assert.doesNotMatch(String(body), /stage="proxy_resources"/)
  for (const { target, web, batch } of sidecars) {
    await assertEchoes(batch)
    await intend(target.name, allow('web'), deny('*'))
    const deniedMs = performance.now()
    await ends(batch)
    t.diagnostic(`${target.name}: closed after ${Math.round(performance.now() - deniedMs)} ms`)
    await assertEchoes(web)
  }
})

test('deleted namespaces leave room for a new one and stay revocable, and a full budget shows in the status', async () => {
  const target = await startSidecar('store', 'tcp')
  const deploy = async (Node: string, services: readonly string[]) => {
    for (const name of services) {
      const Service = { Kind: 'connect-proxy', Service: `${name}-proxy`, Port: 1 }
      await put('catalog/register', {
        ...{ Node, Address: LOOPBACK },
        Service: { ...Service, Proxy: { DestinationServiceName: name } },
      })
    }
  }
  const hasLane = (namespace: string) =>
    eventually(`${namespace} has a lane`, async () => {
      assert.ok((await admin(target.envoy, '/config_dump?resource=dynamic_listeners')).includes(`dc1/${namespace}_*`))
    })
  const apps = (round: string) => Array.from({ length: 36 }, (_, index) => `${round}${index + 10}_app`)
  const limits = async () => (await datacenter.client.get(FEDERATION_STATUS_RESOURCE)).ReachedLimits
  for (const round of ['a', 'b']) {
    await deploy('preview', apps(round))
    await hasLane(`${round}45`)
    await put('catalog/deregister', { Node: 'preview' })
  }
  await deploy('lasting', ['red_a', 'shop_web'])
  await hasLane('shop')
  assert.deepEqual(await limits(), [])
  const [shop, red, departed] = [
    await hold(target, 'shop_web'),
    await hold(target, 'red_a'),
    await hold(target, 'a10_app'),
  ]
  await intend('store', deny('shop_web'))
  await ends(shop)
  await Promise.all([red, departed].map(assertEchoes))
  await intend('store', deny('shop_web'), deny('a10_app'))
  await ends(departed)
  await assertEchoes(red)

  // Among so many lanes, Envoy selects a service's lane by a substring.
  await intend('store', allow('shop_web'), deny('a10_app'))
  const [named, neighbor] = [await hold(target, 'shop_web'), await hold(target, 'shop_web2')]
  await intend('store', deny('shop_web'), deny('a10_app'))
  await ends(named)
  await Promise.all([red, neighbor].map(assertEchoes))

  await deploy('preview', [...apps('c'), ...apps('d')])
  await eventually('the status names the service', async () =>
    assert.ok((await limits()).some(({ Service, Limit }) => Service === 'store' && Limit === 'Lanes')),
  )
})
