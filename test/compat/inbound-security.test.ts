/**
 * The guarantees of docs/reference/security.md for sidecars, and the HTTP settings of `mesh`, at every inbound listener: real
 * Envoys as sidecars and as terminating, ingress and API gateways, and the built-in sidecar. The default policy is
 * allow, where a gap does the most harm.
 */
import assert from 'node:assert/strict'
import { createHmac, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { stat } from 'node:fs/promises'
import { Agent } from 'node:https'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect } from 'node:tls'
import { createCertificateAuthority, type PemCertAndKey } from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import { eventually } from '../support/eventually.ts'
import {
  type Listener,
  LOOPBACK,
  ParityWorld,
  type Request,
  responds,
  send,
  serverName,
  TRUST_DOMAIN,
  tlsOptions,
} from './parity-world.ts'

const XFCC = 'x-forwarded-client-cert'
const FORGED = { [XFCC]: 'URI=spiffe://forged' }
const LOOKALIKES = { X_Forwarded_Client_Cert: 'URI=spiffe://forged', 'x-envoy_external-address': 'forged' }
const FORGED_ADDRESS = { 'x-envoy-external-address': 'forged' }
const world = new ParityWorld()
const web = world.leaf('web')
/** The listeners of an ingress and an API gateway, both in front of `api`. */
const edges: Listener[] = []
const EDGE_HOST = { host: 'api.example.com' }

const deny = (HTTP: object) => ({ Action: 'deny', HTTP })
const allow = (HTTP: object) => ({ Action: 'allow', HTTP })
const permit = (...Permissions: readonly object[]) => world.intend([{ Name: 'web', Permissions }])
const admin = async (id: string, path: string) => String((await world.envoys.get(id)!.admin.request('GET', path)).body)

async function assertStatus(
  status: number,
  sent: Request,
  as: Partial<PemCertAndKey> = web,
  listeners = world.inbound,
) {
  for (const to of listeners)
    assert.equal((await send(to, sent, as)).status, status, `${to.name}: ${JSON.stringify(sent)}`)
}

before(async () => {
  await world.start('allow')
  const [ingress = 0, api = 0, ...ready] = await findFreePorts(4)
  const Services = [{ Name: 'api', Hosts: [EDGE_HOST.host] }]
  await world.write({
    Kind: 'ingress-gateway',
    Name: 'ingress',
    Listeners: [{ Port: ingress, Protocol: 'http', Services }],
  })
  await world.write({ Kind: 'api-gateway', Name: 'front', Listeners: [{ Name: 'http', Port: api, Protocol: 'http' }] })
  const Parents = [{ Kind: 'api-gateway', Name: 'front' }]
  await world.write({ Kind: 'http-route', Name: 'api', Parents, Rules: [{ Services: [{ Name: 'api' }] }] })
  await world.register({ Kind: 'ingress-gateway', Name: 'ingress', Port: ready[0] })
  await world.register({ Kind: 'api-gateway', Name: 'front', Port: ready[1] })
  await Promise.all([world.startEnvoy('ingress'), world.startEnvoy('front')])
  edges.push({ name: 'ingress gateway', port: ingress }, { name: 'API gateway', port: api })
})
after(() => world.stop())

test('a path deny applies to all spellings of the path, and other paths reach the application unchanged', async () => {
  await permit(deny({ PathPrefix: '/admin' }), deny({ PathRegex: '/keys/.*' }), allow({ PathPrefix: '/' }))
  const spellings = [
    '/admin',
    '//admin',
    '/%61dmin',
    '/%2561dmin',
    '/x/../admin',
    '/x/..%2fadmin',
    '/x/..%5cadmin',
    '/x/..;/admin',
  ]
  for (const path of [...spellings, '/;x/admin', '/\\admin', '/keys%2f1', '/keys;x/1%0a', '/%u0061dmin']) {
    await assertStatus(403, { path })
  }
  for (const path of ['/projects/a%2Fb', '/a//b', '/a;v=1/b%20c?next=//admin', '/x/admin']) {
    for (const to of world.inbound) assert.equal((await send(to, { path }, web)).received?.url, path, to.name)
  }
})

