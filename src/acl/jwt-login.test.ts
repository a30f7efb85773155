/**
 * Tests JWT logins: signatures, issuers, audiences, time claims, JWKS fetching, a recorded login and forgeries.
 */
import assert from 'node:assert/strict'
import { createHmac, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { createServer } from 'node:http'
import { type TestContext, test } from 'node:test'
import { CompactSign } from 'jose'
import { HanseError, ManualClock, seededRandom } from '#base'
import { ACLAuthMethod, ACLLoginRequest, decode } from '#codec'
import { type AuthMethod, createAuthMethod, prepareAuthMethod } from './auth-methods.ts'
import { type HttpTransport, httpsTransport } from './http-transport.ts'
import {
  JWKS_CACHE_TTL_MS,
  JWKS_FETCH_BACKOFF,
  JWKS_MAX_STALE_MS,
  JWKS_MIN_REFETCH_INTERVAL_MS,
  parseJwksKeys,
  parsePublicKeyPem,
} from './jwt-keys.ts'
import { identityFromClaims } from './jwt-login.ts'
import { TOKEN_TTL_BOUNDS } from './prepare-token.ts'
import { vector } from './testing/fixture.ts'
import { httpsServer } from './testing/https-fixture.ts'

const WALL_MS = Date.UTC(2026, 10, 23, 12)
const NOW_S = WALL_MS / 1000
const ec = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const other = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 })
const ed = generateKeyPairSync('ed25519')

const pem = (key: KeyObject) => key.export({ type: 'spki', format: 'pem' }).toString()
const noNetwork: HttpTransport = () => Promise.reject(new Error('no network in this test'))

function methodOf(
  config: ACLAuthMethod['Config'],
  dependencies = { transport: noNetwork, clock: new ManualClock(0, WALL_MS) },
): AuthMethod {
  const given = ACLAuthMethod.of({ Name: 'jwt', Type: 'jwt', Config: config })
  return createAuthMethod(
    prepareAuthMethod(given, { before: undefined, primary: true, bounds: TOKEN_TTL_BOUNDS }),
    dependencies,
  )
}

async function signed(
  claims: unknown,
  key: KeyObject = ec.privateKey,
  header: { alg: string; kid?: string } = { alg: 'ES256' },
) {
  return await new CompactSign(Buffer.from(JSON.stringify(claims))).setProtectedHeader(header).sign(key)
}

const keysConfig = (...keys: KeyObject[]) => ({ JWTValidationPubKeys: keys.map(pem) })
const times = { iat: NOW_S - 10, nbf: NOW_S - 10, exp: NOW_S + 100 }

test('a login succeeds with every key type and copies the mapped claims', async () => {
  const method = methodOf({
    ...keysConfig(other.publicKey, ec.publicKey, rsa.publicKey, ed.publicKey),
    ClaimMappings: { sub: 'user', '/org/team': 'team', missing: 'none', list: 'notOne' },
    ListClaimMappings: { groups: 'groups', sub: 'subs', gone: 'gone' },
  })
  const claims = { ...times, sub: 'alice', org: { team: 'blue' }, groups: ['a', 5, null], list: ['x'] }
  for (const [key, alg] of [
    [ec.privateKey, 'ES256'],
    [rsa.privateKey, 'RS256'],
    [rsa.privateKey, 'PS512'],
    [ed.privateKey, 'EdDSA'],
  ] as const) {
    const { selectable, variables } = await method.login(`${await signed(claims, key, { alg })}\n`)
    assert.deepEqual(selectable, {
      value: { user: 'alice', team: 'blue' },
      list: { groups: ['a', '5'], subs: ['alice'], gone: [] },
    })
    assert.deepEqual(
      [...variables],
      [
        ['value.user', 'alice'],
        ['value.team', 'blue'],
      ],
    )
  }
})

