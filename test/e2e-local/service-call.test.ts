/**
 * A service calls a service in another datacenter through its sidecar, both mesh gateways and the destination's
 * sidecar, with end-to-end mTLS, according to config entries and intentions.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, createServer as createHttpServer, type RequestListener, request, type Server } from 'node:http'
import { createServer as createHttpsServer, type ServerOptions } from 'node:https'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { HANSE } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'
const CALLED = { timeoutMs: 30_000 }

const bed = new TestBed()
let dc1: Datacenter
let dc2: Datacenter
let dc3: Datacenter
const backends: Server[] = []
/** Local port of the upstream listener for api in web's sidecar. */
let upstream = 0

/** @param tls - for a server that terminates TLS itself */
async function listen(name: string, tls?: ServerOptions): Promise<{ server: Server; port: number }> {
  const answer: RequestListener = (incoming, outgoing) => {
    outgoing.setHeader('x-served-by', name).setHeader('x-path', incoming.url ?? '')
    incoming.pipe(outgoing)
  }
  const server = tls === undefined ? createHttpServer(answer) : createHttpsServer(tls, answer)
  server.listen(0, LOOPBACK)
  await once(server, 'listening')
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  return { server, port: address.port }
}

before(async () => {
  const gateway = await bed.address()
  dc1 = await bed.make({ name: 'dc1' })
  dc1.startServer()
  dc1.startGateway(gateway)
  dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway] })
  dc2.startServer()
  dc2.startGateway(await bed.address())
  dc3 = await bed.make({ name: 'dc3', primaryGateways: [gateway] })
  dc3.startServer()
  dc3.startGateway(await bed.address())
  await readEachOther([dc1, dc2, dc3])

  // No entry sets a mesh gateway mode: calls take the gateways because the servers do.
  await serve(dc2, 'api')
  await serve(dc3, 'api')
  upstream = await startCaller(dc1, 'web', dc2)
})
after(async () => {
  await bed.stop()
  for (const backend of backends) backend.close()
})

/** Starts a service with a sidecar. Its responses identify the instance. */
async function serve(where: Datacenter, name: string): Promise<void> {
  const { server, port } = await listen(`${name} in ${where.name}`)
  backends.push(server)
  const [Port = 0] = await findFreePorts(1)
  await where.client.expect('PUT', '/v1/agent/service/register', {
    body: { Name: name, Port: port, Address: LOOPBACK, Connect: { SidecarService: { Port } } },
  })
  where.startSidecar(name)
}

/** Starts a caller whose sidecar has an upstream in another datacenter. @returns the upstream's local port */
async function startCaller(where: Datacenter, name: string, target: Datacenter, called = 'api'): Promise<number> {
  const [Port = 0, LocalBindPort = 0] = await findFreePorts(2)
  const Upstreams = [{ DestinationName: called, Datacenter: target.name, LocalBindPort }]
  await where.client.expect('PUT', '/v1/agent/service/register', {
    body: { Name: name, Port: 9, Address: LOOPBACK, Connect: { SidecarService: { Port, Proxy: { Upstreams } } } },
  })
  where.startSidecar(name)
  return LocalBindPort
}

/** @param agent - reuses connections; by default each call opens a new one */
async function call(body: string, port = upstream, by = 'api in dc2', agent: Agent | false = false): Promise<string> {
  const asked = request({ host: LOOPBACK, port, method: 'POST', agent, timeout: 5_000 })
  asked.on('timeout', () => asked.destroy(new Error('request timed out')))
  asked.end(body)
  const [answer] = await once(asked, 'response')
  let text = ''
  for await (const part of answer) text += part
  assert.equal(answer.headers['x-served-by'], by)
  return text
}

/** @param datacenter - the source datacenter; defaults to all */
async function intend(action: string, datacenter?: string): Promise<void> {
  await dc1.client.expect('PUT', '/v1/connect/intentions/exact', {
    query: { source: 'web', destination: 'api', ...(datacenter && { 'source-datacenter': datacenter }) },
    body: { Action: action },
  })
}

test('web in dc1 calls api in dc2 through both gateways', async () => {
  await eventually('the call succeeds', async () => assert.equal(await call('hello'), 'hello'), CALLED)
  const large = 'x'.repeat(1 << 20)
  assert.equal(await call(large), large)
  // On loopback, a direct call would succeed too.
  const chain = await dc1.client.json('GET', '/v1/discovery-chain/api', { query: { 'compile-dc': 'dc2' } })
  assert.match(JSON.stringify(chain), /"MeshGateway":\{"Mode":"local"\}/)
})