test('the first match wins in a long list of permissions that many callers share', async () => {
  const Permissions = Array.from({ length: 100 }, (_, at) => [
    allow({ PathPrefix: `/${at}/open` }),
    deny({ PathPrefix: `/${at}/` }),
    allow({ PathPrefix: `/${at}/late` }),
  ]).flat()
  await world.intend(['web', ...'abcdefgh'].map((Name) => ({ Name, Permissions })))
  for (const to of world.inbound) await responds(to, { path: '/99/late' }, web, 403)
  for (const at of [0, 49, 50, 99]) {
    await assertStatus(200, { path: `/${at}/open` })
    for (const path of [`/${at}/late`, `//${at}/late`]) await assertStatus(403, { path }, world.leaf('h'))
  }
  await assertStatus(200, { path: '/99/late' }, world.leaf('other'))
})

test('a prefix that ends in a dot, a semicolon or two slashes denies no other paths', async () => {
  await permit(...['/.', '//', '/a;'].map((PathPrefix) => deny({ PathPrefix })))
  for (const path of ['/.git', '/%2egit', '//x', '/a;x']) await assertStatus(403, { path })
  for (const path of ['/', '/a', '/a%2Fb', '/ab%20c']) await assertStatus(200, { path })
})

test('a deny of a dot segment or an escaped slash denies no plain paths', async () => {
  const prefixes = ['/../', '/%2e%2e/', '/..%2f', '/a/./', '/a%2F']
  await permit(...prefixes.map((PathPrefix) => deny({ PathPrefix })), deny({ PathExact: '/..' }))
  for (const path of ['/', '/a/b', '/b%20c']) await assertStatus(200, { path })
  for (const path of ['/..%2fx', '/..%2Fx', '/a%2fb']) await assertStatus(403, { path })
  // Envoy forwards `/x`.
  await assertStatus(403, { path: '/../x' }, web, [world.builtIn])
})

