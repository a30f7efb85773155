/**
 * JWTs and external authorization at a real Envoy gateway, with a real oauth2-proxy. The long form uses the oldest
 * supported Envoy.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import { createServer as createHttp2Server, type ServerHttp2Stream } from 'node:http2'
import { buffer, text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { ENVOY, OLD_ENVOY } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { startOauth2Proxy } from '../support/gateway-tokens.ts'
import { LONG } from '../support/long.ts'
import { startTokenIssuer, type TokenIssuer } from '../support/token-issuer.ts'
import { GatewayWorld, LOOPBACK } from './gateway-world.ts'

const world = new GatewayWorld()
const [okta, other] = await Promise.all([startTokenIssuer(), startTokenIssuer()])
const bearer = async (issuer: TokenIssuer, claims = {}, isExpired = false) => ({
  authorization: `Bearer ${await issuer.token({ claims, isExpired })}`,
})
const ADA = await bearer(okta, { email: 'ada@example.com' })
const agent = new Agent({ keepAlive: true, maxSockets: 1 })
const streams: ServerResponse[] = []
let ports: Record<'edge' | 'guarded' | 'entries', number>

async function call(path: string, headers: Record<string, string> = {}, { port = ports.edge, body = '' } = {}) {
  const sent = request({ host: LOOPBACK, port, path, headers, agent, method: body ? 'POST' : 'GET' }).end(body)
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  const { socket } = sent
  const content = await text(response)
  const seen = response.statusCode === 200 ? JSON.parse(content) : {}
  return { status: response.statusCode, headers: response.headers, seen, socket }
}
const statusOf = async (...args: Parameters<typeof call>) => (await call(...args)).status
const becomes = (status: number, ...args: Parameters<typeof call>) =>
  eventually(`${args[0]} gets ${status}`, async () => assert.equal(await statusOf(...args), status))

const jwt = (Name: string, ...VerifyClaims: object[]) => ({ Providers: [{ Name, VerifyClaims }] })
const ADMINS = { Path: ['groups'], Value: 'admin', Match: 'contains' }
const rule = (Value: string, Access?: object) => ({
  Matches: [{ Path: { Type: 'prefix', Value } }],
  Backends: [{ Target: { Service: 'app' }, Weight: Access ? 0 : 1 }],
  ...(Access && { Access: { Weights: [1], ...Access } }),
})
const asking = (Service: string, more: object = {}) => ({ ExternalAuth: { Target: { Service }, ...more } })
const publish = (Name: string, Rules: readonly object[], Listener = 'edge') =>
  world.put('internal/gateway-api', {
    PutRoutes: [
      {
        ID: `HTTPRoute/shop/${Name}`,
        Kind: 'HTTPRoute',
        Namespace: 'shop',
        Name,
        Rules,
        Gateways: [{ Gateway: 'edge', Listener }],
      },
    ],
  })
const diagnosed = (pattern: RegExp) =>
  eventually(`troubleshoot reports ${pattern}`, async () => {
    const { body } = await world.datacenter.client.expect(
      'GET',
      '/v1/internal/troubleshoot/call?source=edge&destination=app',
    )
    assert.match(String(body), pattern)
  })

/** Allows a CheckRequest that contains the password. */
const grpcAuthorizer = () =>
  createHttp2Server().on('stream', async (stream: ServerHttp2Stream) => {
    const code = (await buffer(stream)).includes('open-sesame') ? 0 : 7
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true })
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
    stream.end(Buffer.from([0, 0, 0, 0, 4, 0x0a, 2, 0x08, code]))
  })