test('a deny intention blocks calls, including on a keep-alive connection, until an intention allows them', async () => {
  const keeping = new Agent({ keepAlive: true, maxSockets: 1 })
  assert.equal(await call('hello', upstream, undefined, keeping), 'hello')
  const [kept] = Object.values(keeping.freeSockets).flat()
  assert.ok(kept)
  const closed = once(kept, 'close')
  await intend('deny')
  await closed
  await assert.rejects(call('hello'))
  keeping.destroy()
  await intend('allow')
  await eventually('the call succeeds', () => call('hello'))
})

test('an intention with a source datacenter applies only to callers in that datacenter', async () => {
  await intend('deny')
  await eventually('the call is refused', () => assert.rejects(call('hello')))
  await intend('allow', 'dc1')
  await eventually('the call succeeds', () => call('hello'))
  await intend('deny', 'dc1')
  await intend('allow')
  await eventually('the call is refused', () => assert.rejects(call('hello')))
  await dc1.client.expect('DELETE', '/v1/connect/intentions/exact', {
    query: { source: 'web', destination: 'api', 'source-datacenter': 'dc1' },
  })
  await eventually('the call succeeds', () => call('hello'))
})

test('an L7 intention allows one path and denies others on the same connection', async () => {
  const write = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  const Permissions = [
    { Action: 'allow', HTTP: { PathPrefix: '/open' } },
    { Action: 'deny', HTTP: { PathPrefix: '/' } },
  ]
  await write({ Kind: 'service-defaults', Name: 'api', Protocol: 'http' })
  await write({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
  const agent = new Agent({ keepAlive: true, maxSockets: 1 })
  const statusOf = async (path: string) => {
    const asked = request({ host: LOOPBACK, port: upstream, path, agent }).end()
    const [answer] = await once(asked, 'response')
    await once(answer.resume(), 'end')
    return answer.statusCode
  }
  await eventually('the other path is denied', async () => assert.equal(await statusOf('/other'), 403), CALLED)
  assert.deepEqual([await statusOf('/open/x'), await statusOf('/open/../other')], [200, 403])
  agent.destroy()
  await dc1.client.expect('DELETE', '/v1/config/service-intentions/api')
  await dc1.client.expect('DELETE', '/v1/config/service-defaults/api')
  await eventually('every call succeeds', () => call('hello'), CALLED)
})

test('a named port of a service is reachable through both gateways until it is removed', async () => {
  const [usual, admin] = [await listen('shop'), await listen('admin of shop')]
  backends.push(usual.server, admin.server)
  const [sidecar = 0, web = 0, whole = 0, named = 0] = await findFreePorts(4)
  const register = (where: Datacenter, body: object) =>
    where.client.expect('PUT', '/v1/agent/service/register', { body: { Address: LOOPBACK, ...body } })
  const shop = (Ports: readonly object[]) =>
    register(dc2, { Name: 'shop', Ports, Connect: { SidecarService: { Port: sidecar } } })
  const http = { Name: 'http', Port: usual.port, Default: true }
  await shop([{ Name: 'admin', Port: admin.port }, http])
  dc2.startSidecar('shop')
  const toShop = { DestinationName: 'shop', Datacenter: 'dc2' }
  const Upstreams = [
    { ...toShop, LocalBindPort: whole },
    { ...toShop, DestinationPort: 'admin', LocalBindPort: named },
  ]
  await register(dc1, { Name: 'clerk', Port: 9, Connect: { SidecarService: { Port: web, Proxy: { Upstreams } } } })
  dc1.startSidecar('clerk')
  await eventually('the service is called', () => call('hello', whole, 'shop'), CALLED)
  await eventually('its named port is called', () => call('hello', named, 'admin of shop'), CALLED)
  await shop([http])
  await eventually('the port is gone', () =>
    assert.rejects(call('hello', named, 'admin of shop'), /socket hang up|ECONN/),
  )
  await call('hello', whole, 'shop')
})

test('routes send paths to a subset behind the gateway and to another datacenter, and ignored settings are reported', async () => {
  const http = { Kind: 'service-defaults', Protocol: 'http' }
  const entries = [
    { ...http, Name: 'api' },
    { ...http, Name: 'far' },
    { Kind: 'service-resolver', Name: 'far', Redirect: { Service: 'api', Datacenter: 'dc3' } },
    { Kind: 'service-resolver', Name: 'api', Subsets: { one: { Filter: 'Service.Port != 1' } } },
    {
      Kind: 'service-router',
      Name: 'api',
      Routes: [
        { Match: { HTTP: { PathPrefix: '/far' } }, Destination: { Service: 'far', IdleTimeout: '1m' } },
        { Match: { HTTP: { PathPrefix: '/one' } }, Destination: { ServiceSubset: 'one', PrefixRewrite: '/two' } },
      ],
    },
  ]
  for (const body of entries) await dc1.client.expect('PUT', '/v1/config', { body })
  const answerTo = async (path: string) => {
    const asked = request({ host: LOOPBACK, port: upstream, path, agent: false }).end()
    const [answer] = await once(asked, 'response')
    answer.resume()
    return `${answer.statusCode} ${answer.headers['x-served-by']} ${answer.headers['x-path']}`
  }
  await eventually(
    'each path reaches its destination',
    async () =>
      assert.deepEqual(await Promise.all(['/far/1', '/one/1', '/'].map(answerTo)), [
        '200 api in dc3 /far/1',
        '200 api in dc2 /two/1',
        '200 api in dc2 /',
      ]),
    CALLED,
  )
  const words = ['connect', 'proxy', '-check', '-sidecar-for', 'web', '-http-addr', dc1.client.address]
  const check = bed.programs.start('check', [HANSE, ...words])
  await check.says('No effect on the built-in sidecar: upstream "api?dc=dc2": IdleTimeout of a route')
  for (const { Kind, Name } of entries.reverse()) {
    await dc1.client.expect('DELETE', `/v1/config/${Kind}/${Name}`)
  }
  await eventually('every call succeeds', () => call('hello'), CALLED)
})

/** Serves `name` in dc2 without a sidecar, terminating mTLS itself, and calls it from dc1. */
async function callWithoutSidecar(name: string, registration: object): Promise<void> {
  const leaf = (await dc2.client.json('GET', `/v1/agent/connect/ca/leaf/${name}`)) as Record<string, string>
  const { Roots } = (await dc2.client.json('GET', '/v1/connect/ca/roots')) as { Roots: { RootCert: string }[] }
  const trusts = { ca: Roots.map(({ RootCert }) => RootCert), requestCert: true, rejectUnauthorized: true }
  const { server, port } = await listen(`${name} in dc2`, { cert: leaf.CertPEM, key: leaf.PrivateKeyPEM, ...trusts })
  backends.push(server)
  await dc2.client.expect('PUT', '/v1/agent/service/register', {
    body: { Port: port, Address: LOOPBACK, ...registration },
  })
  const local = await startCaller(dc1, `calls-${name}`, dc2, name)
  const answered = async () => assert.equal(await call('hello', local, `${name} in dc2`), 'hello')
  await eventually('the call succeeds', answered, CALLED)
}

test('a connect-native service of another datacenter, which has no sidecar, is called through both gateways', () =>
  callWithoutSidecar('native', { Name: 'native', Connect: { Native: true } }))

test('a service outside of the mesh is called through the terminating gateway of another datacenter', async () => {
  const body = { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'outside' }] }
  await dc1.client.expect('PUT', '/v1/config', { body })
  await callWithoutSidecar('outside', { Kind: 'terminating-gateway', Name: 'exit' })
})