test('the recorded login succeeds until its JWT expires', async () => {
  const { calls } = vector<{
    calls: { method: string; request_body_hex: string; response_body_hex: string; response_header: { Error: string } }[]
  }>('rpc-cross-dc.json')
  const body = (name: string, part: 'request_body_hex' | 'response_body_hex') => {
    const call = calls.find(({ method, response_header }) => method === name && response_header.Error === '')
    return Buffer.from(call?.[part] ?? '', 'hex')
  }
  const stored = decode(ACLAuthMethod, body('ACL.AuthMethodSet', 'response_body_hex'))
  const bearer = decode(ACLLoginRequest, body('ACL.Login', 'request_body_hex')).Auth?.BearerToken ?? ''
  const at = (wallMs: number) => createAuthMethod(stored, { transport: noNetwork, clock: new ManualClock(0, wallMs) })
  const { variables } = await at(1_795_423_900_000).login(bearer)
  assert.deepEqual([...variables], [['value.user', 'alice']])
  await assert.rejects(at(1_795_510_311_000 + 61_000).login(bearer), /it is expired/)
})

test('a login is denied for an unknown key, a disallowed algorithm, and forged headers', async () => {
  const method = methodOf({ ...keysConfig(ec.publicKey, rsa.publicKey), JWTSupportedAlgs: ['ES256'] })
  const good = await signed(times)
  const [header = '', payload = '', signature = ''] = good.split('.')
  const part = (value: unknown) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const none = `${part({ alg: 'none' })}.${payload}.`
  const hmacHeader = part({ alg: 'HS256' })
  const hmac = createHmac('sha256', pem(ec.publicKey)).update(`${hmacHeader}.${payload}`).digest('base64url')
  const embedded = await new CompactSign(Buffer.from(JSON.stringify(times)))
    .setProtectedHeader({ alg: 'ES256', jwk: other.publicKey.export({ format: 'jwk' }) })
    .sign(other.privateKey)
  for (const bearer of [
    await signed(times, other.privateKey),
    await signed(times, rsa.privateKey, { alg: 'RS256' }),
    none,
    `${hmacHeader}.${payload}.${hmac}`,
    embedded,
    `${header}.${part({ ...times, sub: 'admin' })}.${signature}`,
    `${header}.${payload}.`,
    `${header}.${payload}`,
    `${good}.x`,
    `${good}..`,
    '',
    '..',
    'x.y.z',
    await new CompactSign(Buffer.from('no json')).setProtectedHeader({ alg: 'ES256' }).sign(ec.privateKey),
    await new CompactSign(Buffer.from('[1]')).setProtectedHeader({ alg: 'ES256' }).sign(ec.privateKey),
    await new CompactSign(Buffer.from(JSON.stringify(times)))
      .setProtectedHeader({ alg: 'ES256', crit: ['b64'], b64: true })
      .sign(ec.privateKey)
      .then((bearer) => bearer.replace(/^[^.]+/, part({ alg: 'ES256', crit: ['other'], other: 1 }))),
  ]) {
    await assert.rejects(method.login(bearer), { code: 'LOGIN_REFUSED', status: 403 }, bearer)
  }
  await method.login(good)
})

test('issuer and audience must match BoundIssuer and BoundAudiences', async () => {
  const method = methodOf({
    ...keysConfig(ec.publicKey),
    BoundIssuer: 'https://idp',
    BoundAudiences: ['consul', 'hanse'],
  })
  const accepts = async (claims: object) =>
    await method.login(await signed({ ...times, ...claims })).then(
      () => 'in',
      (error: Error) => /\((\w+)\)/.exec(error.message)?.[1],
    )
  assert.equal(await accepts({ iss: 'https://idp', aud: 'hanse' }), 'in')
  assert.equal(await accepts({ iss: 'https://idp', aud: ['x', 'consul'] }), 'in')
  assert.equal(await accepts({ iss: 'https://idp/', aud: 'hanse' }), 'iss')
  assert.equal(await accepts({ aud: 'hanse' }), 'iss')
  assert.equal(await accepts({ iss: 'https://idp', aud: 'x' }), 'aud')
  assert.equal(await accepts({ iss: 'https://idp' }), 'aud')
  assert.equal(await accepts({ iss: 'https://idp', aud: { consul: 1 } }), 'aud')
})

test('a JWT with an audience is denied if no audience is bound', async () => {
  const method = methodOf(keysConfig(ec.publicKey))
  await method.login(await signed(times))
  await assert.rejects(method.login(await signed({ ...times, aud: 'payments' })), { code: 'LOGIN_REFUSED' })
})