before(async () => {
  const root = randomUUID()
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: root } }
  await world.start({ acl }, root)
  const tokenOf = async (ServiceName: string) => {
    const token = randomUUID()
    await world.put('acl/token', { SecretID: token, ServiceIdentities: [{ ServiceName }] })
    return { token }
  }
  const Sources = ['edge', 'entries'].map((Name) => ({ Name, Action: 'allow' }))
  await world.write({ Kind: 'service-intentions', Name: '*', Sources })
  ports = { edge: world.port(), guarded: world.port(), entries: world.port() }
  const app = createServer(async (asked, response) => {
    if (asked.url !== '/stream') return void response.end(JSON.stringify({ ...asked.headers, body: await text(asked) }))
    streams.push(response)
    response.write('a')
  })
  const oauth2Port = world.port()
  const Access = {
    Protocol: 'HTTP',
    Override: [jwt('okta', { Path: ['client_id'], Value: 'app' })],
    Default: [jwt('okta', ADMINS)],
  }
  const Listeners = [
    { Name: 'edge', Port: ports.edge, Protocol: 'HTTP' },
    { Name: 'guarded', Port: ports.guarded, Protocol: 'TCP', Access },
  ]
  await world.put('internal/gateway-api', {
    PutGateways: [{ Service: 'edge', Namespace: 'shop', Name: 'edge', Listeners }],
  })
  await world.write(
    { ...okta.entry('okta', { CacheDuration: '1s' }), Forwarding: { HeaderName: 'X-Claims' } },
    other.entry('other'),
    {
      Kind: 'service-defaults',
      Name: 'app',
      Protocol: 'http',
    },
  )
  await publish('open', [rule('/')])
  const binary = LONG ? OLD_ENVOY : ENVOY
  await Promise.all([
    startOauth2Proxy(world.bed.programs, oauth2Port, okta.url),
    world.sidecar('app', await world.listen(app), [], await tokenOf('app')),
    world.sidecar('oauth2', oauth2Port, [], await tokenOf('oauth2')),
    world.sidecar('authz', await world.listen(grpcAuthorizer()), [], await tokenOf('authz')),
    world.gateway('api-gateway', 'edge', { binary, ...(await tokenOf('edge')) }),
    world.gateway('api-gateway', 'entries', { binary, ...(await tokenOf('entries')) }),
  ])
  await becomes(200, '/')
})
after(async () => {
  agent.destroy()
  for (const issuer of [okta, other]) issuer.close()
  await world.stop()
})

test('the first check never lets an earlier connection pass unchecked, and neither it nor its removal ends a stream', async () => {
  const sent = request({ host: LOOPBACK, port: ports.edge, path: '/stream', agent: false }).end()
  const [stream] = (await once(sent, 'response')) as [IncomingMessage]
  const earlier = new Agent({ keepAlive: true })
  const statusOn = async (via: Agent | false) => {
    const [response] = await once(
      request({ host: LOOPBACK, port: ports.edge, path: '/first', agent: via }).end(),
      'response',
    )
    await text(response)
    return response.statusCode
  }
  assert.equal(await statusOn(earlier), 200)
  await publish('first', [rule('/first', { JWT: [jwt('okta')] })])
  await eventually('a new connection is checked', async () => assert.equal(await statusOn(false), 401))
  assert.equal(await statusOn(earlier), 503)
  await eventually('the client reconnects', async () => assert.equal(await statusOn(earlier), 401))
  await publish('first', [rule('/first')])
  await eventually('the check is gone', async () => assert.equal(await statusOn(earlier), 200))
  earlier.destroy()
  const { body } = await world.envoys.get('edge')!.admin.expect('GET', '/stats?filter=total_filter_chains_draining')
  // The oldest Envoy cannot make clients reconnect without a drain.
  if (!LONG) assert.match(String(body), /: 0$/m)
  streams[0]!.end('b')
  assert.equal(await text(stream), 'ab')
})

