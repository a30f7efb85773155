/**
 * Tests that a request which has not reached an application is marked and goes to another instance, and no other request.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer, type IncomingHttpHeaders, type RequestListener, request } from 'node:http'
import { connect as connectHttp2, createServer as createHttp2Server } from 'node:http2'
import { type TestContext, test } from 'node:test'
import { CompiledDiscoveryChain } from '#codec'
import { REFUSED_HEADER, type ResolvedTarget } from '#mesh'
import { freePort, LOOPBACK, listening, sidecar, sidecarConfigOf, spiffe } from './testing/sidecar-fixture.ts'

const ConnectTimeoutMs = 30_000

/** Starts a sidecar of api. With a request timeout it parses requests, and otherwise it relays bytes. */
async function instance(protocol: string, app: number, RequestTimeoutMs = 30_000): Promise<number> {
  const port = await freePort()
  const own = sidecarConfigOf({ service: 'api', port, app, protocol })
  const LocalApp = { ...own.Public.LocalApp, ConnectTimeoutMs, RequestTimeoutMs }
  await sidecar().proxy.apply({ ...own, Public: { ...own.Public, LocalApp } })
  return port
}

/** Starts a caller that prefers the instances in their order. With `tcp`, it shows their responses unchanged. */
const caller = (Protocol: string, ...instances: number[]) => callerOf({}, Protocol, instances)

async function callerOf(target: Partial<ResolvedTarget>, Protocol: string, instances: number[]): Promise<number> {
  const port = await freePort()
  const own = sidecarConfigOf({ service: 'web', port: 0, upstream: { port, to: 1, identity: spiffe('api') } })
  const Endpoints = instances.map((Port, at) => ({ Address: LOOPBACK, Port, Healthy: true, Weight: 1e12 ** -at }))
  const Chain = CompiledDiscoveryChain.fromJson({ StartNode: 'api' }, '', { unknownKeys: 'refuse' })
  await sidecar().proxy.apply({
    ...own,
    Upstreams: own.Upstreams.map((each) => ({ ...each, Protocol, Chain, ClusterOfNode: { api: 'api' } })),
    Clusters: own.Clusters.map((each) => ({
      ...each,
      Targets: [{ ...each.Targets[0]!, ConnectTimeoutMs, Endpoints, ...target }],
    })),
  })
  return port
}

/** Returns a function that posts over one connection, and returns the status and whether the response is marked. */
function client(context: TestContext, protocol: string, port: number) {
  const summary = (status: unknown, headers: IncomingHttpHeaders) =>
    `${status}${REFUSED_HEADER in headers ? ' refused' : ''}`
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const session = protocol === 'http' ? undefined : connectHttp2(`http://${LOOPBACK}:${port}`).on('error', () => {})
  context.after(() => (session ?? agent).destroy())
  return async (body = '', path = '/') => {
    if (session) {
      const [headers] = await once(session.request({ ':method': 'POST', ':path': path }).end(body).resume(), 'response')
      return summary(headers[':status'], headers)
    }
    const [response] = await once(request({ host: LOOPBACK, port, path, method: 'POST', agent }).end(body), 'response')
    return summary(response.resume().statusCode, response.headers)
  }
}

async function application(protocol: string) {
  const seen: string[] = []
  const serve: RequestListener = ({ url = '', socket }, response) => {
    seen.push(url)
    if (url === '/crash') return void (protocol === 'http' ? socket.destroy() : crash())
    if (url === '/marked') response.setHeader(REFUSED_HEADER, 'copied')
    response.writeHead(url === '/' ? 200 : 503).end()
  }
  const server = protocol === 'http' ? createServer(serve) : createHttp2Server(serve as never)
  let crash = () => {}
  server.on('connection', (socket) => {
    crash = () => socket.destroy()
  })
  return { seen, server, port: await listening(server) }
}

for (const protocol of ['http', 'http2']) {
  test(`${protocol}: a destination marks a request whose connection its application refuses`, async (context) => {
    for (const timeoutMs of [0, 30_000]) {
      const port = await caller('tcp', await instance(protocol, await freePort(), timeoutMs))
      const post = client(context, protocol, port)
      assert.deepEqual([await post('body'), await post()], ['502 refused', '502 refused'])
    }
  })

  test(`${protocol}: a destination marks no request that its application has received`, async (context) => {
    const to = await instance(protocol, (await application(protocol)).port)
    const post = async (path: string) => client(context, protocol, await caller('tcp', to))('', path)
    assert.deepEqual([await post('/marked'), await post('/crash')], ['503', '502'])
  })

  test(`${protocol}: a caller leaves a refusing instance, and hides the marker`, async (context) => {
    const { seen, port } = await application(protocol)
    const [down, up] = [await instance(protocol, await freePort()), await instance(protocol, port)]
    const post = client(context, protocol, await caller(protocol, down, up))
    assert.deepEqual([await post('body'), await post('body'), await post('body')], ['502', '200', '200'])
    assert.equal(seen.length, 2)
    assert.equal(await client(context, protocol, await caller(protocol, down))(), '502')
  })

  test(`${protocol}: a broken page is not repeated, and moves no request to another instance`, async (context) => {
    const [first, second] = [await application(protocol), await application(protocol)]
    const port = await caller(protocol, await instance(protocol, first.port), await instance(protocol, second.port))
    const paths = [...Array(6).fill('/broken'), '/marked', '/']
    for (const path of paths) await client(context, protocol, port)('', path)
    assert.deepEqual([first.seen, second.seen], [paths, []])
  })
}

test('a refused HTTP/1.1 request without a body reaches another instance, once', async (context) => {
  const { seen, port } = await application('http')
  const down = [await instance('http', await freePort(), 0), await instance('http', await freePort())]
  const post = client(context, 'http', await caller('http', ...down, await instance('http', port)))
  assert.deepEqual([await post(), seen], ['200', ['/']])
})

test("an application's own mark behind a TCP sidecar repeats no request", async (context) => {
  const { seen, port } = await application('http')
  const instances = [await instance('tcp', port), await instance('tcp', port)]
  const post = client(context, 'http', await callerOf({ ForwardsMarks: true }, 'http', instances))
  assert.deepEqual([await post('', '/marked'), seen], ['503', ['/marked']])
})

test('a refused request reaches an instance that has returned, although that is still avoided', async (context) => {
  const [first, second] = [await application('http'), await application('http')]
  const port = await caller('http', await instance('http', first.port), await instance('http', second.port))
  const post = client(context, 'http', port)
  await once(first.server.close(), 'close')
  assert.deepEqual([await post(), second.seen], ['200', ['/']])
  await once(first.server.listen(first.port, LOOPBACK), 'listening')
  await once(second.server.close(), 'close')
  // The first request can meet the close of the idle connection, and may then have arrived.
  await post()
  assert.deepEqual([await post(), first.seen.at(-1)], ['200', '/'])
})