test('time claims are checked with the configured leeways, and at least one is required', async () => {
  const outcome = async (config: Record<string, string>, claims: object) =>
    await methodOf({ ...keysConfig(ec.publicKey), ...config })
      .login(await signed(claims))
      .then(
        () => 'in',
        (error: Error) => /\((\w+)\)|it has no time|not a number/.exec(error.message)?.at(0),
      )
  const exact = { ClockSkewLeeway: '-1ns', ExpirationLeeway: '-1ns', NotBeforeLeeway: '-1ns' }
  const cases: [config: Record<string, string>, claims: object, wanted: string][] = [
    [exact, { exp: NOW_S + 1 }, 'in'],
    [exact, { exp: NOW_S }, '(exp)'],
    [{}, { exp: NOW_S - 59 }, 'in'],
    [{}, { exp: NOW_S - 60 }, '(exp)'],
    [{ ExpirationLeeway: '1m' }, { exp: NOW_S - 119 }, 'in'],
    [exact, { nbf: NOW_S + 1, exp: NOW_S + 9 }, '(nbf)'],
    [{}, { nbf: NOW_S + 60, exp: NOW_S + 90 }, 'in'],
    [{}, { nbf: NOW_S + 61, exp: NOW_S + 90 }, '(nbf)'],
    [exact, { iat: NOW_S + 1, nbf: NOW_S, exp: NOW_S + 9 }, '(iat)'],
    [{}, { iat: NOW_S - 209 }, 'in'],
    [{}, { iat: NOW_S - 210 }, '(exp)'],
    [exact, { iat: NOW_S }, '(exp)'],
    [{}, {}, 'it has no time'],
    [{}, { exp: 'soon' }, 'not a number'],
  ]
  for (const [config, claims, wanted] of cases) {
    assert.equal(await outcome(config, claims), wanted, JSON.stringify([config, claims]))
  }
})

test('JWKS keys are cached, and refetched when no key matches', async () => {
  const jwk = (key: KeyObject, kid: string) => ({ ...key.export({ format: 'jwk' }), kid, alg: 'ES256', use: 'sig' })
  let keys: unknown[] = [jwk(ec.publicKey, 'k1')]
  const server = await httpsServer(() => ({ body: { keys } }))
  const clock = new ManualClock(1_000_000, WALL_MS)
  const config = {
    JWKSURL: `${server.url}/jwks`,
    JWKSCACert: server.caPem,
    JWTSupportedAlgs: ['ES256'],
    ClockSkewLeeway: '1h',
  }
  const method = methodOf(config, { transport: httpsTransport, clock })
  const first = await signed(times, ec.privateKey, { alg: 'ES256', kid: 'k1' })
  const second = await signed(times, other.privateKey, { alg: 'ES256', kid: 'k2' })
  await Promise.all([method.login(first), method.login(first)])
  assert.equal(server.received.length, 1)
  await assert.rejects(method.login(second), { code: 'LOGIN_REFUSED' })
  assert.equal(server.received.length, 1, 'no refetch within the minimum interval')
  keys = [jwk(other.publicKey, 'k2')]
  clock.advance(JWKS_MIN_REFETCH_INTERVAL_MS)
  await method.login(second)
  assert.equal(server.received.length, 2)
  await assert.rejects(method.login(first), { code: 'LOGIN_REFUSED' })
  clock.advance(JWKS_CACHE_TTL_MS)
  await method.login(second)
  assert.equal(server.received.length, 3)
  await server.close()
  clock.advance(JWKS_MAX_STALE_MS)
  await assert.rejects(method.login(second), { code: 'LOGIN_UNAVAILABLE', status: 500 })
})

/** An auth method whose provider has one key, until the test adds another or makes it fail. */
async function withProvider(context: TestContext) {
  const jwk = (key: KeyObject, kid: string) => ({ ...key.export({ format: 'jwk' }), kid })
  const provider = { status: 200, keys: [jwk(ec.publicKey, 'old')] }
  const server = await httpsServer(() => ({ status: provider.status, body: { keys: provider.keys } }))
  context.after(() => server.close())
  const clock = new ManualClock(0, WALL_MS)
  const config = { JWKSURL: server.url, JWKSCACert: server.caPem, JWTSupportedAlgs: ['ES256'], ClockSkewLeeway: '9h' }
  return {
    ...{ provider, server, clock },
    method: methodOf(config, { transport: httpsTransport, clock }),
    addKey: () => provider.keys.push(jwk(other.publicKey, 'new')),
    withOld: await signed(times, ec.privateKey, { alg: 'ES256', kid: 'old' }),
    withNew: await signed(times, other.privateKey, { alg: 'ES256', kid: 'new' }),
  }
}