test('a deny that is written with escapes matches that text, and the decoded path', async () => {
  await permit(deny({ PathRegex: '.*%2f.*' }), deny({ PathExact: '/ann%40x' }), deny({ PathRegex: '/p.*[|{].*' }))
  for (const path of ['/a%2fb', '/%61%2fb', '/ann%40x', '/ann@x', '/p|', '/p{', '/p%7c'])
    await assertStatus(403, { path })
  for (const path of ['/a/b', '/bob@x', '/q|']) await assertStatus(200, { path })
  for (const to of world.inbound) {
    for (const path of ['/p;|', '/p;{', '/p/|/..'])
      assert.doesNotMatch((await send(to, { path }, web)).received?.url ?? '', /[|{]/, `${to.name}: ${path}`)
  }
})

test('a deny applies to the longest paths and headers that Envoy accepts', async () => {
  await permit(deny({ PathPrefix: '/admin' }), deny({ Header: [{ Name: 'x-role', Exact: 'admin' }] }))
  const envoys = [world.envoy, world.oldEnvoy, world.gateway]
  for (const path of [`${'/'.repeat(50_000)}admin`, `/${'a%2f..%2f'.repeat(6_000)}admin`])
    await assertStatus(403, { path }, web, envoys)
  const roles = Array.from({ length: 9_000 }, (_, index) => String(index))
  for (const role of [`${roles},admin`, `${'\xff'.repeat(50_000)},admin`, [...roles.slice(0, 90), 'admin']])
    await assertStatus(403, { path: '/', headers: { 'x-role': role } }, web, envoys)
})

test('a path that needs a JWT needs it in all its spellings', async () => {
  const secret = randomBytes(32)
  const encoded = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const keys = { keys: [{ kty: 'oct', alg: 'HS256', k: secret.toString('base64url') }] }
  const JSONWebKeySet = { Local: { JWKS: Buffer.from(JSON.stringify(keys)).toString('base64') } }
  await world.write({ Kind: 'jwt-provider', Name: 'login', Issuer: 'login', JSONWebKeySet })
  const signed = `${encoded({ alg: 'HS256' })}.${encoded({ iss: 'login' })}`
  const bearer = (key: Buffer) => ({
    authorization: `Bearer ${signed}.${createHmac('sha256', key).update(signed).digest('base64url')}`,
  })
  const JWT = { Providers: [{ Name: 'login' }] }
  await permit({ ...allow({ PathPrefix: '/admin' }), JWT }, allow({ PathPrefix: '/' }))
  const envoys: readonly Listener[] = [world.envoy, world.oldEnvoy, world.gateway]
  for (const to of envoys) await responds(to, { path: '/admin/a%2Fb', headers: bearer(secret) }, web, 200)
  for (const path of ['/admin', '/Admin', '//admin', '/%2561dmin', '/x/..%2fadmin', '/;x/admin', '/admin/..%2fx']) {
    for (const to of world.inbound) {
      const statuses = []
      for (const headers of [{}, bearer(randomBytes(32)), bearer(secret)])
        statuses.push((await send(to, { path, headers }, web)).status)
      // The built-in sidecar verifies no token.
      assert.deepEqual(statuses, envoys.includes(to) ? [401, 401, 200] : [403, 403, 403], `${to.name}: ${path}`)
    }
  }
  await assertStatus(200, { path: '/x/a%2Fb' })
})

test('services with any name and of any datacenter pass the handshake', async () => {
  await world.intend([])
  const remote = world.certificate(serviceSpiffeId(TRUST_DOMAIN, 'Other_dc-2', 'web'))
  for (const as of [remote, ...['A.b_c', 'caf\u00e9 1', 'a/b'].map((name) => world.leaf(name))])
    await assertStatus(200, { path: '/' }, as)
})

test('omitting or repeating a header neither bypasses a deny nor gains an allow', async () => {
  await permit(
    deny({ PathPrefix: '/reports', Header: [{ Name: 'x-role', Exact: 'auditor', Invert: true }] }),
    deny({ Header: [{ Name: 'User-Agent', Exact: 'crawler' }] }),
    allow({ PathPrefix: '/team', Header: [{ Name: 'x-team', Prefix: 'shop' }] }),
    deny({ PathPrefix: '/team' }),
    deny({ Header: [{ Name: 'Host', Exact: 'internal' }] }),
  )
  await assertStatus(200, { path: '/reports', headers: { 'x-role': 'auditor' } })
  for (const role of [[], [''], ['guest'], ['auditor', 'guest'], ['guest', 'auditor']]) {
    await assertStatus(403, { path: '/reports', headers: { 'x-role': role } })
  }
  await assertStatus(403, { path: '/', headers: { 'user-agent': ['curl', 'crawler'] } })
  await assertStatus(403, { path: '/', headers: { host: 'internal' } })
  await assertStatus(200, { path: '/team', headers: { 'x-team': ['shop-1', 'shop-2'] } })
  await assertStatus(403, { path: '/team', headers: { 'x-team': ['shop-1', 'bank'] } })
})

test('the first path intention applies to all spellings on connections that are already open', async () => {
  for (const Name of ['api', 'wiki'])
    await world.write({ Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action: 'allow' }] })
  for (const to of world.inbound) await responds(to, { path: '/' }, world.leaf('probe'), 200)
  const agent = new Agent({ keepAlive: true })
  await eventually('the connections stay open', async () => {
    for (const to of world.inbound) assert.equal((await send(to, { path: '//admin' }, web, agent)).status, 200)
    assert.equal(Object.values(agent.freeSockets).flat().length, world.inbound.length)
  })
  await permit(deny({ PathPrefix: '/admin' }))
  for (const to of world.inbound) assert.equal((await send(to, { path: '//admin' }, web, agent)).status, 403, to.name)
  agent.destroy()
})

/** Writes bytes to a listener, and waits until it closes the connection. */
async function exchange(to: Listener, bytes: string): Promise<void> {
  const socket = connect({ host: LOOPBACK, port: to.port, ...tlsOptions(to, web) })
  socket
    .on('error', () => undefined)
    .resume()
    .write(bytes)
  await new Promise((resolve) => socket.once('close', resolve))
}

test('no request smuggling gets a denied request to the application', async () => {
  await permit(deny({ PathPrefix: '/hidden' }))
  const hidden = 'GET /hidden HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n'
  const head = (...lines: string[]) => ['POST /open HTTP/1.1', 'Host: x', ...lines, '', ''].join('\r\n')
  const framings = [
    head('Content-Length: 0') + hidden,
    `${head('Content-Length: 5', 'Transfer-Encoding: chunked')}0\r\n\r\n${hidden}`,
    head('Content-Length: 0', `Content-Length: ${hidden.length}`) + hidden,
    hidden.replace('/hidden', 'http://x/hidden'),
    hidden.replace('/hidden', '/hidden#x'),
    hidden.replace('close', 'close, Upgrade\r\nUpgrade: websocket'),
  ]
  await Promise.all(world.inbound.flatMap((to) => framings.map((bytes) => exchange(to, bytes))))
  assert.ok(world.paths.includes('/open'))
  assert.deepEqual(
    world.paths.filter((path) => path.includes('hidden')),
    [],
  )
})