test('a rule that requires a token responds with 401 or 403, and passes a good token on', async () => {
  await world.write({
    Kind: 'jwt-provider',
    Name: 'file',
    JSONWebKeySet: { Local: { Filename: world.file('keys', '') } },
  })
  const JWKSCluster = { TLSCertificates: { TrustedCA: { Filename: '/missing/ca.pem' } } }
  await world.write(okta.entry('ca', { URI: `https://${LOOPBACK}:${world.port()}/jwks`, JWKSCluster }))
  const broken = [
    rule('/ca', { JWT: [jwt('ca')] }),
    rule('/lost', { JWT: [jwt('lost')] }),
    rule('/file', { JWT: [jwt('file')] }),
  ]
  await publish('tokens', [rule('/admin', { JWT: [jwt('okta', ADMINS)] }), ...broken])
  const admin = await bearer(okta, { groups: ['staff', 'admin'] })
  await becomes(401, '/admin')
  await becomes(200, '/admin', admin)
  assert.equal((await call('/admin', admin)).seen.authorization, admin.authorization)
  const forged = { ...admin, 'x-claims': 'forged' }
  assert.equal((await call('/admin', forged)).seen['x-claims'], admin.authorization.split('.')[1])
  const { seen } = await call('/', forged)
  assert.deepEqual([seen.authorization, seen['x-claims']], [admin.authorization, undefined])
  assert.equal((await call('/admin')).headers['www-authenticate'], 'Bearer')
  for (const bad of [
    await bearer(okta, { groups: ['admin'] }, true),
    await bearer(other, { groups: ['admin'] }),
    { authorization: 'Bearer x' },
  ]) {
    const { status, headers } = await call('/admin', bad)
    assert.deepEqual([status, headers['www-authenticate']], [401, 'Bearer error="invalid_token"'])
    assert.equal((await call('/', bad)).seen.authorization, bad.authorization)
  }
  assert.equal(await statusOf('/admin', await bearer(okta, { groups: ['staff'] })), 403)
  assert.deepEqual([await statusOf('/lost', admin), await statusOf('/file', admin)], [500, 500])
  assert.equal(await statusOf('/ca', admin), 500)
  assert.equal(await statusOf('/admin', { authorization: admin.authorization.replace('B', 'b') }), 200)
  await diagnosed(/JWT provider \\"lost\\" does not exist/)
})

test('no other spelling of a protected path reaches an open rule', async () => {
  for (const path of [
    '//admin',
    '/admin;x',
    '/admin%2Fusers',
    '/x/..%2Fadmin',
    '//admin/%',
    '//lost',
    '/Admin/users',
    '//ADMIN',
  ])
    assert.equal(await statusOf(path), 403, path)
  for (const path of ['/x/../admin', '/%61dmin', '/admin/a%2Fb']) assert.equal(await statusOf(path), 401, path)
  for (const path of ['/a%2Fb', '//administrator', '/x;y?to=//admin']) assert.equal(await statusOf(path), 200, path)
  assert.equal(await statusOf('/admin', { connection: 'upgrade', upgrade: 'websocket' }), 401)
  assert.equal(await statusOf('/admin/a%2Fb', await bearer(okta, { groups: ['admin'] })), 200)
})

test("a rule's own path is no other spelling of a protected one", async () => {
  const Matches = [{ Path: { Type: 'regex', Value: '/users/.*' } }]
  await publish('users', [{ ...rule('', { JWT: [jwt('okta')] }), Matches }])
  await becomes(403, '/users')
  await publish('list', [{ ...rule(''), Matches: [{ Path: { Type: 'exact', Value: '/users' } }] }])
  await becomes(200, '/users')
  for (const path of ['/Users', '//users', '/USERS/1']) assert.equal(await statusOf(path), 403, path)
})

test('no path leaves an open prefix for the protected one around it', async () => {
  await publish('around', [rule('/site', { JWT: [jwt('okta')] }), rule('/site/public')])
  await becomes(401, '/site')
  for (const path of ['/site/public/..%2Fusers', '/site/public/..%252Fusers'])
    assert.equal(await statusOf(path), 403, path)
  assert.ok([401, 403].includes(Number(await statusOf('/site/public/..;/users'))))
  for (const path of ['/site/public/a%2Fb', '/site/public/a;b', '/site/public/a%20b', '/site/public/.a'])
    assert.equal(await statusOf(path), 200, path)
})