test('a sidecar that is started before its agent waits for it', async () => {
  const [port = 0] = await findFreePorts(1)
  const words = ['connect', 'proxy', '-sidecar-for', 'web', '-http-addr', `${LOOPBACK}:${port}`]
  const sidecar = bed.programs.start('early sidecar', [HANSE, ...words])
  await sidecar.says('waiting for the agent')
  const agent = createHttpServer((_, answer) => answer.writeHead(503).end())
  agent.listen(port, LOOPBACK)
  await once(agent, 'request')
  assert.ok(sidecar.running)
  await sidecar.stop()
  agent.close()
})

test("calls keep working while the primary's server is down, and after it restarts", async () => {
  await dc1.server?.stop('SIGKILL')
  assert.equal(await call('hello'), 'hello')
  dc1.startServer()
  await dc1.ready()
  await eventually('the call succeeds', () => call('hello'))
})

test('two secondaries call each other, including from new services, while the primary and its gateway are down', async () => {
  const both = [
    [dc2, dc3],
    [dc3, dc2],
  ] as const
  const calls = async (name: string) => {
    for (const [from, to] of both) {
      const port = await startCaller(from, name, to)
      await eventually(
        `the call from ${name} in ${from.name} succeeds`,
        () => call('hello', port, `api in ${to.name}`),
        CALLED,
      )
      known.push([port, `api in ${to.name}`])
    }
  }
  const known: [number, string][] = []
  await calls('early')
  await Promise.all([dc1.server?.stop('SIGKILL'), dc1.gateway?.stop('SIGKILL')])
  for (const [port, by] of known) assert.equal(await call('hello', port, by), 'hello')
  await eventually('the primary is reported unreachable', async () =>
    assert.match(await dc2.readError('dc1'), /^Remote DC has no/),
  )
  await calls('late')
  for (const [port, by] of known) assert.equal(await call('hello', port, by), 'hello')
})