test('a method deny applies to all spellings, and before the application is asked to continue', async () => {
  await permit(deny({ Methods: ['DELETE'] }))
  for (const to of [world.envoy, world.oldEnvoy, world.gateway]) {
    for (const method of ['DELETE', 'delete', 'Delete']) {
      const socket = connect({ host: LOOPBACK, port: to.port, ...tlsOptions(to, web) })
      socket.write(`${method} / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n`)
      const [response] = await once(socket, 'data')
      socket.destroy()
      assert.match(String(response), /^HTTP\/1.1 403 .*\nserver: envoy-destination\r/s, `${to.name}: ${method}`)
    }
  }
})

test('a deny of a service applies to all spellings of its name', async () => {
  await world.intend([{ Name: 'web', Action: 'deny' }])
  for (const as of [web, world.leaf('WEB')]) {
    await assertStatus(403, { path: '/' }, as, [world.envoy, world.oldEnvoy, world.gateway])
    await assertStatus(0, { path: '/' }, as, [world.builtIn])
  }
})

test('an application reads no identity that its caller wrote, and only Envoy passes on the real one', async () => {
  await world.intend([])
  const callersIn = (header: unknown) => String(header).match(/(?<=URI=)[^;,]*/g) ?? []
  for (const { upstream } of world.sidecars) {
    await responds(upstream, { path: '/' }, undefined, 200)
    const { received } = await send(upstream, { path: '/', headers: { ...FORGED, ...LOOKALIKES, ...FORGED_ADDRESS } })
    assert.deepEqual(callersIn(received?.headers[XFCC]), [serviceSpiffeId(TRUST_DOMAIN, 'dc1', 'api')], upstream.name)
    assert.doesNotMatch(JSON.stringify(received?.headers), /forged/, upstream.name)
  }
  for (const to of world.inbound) {
    const { received } = await send(to, { path: '/', headers: { ...FORGED, ...LOOKALIKES } }, web)
    const real = to === world.builtIn ? [] : [serviceSpiffeId(TRUST_DOMAIN, 'dc1', 'web')]
    assert.deepEqual(callersIn(received?.headers[XFCC]), real, to.name)
    assert.doesNotMatch(JSON.stringify(received?.headers), /forged/, to.name)
  }
  for (const to of edges) {
    const sent = { path: '/', headers: { ...EDGE_HOST, ...FORGED, ...LOOKALIKES } }
    await responds(to, sent, undefined, 200)
    assert.doesNotMatch(JSON.stringify((await send(to, sent)).received?.headers), /forged/, to.name)
  }
})

test('an exposed path exposes no other path, and forwards no identity header', async () => {
  for (const { exposed } of world.sidecars) {
    const { status, received } = await send(exposed, {
      path: '/health',
      headers: { ...FORGED, ...LOOKALIKES, ...FORGED_ADDRESS },
    })
    assert.equal(status, 200, exposed.name)
    assert.doesNotMatch(JSON.stringify(received?.headers), /forged/, exposed.name)
    for (const path of ['/', '/health/', '/healthy', '/health/../admin', '/health%2f..%2fadmin']) {
      assert.equal((await send(exposed, { path })).status, 404, `${exposed.name}: ${path}`)
    }
  }
})

test('proxies agree on a hybrid key exchange with a terminating gateway', async () => {
  for (const id of ['envoy-sidecar-proxy', 'old-envoy-sidecar-proxy']) {
    assert.match(await admin(id, '/stats?filter=cluster.wiki.*ssl.curves'), /^(\S+\.X25519MLKEM768: [1-9]\d*\n)+$/)
  }
})

test('a terminating gateway has keys only for the services that its token may write, and routes no other name', async () => {
  const names = (await admin('exit', '/config_dump?resource=dynamic_active_secrets')).match(/leaf:\w+/g)
  assert.deepEqual(new Set(names), new Set(['leaf:wiki', 'leaf:store']))
  const others = ['', serverName('vault'), serverName('api')].map((servername) => ({ ...world.gateway, servername }))
  await assertStatus(0, { path: '/' }, web, others)
})

