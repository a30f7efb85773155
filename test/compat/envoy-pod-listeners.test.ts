/**
 * An injected pod's probes, hooks and metrics through a real Envoy, and its calls while it terminates. The listeners
 * and the sidecar's hook are the injector's, moved to free ports.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import {
  connect,
  createServer as createHttp2Server,
  createSecureServer,
  type Http2ServerRequest,
  type Http2ServerResponse,
} from 'node:http2'
import { createServer as createHttpsServer } from 'node:https'
import { createServer as createTcpServer, type Server } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { createCertificateAuthority, GRPC_HEALTH_CHECK_PATH } from '#codec'
import { findFreePorts } from '#local'
import { injectedSidecar } from '../../src/kubernetes/injection/testing/running-pod-fixture.ts'
import { ENVOY, OLDEST_STARTED_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'
/** Stands in for the pod's address, which Envoy tries after loopback. */
const POD_IP = '127.0.0.2'
const bed = new TestBed()
const servers: Server[] = []
let datacenter: Awaited<ReturnType<TestBed['make']>>
let agent = ''
/** The requests that the application has received. */
let received: IncomingMessage[] = []

const COOKIE = { 'set-cookie': 'session=secret' }
/** More than Envoy buffers. */
const LARGE = Buffer.alloc(8 << 20, 'page ')

/** `/go?TARGET` redirects to TARGET, in which `HOST` is the request's host. */
function application(asked: IncomingMessage, answer: ServerResponse): void {
  received.push(asked)
  const [path, ...query] = (asked.url ?? '').split('?')
  const location = query.join('?').replace('HOST', asked.headers.host ?? '')
  if (path === '/go' || path === '/loop')
    answer.writeHead(302, { location: location || '/loop', ...COOKIE }).end('moved')
  else if (path === '/large') answer.writeHead(200, { 'content-length': LARGE.length, ...COOKIE }).end(LARGE)
  else if (path === '/chunks') {
    answer.writeHead(202, COOKIE).write(LARGE)
    answer.addTrailers({ 'x-secret': 'trailer' })
    answer.end()
  } else answer.writeHead(path === '/broken' ? 500 : 200, COOKIE).end(`page ${asked.url}`)
}

/** The message SERVING of gRPC's health service. */
const SERVING = '\0\0\0\0\x02\b\x01'

/** Serves gRPC's health check, and a page for any other method. */
function grpcApplication(asked: Http2ServerRequest, answer: Http2ServerResponse): void {
  const isGrpc = asked.method === 'POST'
  answer.writeHead(200, { 'content-type': isGrpc ? 'application/grpc' : 'text/plain', ...COOKIE })
  answer.addTrailers({ 'grpc-status': '0', 'grpc-message': 'secret' })
  answer.end(isGrpc ? SERVING : 'page')
}

async function listening(server: Server, port: number, host = LOOPBACK): Promise<void> {
  servers.push(server)
  await once(server.listen(port, host), 'listening')
}

async function ask(port: number, path: string, options: object = {}): Promise<string> {
  const [answer] = await once(request({ host: LOOPBACK, port, path, agent: false, ...options }).end(), 'response')
  return `${answer.statusCode} ${answer.headers.location ?? ''}${await text(answer)}`.trim()
}

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  agent = `${LOOPBACK}:${http}`
})

after(async () => {
  for (const server of servers) server.close()
  await bed.stop()
})

const AWKWARD = '"] = true} error("x") --]]\\\n\0ü'
const REDIRECTS = ['/go?login', '/go?http://HOST/a/../go?/login', '/go?/broken', '/loop', '/go?https://example.com/']

