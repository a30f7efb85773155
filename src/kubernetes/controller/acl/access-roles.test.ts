/**
 * What the tokens of the three roles may do, in a primary and in an invited member.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import type { AccessRole } from '#base'
import { ACL_TOKEN_SELF_RESOURCE, aclPolicyResource, authMethodResource, type HttpClient, logIn } from '#client'
import { type Datacenter, newCa } from '../../../../test/support/datacenter.ts'
import { eventually } from '../../../../test/support/eventually.ts'
import { TestBed } from '../../../../test/support/federation.ts'
import { GLOBAL_MANAGEMENT, startInvitedPair } from '../../../../test/support/invited.ts'
import { httpsServer, type TestServer } from '../../../acl/testing/https-fixture.ts'
import { ControllerSettings } from '../settings.ts'
import { accessAuthMethod, reconcileAccessRoles } from './access-roles.ts'

const ROUTES = new URL('../../../../docs/reference/http-routes.md', import.meta.url)
const METHOD = accessAuthMethod({ cluster: '' })
const DENY = { SourceName: 'web', DestinationName: 'api', Action: 'deny' }
const bed = new TestBed()
const clients: HttpClient[] = []
let dc1: Datacenter
let dc2: Datacenter
let apiServer: TestServer

const jwtOf = (claims: object) => ['e30', Buffer.from(JSON.stringify(claims)).toString('base64url'), 'e30'].join('.')

/** Authenticates a token as the account in its claims, and has the chart's annotations on each account. */
function answer({ method, path, body }: TestServer['received'][number]) {
  if (method === 'GET') {
    const annotations = { 'consul.hashicorp.com/service-name': `consul:${path.split('-').at(-1)}` }
    return { body: { metadata: { annotations } } }
  }
  const { sub } = JSON.parse(Buffer.from(JSON.parse(body).spec.token.split('.')[1], 'base64url').toString())
  return { body: { status: { authenticated: true, user: { username: sub } } } }
}

async function reconcile({ name, client }: Datacenter, isPrimary: boolean): Promise<void> {
  const settings = ControllerSettings.fromJson({ name: 'consul', namespace: 'consul', datacenter: name }, '', {
    unknownKeys: 'refuse',
  })
  const reviewer = { caPem: apiServer.caPem, jwt: jwtOf({}) }
  await reconcileAccessRoles(client, settings, { isPrimary, reviewer })
  // The controller names the API server by its address inside a cluster.
  const { path } = authMethodResource(METHOD)
  const method = JSON.parse(String((await client.expect('GET', path)).body))
  await client.expect('PUT', path, { body: { ...method, Config: { ...method.Config, Host: apiServer.url } } })
}

async function loggedIn(datacenter: Datacenter, role: AccessRole, namespace = 'consul'): Promise<HttpClient> {
  const anonymous = datacenter.as('')
  clients.push(anonymous)
  const credential = jwtOf({ sub: `system:serviceaccount:${namespace}:consul-access-${role}` })
  const client = datacenter.as(await logIn(anonymous, { method: METHOD, meta: {} }, credential))
  clients.push(client)
  return client
}

const statusOf = async (client: HttpClient, path: string, body?: object) =>
  (await client.request(body ? 'PUT' : 'GET', path, body && { body })).status

before(async () => {
  apiServer = await httpsServer(answer)
  ;({ dc1, dc2 } = await startInvitedPair(bed))
  await reconcile(dc1, true)
  await eventually('the member has its roles', () => reconcile(dc2, false))
})

after(async () => {
  for (const client of clients) client.close()
  await Promise.all([bed.stop(), apiServer.close()])
})

test('a token lasts an hour, and only the primary’s is global', async () => {
  for (const datacenter of [dc1, dc2]) {
    const token = await (await loggedIn(datacenter, 'administrator')).get(ACL_TOKEN_SELF_RESOURCE)
    assert.equal(token.Local, datacenter === dc2)
    assert.equal(Date.parse(token.ExpirationTime ?? '') - Date.parse(token.CreateTime), 3_600_000)
  }
})

test('the primary’s viewer reads a member’s own intentions, and an anonymous client does not', async () => {
  const body = { Kind: 'service-intentions', Name: 'pay', Sources: [{ Name: 'shop', Action: 'allow' }] }
  await dc2.client.expect('PUT', '/v1/local-config', { body })
  const viewer = await loggedIn(dc1, 'viewer')
  const anonymous = dc1.as('')
  clients.push(anonymous)
  for (const [read, query, answer] of [
    ['check', { dc: 'dc2', source: 'shop', destination: 'pay' }, /"Allowed":true/],
    ['match', { dc: 'dc2', by: 'destination', name: 'pay' }, /"SourceName":"shop"/],
  ] as const) {
    const path = `/v1/connect/intentions/${read}`
    assert.match(String((await viewer.expect('GET', path, { query })).body), answer)
    assert.equal((await anonymous.request('GET', path, { query })).status, 403)
  }
})

