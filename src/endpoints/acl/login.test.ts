/**
 * End-to-end ACL login: auth method, binding rule, identity provider (locally generated keys, or an HTTPS server that
 * mimics the Kubernetes API), use of the token in two datacenters, and logout.
 */
import assert from 'node:assert/strict'
import { createSign, generateKeyPairSync } from 'node:crypto'
import { createServer } from 'node:https'
import { test } from 'node:test'
import { type Clock, ManualClock, SECOND_MS, systemClock, systemRandom } from '#base'
import {
  ACCEPTS_LOCAL_LOGIN_META_KEY,
  ACLAuthMethod,
  ACLBindingRule,
  ACLBindingRuleListRequest,
  ACLLoginParams,
  ACLOIDCAuthURLParams,
  ACLOIDCCallbackParams,
  type ACLToken,
  ACLTokenListRequest,
  createCertificate,
  createCertificateAuthority,
  Node,
  NodeService,
  RegisterRequest,
} from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { startIdentityProvider } from '../../../test/support/identity-provider.ts'
import * as catalog from '../catalog/catalog.ts'
import { type Datacenter, type Federation, federation } from '../testing/fixture.ts'
import { WRITE_FENCE_KEY } from '../write-fence.ts'
import * as acl from './acl.ts'
import { seedAcls } from './bootstrap.ts'
import { LOGIN_CONCURRENCY_LIMITS, OIDC_CONCURRENCY_LIMITS } from './login.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const dependencies = { clock: systemClock, random: systemRandom }

async function withFederation(use: (all: Federation) => Promise<void>, clock: Clock = systemClock): Promise<void> {
  const port = { enabled: true, defaultPolicy: 'deny', replicatesTokens: true, replicationToken: () => 'x' } as const
  const all = await federation(['dc1', 'dc2'], { acl: port, clock })
  try {
    await seedAcls(all.of('dc1').state, dependencies, { primary: true, initialManagement: MANAGEMENT })
    await seedAcls(all.of('dc2').state, dependencies, { primary: false, initialManagement: '' })
    await use(all)
  } finally {
    await all.close()
  }
}

const asManager = { Token: MANAGEMENT, Datacenter: '', CAS: false }

async function method(where: Datacenter, given: Partial<ACLAuthMethod>, BindName: string): Promise<void> {
  const AuthMethod = ACLAuthMethod.of({ Name: 'm', ...given })
  await where.endpoints.call(acl.authMethodSet, { ...asManager, AuthMethod })
  const BindingRule = ACLBindingRule.of({ AuthMethod: 'm', BindType: 'service', BindName })
  await where.endpoints.call(acl.bindingRuleSet, { ...asManager, BindingRule })
}

function login(where: Datacenter, BearerToken: string): Promise<ACLToken> {
  const Auth = { AuthMethod: 'm', BearerToken, Meta: { pod: 'default/web-1' } }
  return where.endpoints.call(acl.login, { Auth, Token: '', Datacenter: '' })
}

