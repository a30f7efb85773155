/**
 * The servers' tracing and access log settings on real Envoys, where the newest version calls the oldest.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const LOOPBACK = '127.0.0.1'
const QUERY = 'access_token=a-secret&custom=a-secret'
const bed = new TestBed()
let datacenter: Datacenter
let api: Envoy
let web: Envoy
let upstream = 0
let exposed = 0

/** Responds with the trace context that it received. */
const application = createServer(({ headers }, response) => response.end(headers['traceparent'] ?? 'untraced'))
/** The bodies of the collector's export requests. */
const exported: Buffer[] = []
const collector = createHttp2Server().on('stream', (stream: ServerHttp2Stream, headers) => {
  stream.on('error', () => undefined)
  if (headers[':path'] === '/opentelemetry.proto.collector.trace.v1.TraceService/Export') {
    stream.on('data', (chunk: Buffer) => exported.push(chunk))
  }
  stream.on('end', () =>
    stream.respond({ 'content-type': 'application/grpc', 'grpc-status': '0' }, { endStream: true }),
  )
})

async function get(port: number, path = '/', headers = {}): Promise<string> {
  const [response] = await once(request({ host: LOOPBACK, port, path, headers, agent: false }).end(), 'response')
  return text(response)
}
const writeDefaults = (entry: object) =>
  datacenter.client.expect('PUT', '/v1/config', {
    body: { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' }, ...entry },
  })

before(async () => {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...more] = await findFreePorts(12)
  const [otlp, app, apiPort, webPort] = more
  ;[upstream = 0, exposed = 0] = more.slice(4)
  await once(collector.listen(otlp, LOOPBACK), 'listening')
  await once(application.listen(app, LOOPBACK), 'listening')
  const traffic = { access_logs: true, tracing: { otlp_endpoint: `localhost:${otlp}`, sampling_percent: 100 } }
  datacenter = await bed.make({
    name: 'dc1',
    ports: { http, dns, server, serf_lan, serf_wan, grpc },
    settings: { traffic },
  })
  datacenter.startServer()
  await datacenter.ready()
  await writeDefaults({})
  const Expose = { Paths: [{ Path: '/health', LocalPathPort: app, ListenerPort: exposed }] }
  const Upstreams = [{ DestinationName: 'api', LocalBindPort: upstream }]
  for (const [Name, SidecarService] of [
    ['api', { Port: apiPort, Proxy: { Expose } }],
    ['web', { Port: webPort, Proxy: { Upstreams, Config: { fixed_identity: true } } }],
  ] as const) {
    const body = { Name, Address: LOOPBACK, Port: app, Connect: { SidecarService } }
    await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  }
  const common = { folder: bed.root, datacenter, flags: ['--file-flush-interval-msec', '50'] }
  api = await startEnvoy(bed.programs, { ...common, id: 'api-sidecar-proxy', binary: OLD_ENVOY })
  // A pod with a fixed identity shares its outbound listeners with other services.
  const env = { OTEL_RESOURCE_ATTRIBUTES: 'service.name=web' }
  web = await startEnvoy(bed.programs, { ...common, env, id: 'web-sidecar-proxy' })
  await eventually('web starts a sampled trace', async () => assert.match(await get(upstream), /^00-\w{32}-\w{16}-01$/))
})

after(async () => {
  await bed.stop()
  application.close()
  collector.close()
})

test("both sidecars send spans of the application's trace, under their services' names and without the query", async () => {
  const trace = '0af7651916cd43dd8448eb211c80319c'
  await eventually('the collector has spans of both services', async () => {
    assert.match(
      await get(upstream, `/traced?${QUERY}`, { traceparent: `00-${trace}-b7ad6b7169203331-01` }),
      new RegExp(trace),
    )
    const bodies = exported.filter((body) => body.includes(Buffer.from(trace, 'hex')))
    const services = bodies.map((body) => /service\.name.{4}(api|web)/s.exec(body.toString('latin1'))?.[1])
    assert.deepEqual([...new Set(services)].sort(), ['api', 'web'])
  })
  const spans = Buffer.concat(exported).toString('latin1')
  assert.ok(spans.includes(`http://${LOOPBACK}:${upstream}/traced`))
  assert.doesNotMatch(spans, /a-secret/)
})

test('health checks on an exposed path start no trace', async () => {
  assert.equal(await get(exposed, '/health'), 'untraced')
})

test('both sidecars log each request, without the query', async () => {
  await get(upstream, `/logged?${QUERY}`)
  for (const { program } of [api, web]) {
    await eventually('Envoy logs', () => assert.match(program.output, /"path":"\/logged"/))
    assert.doesNotMatch(program.output, /a-secret/)
  }
})

test('tracing and access logs in proxy-defaults replace those of the server', async () => {
  // The oldest Envoy would keep its settings for the connection that web's sidecar reuses.
  await api.program.stop()
  api = await startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'api-sidecar-proxy' })
  await eventually('api responds again', async () => assert.match(await get(upstream), /^00-/))
  await writeDefaults({
    AccessLogs: { Enabled: true, TextFormat: 'own format %REQ(:PATH)%' },
    Config: { protocol: 'http', envoy_listener_tracing_json: '{"random_sampling": {"value": 0}}' },
  })
  await eventually('the entry applies', async () => {
    assert.equal(await get(upstream, '/own'), 'untraced')
    assert.match(web.program.output, /own format \/own/)
  })
  assert.doesNotMatch(datacenter.server?.output ?? '', /NACK/)
})
