/**
 * Tests service account logins against a mock Kubernetes API server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, seededRandom, systemClock } from '#base'
import { ACLAuthMethod, createCertificateAuthority } from '#codec'
import { type AuthMethod, createAuthMethod, prepareAuthMethod } from './auth-methods.ts'
import { type HttpTransport, httpsTransport, MAX_PROVIDER_RESPONSE_BYTES } from './http-transport.ts'
import { TOKEN_TTL_BOUNDS } from './prepare-token.ts'
import { recordedExchanges } from './testing/fixture.ts'
import { httpsServer, type ReceivedRequest, type TestServer } from './testing/https-fixture.ts'

const SERVICE_ACCOUNT_JWT = 'aaa.bbb.ccc-of-the-method'
const BEARER = 'ddd.eee.fff-of-the-pod'

function reviewOf(status: unknown) {
  return { kind: 'TokenReview', apiVersion: 'authentication.k8s.io/v1', status }
}

const GOOD_REVIEW = reviewOf({
  authenticated: true,
  user: { username: 'system:serviceaccount:default:web', uid: 'u-1' },
})
const ACCOUNT = { kind: 'ServiceAccount', metadata: { name: 'web', namespace: 'default', uid: 'u-1' } }

function methodOf(server: Pick<TestServer, 'url' | 'caPem'>, transport: HttpTransport = httpsTransport): AuthMethod {
  const Config = { Host: `${server.url}/`, CACert: server.caPem, ServiceAccountJWT: SERVICE_ACCOUNT_JWT }
  return createAuthMethod(ACLAuthMethod.of({ Name: 'k8s', Type: 'kubernetes', Config }), {
    transport,
    clock: systemClock,
  })
}

async function withServer(
  answer: (asked: ReceivedRequest) => { status?: number; body: unknown },
  use: (method: AuthMethod, server: TestServer) => Promise<void>,
): Promise<void> {
  const server = await httpsServer(answer)
  try {
    await use(methodOf(server), server)
  } finally {
    await server.close()
  }
}

/** Responds to the TokenReview and to the service account request. */
const answers = (review: unknown, account: unknown) => (asked: ReceivedRequest) => ({
  body: asked.method === 'POST' ? review : account,
})

test("a login makes one TokenReview and one service account request, with the auth method's JWT", async () => {
  await withServer(answers(GOOD_REVIEW, ACCOUNT), async (method, server) => {
    const { selectable, variables } = await method.login(BEARER)
    assert.deepEqual(selectable, { serviceaccount: { namespace: 'default', name: 'web', uid: 'u-1' } })
    assert.equal(variables.get('serviceaccount.name'), 'web')
    assert.deepEqual(
      server.received.map(({ method, path, authorization }) => [method, path, authorization]),
      [
        ['POST', '/apis/authentication.k8s.io/v1/tokenreviews', `Bearer ${SERVICE_ACCOUNT_JWT}`],
        ['GET', '/api/v1/namespaces/default/serviceaccounts/web', `Bearer ${SERVICE_ACCOUNT_JWT}`],
      ],
    )
    const review = JSON.parse(server.received[0]?.body ?? '') as { kind: string; spec: unknown }
    assert.deepEqual([review.kind, review.spec], ['TokenReview', { token: BEARER }])
  })
})

test('the annotation of a service account replaces its name', async () => {
  const annotations = { 'consul.hashicorp.com/service-name': 'shop' }
  await withServer(answers(GOOD_REVIEW, { ...ACCOUNT, metadata: { annotations } }), async (method) => {
    const { selectable, variables } = await method.login(BEARER)
    assert.deepEqual(selectable, { serviceaccount: { namespace: 'default', name: 'shop', uid: 'u-1' } })
    assert.equal(variables.get('serviceaccount.name'), 'shop')
  })
})

test('if the token names no node, the login of an annotated service account reads it from the pod', async () => {
  const extra = { 'authentication.kubernetes.io/pod-name': ['web-1'], 'authentication.kubernetes.io/pod-uid': ['p-1'] }
  const review = reviewOf({ authenticated: true, user: { username: 'system:serviceaccount:default:web', extra } })
  const account = { metadata: { annotations: { 'hanse/login-reads-node': 'true' } } }
  const pod = { metadata: { uid: 'p-1' }, spec: { nodeName: 'n1' } }
  await withServer(
    (asked) => answers(review, asked.path.endsWith('/default/pods/web-1') ? pod : account)(asked),
    async (method) => {
      assert.equal((await method.login(BEARER)).pod?.Node, 'n1')
      pod.metadata.uid = 'p-2'
      await assert.rejects(method.login(BEARER), /its pod was replaced/)
    },
  )
})