test("keys outlast their server's failure and another route's edit, and a lack of keys is named", async (context) => {
  context.after(() => {
    okta.trouble = other.trouble = undefined
  })
  okta.trouble = other.trouble = 'error'
  const before = okta.keyRequests
  await eventually('a refresh fails', async () => assert.ok(okta.keyRequests > before))
  await publish('tenant', [rule('/tenant', { JWT: [jwt('other')] })])
  await becomes(401, '/tenant')
  assert.equal(await statusOf('/tenant', await bearer(other)), 200)
  assert.equal(await statusOf('/admin', await bearer(okta, { groups: ['admin'] })), 200)
  okta.trouble = undefined
  await world.write(other.entry('other', { RequestTimeoutMs: 4_000 }))
  await becomes(503, '/tenant', await bearer(other))
  await diagnosed(/a proxy of edge denies requests with a JWT, because it cannot fetch/)
})

test("a rule's requirement replaces its listener's default, but not the override", async () => {
  await publish('guarded', [rule('/'), rule('/own', { JWT: [jwt('okta')] })], 'guarded')
  const on = { port: ports.guarded }
  await becomes(200, '/', await bearer(okta, { groups: ['admin'] }), on)
  assert.equal(await statusOf('/', {}, on), 401)
  assert.equal(await statusOf('/', await bearer(okta), on), 403)
  assert.equal(await statusOf('/own', await bearer(okta), on), 200)
  assert.equal(await statusOf('/own', await bearer(okta, { client_id: 'bank' }), on), 403)
})

test('config entries require tokens by listener, rule and service', async () => {
  const at = (Value: string, Filters: object, own: object = {}) => ({
    ...{ Matches: [{ Path: { Match: 'prefix', Value } }], Filters, Services: [{ Name: 'app', Filters: own }] },
  })
  await world.write(
    {
      Kind: 'api-gateway',
      Name: 'entries',
      Listeners: [{ Name: 'http', Port: ports.entries, Protocol: 'http', Default: { JWT: jwt('okta') } }],
    },
    {
      ...{ Kind: 'http-route', Name: 'app', Parents: [{ Kind: 'api-gateway', Name: 'entries' }] },
      Rules: [at('/', {}), at('/rule', { JWT: jwt('other') }), at('/service', {}, { JWT: jwt('other') })],
    },
  )
  const on = { port: ports.entries }
  await becomes(200, '/', await bearer(okta), on)
  assert.equal(await statusOf('/', await bearer(other), on), 401)
  for (const path of ['/rule', '/service'])
    assert.deepEqual(
      [await statusOf(path, await bearer(okta), on), await statusOf(path, await bearer(other), on)],
      [401, 200],
    )
})

const OAUTH2 = asking('oauth2', { ResponseHeaders: ['X-Auth-Request-Email', 'X-Auth-Request-Groups'] })

test('oauth2-proxy decides, and clients cannot supply its headers', async () => {
  await publish('external', [rule('/sso', OAUTH2), rule('/none', asking('oauth2'))])
  await becomes(302, '/sso')
  assert.ok((await call('/sso')).headers.location?.startsWith(`${okta.url}/login`))
  const own = { 'x-auth-request-email': 'eve', 'x-auth-request-groups': 'admin', x_auth_request_groups: 'admin' }
  const { seen } = await call('/sso', { ...ADA, ...own }, { body: 'order' })
  assert.deepEqual(
    [...Object.keys(own).map((name) => seen[name]), seen.body],
    ['ada@example.com', undefined, undefined, 'order'],
  )
  assert.notEqual(await statusOf('/sso', await bearer(okta, { email: 'eve@other.test' })), 200)
  const none = (await call('/none', ADA, { body: 'order' })).seen
  assert.deepEqual([none['x-auth-request-email'], none.body, none['content-length']], [undefined, 'order', '5'])
})

