/**
 * JWT rules with the tokens and key rotations of a real provider, at Envoy sidecars and a terminating gateway.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { Agent, request } from 'node:https'
import { after, before, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { startTokenIssuer, TOKEN_AUDIENCE, type TokenIssuer, type TokenRequest } from '../support/token-issuer.ts'
import { type Listener, LOOPBACK, ParityWorld, type Request, responds, send, tlsOptions } from './parity-world.ts'

const world = new ParityWorld()
const [web, partner] = [world.leaf('web'), world.leaf('partner')]
const envoys = () => [world.envoy, world.oldEnvoy, world.gateway]
let issuer: TokenIssuer

const login = (more = {}) => ({
  ...issuer.entry('login', { CacheDuration: '1s', RequestTimeoutMs: 500 }),
  Forwarding: { HeaderName: 'x-claims' },
  ...more,
})
const bearer = async (wanted?: TokenRequest) => ({ authorization: `Bearer ${await issuer.token(wanted)}` })
const needs = (PathExact: string, VerifyClaims: object[] = [], Name = 'login') => ({
  Action: 'allow',
  HTTP: { PathExact },
  JWT: { Providers: [{ Name, VerifyClaims }] },
})
const contains = (path: string, Value: string) => [{ Path: path.split('.'), Value, Match: 'contains' }]
const PERMISSIONS = [
  needs('/any'),
  needs('/any/'),
  needs('/exact', [{ Path: ['groups'], Value: 'admin' }]),
  needs('/groups', contains('groups', 'admin')),
  needs('/roles', contains('realm.roles', 'admin')),
  needs('/verified', contains('verified', 'true')),
  needs('/level', contains('level', '3')),
  needs('/aud', contains('aud', 'billing')),
  needs('/scope', contains('scope', 'read')),
]
const permit = (...more: object[]) =>
  world.intend([
    { Name: 'web', Action: 'allow' },
    { Name: 'partner', Permissions: [...PERMISSIONS, ...more] },
  ])

async function assertStatus(status: number, path: string, headers = {}, listeners: readonly Listener[] = envoys()) {
  for (const to of listeners)
    assert.equal((await send(to, { path, headers }, partner)).status, status, `${to.name}: ${path}`)
}

async function awaitAccepted(headers: Record<string, string>, path = '/any') {
  for (const to of envoys()) await responds(to, { path, headers }, partner, 200)
}

async function respond(to: Listener, headers: Record<string, string>, as = partner, agent?: Agent) {
  const outgoing = request({ host: LOOPBACK, port: to.port, path: '/any', headers, agent, ...tlsOptions(to, as) })
  const [response] = await once(outgoing.end(), 'response')
  await once(response.resume(), 'end')
  return { status: response.statusCode, headers: response.headers, isReused: outgoing.reusedSocket }
}

/** Keys that a request has fetched expire, so this sends none and waits for a fetch in the background. */
async function awaitBackgroundFetch(id: string) {
  const { admin } = world.envoys.get(id)!
  const fetches = async () => {
    const { body } = await admin.expect('GET', '/stats', { query: { filter: 'jwks_fetch_success' } })
    return String(body)
  }
  const earlier = await fetches()
  assert.match(earlier, /jwks_fetch_success: [1-9]/)
  await eventually(`${id} has refreshed its keys`, async () => (await fetches()) !== earlier)
}

before(async () => {
  issuer = await startTokenIssuer()
  await world.start('deny')
  await world.write(login())
})
after(async () => {
  await world.stop()
  issuer.close()
})

test("adding, editing and removing JWT rules and providers fails no other caller's call", async () => {
  await world.intend([{ Name: 'web', Action: 'allow' }])
  const agent = new Agent({ keepAlive: true })
  const headers = await bearer()
  let [isRunning, connections] = [true, 0]
  const failures: unknown[] = []
  const calls = [world.envoy, world.gateway].map(async (to) => {
    while (isRunning) {
      const { status, isReused } = await respond(to, headers, web, agent).catch((status) => ({
        status,
        isReused: true,
      }))
      if (status !== 200) failures.push(status)
      if (!isReused) connections++
    }
  })
  try {
    await permit()
    await awaitAccepted(headers)
    await permit(needs('/more'))
    const afterFirst = connections
    await world.write(login({ Audiences: [TOKEN_AUDIENCE, 'other'] }))
    await awaitAccepted(await bearer({ claims: { aud: 'other' } }))
    await world.write(issuer.entry('second'))
    await permit(needs('/second', [], 'second'))
    await awaitAccepted(headers, '/second')
    assert.equal(connections, afterFirst)
    await world.intend([{ Name: 'web', Action: 'allow' }])
    await permit()
    await awaitAccepted(headers)
  } finally {
    isRunning = false
    await Promise.all(calls)
    agent.destroy()
  }
  assert.deepEqual(failures, [])
})

