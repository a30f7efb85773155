/**
 * One real Envoy that serves several services of a pod, each with its own ports, certificate, intentions and extensions.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { createServer as createHttp2Server, connect as http2Connect, type ServerHttp2Stream } from 'node:http2'
import { createServer as createTcpServer, type Socket } from 'node:net'
import { after, before, describe, test } from 'node:test'
import { ProxiesReply } from '#codec'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { application, closeApplications, newPod, POD_HOST, POD_NODE, responder } from '../support/shared-sidecar.ts'

const GREETING = 'hello'
const bed = new TestBed()
let datacenter: Datacenter
const ports = { one: 0, two: 0, three: 0, database: 0, grpc: 0, websocket: 0 }

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  for (const name of ['one', 'two', 'three'] as const) ports[name] = await responder(name)
  ports.database = await application(createTcpServer((socket) => void socket.pipe(socket).write(GREETING)))
  ports.grpc = await application(
    createHttp2Server().on('stream', (stream: ServerHttp2Stream) => {
      stream.on('error', () => undefined).respond({ 'content-type': 'application/grpc' })
      stream.pipe(stream)
    }),
  )
  ports.websocket = await application(
    createServer().on('upgrade', (_, socket) => {
      socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n')
      socket.pipe(socket)
    }),
  )
})

after(async () => {
  closeApplications()
  await bed.stop()
})

const write = (body: object) => datacenter.client.expect('PUT', '/v1/config', { body })
const intend = (Name: string, source: object) =>
  write({ Kind: 'service-intentions', Name, Sources: [{ Name: 'web', ...source }] })
const httpPort = (Port: number) => ({ port: Port, ports: [{ Name: 'http', Port, Protocol: 'http', Default: true }] })

async function exchange(socket: Pick<Socket, 'write'> & NodeJS.EventEmitter, text: string): Promise<string> {
  socket.write(text)
  return String((await once(socket, 'data'))[0])
}

for (const [version, binary] of [
  ['new', ENVOY],
  ['old', OLD_ENVOY],
] as const) {
  describe(`the ${version}est Envoy`, { timeout: 90_000 }, () => {
    let pod: Awaited<ReturnType<typeof newPod>>
    let envoy: Envoy
    const hasLanes = version === 'new'
    const named = (...names: readonly string[]) => names.map((name) => `${version}_${name}`)
    const responds = (name: string, expected: string, path = '/') =>
      eventually(`${name} responds with ${expected}`, async () => assert.equal(await pod.get(name, path), expected))
    const admin = async (path: string) => {
      const { body } = await envoy.admin.request('GET', path)
      return typeof body === 'string' || Buffer.isBuffer(body) ? String(body) : JSON.stringify(body)
    }
    async function greeted(name: string): Promise<Socket> {
      let socket: Socket | undefined
      await eventually(`${name} greets`, async () => {
        socket = pod.dial(name)
        const [data] = await Promise.race([once(socket, 'data'), once(socket, 'close')])
        assert.equal(String(data), GREETING)
      })
      return socket!
    }

    before(async () => {
      pod = await newPod(datacenter, `pod-${version}`)
      await pod.register({ name: 'job', port: 0 })
      envoy = await startEnvoy(bed.programs, {
        folder: bed.root,
        datacenter,
        id: pod.id,
        node: POD_NODE,
        binary,
        startedByConsul: !hasLanes,
      })
    })

    test('a pod without a port accepts no handshake', async () => {
      for (const name of ['job', '']) await assert.rejects(once(pod.dial(name), 'secureConnect'))
    })

    test('the SNI selects the service and the port, and any other service, port or pod is refused', async () => {
      const [api = '', shop = ''] = named('api', 'shop')
      const admin = { Name: 'admin', Port: ports.three }
      await pod.register({ name: api, port: ports.one }, { name: shop, port: ports.two, ports: [admin] })
      await responds(shop, '200 two')
      for (const instances of ['', 'v1.', `${POD_HOST}.pod.`]) {
        assert.equal(await pod.get(`${instances}${api}`), '200 one')
        assert.equal(await pod.get(`${instances}${shop}`), '200 two')
        assert.equal(await pod.get(`admin.port.${instances}${shop}`), '200 three')
        assert.equal(await pod.get(`admin.port.${instances}${api}`), 'closed')
        assert.equal(await pod.get(`${instances}stranger`), 'closed')
      }
      assert.equal(await pod.get(`pod-1.pod.${shop}`), 'closed')
      assert.equal(await pod.get(''), '200 one')
      const socket = pod.dial(shop)
      await once(socket, 'secureConnect')
      assert.match(socket.getPeerCertificate().subjectaltname ?? '', new RegExp(`/svc/${shop}$`))
    })

    test('an additional service has a connected proxy, and the Envoy is counted once', async () => {
      const [api = '', shop = ''] = named('api', 'shop')
      await pod.register({ name: api, port: ports.one }, { name: shop, port: ports.two })
      await responds(shop, '200 two')
      const connected = async (query: string) => {
        const { Proxies } = await datacenter.client.get({ path: `/v1/internal/proxies${query}`, kind: ProxiesReply })
        return (Proxies ?? []).map(({ ID }) => ID).filter((id) => id.startsWith(pod.id))
      }
      assert.deepEqual(await connected(`?service=${shop}`), [`${pod.id}-${shop}`])
      assert.deepEqual(await connected(''), [pod.id])
    })

    test('acknowledged ports serve the first call, and a port named http keeps the HTTP version', async () => {
      const [plain = '', h2c = ''] = named('plain', 'h2c')
      const proxy = { Config: { keep_http_version_ports: [ports.one, ports.grpc] } }
      await pod.register({ name: plain, ...httpPort(ports.one), proxy }, { name: h2c, ...httpPort(ports.grpc), proxy })
      await eventually('Envoy acknowledges the port', async () => {
        const reply = await datacenter.client.get({ path: `/v1/internal/proxies?service=${h2c}`, kind: ProxiesReply })
        assert.deepEqual(reply.Proxies?.[0]?.AcknowledgedPorts, [ports.grpc])
      })
      assert.equal(await pod.get(plain), '200 one')
      const session = http2Connect('http://h2c', { createConnection: () => pod.dial(h2c) })
      assert.equal(await exchange(session.request({ ':method': 'POST' }), 'ping'), 'ping')
      session.destroy()
    })

    test('L7 intentions apply on each L7 port of their service, and deny on its L4 ports', async () => {
      const [api = '', shop = ''] = named('l7-api', 'l7-shop')
      await write({ Kind: 'service-defaults', Name: shop, Protocol: 'http' })
      await intend(shop, { Permissions: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] })
      const all = [
        { Name: 'second', Port: ports.two, Protocol: 'http' },
        { Name: 'alias', Port: ports.two },
        { Name: 'raw', Port: ports.two, Protocol: 'tcp' },
      ]
      await pod.register({ name: api, ...httpPort(ports.three) }, { name: shop, port: ports.one, ports: all })
      await responds(`second.port.${shop}`, '200 two')
      for (const port of ['', 'second.port.', 'alias.port.']) {
        assert.equal(await pod.get(`${port}${shop}`, '/admin'), '403 RBAC: access denied')
      }
      assert.equal(await pod.get(`raw.port.${shop}`, '/admin'), 'closed')
      assert.equal(await pod.get(api, '/admin'), '200 three')
    })

    test('gRPC and WebSocket streams pass without a timeout, also for a caller that offers no ALPN', async () => {
      const [api = ''] = named('streams')
      const all = [
        { Name: 'grpc', Port: ports.grpc, Protocol: 'grpc' },
        { Name: 'ws', Port: ports.websocket, Protocol: 'http' },
        ...httpPort(ports.one).ports,
      ]
      await pod.register({ name: api, port: ports.one, ports: all })
      await responds(api, '200 one')
      const session = http2Connect('http://app', { createConnection: () => pod.dial(`grpc.port.${api}`) })
      const stream = session.request({ ':method': 'POST', ':path': '/a.B/C', 'content-type': 'application/grpc' })
      for (const frame of ['\0\0\0\0\x01a', '\0\0\0\0\x01b']) assert.equal(await exchange(stream, frame), frame)
      session.destroy()
      const socket = pod.dial(`ws.port.${api}`)
      const upgrade = 'GET / HTTP/1.1\r\nhost: app\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n'
      assert.match(await exchange(socket, upgrade), /^HTTP\/1.1 101/)
      assert.equal(await exchange(socket, 'ping'), 'ping')
      const routes = (await admin('/config_dump?resource=dynamic_route_configs')).replace(/\s/g, '')
      const prefix = hasLanes ? 'lanes:http:' : ''
      const untimed = new RegExp(
        `"cluster":"${prefix}local_app_${api}_\\w+","timeout":"0s",(?:(?!"cluster":).)*?"idle_timeout":"0s"`,
        'g',
      )
      assert.equal(routes.match(untimed)?.length, 3)
    })

    test('services come, go and swap roles without a failed request or a drained connection', async () => {
      const [blue = '', green = '', db = '', extra = ''] = named('blue', 'green', 'db', 'extra')
      const [a, b] = [
        { name: blue, ...httpPort(ports.one) },
        { name: green, ...httpPort(ports.two) },
      ]
      const database = { name: db, port: ports.database }
      await pod.registerUnfixed(a)
      await responds(blue, '200 one')
      const kept = pod.dial(blue)
      const ask = async () => {
        const response = await exchange(kept, 'GET / HTTP/1.1\r\nhost: app\r\n\r\n')
        assert.match(response, /^HTTP\/1.1 200.*one$/s)
        return response
      }
      await ask()
      let isChanging = true
      const load = (async () => {
        while (isChanging) {
          assert.doesNotMatch(await ask(), /connection: close/i)
          assert.equal(await pod.get(blue), '200 one')
        }
      })()
      await pod.registerUnfixed(a, b, database)
      const session = await greeted(db)
      await pod.registerUnfixed(b, { name: extra, port: ports.three }, database, a)
      await responds('', '200 two')
      await pod.registerUnfixed(a, database)
      await responds(green, 'closed')
      isChanging = false
      await load
      assert.equal(await exchange(session, 'still here'), 'still here')

      // A caller that has not yet learned of the removal gets a response, and is told to reconnect.
      await pod.registerUnfixed(database)
      await responds(blue, 'closed')
      await ask()
    })

    test("a deny intention closes the connections on every port of its service, but not another service's", async () => {
      const [cache = '', db = ''] = named('cache', 'store')
      const second = await application(
        createTcpServer((socket) => void socket.write(GREETING)),
        '127.0.0.2',
      )
      const proxy = { Config: { local_fallback_address: '127.0.0.2' } }
      await pod.registerUnfixed(
        { name: cache, port: ports.database },
        { name: db, port: ports.database, ports: [{ Name: 'second', Port: second }], proxy },
      )
      const [other, ...denied] = [await greeted(cache), await greeted(db), await greeted(`second.port.${db}`)]
      await intend(db, { Action: 'deny' })
      await eventually('the connections are closed', () => assert.ok(denied.every(({ closed }) => closed)))
      assert.equal(await exchange(other, 'still here'), 'still here')
    })

    test('a deny for a service also closes the headless Service on its port, unless that has an intention', async () => {
      const [redis = '', headless = '', other = ''] = named('redis', 'redis-headless', 'redis-other')
      const port = ports.database
      const proxy = { Config: { headless_service: true } }
      await pod.registerUnfixed({ name: redis, port }, { name: headless, port, proxy }, { name: other, port })
      const [denied, kept] = [await greeted(headless), await greeted(other)]
      await intend(redis, { Action: 'deny' })
      await eventually('the connection is closed', () => assert.ok(denied.closed))
      const refused = pod.dial(headless)
      refused.on('data', () => assert.fail('the application greeted a denied caller'))
      await eventually('a new connection is refused', () => assert.ok(refused.closed))
      assert.equal(await exchange(kept, 'still here'), 'still here')
      await intend(headless, { Action: 'allow' })
      await greeted(headless)
    })

    test('with a fixed identity, a restriction holds on its port through every Service, and on no other port', async () => {
      const [id = '', wide = '', db = '', site = ''] = named('id', 'wide', 'db-only', 'site')
      const Port = await application(createTcpServer((socket) => void socket.pipe(socket).write(GREETING)))
      const further = [
        { Name: 'own', Port },
        { Name: 'http', Port: ports.one, Protocol: 'http' },
      ]
      const services = [
        { name: id, port: 0 },
        { name: wide, port: ports.database, ports: further },
      ]
      await pod.register(...services)
      const [shared, unshared] = [await greeted(wide), await greeted(`own.port.${wide}`)]
      await pod.register(...services, { name: db, port: ports.database }, { name: site, ...httpPort(ports.one) })
      await greeted(db)
      assert.equal(await exchange(shared, 'still here'), 'still here')
      await write({ Kind: 'service-defaults', Name: site, Protocol: 'http' })
      await intend(site, { Permissions: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] })
      await intend(db, { Action: 'deny' })
      await eventually('the connection is closed', () => assert.ok(shared.closed))
      const refused = pod.dial(wide).on('data', () => assert.fail('the application greeted a denied caller'))
      await eventually('a new connection is refused', () => assert.ok(refused.closed))
      await responds(`http.port.${wide}`, '403 RBAC: access denied', '/admin')
      await responds(`http.port.${wide}`, '200 one')
      await greeted(`own.port.${wide}`)
      assert.equal(await exchange(unshared, 'still here'), 'still here')
    })

    test('each service has its own extensions, and a required one that fails closes only that service', async () => {
      const [broken = '', first = '', second = '', plain = ''] = named('broken', 'authz-1', 'authz-2', 'plain')
      const guard = async (Name: string, status: number) => {
        const port = await application(createServer((_, response) => response.writeHead(status).end()))
        const Arguments = { Config: { HttpService: { Target: { URI: `127.0.0.1:${port}` } } } }
        const EnvoyExtensions = [{ Name: 'builtin/ext-authz', Required: true, Arguments }]
        await write({ Kind: 'service-defaults', Name, EnvoyExtensions })
      }
      await Promise.all([guard(broken, 200), guard(first, 200), guard(second, 401)])
      // Services that shared a port would guard each other.
      const raw = { Name: 'raw', Port: await responder('raw') }
      // The HTTP authorization service cannot protect an L4 port.
      await pod.register(
        { name: broken, port: await responder('broken') },
        { name: first, ...httpPort(ports.one) },
        {
          name: second,
          port: await responder('second'),
          ports: [{ Name: 'http', Port: ports.two, Protocol: 'http' }, raw],
        },
        { name: plain, port: ports.three },
      )
      await responds(first, '200 one')
      await responds(`http.port.${second}`, '401 ')
      assert.equal(await pod.get(plain), '200 three')
      for (const name of [broken, '', second, `raw.port.${second}`]) assert.equal(await pod.get(name), 'closed', name)
    })

    test('Envoy tries the fallback address if the application refuses the local address', async () => {
      const [api = '', shop = ''] = named('local', 'bound')
      const [ListenerPort = 0] = await findFreePorts(1)
      const bound = await responder('bound', '127.0.0.2')
      const Config = { local_fallback_address: '127.0.0.2' }
      const Expose = { Paths: [{ Path: '/live', ListenerPort, LocalPathPort: bound }] }
      await pod.register(
        { name: api, ...httpPort(bound), proxy: { Config, Expose } },
        { name: shop, port: ports.one, ports: [{ Name: 'bound', Port: bound }], proxy: { Config } },
      )
      await responds(api, '200 bound')
      assert.equal(await pod.get(shop), '200 one')
      assert.equal(await pod.get(`bound.port.${shop}`), '200 bound')
      await eventually('the exposed path responds', async () =>
        assert.equal(await (await fetch(`http://127.0.0.1:${ListenerPort}/live`)).text(), 'bound'),
      )
    })

    test('a TCP connection whose port becomes HTTP cannot bypass L7 intentions', async () => {
      const [api = '', db = ''] = named('api', 'changing')
      const services = (Protocol: string) => [
        { name: api, port: ports.one },
        { name: db, port: ports.two, ports: [{ Name: 'second', Port: ports.database, Protocol }] },
      ]
      await pod.register(...services('tcp'))
      const socket = await greeted(`second.port.${db}`)
      await pod.register(...services('http'))
      if (hasLanes) {
        assert.equal(await exchange(socket, 'still allowed'), 'still allowed')
        await write({ Kind: 'service-defaults', Name: db, Protocol: 'http' })
        await intend(db, { Permissions: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] })
      }
      await eventually('the connection is closed', () => assert.ok(socket.closed))
    })

    test('a custom public listener receives no SNI of another service or port', async () => {
      const [api = '', shop = ''] = named('custom', 'shop')
      const type = 'type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy'
      const proxy = { name: 'tcp', typed_config: { '@type': type, stat_prefix: 'own', cluster: 'local_app' } }
      const envoy_public_listener_json = JSON.stringify({
        name: `public_listener:127.0.0.1:${pod.sidecar}`,
        address: { socket_address: { address: '127.0.0.1', port_value: pod.sidecar } },
        filter_chains: [{ filters: [proxy] }],
      })
      const admin = { Name: 'admin', Port: ports.one }
      await pod.register(
        { name: api, port: ports.three, ports: [admin], proxy: { Config: { envoy_public_listener_json } } },
        { name: shop, port: ports.two },
      )
      await responds(api, '200 three')
      for (const name of ['', `v1.${api}`]) assert.equal(await pod.get(name), '200 three')
      for (const name of [shop, `admin.port.${api}`, `admin.port.v1.${api}`])
        assert.equal(await pod.get(name), 'closed')
    })

    test('a filter chain that Envoy rejects closes only its own service', async () => {
      assert.doesNotMatch(await admin('/stats?filter=update_rejected'), /: [1-9]/)
      const [api = '', broken = '', shop = ''] = named('sound', 'bad-lua', 'sound-2')
      const Arguments = { ProxyType: 'connect-proxy', Listener: 'inbound', Script: 'not lua (' }
      const EnvoyExtensions = [{ Name: 'builtin/lua', Required: true, Arguments }]
      await pod.register(
        { name: api, port: ports.one },
        { name: broken, ...httpPort(ports.two), proxy: { EnvoyExtensions } },
        { name: shop, ...httpPort(ports.three) },
      )
      await responds(shop, '200 three')
      assert.equal(await pod.get(api), '200 one')
      assert.equal(await pod.get(broken), 'closed')
    })
  })
}