async function registers(where: Datacenter, Token: string, name: string): Promise<void> {
  await where.state.write((tx) => tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1' })))
  const Service = NodeService.of({ ID: name, Service: name })
  const args = RegisterRequest.of({ Node: 'n', SkipNodeUpdate: true, Service, Token })
  await where.endpoints.call(catalog.register, args)
}

const keys = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const JWT_METHOD = {
  Type: 'jwt',
  TokenLocality: 'global',
  Config: {
    JWTValidationPubKeys: [keys.publicKey.export({ type: 'spki', format: 'pem' }).toString()],
    BoundIssuer: 'here',
    BoundAudiences: ['hanse'],
    ClaimMappings: { name: 'name' },
  },
}

function jwt(claims: object): string {
  const part = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')
  const nowS = Math.floor(systemClock.wallMs() / 1000)
  const body = { iss: 'here', aud: 'hanse', iat: nowS, nbf: nowS, exp: nowS + 60, ...claims }
  const signed = `${part({ alg: 'ES256', typ: 'JWT' })}.${part(body)}`
  const signature = createSign('sha256').update(signed).sign({ key: keys.privateKey, dsaEncoding: 'ieee-p1363' })
  return `${signed}.${signature.toString('base64url')}`
}

test('a JWT login returns a token that is valid immediately in both datacenters, and a logout revokes it', () =>
  withFederation(async (all) => {
    const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
    await method(dc1, JWT_METHOD, `\${value.name}`)
    const token = await login(dc1, jwt({ name: 'web', sub: 'job-7' }))
    assert.deepEqual(token.LoginUser, { Subject: 'job-7', Name: '' })
    assert.equal(token.Local, false)
    assert.equal(token.AuthMethod, 'm')
    assert.equal(token.Description, 'token created via login: {"pod":"default/web-1"}')
    for (const where of [dc1, dc2]) {
      await registers(where, token.SecretID, 'web')
      await assert.rejects(registers(where, token.SecretID, 'api'), { code: 'PERMISSION_DENIED' })
    }
    // Log out in the secondary, which never stored the token.
    assert.equal(await dc2.endpoints.call(acl.logout, { Token: token.SecretID, Datacenter: '' }), true)
    await assert.rejects(registers(dc1, token.SecretID, 'web'), { code: 'ACL_NOT_FOUND' })
    await assert.rejects(dc1.endpoints.call(acl.logout, { Token: token.SecretID, Datacenter: '' }), { status: 401 })
  }))

test('auth method names are case-insensitive, and a login binds lower-case names', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    const call = { ...asManager, RequireConsistent: true }
    const AuthMethod = ACLAuthMethod.of({ ...JWT_METHOD, Name: 'My-JWT' })
    await dc1.endpoints.call(acl.authMethodSet, { ...asManager, AuthMethod })
    const changed = { ...AuthMethod, Name: 'my-jwt', Description: 'changed' }
    assert.equal((await dc1.endpoints.call(acl.authMethodSet, { ...asManager, AuthMethod: changed })).Name, 'My-JWT')
    const BindName = `svc-\${value.name}`
    const BindingRule = ACLBindingRule.of({ AuthMethod: 'MY-JWT', BindType: 'service', BindName })
    assert.equal((await dc1.endpoints.call(acl.bindingRuleSet, { ...asManager, BindingRule })).AuthMethod, 'My-JWT')
    const Auth = { AuthMethod: 'my-jwt', BearerToken: jwt({ name: 'Alice' }), Meta: null }
    const token = await dc1.endpoints.call(acl.login, { Auth, Token: '', Datacenter: '' })
    assert.equal(token.AuthMethod, 'My-JWT')
    assert.equal(token.ServiceIdentities?.[0]?.ServiceName, 'svc-alice')
    const rules = ACLBindingRuleListRequest.of({ ...call, AuthMethod: 'my-jwt' })
    assert.equal((await dc1.endpoints.call(acl.bindingRuleList, rules)).BindingRules?.length, 1)
    const tokens = ACLTokenListRequest.of({ ...call, AuthMethod: 'my-jwt' })
    assert.equal((await dc1.endpoints.call(acl.tokenList, tokens)).Tokens?.length, 1)
    await dc1.endpoints.call(acl.authMethodDelete, { ...asManager, AuthMethodName: 'my-jwt' })
    assert.deepEqual(dc1.state.read((tx) => [tx.aclAuthMethods.all(), tx.aclBindingRules.all()]).value, [[], []])
  }))

test('a login with a wrong issuer, audience or signing key is denied and creates no token', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    await method(dc1, JWT_METHOD, `\${value.name}`)
    const before = dc1.state.read((tx) => tx.aclTokens.all().length).value
    const forged = `${jwt({ name: 'web' }).split('.').slice(0, 2).join('.')}.${Buffer.alloc(64, 1).toString('base64url')}`
    for (const bad of [jwt({ iss: 'there', name: 'web' }), jwt({ aud: 'other', name: 'web' }), forged, 'x']) {
      await assert.rejects(login(dc1, bad), { status: 403 })
    }
    assert.equal(dc1.state.read((tx) => tx.aclTokens.all().length).value, before)
  }))

