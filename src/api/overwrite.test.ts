/**
 * `?cas=` for ACL objects and intentions: a write based on an old version cannot restore revoked permissions.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ACLAuthMethod, ACLAuthMethodSetRequest } from '#codec'
import { acl, seedAcls } from '#endpoints'
import { httpRequest, serveApi, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const MANAGEMENT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const WRITERS = 8
const TWO = { ServiceIdentities: [{ ServiceName: 'web' }, { ServiceName: 'pay' }] }
const ONE = { ServiceIdentities: [{ ServiceName: 'web' }] }

const JWT = { Type: 'jwt', Config: { BoundAudiences: ['a'], JWKSURL: 'http://127.0.0.1:1' } }

/**
 * A test case for one object type. The object is created at `path`, and read and updated at `one`. `less` reduces the
 * permissions that it grants.
 */
interface Kind {
  readonly what: string
  readonly path: string
  readonly one: (answer: { readonly ID?: string; readonly AccessorID?: string }) => string
  readonly before: object
  readonly less: object
}

const KINDS: readonly Kind[] = [
  {
    what: 'policy',
    path: '/v1/acl/policy',
    one: ({ ID }) => `/v1/acl/policy/${ID}?`,
    before: { Name: 'ops', Rules: 'operator = "write"' },
    less: { Rules: 'operator = "read"' },
  },
  {
    what: 'role',
    path: '/v1/acl/role',
    one: ({ ID }) => `/v1/acl/role/${ID}?`,
    before: { Name: 'team', ...TWO },
    less: ONE,
  },
  {
    what: 'token',
    path: '/v1/acl/token',
    one: ({ AccessorID }) => `/v1/acl/token/${AccessorID}?`,
    before: TWO,
    less: ONE,
  },
  {
    what: 'auth method',
    path: '/v1/acl/auth-method',
    one: () => '/v1/acl/auth-method/jwt?',
    before: { Name: 'jwt', ...JWT },
    less: { MaxTokenTTL: '5m0s' },
  },
  {
    what: 'binding rule',
    path: '/v1/acl/binding-rule',
    one: ({ ID }) => `/v1/acl/binding-rule/${ID}?`,
    before: { AuthMethod: 'kept', BindType: 'service', BindName: 'pay' },
    less: { BindName: 'web' },
  },
  {
    what: 'intention',
    path: '/v1/connect/intentions/exact?source=web&destination=pay',
    one: () => '/v1/connect/intentions/exact?source=web&destination=pay&',
    before: { Action: 'allow' },
    less: { Action: 'deny' },
  },
]

let federation: TwoDatacenters
before(async () => {
  const settings = {
    enabled: true,
    defaultPolicy: 'deny',
    replicatesTokens: true,
    replicationToken: () => 'x',
  } as const
  federation = await twoDatacenters({ acl: settings })
  for (const { state } of [federation.dc1, federation.dc2]) {
    const options = { primary: true, initialManagement: MANAGEMENT }
    await seedAcls(state, { clock: systemClock, random: systemRandom }, options)
  }
  const AuthMethod = ACLAuthMethod.of({ Name: 'kept', ...JWT })
  await federation.dc1.endpoints.call(acl.authMethodSet, ACLAuthMethodSetRequest.of({ AuthMethod, Token: MANAGEMENT }))
})
after(() => federation.close())

for (const from of ['dc1', 'dc2'] as const) {
  for (const { what, path, one, before: first, less } of KINDS) {
    test(`?cas= sent to ${from} overwrites only the version that was read: ${what}`, async (context) => {
      const server = await serveApi(federation[from].endpoints)
      context.after(() => server.close())
      const call = async (method: string, at: string, body?: object) => {
        const answer = await httpRequest(server.port, method, `${at}${at.includes('?') ? '&' : '?'}dc=dc1`, {
          headers: { 'X-Consul-Token': MANAGEMENT },
          ...(body && { body: JSON.stringify(body) }),
        })
        const text = answer.body.toString()
        return { status: answer.status, text, value: answer.status === 200 ? JSON.parse(text) : undefined }
      }
      const made = await call('PUT', path, first)
      assert.equal(made.status, 200, made.text)
      const at = one(made.value)
      const read = (await call('GET', at)).value
      const taken = await call('PUT', at, { ...first, ...less })
      assert.equal(taken.status, 200, taken.text)
      const left = (await call('GET', at)).value

      const stale = await call('PUT', `${at}cas=${read.ModifyIndex}`, { ...first, Description: 'corrected' })
      assert.equal(stale.status, 409, stale.text)
      assert.match(
        stale.text,
        new RegExp(`Cannot write ${what} .* over index ${read.ModifyIndex}: its current index is`),
      )
      assert.deepEqual((await call('GET', at)).value, left)

      const writes = Array.from({ length: WRITERS }, (_, writer) =>
        call('PUT', `${at}cas=${left.ModifyIndex}`, { ...first, ...less, Description: `writer ${writer}` }),
      )
      const statuses = (await Promise.all(writes)).map(({ status }) => status)
      assert.deepEqual(
        statuses.toSorted(),
        [200, ...Array(WRITERS - 1).fill(409)],
        'exactly one concurrent writer wins',
      )
      await call('DELETE', at)
    })
  }
}

const READER = 'bbbbbbbb-0000-4000-8000-00000000000b'

for (const from of ['dc1', 'dc2'] as const) {
  test(`?cas=0 sent to ${from} only creates, and a read-only token cannot write`, async (context) => {
    const server = await serveApi(federation[from].endpoints)
    context.after(() => server.close())
    const call = async (method: string, at: string, body?: object, token = MANAGEMENT) => {
      const headers = { 'X-Consul-Token': token }
      const answer = await httpRequest(server.port, method, at, {
        headers,
        ...(body && { body: JSON.stringify(body) }),
      })
      return { status: answer.status, text: answer.body.toString() }
    }
    const Rules = 'acl = "read" service_prefix "" { policy = "read" intentions = "read" }'
    const policy = await call('PUT', '/v1/acl/policy?cas=0', { Name: `reads-${from}`, Rules })
    assert.equal(policy.status, 200, policy.text)
    const SecretID = READER.replace(/.$/, from.slice(-1))
    const reader = await call('PUT', '/v1/acl/token?cas=0', { SecretID, Policies: [{ Name: `reads-${from}` }] })
    assert.equal(reader.status, 200, reader.text)

    const intention = '/v1/connect/intentions/exact?source=a&destination=b'
    const put = (more: string, token?: string) => call('PUT', `${intention}${more}`, { Action: 'allow' }, token)
    assert.equal((await put('&cas=0', SecretID)).status, 403)
    assert.match((await put('&cas=7')).text, /over index 7: it does not exist/)
    assert.match((await put('&cas=-1')).text, /parsing "-1": invalid syntax/)
    assert.equal((await put('&cas=0')).status, 200)
    assert.match((await put('&cas=0')).text, /over index 0: its current index is \d+/)
    assert.equal((await put('', SecretID)).status, 403)
    assert.equal((await put('')).status, 200)
    await call('DELETE', intention)
  })
}
