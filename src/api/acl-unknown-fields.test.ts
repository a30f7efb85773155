/**
 * No ACL write drops a restriction: unknown fields are rejected or reported, and what Consul's clients send works.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { LogSink, systemClock, systemRandom } from '#base'
import { seedAcls } from '#endpoints'
import { httpRequest, serveApi, twoDatacenters } from './testing/fixture.ts'

const ROOT = 'aaaaaaaa-0000-4000-8000-00000000000a'
const ANONYMOUS = '00000000-0000-0000-0000-000000000002'

async function serve(t: TestContext, rejectsUnknownFields: boolean) {
  const federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny', rejectsUnknownFields } })
  const { state, endpoints } = federation.dc1
  await seedAcls(state, { clock: systemClock, random: systemRandom }, { primary: true, initialManagement: ROOT })
  const lines: string[] = []
  const log = new LogSink({ level: 'warn', write: (line) => lines.push(line) }).logger('http')
  const api = await serveApi(endpoints, { log })
  t.after(() => api.close().then(() => federation.close()))
  const send = async (path: string, body?: object) => {
    const method = body === undefined ? 'GET' : path === 'login' ? 'POST' : 'PUT'
    const given = { headers: { 'X-Consul-Token': ROOT }, ...(body && { body: JSON.stringify(body) }) }
    const { status, headers, body: bytes } = await httpRequest(api.port, method, `/v1/acl/${path}`, given)
    return { status, text: bytes.toString(), ignored: headers['x-hanse-ignored-fields'] }
  }
  const accepted = async (path: string, body?: object) => {
    const { status, text, ignored } = await send(path, body)
    assert.deepEqual([status, ignored], [200, undefined], `${path}: ${text}`)
    return JSON.parse(text)
  }
  const rejected = async (cases: readonly (readonly [string, object, string])[]) => {
    for (const [path, body, field] of cases) {
      const { status, text } = await send(path, body)
      assert.deepEqual([status, text.includes(field)], [400, true], `${path} ${field}: ${text}`)
    }
  }
  return { send, accepted, rejected, lines }
}

const rules = (Rules: string) => ({ Name: 'p', Rules })
const RESTRICTIONS = [
  ['policy', { Name: 'p', ValidDatacenters: ['dc2'] }, '"ValidDatacenters"'],
  ['policy', { Name: 'p', Namespace: 'team' }, '"Namespace"'],
  ['policy', rules('key_prefx "secret/" { policy = "deny" }'), '"key_prefx"'],
  ['policy', rules('service "a" { policy = "write" intention = "deny" }'), '"service.a.intention"'],
  ['policy', rules('{"key":{"a":{"policy":"write","sentinel":{"code":"main = false"}}}}'), '"key.a.sentinel"'],
  ['token', { TTL: '1h' }, '"TTL"'],
  ['token', { is_local: true }, '"is_local"'],
  ['token', { Rules: 'key "a" { policy = "deny" }' }, '"Rules"'],
  ['token', { ServiceIdentities: [{ ServiceName: 'a', Datacenter: 'dc2' }] }, 'ServiceIdentities[0].Datacenter'],
  [`token/${ANONYMOUS}`, { expires_at: '2030-01-01' }, '"expires_at"'],
  [`token/${ANONYMOUS}/clone`, { TTL: '1h' }, '"TTL"'],
  [`token/${ANONYMOUS}/clone`, { ExpirationTTL: '1h' }, '"ExpirationTTL"'],
  [`token/${ANONYMOUS}/clone`, { Local: true }, '"Local"'],
  ['role', { Name: 'r', TemplatedPolicies: [{ TemplateName: 'builtin/dns', DCs: ['dc2'] }] }, '"DCs"'],
  ['binding-rule', { AuthMethod: 'm', Selectors: 'a == b' }, '"Selectors"'],
  ['auth-method', { Name: 'm', Type: 'jwt', MaxTTL: '1h' }, '"MaxTTL"'],
  ['auth-method', { Name: 'm', Type: 'jwt', NamespaceRules: [{ BindNamespace: 'a' }] }, '"NamespaceRules"'],
  ['auth-method', { Name: 'm', Type: 'jwt', Config: { BoundAudience: 'a' } }, '"BoundAudience"'],
  ['login', { AuthMethod: 'm', BearerToken: 'x', Partition: 'a' }, '"Partition"'],
  ['bootstrap', { ExpirationTTL: '1h' }, '"ExpirationTTL"'],
] as const

for (const isStrict of [true, false]) {
  test(`a restriction is never dropped, and clients' writes work (reject_unknown_fields = ${isStrict})`, async (t) => {
    const { accepted, rejected } = await serve(t, isStrict)
    await rejected(RESTRICTIONS)
    assert.deepEqual([(await accepted('tokens')).length, (await accepted('roles')).length], [2, 0])

    const scopes = { Namespace: 'default', Partition: '', Hash: null, CreateIndex: 0, ModifyIndex: 0 }
    const policy = await accepted('policy', { name: 'p', rules: 'acl = "read"', DATACENTERS: ['dc2'], ...scopes })
    assert.deepEqual((await accepted(`policy/${policy.ID}`, policy)).Datacenters, ['dc2'])
    for (const { ID } of await accepted('policies')) await accepted(`policy/${ID}`, await accepted(`policy/${ID}`))
    const TemplatedPolicies = [{ TemplateName: 'builtin/service', TemplateVariables: { Name: 'a' } }]
    const role = await accepted('role', { Name: 'r', TemplatedPolicies, ...scopes })
    await accepted(`role/${role.ID}`, role)
    const links = { Policies: [{ ID: '', Name: 'p' }], Roles: [{ Name: 'r' }], TemplatedPolicies }
    const token = await accepted('token', { ...links, ExpirationTTL: '1h', Rules: '', Legacy: false, ...scopes })
    const path = `token/${token.AccessorID}`
    await accepted(path, await accepted(`${path}?expanded`))
    assert.equal((await accepted(`${path}/clone`, token)).ExpirationTime, token.ExpirationTime)
  })
}

test('with reject_unknown_fields, any unknown field is rejected', async (t) => {
  await (await serve(t, true)).rejected([
    ['token', { Comment: 'x' }, 'Token decoding failed: json: unknown field "Comment"'],
    ['policy', { Name: 'p', ValidDatacenters: [] }, '"ValidDatacenters"'],
    ['policy', rules('widget "a" { policy = "read" }'), '"widget"'],
    ['bootstrap', { Secret: 'x' }, '"Secret"'],
  ])
})

test('without it, the other unknown fields are reported in a header and in the log', async (t) => {
  const { send, lines } = await serve(t, false)
  const body = { ...rules('widget "a" { policy = "read" }'), ValidDatacenters: [], 'Com\nment': 'private' }
  const { status, ignored } = await send('policy', body)
  assert.deepEqual([status, ignored], [200, 'ValidDatacenters, Com?ment, Rules.widget'])
  assert.match(lines.join('\n'), /^\S+ \[WARN\] +http: ignored unknown fields .*Com\?ment.* accessor=\S+$/)
  assert.doesNotMatch(lines.join(), /private/)
})