test('request normalisation and XFCC sanitising of `mesh` apply at sidecars and at all gateways', async () => {
  const configure = (RequestNormalization: object) =>
    world.write({ Kind: 'mesh', HTTP: { SanitizeXForwardedClientCert: true, Incoming: { RequestNormalization } } })
  const everywhere = async (path: string, headers: object, expected: object) => {
    for (const to of [...world.inbound, ...edges]) {
      const isEdge = edges.includes(to)
      await eventually(`${to.name} normalises ${path}`, async () => {
        const sent = { path, headers: { ...FORGED, ...headers, ...(isEdge ? EDGE_HOST : {}) } }
        const { status, location, received } = await send(to, sent, isEdge ? undefined : web)
        const kept = Object.keys(received?.headers ?? {}).filter((name) => name === XFCC || name.includes('_'))
        assert.deepEqual({ status, path: received?.url ?? location, kept }, { path: undefined, kept: [], ...expected })
      })
    }
  }
  await configure({
    MergeSlashes: true,
    PathWithEscapedSlashesAction: 'UNESCAPE_AND_FORWARD',
    HeadersWithUnderscoresAction: 'DROP_HEADER',
  })
  await everywhere('/a//b%2F..%5cc?d=//%2f', { x_role: 'admin' }, { status: 200, path: '/a/c?d=//%2f' })
  await configure({
    PathWithEscapedSlashesAction: 'UNESCAPE_AND_REDIRECT',
    HeadersWithUnderscoresAction: 'REJECT_REQUEST',
  })
  await everywhere('/a%2Fb?c', {}, { status: 307, path: '/a/b?c' })
  await everywhere('/', { x_role: 'admin' }, { status: 400 })
  await configure({ PathWithEscapedSlashesAction: 'REJECT_REQUEST' })
  await everywhere('/a%2Fb', {}, { status: 400 })
  // The sidecars behind these gateways would have rejected the request too.
  for (const id of ['ingress', 'front']) {
    await eventually(`${id} has the setting`, async () =>
      /"path_with_escaped_slashes_action": "REJECT_REQUEST"/.test(await admin(id, '/config_dump')),
    )
  }
  await configure({ InsecureDisablePathNormalization: true })
  await everywhere('/a/../b', {}, { status: 200, path: '/a/../b' })
  await permit(deny({ PathPrefix: '/admin' }))
  for (const path of ['/admin/../b', '/b/../admin', '/%61dmin']) await assertStatus(403, { path })
  await permit(allow({ PathPrefix: '/public/' }), deny({ PathPrefix: '/' }))
  await assertStatus(200, { path: '/public/a%2Fb' })
  await assertStatus(403, { path: '/admin/../public/a' })
  await world.write({ Kind: 'mesh' })
})

test("a terminating gateway applies the resolver's timeout and load balancer, to subsets too", async () => {
  await world.intend([])
  await world.registerExternal({ ID: 'second', Service: 'wiki', Port: await world.startApplication() })
  const subset = { ...world.gateway, servername: serverName('all.wiki') }
  const resolve = (settings: object) =>
    world.write({ Kind: 'service-resolver', Name: 'wiki', Subsets: { all: {} }, ...settings })
  const timeouts = (expected: string) =>
    eventually(`the routes have the timeout ${expected}`, async () => {
      const routes = await admin('exit', '/config_dump?resource=dynamic_route_configs')
      // Both targets have public routes for safe and for other methods, and untimed ones behind their lanes.
      const four = (timeout: string) => Array(4).fill(timeout)
      assert.deepEqual(routes.match(/(?<="timeout": ")[^"]+/g)?.sort(), [...four(expected), ...four('0s')].sort())
      assert.deepEqual(routes.match(/(?<="idle_timeout": ")[^"]+/g), [...four('0s'), ...four('0s')])
    })
  await resolve({ RequestTimeout: '50ms' })
  await timeouts('0.050s')
  for (const to of [world.gateway, subset]) await responds(to, { path: '/hang' }, web, 504)
  await resolve({ RequestTimeout: '-1s' })
  await timeouts('0s')
  await resolve({ RequestTimeout: '60s' })
  await timeouts('60s')
  await resolve({ LoadBalancer: { Policy: 'ring_hash', HashPolicies: [{ Field: 'header', FieldValue: 'x-user' }] } })
  await timeouts('0s')
  const agent = new Agent({ keepAlive: true })
  for (const to of [world.gateway, subset]) {
    await eventually('each user stays with one instance, and both are used', async () => {
      const used = new Set<unknown>()
      for (let user = 0; user < 24; user++) {
        const port = async () =>
          (await send(to, { path: '/', headers: { 'x-user': `u${user}` } }, web, agent)).received?.port
        const first = await port()
        assert.equal(await port(), first)
        used.add(first)
      }
      assert.ok(used.size === 2 && !used.has(undefined))
    })
  }
  agent.destroy()
})