test('a login is denied unless Kubernetes authenticates the token as a service account', async () => {
  for (const status of [
    {},
    { authenticated: 'true', user: { username: 'system:serviceaccount:default:web' } },
    { authenticated: true, user: { username: 'alice' } },
    { authenticated: true, user: { username: 'system:serviceaccount:default:../../secrets' } },
    { authenticated: true },
  ]) {
    await withServer(answers(reviewOf(status), ACCOUNT), async (method, server) => {
      await assert.rejects(method.login(BEARER), { code: 'LOGIN_REFUSED', status: 403 }, JSON.stringify(status))
      assert.equal(server.received.length, 1)
    })
  }
  const error = `[invalid bearer token ${BEARER},\r\nservice account token has expired] ${'x'.repeat(1_000)}`
  await withServer(answers(reviewOf({ authenticated: false, error }), ACCOUNT), async (method) => {
    await assert.rejects(method.login(BEARER), ({ message }: Error) => {
      assert.match(message, /token: \[invalid bearer token …, service account token has expired\] x+$/)
      assert.ok(message.length < 500)
      return true
    })
  })
  await withServer(
    ({ method }) => (method === 'POST' ? { body: GOOD_REVIEW } : { status: 404, body: {} }),
    async (method) => {
      await assert.rejects(method.login(BEARER), /service account "default\/web" does not exist/)
      await assert.rejects(method.login('no jwt'), { code: 'LOGIN_REFUSED' })
      await assert.rejects(method.login('x'.repeat(70_000)), { code: 'LOGIN_REFUSED' })
    },
  )
})

test('a login explains Kubernetes API failures without leaking a secret', async () => {
  const shown: string[] = []
  const fails = async (method: AuthMethod, text: RegExp) =>
    await assert.rejects(method.login(BEARER), (thrown) => {
      assert.ok(thrown instanceof HanseError && thrown.code === 'LOGIN_UNAVAILABLE', String(thrown))
      assert.match(thrown.message, text)
      shown.push(JSON.stringify([thrown.message, thrown.facts, String(thrown.cause)]))
      return true
    })
  const answered = (status: number, body: unknown, text: RegExp) =>
    withServer(
      () => ({ status, body }),
      async (method) => await fails(method, text),
    )
  await answered(403, {}, /TokenReview request returned status 403: Config.ServiceAccountJWT lacks the RBAC permission/)
  await answered(401, {}, /TokenReview request returned status 401: Config.ServiceAccountJWT was not accepted/)
  await answered(404, {}, /TokenReview request returned status 404: Config.Host is not a Kubernetes API server/)
  await answered(503, {}, /status 503$/)
  await answered(429, { message: 'slow down' }, /status 429 \(slow down\)$/)
  await answered(302, {}, /status 302/)
  await answered(200, 'not json', /not a JSON object/)
  await answered(200, '['.repeat(100_000), /not a JSON object/)
  await answered(200, 'x'.repeat(MAX_PROVIDER_RESPONSE_BYTES + 1), /larger than/)
  const gone = await httpsServer(() => ({ body: {} }))
  await gone.close()
  await fails(methodOf(gone), /not reachable/)
  await withServer(answers(GOOD_REVIEW, ACCOUNT), async (_, server) => {
    const otherCa = createCertificateAuthority().certPem
    await fails(
      methodOf({ url: server.url, caPem: otherCa }),
      /not reachable: the endpoint's TLS certificate is not signed by the auth method's CA$/,
    )
    assert.equal(server.received.length, 0)
  })
  const all = shown.join()
  assert.ok(!all.includes(SERVICE_ACCOUNT_JWT) && !all.includes(BEARER))
})

test('a login is cancelled by its abort signal', async () => {
  const abort = new AbortController()
  const server = await httpsServer(() => {
    abort.abort(new Error('caller went'))
    return { body: GOOD_REVIEW }
  })
  await assert.rejects(methodOf(server).login(BEARER, abort.signal), { code: 'LOGIN_UNAVAILABLE' })
  await server.close()
})

test('corrupt Kubernetes responses fail with a typed error and never authenticate by mistake', async () => {
  const random = seededRandom(3)
  const good = JSON.stringify(GOOD_REVIEW)
  for (let round = 0; round < 400; round++) {
    const body = Buffer.from(good)
    for (let hits = 1 + random.int(5); hits > 0; hits--) body[random.int(body.length)] = 32 + random.int(95)
    const transport: HttpTransport = async ({ method }) => ({
      status: 200,
      body: method === 'POST' ? body.toString() : JSON.stringify(ACCOUNT),
    })
    const method = methodOf({ url: 'https://k8s', caPem: createdCa }, transport)
    try {
      const { selectable } = await method.login(BEARER)
      assert.match(body.toString(), /"authenticated":true/)
      assert.match(JSON.stringify(selectable), /"namespace":"[a-z0-9-]+","name":"[a-z0-9.-]+"/)
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError && /^LOGIN_/.test(thrown.code), String(thrown))
    }
  }
})
const createdCa = createCertificateAuthority().certPem