test('deleting an auth method deletes its binding rules and the tokens it issued', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    await method(dc1, JWT_METHOD, `\${value.name}`)
    const { SecretID } = await login(dc1, jwt({ name: 'web' }))
    await dc1.endpoints.call(acl.authMethodDelete, { ...asManager, AuthMethodName: 'm' })
    await assert.rejects(registers(dc1, SecretID, 'web'), { code: 'ACL_NOT_FOUND' })
    const left = dc1.state.read((tx) => [tx.aclBindingRules.all().length, tx.aclAuthMethods.all().length]).value
    assert.deepEqual(left, [0, 0])
  }))

const ca = createCertificateAuthority({ days: 1, domain: 'test' }, dependencies)

/**
 * Runs a fake Kubernetes API with one service account.
 * @param asked - called for each TokenReview; the response is sent when the promise resolves
 */
async function kubernetes(use: (url: string) => Promise<void>, asked = async () => {}): Promise<void> {
  const names = { commonName: 'kube', dnsNames: ['localhost'], ipAddresses: ['127.0.0.1'], uris: [], days: 1 }
  const pair = createCertificate({ ca, ...names, serverAuth: true, clientAuth: false }, dependencies)
  const server = createServer({ cert: pair.certPem, key: pair.keyPem }, async (request, response) => {
    if (request.method === 'POST') await asked()
    const review = { authenticated: true, user: { username: 'system:serviceaccount:default:web', uid: 'u' } }
    response.end(JSON.stringify(request.method === 'POST' ? { status: review } : { metadata: { name: 'web' } }))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  assert.ok(typeof address === 'object' && address !== null)
  try {
    await use(`https://127.0.0.1:${address.port}`)
  } finally {
    server.closeAllConnections()
    await new Promise((resolve) => server.close(resolve))
  }
}

test('a Kubernetes login in a secondary returns a local token', () =>
  withFederation((all) =>
    kubernetes(async (Host) => {
      const dc2 = all.of('dc2')
      const Config = { Host, CACert: ca.certPem, ServiceAccountJWT: 'aaa.bbb.ccc' }
      await method(dc2, { Type: 'kubernetes', Config }, `\${serviceaccount.name}`)
      const token = await login(dc2, 'ddd.eee.fff')
      assert.equal(token.Local, true)
      await registers(dc2, token.SecretID, 'web')
      await assert.rejects(registers(dc2, token.SecretID, 'api'), { code: 'PERMISSION_DENIED' })
      await assert.rejects(registers(all.of('dc1'), token.SecretID, 'web'), { code: 'ACL_NOT_FOUND' })
    }),
  ))

test('a former primary issues local tokens for logins through its existing auth methods', () =>
  withFederation(async (all) => {
    const [dc1, dc2] = [all.of('dc1'), all.of('dc2')]
    await method(dc1, JWT_METHOD, `\${value.name}`)
    const held = dc1.state.read((tx) => [tx.aclAuthMethods.all(), tx.aclBindingRules.all()] as const).value
    await dc2.state.write((tx) => {
      for (const each of held[0]) tx.putAclAuthMethod(each)
      for (const each of held[1]) tx.putAclBindingRule(each)
    })
    // A global token that the primary lacks would be deleted by the next token replication.
    assert.equal((await login(dc2, jwt({ name: 'web' }))).Local, true)
  }))

test('concurrent requests to an identity provider are limited, however many logins arrive', async () => {
  let asking = 0
  let most = 0
  const full = Promise.withResolvers<void>()
  const asked = async () => {
    most = Math.max(most, ++asking)
    if (asking === LOGIN_CONCURRENCY_LIMITS.running) full.resolve()
    await full.promise
    asking--
  }
  await withFederation((all) =>
    kubernetes(async (Host) => {
      const dc1 = all.of('dc1')
      const Config = { Host, CACert: ca.certPem, ServiceAccountJWT: 'aaa.bbb.ccc' }
      await method(dc1, { Type: 'kubernetes', Config }, `\${serviceaccount.name}`)
      const tokens = await Promise.all(
        Array.from({ length: LOGIN_CONCURRENCY_LIMITS.running + 20 }, () => login(dc1, 'ddd.eee.fff')),
      )
      assert.equal(new Set(tokens.map(({ SecretID }) => SecretID)).size, tokens.length)
    }, asked),
  )
  assert.equal(most, LOGIN_CONCURRENCY_LIMITS.running)
})

test("the failing logins of one tenant's pods do not keep other pods waiting", () =>
  withFederation(async (all) => {
    await method(all.of('dc1'), JWT_METHOD, 'web')
    const args = { Token: '', Datacenter: '', Auth: ACLLoginParams.of({ AuthMethod: 'm' }) }
    let refused = 0
    for (let pod = 0; pod < 500; pod++)
      all
        .of('dc1')
        .endpoints.call(acl.login, args, { remoteAddress: `10.0.${pod >> 8}.${pod & 255}` })
        .catch(() => refused++)
    await eventually('all have had their turn, although no time has passed', () => assert.equal(refused, 500))
  }, new ManualClock()))

for (const step of ['auth-url', 'callback']) {
  test(`a flood of anonymous ${step} requests has a limited rate, and another client gets the next turn`, async (t) => {
    const RedirectURI = 'https://hanse.example.com/ui/oidc/callback'
    const provider = await startIdentityProvider([RedirectURI])
    t.after(() => provider.close())
    const clock = new ManualClock()
    await withFederation(async (all) => {
      const { endpoints } = all.of('dc1')
      const oidc = { Type: 'oidc', MaxTokenTTL: 3600e9, Config: JSON.parse(JSON.stringify(provider.config)) }
      await method(all.of('dc1'), oidc, 'web')
      const send = (remoteAddress: string): Promise<unknown> => {
        const [args, from, AuthMethod] = [{ Token: '', Datacenter: '' }, { remoteAddress }, 'm']
        return step === 'callback'
          ? endpoints.call(acl.oidcCallback, { ...args, Auth: ACLOIDCCallbackParams.of({ AuthMethod }) }, from)
          : endpoints.call(
              acl.oidcAuthUrl,
              { ...args, Auth: ACLOIDCAuthURLParams.of({ AuthMethod, RedirectURI }) },
              from,
            )
      }
      const { running, waiting } = OIDC_CONCURRENCY_LIMITS
      const served: string[] = []
      for (const client of [...Array<string>(running + waiting).fill('10.0.0.1'), '10.0.0.2']) {
        void send(client).then(
          () => served.push(client),
          (error) => step !== 'auth-url' && !/too many/.test(error.message) && served.push(client),
        )
      }
      await eventually('each slot has served one', () => assert.equal(served.length, running))
      clock.advance(SECOND_MS)
      await eventually('each slot has served two', () => assert.equal(served.length, 2 * running))
      assert.ok(served.includes('10.0.0.2'))
    }, clock)
  })
}

test('while a promotion blocks global tokens, a client that accepts a local token can still log in', () =>
  withFederation(async (all) => {
    const dc1 = all.of('dc1')
    await method(dc1, JWT_METHOD, 'web')
    const Auth = { AuthMethod: 'm', BearerToken: jwt({}), Meta: { [ACCEPTS_LOCAL_LOGIN_META_KEY]: 'true' } }
    const isLocal = async () => (await dc1.endpoints.call(acl.login, { Auth, Token: '', Datacenter: '' })).Local
    assert.equal(await isLocal(), false)
    await dc1.state.write((tx) => tx.putTrustSecret(WRITE_FENCE_KEY, 'up'))
    assert.equal(await isLocal(), true)
    await assert.rejects(login(dc1, jwt({})), { code: 'PRIMARY_CHANGING' })
  }))