test("Envoy rejects an instance that presents another service's certificate, and keeps its last configuration without a token", async () => {
  const [Port = 0, toBank = 0, toApi = 0] = await findFreePorts(3)
  await world.write({ Kind: 'service-defaults', Name: 'bank', Protocol: 'http' })
  await world.registerExternal({
    Kind: 'connect-proxy',
    Service: 'bank-proxy',
    Port: world.envoy.port,
    Proxy: { DestinationServiceName: 'bank' },
  })
  const socket = join(world.bed.root, 'wiki.sock')
  const Upstreams = [
    { DestinationName: 'bank', LocalBindPort: toBank },
    { DestinationName: 'api', LocalBindPort: toApi },
    { DestinationName: 'wiki', LocalBindSocketPath: socket, LocalBindSocketMode: '0640' },
  ]
  await world.register({
    Name: 'shop',
    Port: await world.startApplication(),
    Connect: { SidecarService: { Port, Proxy: { Upstreams } } },
  })
  const { AccessorID, SecretID: token } = await world.tokenFor('shop')
  const id = 'shop-sidecar-proxy'
  await world.startEnvoy(id, { token })
  await responds({ name: 'api', port: toApi }, { path: '/' }, undefined, 200)
  await responds({ name: 'bank', port: toBank }, { path: '/' }, undefined, 503)
  assert.match(await admin(id, '/stats?filter=cluster.bank.*fail_verify_san'), /: [1-9]/)
  await eventually('the socket of an upstream has its mode', async () => ((await stat(socket)).mode & 0o777) === 0o640)

  await world.datacenter.client.expect('DELETE', `/v1/acl/token/${AccessorID}`)
  await eventually('the xDS stream ends', async () =>
    /: 0/.test(await admin(id, '/stats?filter=control_plane.connected_state')),
  )
  await world.write({ Kind: 'service-intentions', Name: 'shop', Sources: [{ Name: 'web', Action: 'deny' }] })
  await assertStatus(200, { path: '/' }, web, [{ name: 'shop', port: Port }])
})

test('only services in the trust domain are accepted: HTTP and TCP, with and without intentions', async () => {
  const ofMesh = ['agent/client/dc/dc1/id/box', 'agent/server/dc/dc1', 'gateway/mesh/dc/dc1', 'ns/other/dc/dc1/svc/web']
  const strangers = [
    {},
    world.certificate(serviceSpiffeId(TRUST_DOMAIN, 'dc1', 'web'), createCertificateAuthority()),
    world.certificate(serviceSpiffeId('other.consul', 'dc1', 'web')),
    ...ofMesh.map((path) => world.certificate(`spiffe://${TRUST_DOMAIN}/${path}`)),
  ]
  const listeners = [
    ...world.inbound,
    { ...world.gateway, name: 'TCP at the gateway', servername: serverName('store') },
  ]
  const other = world.leaf('other')
  for (const Protocol of ['http', 'tcp']) {
    for (const Action of ['deny', undefined]) {
      for (const Name of ['api', 'wiki', 'store']) {
        const Sources = [
          { Name: 'web', Action: 'allow' },
          { Name: '*', Action },
        ]
        if (Action) await world.write({ Kind: 'service-intentions', Name, Sources })
        else await world.datacenter.client.expect('DELETE', `/v1/config/service-intentions/${Name}`)
      }
      for (const to of listeners) {
        await eventually(
          `${to.name} has the intentions`,
          async () => ((await send(to, { path: '/' }, other)).status === 200) === !Action,
        )
        await responds(to, { path: '/' }, web, 200)
      }
      for (const as of strangers) await assertStatus(0, { path: '/' }, as, listeners)
    }
    if (Protocol === 'tcp') break
    await world.datacenter.client.expect('DELETE', '/v1/config/ingress-gateway/ingress')
    await world.datacenter.client.expect('DELETE', '/v1/config/http-route/api')
    await world.write({ Kind: 'service-defaults', Name: 'api', Protocol: 'tcp' })
  }
})