test('`contains` matches lists, booleans, numbers and one word of the scope, and a plain value only a string', async () => {
  const cases: readonly (readonly [path: string, allowed: TokenRequest, denied: TokenRequest])[] = [
    ['/exact', { claims: { groups: 'admin' } }, { claims: { groups: ['admin'] } }],
    ['/groups', { claims: { groups: ['staff', 'admin'] } }, { claims: { groups: ['admins'] } }],
    ['/groups', { claims: { groups: 'admin' } }, { claims: { groups: 'former admin' } }],
    ['/roles', { claims: { realm: { roles: ['admin'] } } }, {}],
    ['/verified', { claims: { verified: true } }, { claims: { verified: false } }],
    ['/level', { claims: { level: 3 } }, { claims: { level: 30 } }],
    ['/aud', { claims: { aud: [TOKEN_AUDIENCE, 'billing'] } }, {}],
    ['/scope', { scope: 'write read' }, { scope: 'write read:all' }],
  ]
  for (const [path, allowed, denied] of cases) {
    await assertStatus(200, path, await bearer(allowed))
    await assertStatus(403, path, await bearer(denied))
  }
})

test('the application gets the token, and only verified claims in the payload header', async () => {
  const authorization = `bearer ${await issuer.token()}`
  const forged = { 'x-claims': 'forged' }
  for (const to of envoys()) {
    for (const as of [web, partner]) {
      const { received } = await send(to, { path: '/any', headers: { authorization, ...forged } }, as)
      assert.equal(received?.headers.authorization, authorization, to.name)
      assert.equal(JSON.parse(Buffer.from(`${received?.headers['x-claims']}`, 'base64url').toString()).iss, issuer.url)
    }
    for (const headers of [forged, { ...forged, ...(await bearer({ isExpired: true })) }]) {
      const { status, received } = await send(to, { path: '/any', headers }, web)
      assert.deepEqual([status, received?.headers['x-claims']], [200, undefined], to.name)
    }
  }
})

test('a provider removes a token only for the callers whose intention names it', async () => {
  const Header = { Name: 'Authorization', ValuePrefix: 'Bearer ' }
  const Locations = [{ Header }, { QueryParam: { Name: 'jwt' } }, { Cookie: { Name: 'jwt' } }]
  await world.write(login({ Locations }))
  await world.write({ ...issuer.entry('second'), Issuer: 'another' })
  const requiring = (Name: string) => [{ Action: 'allow', JWT: { Providers: [{ Name }] } }]
  const intend = (provider: string) =>
    world.intend([
      { Name: 'web', Action: 'allow' },
      { Name: 'partner', Permissions: PERMISSIONS },
      { Name: 'batch', Permissions: [needs('/other', [], provider), { Action: 'allow', HTTP: { PathExact: '/any' } }] },
      { Name: '*', Permissions: requiring('login') },
    ])
  await intend('second')
  const token = await issuer.token()
  const [authorization, cookie, path] = [`Bearer ${token}`, `jwt=${token}`, `/any?z=1&jwt=${token}&a=%2F`]
  const assertKeeps = async (to: Listener, caller: string, isKept: boolean) => {
    const seen = async (sent: Request) => {
      const { status, received } = await send(to, sent, world.leaf(caller))
      assert.equal(status, 200, `${to.name}: ${caller}`)
      assert.doesNotMatch(String(received?.headers['x-claims']), /forged/)
      return received!
    }
    const withHeader = await seen({ path: '/any', headers: { authorization, 'x-claims': 'forged' } })
    assert.equal(withHeader.headers.authorization, isKept ? authorization : undefined, `${to.name}: ${caller}`)
    const { url, headers } = await seen({ path })
    assert.ok(isKept ? url === path : !url?.includes(token), `${to.name}: ${caller}: ${url}`)
    assert.equal(headers.authorization, undefined)
    assert.equal((await seen({ path: '/any', headers: { cookie } })).headers.cookie, cookie)
  }
  for (const to of envoys()) {
    await eventually(`${to.name} removes the token`, () => assertKeeps(to, 'anyone', false))
    await assertKeeps(to, 'partner', false)
    for (const caller of ['web', 'batch']) await assertKeeps(to, caller, true)
    const { received } = await send(to, { path: '/any', headers: { 'x-claims': 'forged' } }, web)
    assert.deepEqual([received?.url, received?.headers['x-claims']], ['/any', undefined])
    assert.equal((await respond(to, {})).status, 401)
  }
  await intend('login')
  for (const to of envoys()) await eventually(`${to.name} follows the edit`, () => assertKeeps(to, 'batch', false))
  await world.write(login())
  await permit()
  await awaitAccepted({}, `/any?access_token=${token}`)
})