test('the primary leaves a policy that a merge has scoped to another datacenter, and makes its own', async () => {
  const { ID, Name, Description, Rules } = await dc1.client.get(aclPolicyResource('hanse-viewer'))
  await dc1.client.expect('PUT', `/v1/acl/policy/${ID}`, {
    body: { ID, Name, Description, Rules, Datacenters: ['dc2'] },
  })
  await reconcile(dc1, true)
  assert.deepEqual((await dc1.client.get(aclPolicyResource(Name))).Datacenters, ['dc2'])
  assert.equal(await statusOf(await loggedIn(dc1, 'viewer'), '/v1/internal/federation-status'), 200)
})

test('an account of the same name in another namespace cannot log in', async () => {
  await assert.rejects(loggedIn(dc1, 'administrator', 'shop'), /403|denied/i)
})

test('no route shows a secret to a viewer or an operator', async () => {
  const { certPem, keyPem } = newCa()
  const entry = { Kind: 'inline-certificate', Name: 'web', Certificate: certPem, PrivateKey: keyPem }
  await dc1.client.expect('PUT', '/v1/config', { body: entry })
  await dc1.put('web', 'a-stored-secret')
  const sidecar = { Name: 'web', Port: 80, Connect: { SidecarService: {} } }
  await dc1.client.expect('PUT', '/v1/agent/service/register', { body: sidecar })
  const values = { kind: entry.Kind, id: 'web-sidecar-proxy', node: dc1.node, datacenter: dc1.name }
  const paths = [...readFileSync(ROUTES, 'utf8').matchAll(/^\| GET \| `(\/v1\/[^`]+)`/gm)]
    .map(([, path = '']) => path.replaceAll(/[:*](\w+)/g, (_, name: keyof typeof values) => values[name] ?? 'web'))
    .filter((path) => !/monitor|stream/.test(path))
  assert.ok(paths.length > 100)
  const secrets = new RegExp(`PRIVATE KEY|${GLOBAL_MANAGEMENT}|${btoa('a-stored-secret')}`)
  const revealing = async (client: HttpClient) => {
    const found: string[] = []
    for (const path of paths) if (secrets.test(String((await client.request('GET', path)).body))) found.push(path)
    return found
  }
  assert.ok((await revealing(dc1.client)).includes('/v1/config/inline-certificate/web'))
  for (const role of ['viewer', 'operator'] as const) {
    const client = await loggedIn(dc1, role)
    assert.deepEqual(await revealing(client), [], role)
    for (const path of ['/v1/operator/keyring', '/v1/snapshot', '/v1/acl/tokens'])
      assert.equal(await statusOf(client, path), 403, path)
  }
})

test('a viewer changes nothing, and an operator only intentions', async () => {
  const [viewer, operator] = [await loggedIn(dc1, 'viewer'), await loggedIn(dc1, 'operator')]
  const writes: Readonly<Record<string, object>> = {
    '/v1/acl/token': {},
    '/v1/acl/binding-rule': { AuthMethod: METHOD, BindType: 'policy', BindName: 'global-management' },
    '/v1/catalog/register': { Node: 'n', Address: '10.0.0.1', Service: { Service: 'api' } },
    '/v1/config': { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
    '/v1/federation/invitation': { Datacenter: 'dc3' },
    '/v1/kv/web': {},
  }
  for (const client of [viewer, operator])
    for (const [path, body] of Object.entries(writes)) assert.equal(await statusOf(client, path, body), 403, path)
  const deny = (client: HttpClient) => client.request('POST', '/v1/connect/intentions', { body: DENY })
  assert.equal((await deny(viewer)).status, 403)
  assert.equal((await deny(operator)).status, 200)
  assert.match(String((await viewer.expect('GET', '/v1/connect/intentions')).body), /"deny"/)
})

test('a role in a member has no rights in the primary, and works while the primary is down', async () => {
  const administrator = await loggedIn(dc2, 'administrator')
  const inPrimary = { query: { dc: 'dc1' }, body: {} }
  for (const path of ['/v1/kv/a', '/v1/acl/token'])
    assert.equal((await administrator.request('PUT', path, inPrimary)).status, 403, path)
  const body = { ...DENY, DestinationName: 'db' }
  const denied = await (await loggedIn(dc2, 'operator')).request('POST', '/v1/connect/intentions', { body })
  assert.equal(denied.status, 403)

  await dc1.server?.stop()
  for (const role of ['viewer', 'operator', 'administrator'] as const)
    assert.equal(await statusOf(await loggedIn(dc2, role), '/v1/internal/federation-status'), 200, role)
})