test('concurrent logins with a new key share one fetch, and all succeed', async (context) => {
  const { method, server, clock, addKey, withOld, withNew } = await withProvider(context)
  await method.login(withOld)
  clock.advance(JWKS_MIN_REFETCH_INTERVAL_MS)
  addKey()
  await Promise.all(Array.from({ length: 20 }, () => method.login(withNew)))
  assert.equal(server.received.length, 2)
})

test('failed fetches back off, and cached keys stay valid for a limited time', async (context) => {
  const { method, provider, server, clock, addKey, withOld, withNew } = await withProvider(context)
  const isUnavailable = (bearer: string) => assert.rejects(method.login(bearer), { code: 'LOGIN_UNAVAILABLE' })
  await method.login(withOld)
  provider.status = 503
  clock.advance(JWKS_CACHE_TTL_MS)
  await method.login(withOld)
  await method.login(withOld)
  await isUnavailable(withNew)
  assert.equal(server.received.length, 2)
  for (const fetches of [3, 3, 4]) {
    clock.advance(JWKS_FETCH_BACKOFF.minMs)
    await isUnavailable(withNew)
    assert.equal(server.received.length, fetches)
  }
  clock.advance(JWKS_MAX_STALE_MS)
  await isUnavailable(withOld)
  await isUnavailable(withOld)
  assert.equal(server.received.length, 5)
  provider.status = 200
  addKey()
  clock.advance(JWKS_FETCH_BACKOFF.maxMs)
  await method.login(withNew)
})

test('keys are fetched over plain HTTP only from loopback, where Nomad serves them', async () => {
  const keys = [{ ...ec.publicKey.export({ format: 'jwk' }), kid: 'k1', alg: 'ES256', use: 'sig' }]
  const server = createServer((_, response) => response.end(JSON.stringify({ keys })))
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  const config = { JWKSURL: `http://127.0.0.1:${address.port}/.well-known/jwks.json`, JWTSupportedAlgs: ['ES256'] }
  const method = methodOf(config, { transport: httpsTransport, clock: new ManualClock(0, WALL_MS) })
  await method.login(await signed(times, ec.privateKey, { alg: 'ES256', kid: 'k1' }))
  await new Promise((resolve) => server.close(resolve))

  for (const host of ['localhost:4646', '[::1]:4646', '127.1']) methodOf({ JWKSURL: `http://${host}/jwks` })
  for (const host of ['nomad', '10.0.0.1', '127.0.0.1.example.com', 'localhost.example.com', '127.0.0.1@example.com']) {
    assert.throws(() => methodOf({ JWKSURL: `http://${host}/jwks` }), /JWKSURL should be a URL that begins/, host)
  }
})

test('OIDC discovery fetches the keys, and rejects a document with a different issuer', async () => {
  const jwks = { keys: [rsa.publicKey.export({ format: 'jwk' })] }
  let issuer: string | undefined
  const server = await httpsServer(({ path }) => ({
    body: path === '/keys' ? jwks : { issuer: issuer ?? `${server.url}/`, jwks_uri: `${server.url}/keys` },
  }))
  const config = { OIDCDiscoveryURL: server.url, OIDCDiscoveryCACert: server.caPem }
  const method = () => methodOf(config, { transport: httpsTransport, clock: new ManualClock(0, WALL_MS) })
  const issuedBy = (iss?: string) => signed({ ...times, iss }, rsa.privateKey, { alg: 'RS256' })
  const bearer = await issuedBy(`${server.url}/`)
  await method().login(bearer)
  assert.deepEqual(
    server.received.map(({ path }) => path),
    ['/.well-known/openid-configuration', '/keys'],
  )
  await assert.rejects(method().login(await signed(times, ec.privateKey)), /"ES256" is not one of RS256/)
  for (const iss of [`${server.url}/another-tenant`, undefined]) {
    await assert.rejects(method().login(await issuedBy(iss)), { code: 'LOGIN_REFUSED', message: /issuer \(iss\)/ })
  }
  const clock = new ManualClock(0, WALL_MS)
  const bound = methodOf({ ...config, BoundIssuer: 'legacy' }, { transport: httpsTransport, clock })
  await bound.login(await issuedBy('legacy'))
  await assert.rejects(bound.login(bearer), /does not match Config\.BoundIssuer/)
  issuer = 'https://other'
  await assert.rejects(method().login(bearer), /specifies a different issuer: "https:\/\/other"/)
  await server.close()
})