test('a request gets 401 only if a token would have admitted it', async () => {
  const expired = await bearer({ isExpired: true })
  const invalid = 'Bearer error="invalid_token"'
  for (const to of envoys()) {
    for (const [sent, challenge] of [
      [{}, 'Bearer'],
      [expired, invalid],
      [{ authorization: 'Bearer nonsense' }, invalid],
    ] as const) {
      const { status, headers } = await respond(to, sent)
      assert.deepEqual([status, headers['www-authenticate']], [401, challenge], to.name)
    }
    assert.equal((await respond(to, expired, world.leaf('stranger'))).status, 403)
  }
  await assertStatus(403, '/unlisted', expired)
  await assertStatus(200, '/any/', await bearer())
  await assertStatus(403, '/Any', await bearer())
  const session = connect(`https://${LOOPBACK}:${world.envoy.port}`, tlsOptions(world.envoy, partner))
  const call = session.request({ ':method': 'POST', ':path': '/any', 'content-type': 'application/grpc', ...expired })
  const [headers] = await once(call.end(), 'response')
  session.destroy()
  assert.equal(headers['grpc-status'], '16')
})

test('in a long list, the first matching permission decides, and asks for its token', async () => {
  const many = Array.from({ length: 100 }, (_, at) => [
    needs(`/${at}`),
    { Action: 'allow', HTTP: { PathExact: `/${at}` } },
    { Action: 'deny', HTTP: { PathExact: `/${at}/denied`, Methods: ['GET'] } },
    needs(`/${at}/denied`),
  ])
  await permit(...many.flat())
  const headers = await bearer()
  await awaitAccepted(headers, '/99')
  for (const at of [0, 50, 99]) {
    await assertStatus(200, `/${at}`, headers)
    await assertStatus(401, `/${at}`)
    for (const sent of [{}, headers]) await assertStatus(403, `/${at}/denied`, sent)
  }
  await permit()
  for (const to of envoys()) await responds(to, { path: '/99', headers }, partner, 403)
})

test('proxies keep their keys while the key server fails and intentions change, and follow a rotation', async () => {
  await Promise.all(['envoy-sidecar-proxy', 'exit'].map(awaitBackgroundFetch))
  for (const trouble of ['error', 'reset', 'silence'] as const) {
    issuer.trouble = trouble
    const earlier = issuer.keyRequests
    await permit(needs(`/${trouble}`))
    await eventually('the key server has failed a request', async () => assert.ok(issuer.keyRequests > earlier))
    // Without lanes, an edit of an intention replaces the filter chain.
    await assertStatus(200, `/${trouble}`, await bearer(), [world.envoy, world.gateway])
  }
  issuer.trouble = undefined
  const first = await bearer()
  issuer.rotate()
  issuer.rotate()
  await awaitAccepted(await bearer())
  for (const to of envoys()) await responds(to, { path: '/any', headers: first }, partner, 401)
})

test('a proxy without keys denies, and troubleshoot names the cause', async () => {
  await world.register({
    Name: 'partner',
    Port: 1,
    Connect: { SidecarService: { Proxy: { Upstreams: [{ DestinationName: 'api', LocalBindPort: 2 }] } } },
  })
  const troubleshoot = async () => (await world.hanse('troubleshoot call -path /groups partner api')).output
  assert.match(await troubleshoot(), /only with a JWT from "login" in which groups contains "admin"/)
  assert.match((await world.hanse('troubleshoot call -path /any/ partner api')).output, /only with a JWT from "login"/)
  const { output } = await world.hanse('troubleshoot call -path /exact partner api')
  assert.match(output, /groups is the string "admin".*A list, boolean or scope needs Match = "contains"/s)
  await world.write(issuer.entry('login', { URI: `${issuer.url}/misspelt` }))
  const headers = await bearer()
  await eventually('troubleshoot names the keys', async () => {
    await assertStatus(403, '/any', headers)
    assert.match(await troubleshoot(), /cannot fetch the provider's keys/)
  })
})
