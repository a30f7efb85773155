/**
 * Envoy-specific settings on real Envoys, where the newest version calls the oldest. A setting that Envoy rejects
 * (NACK) must not affect anything else, and intentions are always enforced.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import { createServer as createHttp2Server } from 'node:http2'
import { get as getTls } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { findFreePorts } from '#local'
import { REFUSED_HEADER } from '#mesh'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { identityOf } from '../support/envoy-service.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const DEPRECATED_USES = 'runtime.deprecated_feature_use'
const bed = new TestBed()
let datacenter: Datacenter
let application: Server
let api: Envoy
let web: Envoy
let upstream = 0
let inbound = 0
let applicationPort = 0

const write = (entry: object) => datacenter.client.expect('PUT', '/v1/config', { body: entry })
const extend = (...EnvoyExtensions: readonly object[]) =>
  write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http', EnvoyExtensions })
const lua = (Script: string, Required = false) => ({
  ...{ Name: 'builtin/lua', Required },
  Arguments: { ProxyType: 'connect-proxy', Listener: 'inbound', Script },
})
const intend = (Action: string) =>
  write({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action }] })

/**
 * Sends one request from web to api.
 * @returns the status, the body, and a header that scripts set
 */
async function ask(headers: Readonly<Record<string, string>> = {}): Promise<string> {
  const asked = request({ host: LOOPBACK, port: upstream, headers, agent: false }).end()
  const [answer] = await once(asked, 'response')
  return `${answer.statusCode} ${await text(answer)} ${answer.headers['x-script'] ?? ''}`.trim()
}
const answers = (expected: RegExp, headers?: Readonly<Record<string, string>>) =>
  eventually(`api responds with ${expected}`, async () => assert.match(await ask(headers), expected))
const logged = (expected: RegExp) =>
  eventually(`the server logs ${expected}`, () => assert.match(datacenter.server?.output ?? '', expected))

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, webPort = 0, ...more] =
    await findFreePorts(9)
  ;[inbound = 0, upstream = 0] = more
  datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
  datacenter.startServer()
  await datacenter.ready()
  application = createServer((_, answer) => answer.end('from api')).listen(0, LOOPBACK)
  await once(application, 'listening')
  applicationPort = (application.address() as AddressInfo).port
  await extend()
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: upstream }]
  for (const body of [
    {
      ...{ Name: 'api', Address: LOOPBACK, Port: applicationPort },
      Connect: { SidecarService: { Port: inbound } },
    },
    { Name: 'web', Address: LOOPBACK, Port: 1, Connect: { SidecarService: { Port: webPort, Proxy: { Upstreams } } } },
  ]) {
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  }
  const common = { folder: bed.root, datacenter, flags: ['--file-flush-interval-msec', '50'] }
  api = await startEnvoy(bed.programs, {
    ...common,
    id: 'api-sidecar-proxy',
    binary: OLD_ENVOY,
    extraStats: ['*.ssl.curves.*', DEPRECATED_USES],
  })
  // This Envoy resolves AWS host names, and the lookups must return nothing.
  web = await startEnvoy(bed.programs, {
    ...common,
    id: 'web-sidecar-proxy',
    dnsPort: dns,
    extraStats: [DEPRECATED_USES],
  })
  await answers(/^200 from api$/)
})

after(async () => {
  application.close()
  await bed.stop()
})

test('a client that expects 100 Continue gets it if an extension waits for the body', async () => {
  await extend(lua('function envoy_on_request(h) h:respond({[":status"] = "200"}, h:body() and "read" or "none") end'))
  await answers(/^200 none/)
  const headers = { expect: '100-continue', 'content-length': 4 }
  const signal = AbortSignal.timeout(10_000)
  const upload = request({ host: LOOPBACK, port: upstream, method: 'POST', headers, agent: false, signal })
  await once(upload, 'continue')
  const [answer] = await once(upload.end('body'), 'response')
  assert.equal(await text(answer), 'read')
  await extend()
  await answers(/^200 from api/)
})

test('both Envoys negotiate a hybrid key exchange', async () => {
  const { body } = await api.admin.request('GET', '/stats?filter=ssl.curves')
  assert.match(String(body), /ssl\.curves\.X25519MLKEM768: [1-9]/)
})