for (const [Name, binary] of Object.entries({ old: OLDEST_STARTED_ENVOY, new: ENVOY })) {
  describe(`${Name} Envoy`, () => {
    let [app, tls, tcp, admin, inbound, upstream] = [0, 0, 0, 0, 0, 0]
    let preStop = ''
    let ready = 0
    let grpcProbe = 0
    let hookHeaders: Readonly<Record<string, string>> = {}
    /** The port of each listener, by its target. */
    const ports = new Map<string, number>()
    const at = (target: string) => ports.get(target) ?? 0

    before(async () => {
      const free = [...(await findFreePorts(30))]
      const [grpc = 0, secureGrpc = 0] = free.splice(0, 2)
      await listening(createHttp2Server(grpcApplication), grpc)
      ;[app = 0, tls = 0, tcp = 0, admin = 0, inbound = 0, upstream = 0] = free.splice(0, 6)
      const ca = createCertificateAuthority({ days: 1 }, { clock: systemClock, random: systemRandom })
      await listening(createServer(application), app)
      await listening(createHttpsServer({ cert: ca.certPem, key: ca.keyPem }, application), tls)
      await listening(createSecureServer({ cert: ca.certPem, key: ca.keyPem }, grpcApplication), secureGrpc)
      const httpHeaders = [{ name: 'X-Token', value: 'probe' }]
      const containers = [
        {
          name: 'app',
          livenessProbe: { httpGet: { path: 'health?full=1', port: app, httpHeaders } },
          startupProbe: { httpGet: { path: '/go?https://HOST/secure', port: tls, scheme: 'HTTPS' } },
          readinessProbe: { tcpSocket: { port: tcp }, periodSeconds: 1 },
          lifecycle: { preStop: { httpGet: { path: '/drain', port: app } } },
        },
        {
          name: 'grpc',
          livenessProbe: { grpc: { port: grpc } },
          readinessProbe: { grpc: { port: secureGrpc, mode: 'TLS' } },
          startupProbe: { httpGet: { path: '/h2c', port: grpc, protocol: 'HTTP2' } },
        },
        ...[...REDIRECTS, '/large', '/chunks'].map((path, index) => ({
          name: `c${index}`,
          livenessProbe: { httpGet: { path, port: app } },
        })),
      ]
      const annotations = { 'prometheus.io/scrape': 'true', 'prometheus.io/port': String(app) }
      const sidecar = injectedSidecar({ metadata: { name: Name, annotations }, spec: { containers } }, () => free.pop())
      for (const { target, listenerPort } of sidecar.listeners) ports.set(target, listenerPort)
      preStop = sidecar.preStop
      grpcProbe = sidecar.proxy.Expose.Paths.find(({ Path }) => Path === GRPC_HEALTH_CHECK_PATH)?.ListenerPort ?? 0
      ready = free.pop() ?? 0
      const { spec } = sidecar.pod
      const sent = spec.containers[0]?.lifecycle?.preStop?.httpGet?.httpHeaders ?? []
      hookHeaders = Object.fromEntries(sent.map(({ name, value }) => [name, value]))
      const variables = spec.initContainers?.[1]?.env as readonly { name: string; value: string }[]
      const env = Object.fromEntries(variables.map(({ name, value }) => [name, value]))
      // A pod's author can edit the listeners in its annotation.
      const edited = [
        { kind: 'request', port: app, listenerPort: free.pop(), target: '/edited', headers: [AWKWARD, null] },
        {
          kind: 'scrape',
          port: app,
          listenerPort: free.pop(),
          target: `/${AWKWARD}`,
          protocol: AWKWARD,
          delayMs: 2 ** 52,
        },
        ...[null, 'text', { kind: 'request', port: 70_000, listenerPort: -1, target: '/' }],
      ]
      ports.set('/edited', (edited[0] as { listenerPort: number }).listenerPort)
      const Config = {
        pod_listeners: [...sidecar.listeners, ...edited],
        local_fallback_address: POD_IP,
        envoy_extra_stats: ['*lua.errors'],
      }
      const proxy = { ...sidecar.proxy, Config, Upstreams: [{ DestinationName: Name, LocalBindPort: upstream }] }
      const body = { Name, Address: LOOPBACK, Port: app, Connect: { SidecarService: { Port: inbound, Proxy: proxy } } }
      await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
      const words = ['connect', 'envoy', '-sidecar-for', Name, '-envoy-binary', binary, '-http-addr', agent]
      words.push('-answer-lifecycle', `-envoy-ready-bind-address=${LOOPBACK}`, `-envoy-ready-bind-port=${ready}`)
      const flags = ['--concurrency', '1', '--log-level', 'warning', '--drain-time-s', '0']
      const envoy = bed.programs.start(Name, [HANSE, ...words, '-admin-bind', `${LOOPBACK}:${admin}`, '--', ...flags], {
        env,
      })
      await eventually(
        'Envoy serves the probe',
        async () => {
          assert.ok(envoy.running, envoy.output)
          assert.match(await ask(at('/health?full=1'), '/health?full=1').catch(() => envoy.output), /^200$/)
        },
        { timeoutMs: 30_000 },
      )
    })

    test("a probe reaches the application with the kubelet's host and headers, and nothing else does", async () => {
      const port = at('/health?full=1')
      received = []
      const headers = { 'x-token': 'probe', 'x-original-url': '/admin' }
      assert.equal(await ask(port, '/health?full=1', { headers }), '200')
      for (const path of ['/health', '/health?full=1&action=reset', '/admin'])
        assert.equal(await ask(port, path), '404')
      assert.equal(await ask(port, '/health?full=1', { method: 'POST' }), '404')
      assert.deepEqual(
        received.map(({ headers: { connection: _, ...rest } }) => rest),
        [{ host: `${LOOPBACK}:${app}`, 'x-token': 'probe' }],
      )
    })

    test('Envoy follows redirects within the application, and returns only the final status', async () => {
      const results = []
      for (const target of [...REDIRECTS, '/go?https://HOST/secure']) {
        received = []
        results.push(`${await ask(at(target), target)} after ${received.length}: ${received.at(-1)?.url}`)
      }
      assert.deepEqual(results, [
        ...['200 after 2: /login', '200 after 3: /login', '500 after 2: /broken', '508 after 10: /loop'],
        ...['200 after 1: /go?https://example.com/', '200 after 2: /secure'],
      ])
      assert.equal(await ask(at('/go?login'), '/login'), '404')
    })

    test("a probe's port returns the application's status, and nothing else of its response", async () => {
      const expected = { '/health?full=1': 200, '/go?/broken': 500, '/large': 200, '/chunks': 202 }
      for (const [path, status] of Object.entries(expected)) {
        const [answer] = await once(request({ host: LOOPBACK, port: at(path), path, agent: false }).end(), 'response')
        assert.deepEqual([answer.statusCode, await text(answer)], [status, ''], path)
        assert.doesNotMatch(String([answer.rawHeaders, answer.rawTrailers]), /secret/, path)
      }
    })

    test('an HTTP/2 probe reaches an application that speaks nothing else', async () => {
      assert.equal(await ask(at('/h2c'), '/h2c'), '200')
    })

    for (const mode of ['Plaintext', 'TLS'])
      test(`the port of a gRPC probe in mode ${mode} returns the health status, and no metadata or page`, async (context) => {
        const session = connect(`http://${LOOPBACK}:${mode === 'TLS' ? at(GRPC_HEALTH_CHECK_PATH) : grpcProbe}`)
        context.after(() => session.destroy())
        const [other] = await once(session.request({ ':path': '/admin' }).end().resume(), 'response')
        assert.equal(other[':status'], 404)
        for (const [method, expected] of Object.entries({ POST: SERVING, GET: '' })) {
          const stream = session.request({ ':method': method, ':path': GRPC_HEALTH_CHECK_PATH }).end()
          const [[headers], [trailers], body] = await Promise.all([
            once(stream, 'response'),
            once(stream, 'trailers'),
            text(stream),
          ])
          assert.deepEqual([headers[':status'], body, trailers['grpc-status']], [200, expected, '0'], method)
          assert.doesNotMatch(JSON.stringify([headers, trailers]), /secret/, method)
        }
      })

    test("a TCP probe follows the application's port, which receives no bytes", async () => {
      const statusIs = (status: RegExp) =>
        eventually(`the probe gives ${status}`, async () => assert.match(await ask(at('/ready'), '/ready'), status))
      await statusIs(/^503/)
      let bytes = 0
      const server = createTcpServer((socket) =>
        socket.on('error', () => {}).on('data', (data) => (bytes += data.length)),
      )
      await listening(server, tcp, POD_IP)
      await statusIs(/^200/)
      server.close()
      await statusIs(/^503/)
      assert.equal(bytes, 0)
    })

    test('the text in an edited listener stays text, and Envoy rejects nothing', async () => {
      assert.equal(await ask(at('/edited'), '/edited'), '200')
      const stats = await ask(admin, '/stats?filter=update_rejected|lua.errors')
      assert.match(stats, /lds.update_rejected: 0/)
      assert.doesNotMatch(stats, /: [1-9]/)
    })

    test('a scraper gets the metrics and no other path', async () => {
      assert.equal(await ask(at('/metrics'), '/metrics?name=up'), '200 page /metrics?name=up')
      assert.equal(await ask(at('/metrics'), '/metrics/'), '200 page /metrics/')
      assert.equal(await ask(at('/metrics'), '/metrics/../admin'), '404')
    })

    test("a hook needs the pod's key, which neither the catalog nor the application gets", async () => {
      const [name = '', key = ''] = Object.entries(hookHeaders)[0] ?? []
      received = []
      const answers = [{}, { [name]: 'wrong' }, hookHeaders].map((headers) => ask(at('/drain'), '/drain', { headers }))
      assert.deepEqual(await Promise.all(answers), ['403', '403', '200'])
      assert.deepEqual(
        received.map(({ headers }) => headers[name]),
        [undefined],
      )
      assert.ok(!String((await datacenter.client.expect('GET', '/v1/agent/services')).body).includes(key))
    })

    test("after Envoy's drain time, the delayed preStop hook and calls in both directions still work", async () => {
      const calls = async () => assert.equal(await ask(upstream, '/call'), '200 page /call')
      await eventually('the service calls itself', calls)
      // The hook returns only when the application stops listening.
      ask(ready, preStop, { headers: hookHeaders }).catch(() => {})
      await eventually('Envoy drains', async () =>
        assert.match(await ask(admin, '/stats?filter=self_ready.upstream_rq_total'), /: [1-9]/),
      )
      const startMs = performance.now()
      assert.equal(await ask(at('/drain'), '/drain', { headers: hookHeaders }), '200')
      assert.ok(performance.now() - startMs > 900)
      await calls()
    })
  })
}