test('prepareAuthMethod() rejects the recorded invalid requests and unusable configs', () => {
  const write = (given: unknown, primary = true, before?: ACLAuthMethod) =>
    prepareAuthMethod(ACLAuthMethod.fromJson(given, '', { unknownKeys: 'refuse' }), {
      before,
      primary,
      bounds: TOKEN_TTL_BOUNDS,
    })
  let checked = 0
  for (const { request, response } of recordedExchanges) {
    if (!/^\/v1\/acl\/auth-method(\?|$)/.test(request.path) || request.method !== 'PUT') continue
    // Hanse does not support the aws-iam type, and the recorded edition of Consul lacks oidc.
    const message = response.body.replace('rpc error making call: ', '').replace(/aws-iam (.*)\]/, '$1 oidc]')
    const primary = !request.path.includes('dc=dc2')
    assert.throws(() => write(JSON.parse(request.body ?? ''), primary), { message, status: response.status })
    checked++
  }
  assert.equal(checked, 4)
  const Config = { host: 'https://k8s:6443', CACert: createdCa, ServiceAccountJWT: 'a.b.c' }
  const good = { Name: 'k8s', Type: 'kubernetes', Config }
  const stored = write(good)
  assert.equal(write({ Name: 'k8s', Config }, true, stored).Type, 'kubernetes')
  for (const given of [
    { ...good, Name: '' },
    { ...good, Name: 'a b' },
    { ...good, Name: 'x'.repeat(129) },
    { ...good, TokenLocality: 'nope' },
    { ...good, MaxTokenTTL: '10s' },
    { ...good, Config: { ...Config, host: 'http://k8s' } },
    { ...good, Config: { ...Config, host: 5 } },
    { ...good, Config: { ...Config, Host: 'https://other' } },
    { ...good, Config: { ...Config, CACert: '' } },
    { ...good, Config: { ...Config, CACert: 'x' } },
    { ...good, Config: { ...Config, ServiceAccountJWT: '' } },
    { ...good, Config: { ...Config, ServiceAccountJWT: 'x' } },
    { ...good, Config: null },
  ]) {
    assert.throws(() => write(given), { code: 'AUTH_METHOD_INVALID', status: 500 }, JSON.stringify(given))
  }
  assert.throws(() => write({ ...good, Config: { ...Config, Hots: 'x' } }), { status: 400, message: /"Hots"/ })
  assert.throws(() => write({ Name: 'k8s', Type: 'jwt', Config: {} }, true, stored), /type is not permitted/)
})

test('whatever the claims are, a login names a pod only by bounded strings, in the reviewed namespace', async () => {
  const transport: HttpTransport = async ({ method }) => ({
    status: 200,
    body: JSON.stringify(method === 'POST' ? GOOD_REVIEW : ACCOUNT),
  })
  const method = methodOf({ url: 'https://127.0.0.1', caPem: createdCa }, transport)
  const random = seededRandom(36)
  const any = <T>(...items: readonly T[]): T => items[random.int(items.length)] as T
  const value = () => any<unknown>('web-1', 'web-1', 'u-2', 'u-2', '', 'x'.repeat(254), 7, null, ['web'], { name: 'a' })
  const textOf = (given: unknown) => (typeof given === 'string' ? given : '')
  let bound = 0
  for (let round = 0; round < 1_000; round++) {
    const [name, uid, node] = [value(), value(), value()]
    const json = JSON.stringify({ 'kubernetes.io': { namespace: 'other', pod: { name, uid }, node: { name: node } } })
    const claims = any(json, json, json.slice(0, 1 + random.int(json.length - 1)), `[${json}]`, '['.repeat(5_000))
    const { pod } = await method.login(`e30.${Buffer.from(claims).toString('base64url')}.sig`)
    const wanted = { Namespace: 'default', Name: textOf(name), UID: textOf(uid), Node: textOf(node) }
    const isBounded = Object.values(wanted).every(({ length }) => length <= 253)
    const isValid = claims === json && wanted.Name !== '' && wanted.UID !== '' && isBounded
    assert.deepEqual(pod, isValid ? wanted : undefined, claims)
    if (isValid) bound++
  }
  assert.ok(bound > 20)
})

test('an annotation limits the age of the tokens with which a service account logs in', async () => {
  const issued = (claims: object) => `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.e30`
  const now = Date.now() / 1000
  const account = (seconds: string) => ({ metadata: { annotations: { 'hanse/login-within-seconds': seconds } } })
  await withServer(answers(GOOD_REVIEW, account('600')), async (method) => {
    await method.login(issued({ iat: now - 500 }))
    for (const claims of [{ iat: now - 601 }, {}])
      await assert.rejects(method.login(issued(claims)), { code: 'LOGIN_REFUSED', message: /is older than/ })
  })
  await withServer(answers(GOOD_REVIEW, account('soon')), (method) =>
    assert.rejects(method.login(issued({ iat: now })), { code: 'LOGIN_REFUSED' }),
  )
})