test('no request matches the permission with which `intention suggest` grants only routes', async () => {
  const Header = [false, true].map((Invert) => ({ Name: 'x-routes-only', Present: true, Invert }))
  const Permissions = [
    { Action: 'allow', HTTP: { Header } },
    { Action: 'deny', HTTP: { PathPrefix: '/' } },
  ]
  await write({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
  await answers(/^403 /)
  for (const value of ['', '1']) assert.match(await ask({ 'x-routes-only': value }), /^403 /)
  await intend('allow')
  await answers(/^200 /)
})

test('a Lua script runs for requests', async () => {
  await extend(lua('function envoy_on_response(handle) handle:headers():add("x-script", "seen") end'))
  await answers(/^200 from api seen$/)
})

test('a script that Envoy rejects is omitted and its error is logged, and intentions still apply', async () => {
  await extend(lua('function ('))
  await answers(/^200 from api$/)
  await logged(/public_listener.*script load error/)
  await intend('deny')
  await answers(/^403 /)
  await intend('allow')
  await answers(/^200 /)
})

test('a rejected required script closes the service until it is fixed', async () => {
  await extend(lua('function (', true))
  await answers(/^503 /)
  await extend()
  await answers(/^200 /)
})

test('an access log format that Envoy rejects leaves all proxies working', async () => {
  const logs = (JSONFormat: string) =>
    write({ Kind: 'proxy-defaults', Name: 'global', AccessLogs: { Enabled: true, JSONFormat } })
  await assert.rejects(logs('{"path": "%NONSENSE%"}'), /unknown Envoy variable/)
  // Only Envoy can parse an expression.
  await logs('{"path": "%CEL(NONSENSE +)%"}')
  await logged(/NONSENSE/)
  await answers(/^200 from api$/)
  await intend('deny')
  await answers(/^403 /)
  await intend('allow')
  await logs('{"asked": "%REQ(:PATH)%"}')
  const direct = { host: LOOPBACK, port: inbound, agent: false, ...(await identityOf(datacenter, 'web')) }
  await eventually('both Envoys log requests', async () => {
    await ask()
    // The oldest Envoy applies log settings only to new connections, and web's sidecar reuses its connection.
    const [response] = await once(getTls(direct), 'response')
    response.resume()
    for (const { program } of [web, api]) assert.match(program.output, /"asked":"\/"/)
  })
})

test("requests above a path's rate limit are rejected, and other requests are not", async () => {
  const Routes = [{ PathExact: '/', RequestsPerSecond: 1 }]
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http', RateLimits: { InstanceLevel: { Routes } } })
  await answers(/^429 /)
  await extend()
  await answers(/^200 /)
})

test('a 429 says when the bucket that rejected the request has a token again', async () => {
  const call = async (path: string, sent = {}) => {
    const [response] = await once(
      request({ host: LOOPBACK, port: upstream, path, headers: sent, agent: false }).end(),
      'response',
    )
    const { statusCode, headers } = response.resume()
    return [Number(headers['grpc-status'] ?? statusCode), headers['retry-after'], headers['grpc-retry-pushback-ms']]
  }
  const limit = (Arguments: object) => ({ Name: 'builtin/http/localratelimit', Arguments })
  await write({
    Kind: 'service-defaults',
    Name: 'api',
    Protocol: 'http',
    RateLimits: { InstanceLevel: { Routes: [{ PathExact: '/scarce', RequestsPerSecond: 1 }] } },
    EnvoyExtensions: [
      limit({ MaxTokens: 2, TokensPerFill: 2, FillInterval: 3 }),
      limit({ MaxTokens: 1_000, TokensPerFill: 1_000, FillInterval: 1 }),
    ],
  })
  const rejects = (path: string, seconds: number, status = 429, sent = {}) =>
    eventually(
      `${path} is limited`,
      async () => assert.deepEqual(await call(path, sent), [status, `${seconds}`, `${seconds}000`]),
      {
        pollMs: 1,
      },
    )
  await rejects('/', 2)
  await rejects('/', 2, 8, { 'content-type': 'application/grpc' })
  await delay(2_000)
  assert.deepEqual(await call('/'), [200, undefined, undefined])
  await rejects('/scarce', 1)
  await extend()
  await answers(/^200 /)
})

test('a route retries a rejected request only if it lists `envoy-ratelimited` or the status', async () => {
  const rejections = async () => {
    const { body } = await api.admin.request('GET', '/stats?filter=http_local_rate_limit.enforced')
    return Number(/: (\d+)/.exec(String(body))?.[1])
  }
  const retrying = async (policy: object, NumRetries: number, attempts = NumRetries + 1) => {
    await write({ Kind: 'service-router', Name: 'api', Routes: [{ Destination: { ...policy, NumRetries } }] })
    await eventually(`a call has ${attempts} attempts with ${JSON.stringify(policy)}`, async () => {
      await ask()
      const earlier = await rejections()
      assert.match(await ask(), /^429 /)
      assert.equal((await rejections()) - earlier, attempts)
    })
  }
  const RateLimits = { InstanceLevel: { RequestsPerSecond: 1 } }
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http', RateLimits })
  await retrying({ RetryOnStatusCodes: [429] }, 2)
  await retrying({ RetryOn: ['reset'] }, 2, 1)
  await retrying({ RetryOn: ['envoy-ratelimited'] }, 1)
  await extend({ Name: 'builtin/http/localratelimit', Arguments: { MaxTokens: 1, TokensPerFill: 1, FillInterval: 60 } })
  await eventually('the extension rejects calls', async () => {
    const [response] = await once(request({ host: LOOPBACK, port: upstream, agent: false }).end(), 'response')
    assert.equal(response.resume().headers['retry-after'], '60')
    assert.equal(response.headers[REFUSED_HEADER], undefined)
  })
  await retrying({ RetryOn: ['envoy-ratelimited'] }, 2)
  await extend()
  await answers(/^200 /)

  // An application that passes on a dependency's rejection has processed the request.
  let received = 0
  application.prependOnceListener('request', (_, answer) => {
    answer.statusCode = 429
    answer.setHeader(REFUSED_HEADER, '0429')
  })
  const count = () => received++
  application.on('request', count)
  assert.deepEqual([await ask(), received], ['429 from api', 1])
  application.off('request', count)
  await datacenter.client.expect('DELETE', '/v1/config/service-router/api')
})

/** An escape-hatch listener that forwards all requests to the application, without authorization. */
const ownListener = (change: object = {}) => ({
  name: 'own',
  address: { socket_address: { address: LOOPBACK, port_value: inbound } },
  filter_chains: [
    {
      filters: [
        {
          name: 'manager',
          typed_config: {
            '@type': `type.googleapis.com/${FILTERS}.network.http_connection_manager.v3.HttpConnectionManager`,
            stat_prefix: 'own',
            http_filters: [
              { name: 'router', typed_config: { '@type': `type.googleapis.com/${FILTERS}.http.router.v3.Router` } },
            ],
            route_config: {
              virtual_hosts: [
                { name: 'all', domains: ['*'], routes: [{ match: { prefix: '/' }, route: { cluster: 'local_app' } }] },
              ],
              response_headers_to_add: [{ header: { key: 'x-script', value: 'own' } }],
            },
          },
        },
      ],
    },
  ],
  ...change,
})
const FILTERS = 'envoy.extensions.filters'

test('an escape-hatch listener replaces the public listener, and intentions still apply', async () => {
  const listen = (listener: object | undefined) => {
    const Config = listener ? { envoy_public_listener_json: JSON.stringify(listener) } : {}
    const proxy = { DestinationServiceName: 'api', LocalServicePort: applicationPort, Config }
    const body = { Kind: 'connect-proxy', ID: 'api-sidecar-proxy', Name: 'api-sidecar-proxy', Address: LOOPBACK }
    return datacenter.client.expect('PUT', '/v1/agent/service/register', {
      body: { ...body, Port: inbound, Proxy: proxy },
    })
  }
  await listen(ownListener())
  await answers(/^200 from api own$/)
  // A denied caller does not reach even the first filter.
  await intend('deny')
  await answers(/^503 .*connection termination/)
  await intend('allow')
  await answers(/^200 from api own$/)
  // Envoy rejects a listener without an address. The old listener would get no more intention updates, so it is closed.
  await listen(ownListener({ address: {} }))
  await answers(/^503 /)
  await logged(/listeners.*own/)
  await listen(undefined)
  await answers(/^200 from api$/)
})

const NOBODY = { URI: '127.0.0.1:1', Timeout: '100ms' }
const inMesh = { ListenerType: 'inbound' }
const kinds: readonly (readonly [name: string, filter: string, Arguments: object, isOfCallers?: boolean])[] = [
  ['ext-authz', 'http.ext_authz', { ...inMesh, Config: { GrpcService: { Target: NOBODY }, StatusOnError: 200 } }],
  [
    'ext-authz',
    'authorization_request',
    { ...inMesh, Config: { HttpService: { Target: NOBODY }, StatusOnError: 200 } },
  ],
  ['http/localratelimit', 'http.local_ratelimit', { MaxTokens: 1000, FillInterval: 1 }],
  ['otel-access-logging', 'open_telemetry', { ...inMesh, Config: { GrpcService: { Target: NOBODY } } }],
  ['aws/lambda', 'aws_lambda', { ARN: 'arn:aws:lambda:eu-west-1:123456789012:function:api' }, true],
]
for (const [name, filter, Arguments, isOfCallers = false] of kinds) {
  test(`Envoy ACKs the configuration for extension builtin/${name}: ${filter}`, async () => {
    await extend({ Name: `builtin/${name}`, Arguments: { ProxyType: 'connect-proxy', ...Arguments } })
    await eventually('the filter is in the configuration', async () => {
      const { body } = await (isOfCallers ? web : api).admin.request('GET', '/config_dump')
      assert.ok(String(body).includes(filter))
    })
    if (!isOfCallers) await answers(/^200 from api$/)
    await extend()
    await answers(/^200 from api$/)
  })
}

test('an authorization service gets the allowed request headers, and no others', async (t) => {
  const service = createServer(({ headers }, response) =>
    response.writeHead(403).end(`${headers['x-allowed']} ${headers['x-other']}`),
  )
  t.after(() => service.close().closeAllConnections())
  await once(service.listen(0, LOOPBACK), 'listening')
  const Target = { URI: `${LOOPBACK}:${(service.address() as AddressInfo).port}` }
  const HttpService = { Target, AuthorizationRequest: { AllowedHeaders: [{ Exact: 'x-allowed' }] } }
  await extend({ Name: 'builtin/ext-authz', Arguments: { ...inMesh, Config: { HttpService } } })
  await answers(/^403 a undefined$/, { 'x-allowed': 'a', 'x-other': 'b' })
  await extend()
})

test('the newest Envoy sends access logs to an OpenTelemetry collector', async (t) => {
  let received = ''
  const collector = createHttp2Server(async (request, response) => {
    for await (const chunk of request) received += chunk
    response.end()
  })
  collector.on('session', (session) => t.after(() => session.destroy()))
  t.after(() => collector.close())
  await once(collector.listen(0, LOOPBACK), 'listening')
  const GrpcService = { Target: { URI: `${LOOPBACK}:${(collector.address() as AddressInfo).port}` } }
  const Arguments = { ListenerType: 'outbound', Config: { LogName: 'calls-of-web', GrpcService } }
  const defaults = { Kind: 'service-defaults', Name: 'web' }
  await write({ ...defaults, EnvoyExtensions: [{ Name: 'builtin/otel-access-logging', Arguments }] })
  await eventually('the collector gets a log', async () => {
    await ask()
    assert.match(received, /calls-of-web/)
  })
  await write(defaults)
})

test('no Envoy logs or counts the use of a deprecated field', async () => {
  for (const { program, admin } of [web, api]) {
    assert.doesNotMatch(program.output, /deprecated/i, program.name)
    const { body } = await admin.request('GET', `/stats?filter=${DEPRECATED_USES}`)
    assert.equal(String(body), `${DEPRECATED_USES}: 0\n`, program.name)
  }
})