test('parseJwksKeys() returns only verification keys, and parsePublicKeyPem() rejects private keys', () => {
  const set = (...keys: unknown[]) => parseJwksKeys(JSON.stringify({ keys }))?.length
  const jwk = ec.publicKey.export({ format: 'jwk' })
  assert.equal(set(jwk, { ...jwk, use: 'enc' }, { kty: 'oct', k: 'AAAA' }, { kty: 'zzz' }, null, 5, [], {}), 1)
  assert.equal(set(ec.privateKey.export({ format: 'jwk' })), 1)
  assert.equal(
    parseJwksKeys(JSON.stringify({ keys: [ec.privateKey.export({ format: 'jwk' })] }))?.[0]?.key.type,
    'public',
  )
  assert.equal(parseJwksKeys('{}'), undefined)
  assert.equal(parseJwksKeys('['), undefined)
  assert.equal(parsePublicKeyPem(ec.privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()), undefined)
  assert.equal(parsePublicKeyPem(pem(generateKeyPairSync('x25519').publicKey)), undefined)
  assert.equal(parsePublicKeyPem(pem(ec.publicKey))?.type, 'public')
})

test('identityFromClaims() reads no inherited claim', () => {
  const config = {
    claims: new Map([
      ['constructor', 'a'],
      ['/__proto__/x', 'b'],
      ['/a~1b/0', 'c'],
    ]),
    listClaims: new Map(),
  }
  assert.deepEqual(identityFromClaims({ 'a/b': ['v'] }, config).selectable, { value: { c: 'v' }, list: {} })
})

test('invalid JWT auth method configs are rejected', () => {
  const keys = keysConfig(ec.publicKey)
  const configs: ACLAuthMethod['Config'][] = [
    {},
    { ...keys, JWKSURL: 'https://x' },
    { JWKSURL: 'http://x' },
    { OIDCDiscoveryURL: 'x' },
    { JWKSURL: 'https://x', JWKSCACert: 'x' },
    { ...keys, JWTSupportedAlgs: ['HS256'] },
    { ...keys, JWTSupportedAlgs: ['none'] },
    { ...keys, ClaimMappings: { a: 'x', b: 'x' } },
    { ...keys, ClaimMappings: { a: 'x.y' } },
    { ...keys, ClaimMappings: ['a'] },
    { ...keys, BoundAudiences: 'x' },
    { ...keys, ClockSkewLeeway: 'soon' },
  ]
  assert.throws(() => methodOf({ ...keys, BoundIssuers: ['x'] }), { status: 400, message: /"BoundIssuers"/ })
  for (const config of configs) {
    assert.throws(() => methodOf(config), { code: 'AUTH_METHOD_INVALID', status: 500 }, JSON.stringify(config))
  }
})

test('corrupt JWTs are denied with a typed error', async () => {
  const method = methodOf(keysConfig(ec.publicKey))
  const good = await signed({ ...times, sub: 'alice' })
  const random = seededRandom(9)
  const alphabet = 'ABCxyz019-_.=+/ {}"\n\u0000é'
  for (let round = 0; round < 500; round++) {
    let bearer = good
    for (let hits = 1 + random.int(3); hits > 0; hits--) {
      const at = random.int(bearer.length)
      bearer = bearer.slice(0, at) + alphabet[random.int(alphabet.length)] + bearer.slice(at + random.int(4))
    }
    if (bearer.trim() === good) continue
    try {
      await method.login(bearer)
      // Only the unused trailing bits of the base64 signature may differ.
      assert.equal(
        Buffer.from(bearer.split('.')[2] ?? '', 'base64url').toString('hex'),
        Buffer.from(good.split('.')[2] ?? '', 'base64url').toString('hex'),
      )
      assert.equal(bearer.slice(0, bearer.lastIndexOf('.')), good.slice(0, good.lastIndexOf('.')))
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError, String(thrown))
      assert.equal(thrown.code, 'LOGIN_REFUSED')
      assert.ok(!thrown.message.includes(good))
    }
  }
})