test('an HTTP service gets a body of exactly its limit, and no larger one', async () => {
  const limits = [1024, 2 * 1024 * 1024]
  await publish('bodies', [
    ...limits.map((MaxBodyBytes) => rule(`/body-${MaxBodyBytes}`, asking('app', { MaxBodyBytes }))),
    rule('/published', asking('')),
  ])
  await becomes(500, '/published')
  const post = (limit: number, bytes: number) => call(`/body-${limit}`, {}, { body: 'a'.repeat(bytes) })
  for (const limit of limits) assert.equal((await post(limit, limit)).seen.body?.length, limit)
  assert.equal((await post(1024, 1025)).status, 413)
})

test('a gRPC service gets the allowed headers and the body', async () => {
  await publish('grpc', [rule('/grpc', asking('authz', { IsGrpc: true, RequestHeaders: ['x-key'], MaxBodyBytes: 16 }))])
  await becomes(403, '/grpc')
  assert.equal(await statusOf('/grpc', { 'x-key': 'open-sesame' }), 200)
  assert.equal(await statusOf('/grpc', { 'x-other': 'open-sesame' }), 403)
  assert.equal(await statusOf('/grpc', {}, { body: 'open-sesame' }), 200)
  assert.equal(await statusOf('/grpc', {}, { body: 'open-sesame'.repeat(2) }), 413)
})

test("edits of keys, claims and authorization services fail no other caller's call, and close no connection", async () => {
  const admin = await bearer(okta, { groups: ['admin'] })
  const { socket } = await call('/')
  const until = (status: number, path: string, headers = {}) =>
    eventually(`${path} gets ${status}`, async () => {
      for (const each of [await call('/'), await call('/admin', admin), await call('/sso', ADA)])
        results.add(`${each.status} ${each.socket === socket}`)
      assert.equal(await statusOf(path, headers), status)
    })
  const results = new Set<string>()
  const either = { Providers: [{ Name: 'okta', VerifyClaims: [ADMINS] }, { Name: 'other' }] }
  await publish('tokens', [rule('/admin', { JWT: [either] })])
  await until(200, '/admin', await bearer(other))
  await world.write({ ...other.entry('other'), Audiences: ['bank'] })
  await until(401, '/admin', await bearer(other))
  await publish('grpc', [rule('/grpc', OAUTH2)])
  await until(302, '/grpc')
  assert.deepEqual([...results], ['200 true'])
})

test('requests fail if the service is invalid, down or denied, and troubleshoot names the cause', async () => {
  await publish('broken', [rule('/invalid', asking('')), rule('/down', asking('nobody'))])
  await becomes(500, '/invalid', ADA)
  assert.equal(await statusOf('/down', ADA), 503)
  await diagnosed(/rule 1 of HTTPRoute.shop.broken fail: .* needs a ReferenceGrant/)
  await diagnosed(/service nobody has no healthy endpoint/)
  assert.equal(await statusOf('/sso', ADA), 200)
  await world.write({ Kind: 'service-intentions', Name: 'oauth2', Sources: [{ Name: 'edge', Action: 'deny' }] })
  await becomes(503, '/sso', ADA)
  await diagnosed(/no intention allows edge to call its authorization service oauth2/)
  assert.equal(await statusOf('/'), 200)
})

test('a rate limit and a token both apply', async () => {
  const admin = await bearer(okta, { groups: ['admin'] })
  const Routes = [{ PathExact: '/admin/limited', PerAddress: { RequestsPerSecond: 1, RequestsMaxBurst: 2 } }]
  await world.write({
    Kind: 'service-defaults',
    Name: 'edge',
    Protocol: 'http',
    RateLimits: { InstanceLevel: { Routes } },
  })
  await eventually('the limit applies', async () => assert.equal(await statusOf('/admin/limited', admin), 429), {
    pollMs: 10,
  })
  await becomes(401, '/admin/limited')
  assert.deepEqual(
    [await statusOf('/admin'), await statusOf('/admin', admin), await statusOf('//admin')],
    [401, 200, 403],
  )
})
