/**
 * What people configure for Envoy alone, in real Envoys: the newest calls the oldest. What Envoy refuses must take nothing else away,
 * and intentions count whatever is wrong.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { freePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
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

/** One request of web to api. @returns the status, the text, and a header that scripts set */
async function ask(headers: Readonly<Record<string, string>> = {}): Promise<string> {
  const asked = request({ host: LOOPBACK, port: upstream, headers, agent: false }).end()
  const [answer] = await once(asked, 'response')
  return `${answer.statusCode} ${await text(answer)} ${answer.headers['x-script'] ?? ''}`.trim()
}
const answers = (expected: RegExp, headers?: Readonly<Record<string, string>>) =>
  eventually(`api answers ${expected}`, async () => assert.match(await ask(headers), expected))
const logged = (expected: RegExp) =>
  eventually(`the server tells ${expected}`, () => assert.match(datacenter.server?.output ?? '', expected))

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, webPort = 0, ...more] = await freePorts(9)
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
  const common = { folder: bed.root, datacenter }
  api = await startEnvoy(bed.programs, { ...common, id: 'api-sidecar-proxy', binary: OLD_ENVOY })
  // It looks up the names of AWS, and is to learn nothing.
  web = await startEnvoy(bed.programs, { ...common, id: 'web-sidecar-proxy', dnsPort: dns })
  await answers(/^200 from api$/)
})

after(async () => {
  application.close()
  await bed.stop()
})

test('both agree on a hybrid key exchange', async () => {
  const { body } = await api.admin.request('GET', '/stats?filter=ssl.curves')
  assert.match(String(body), /ssl\.curves\.X25519MLKEM768: [1-9]/)
})

test('a script of Lua sees requests', async () => {
  await extend(lua('function envoy_on_response(handle) handle:headers():add("x-script", "seen") end'))
  await answers(/^200 from api seen$/)
})

test('a script that Envoy refuses is left out with its cause, and intentions go on to count', async () => {
  await extend(lua('function ('))
  await answers(/^200 from api$/)
  await logged(/public_listener.*script load error/)
  await intend('deny')
  await answers(/^403 /)
  await intend('allow')
  await answers(/^200 /)
})

test('a required one closes the service, until it is right', async () => {
  await extend(lua('function (', true))
  await answers(/^503 /)
  await extend()
  await answers(/^200 /)
})

test('access logs in a format that Envoy refuses leave all proxies as they are', async () => {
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
  await eventually('Envoy logs requests', async () => {
    await ask()
    assert.match(api.program.output, /"asked":"\/"/)
  })
})

test('requests over the limit of a path are refused, and others are not', async () => {
  const Routes = [{ PathExact: '/', RequestsPerSecond: 1 }]
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http', RateLimits: { InstanceLevel: { Routes } } })
  await answers(/^429 /)
  await extend()
  await answers(/^200 /)
})

/** An own listener that sends all requests to the application, and looks at nobody. */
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

test('an own listener takes the place of the usual one, under intentions', async () => {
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
  // Whom nobody lets in is not let in to the first filter, either.
  await intend('deny')
  await answers(/^503 .*connection termination/)
  await intend('allow')
  await answers(/^200 from api own$/)
  // Envoy takes no listener without an address, whose intentions could not be followed any more.
  await listen(ownListener({ address: {} }))
  await answers(/^503 /)
  await logged(/listeners.*own/)
  await listen(undefined)
  await answers(/^200 from api$/)
})

const NOBODY = { URI: '127.0.0.1:1', Timeout: '100ms' }
const inMesh = { ListenerType: 'inbound' }
const kinds: readonly (readonly [name: string, filter: string, Arguments: object, isOfCallers?: boolean])[] = [
  ['ext-authz', 'http.ext_authz', { ...inMesh, Config: { GrpcService: { Target: NOBODY } } }],
  ['ext-authz', 'authorization_request', { ...inMesh, Config: { HttpService: { Target: NOBODY } } }],
  ['http/localratelimit', 'http.local_ratelimit', { MaxTokens: 1000, FillInterval: 1 }],
  ['otel-access-logging', 'open_telemetry', { ...inMesh, Config: { GrpcService: { Target: NOBODY } } }],
  ['aws/lambda', 'aws_lambda', { ARN: 'arn:aws:lambda:eu-west-1:123456789012:function:api' }, true],
]
for (const [name, filter, Arguments, isOfCallers = false] of kinds) {
  test(`Envoy takes what extension builtin/${name} is made into: ${filter}`, async () => {
    await extend({ Name: `builtin/${name}`, Arguments: { ProxyType: 'connect-proxy', ...Arguments } })
    await eventually('it is in the configuration', async () => {
      const { body } = await (isOfCallers ? web : api).admin.request('GET', '/config_dump')
      assert.ok(String(body).includes(filter))
    })
    if (!isOfCallers) await answers(/^200 from api$/)
    await extend()
    await answers(/^200 from api$/)
  })
}

test('no Envoy warns of what it is told', () => {
  for (const { program } of [web, api]) assert.doesNotMatch(program.output, /deprecated/i, program.name)
})
