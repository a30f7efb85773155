/**
 * Tests L7 intention permissions, including path encodings that could bypass a rule.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { Intention, ServiceIntentions, SourceIntention } from '#codec'
import {
  authorizeConnection,
  authorizeRequest,
  BuiltInSidecarConfig,
  ConfigEntrySet,
  checkIntention,
  decodeEntryValue,
  normalizeEntry,
  upsertIntention,
  validateEntry,
} from '../index.ts'
import { serviceSpiffeId } from '../names.ts'
import { computePathInterpretations } from './request-path.ts'

const WEB = 'spiffe://t.consul/ns/default/dc/dc1/svc/web'

function proxyConfig(permissions: readonly object[], { allow = false, protocol = 'http' } = {}): BuiltInSidecarConfig {
  const rule = { Source: 'web', Principal: '', Action: '', Permissions: permissions }
  const Public = { Protocol: protocol, DefaultAllow: allow, Rules: [rule] }
  return BuiltInSidecarConfig.fromJson({ Kind: 'connect-proxy', TrustDomain: 't.consul', Public }, '', {
    unknownKeys: 'refuse',
  })
}

const asks = (of: BuiltInSidecarConfig, target: string, method = 'GET', headers: Record<string, string[]> = {}) =>
  authorizeRequest(of, WEB, { method, target, headers: new Map(Object.entries(headers)) })

/** Request targets that some HTTP servers normalize to /admin/keys. */
const DISGUISES = [
  '/admin/keys?x=1',
  '/%61dmin/keys',
  '/%2561dmin/keys',
  '//admin/keys',
  '/./admin/keys',
  '/public/../admin/keys',
  '/public/%2e%2e/admin/keys',
  '/public/..%2fadmin/keys',
  '/public/%252e%252e%252fadmin/keys',
  '/admin%2fkeys',
  '/%2fadmin/keys',
  '/\\admin/keys',
  '/public/..;/admin/keys',
  '/admin;x=1/keys',
  '/admin/keys;x',
  '/Admin/KEYS',
  '/admin/keys/',
  '//%41dmin/keys//',
]

test('authorizeRequest() applies path rules regardless of how the path is encoded', () => {
  const only = proxyConfig([{ Action: 'allow', HTTP: { PathPrefix: '/public/' } }])
  assert.ok(asks(only, '/public/a%2Fb;v=1/c%20d?next=/admin'))
  for (const target of DISGUISES) assert.equal(asks(only, target), false, target)
  const allBut = proxyConfig([{ Action: 'deny', HTTP: { PathExact: '/admin/keys' } }], { allow: true })
  assert.ok(asks(allBut, '/admin/keysmith'))
  for (const target of ['/admin/keys', ...DISGUISES]) assert.equal(asks(allBut, target), false, target)
})

test('a deny matches a path in any case, with or without a final slash, and an allow only as it is written', () => {
  const cases: readonly (readonly [object, string, string])[] = [
    [{ PathPrefix: '/admin' }, '/Admin/users /ADMINS', '/adm /'],
    [{ PathPrefix: '/admin/' }, '/admin /Admin/x', '/admins'],
    [{ PathExact: '/getKey/' }, '/getkey /GETKEY/', '/getKey/x'],
    [{ PathPrefix: '//' }, '', '/ /a'],
    [{ PathRegex: '^/export$|^/keys/[^/$]+$' }, '/Export /export/ /KEYS/a/', '/keys /keys/a/b'],
    [{ PathRegex: '/users/\\d+/.*' }, '/users/1 /USERS/1/x', '/users /users/'],
    [{ PathRegex: '\\Q/a.b$' }, '/A.b$/', '/a.b'],
    [{ PathRegex: '.*//.*|(.*)/' }, '', '/a /a/b'],
    [{ PathRegex: '(?-i).*[A-Z].*' }, '', '/a'],
  ]
  for (const [HTTP, respelled, others] of cases) {
    const [deny, allow] = [
      proxyConfig([{ Action: 'deny', HTTP }], { allow: true }),
      proxyConfig([{ Action: 'allow', HTTP }]),
    ]
    const about = (target: string) => `${target} under ${JSON.stringify(HTTP)}`
    for (const target of respelled.match(/\S+/g) ?? [])
      assert.deepEqual([asks(deny, target), asks(allow, target)], [false, false], about(target))
    for (const target of others.split(' ')) assert.ok(asks(deny, target), about(target))
  }
  assert.equal(asks(proxyConfig([{ Action: 'deny', HTTP: { PathRegex: '/[^a-z]+' } }], { allow: true }), '/A'), false)
})

test('a deny matches a header name with underscores for dashes, and a host in any case', () => {
  const permitting = (Action: string, header: object) =>
    proxyConfig([{ Action, HTTP: { Header: [{ Name: 'X-User-Role', ...header }] } }], { allow: Action === 'deny' })
  const passes = (Action: string, header: object, headers: Record<string, string[]>) =>
    asks(permitting(Action, header), '/', 'GET', headers)
  assert.equal(passes('deny', { Exact: 'admin' }, { 'x_user-role': ['user, admin'] }), false)
  assert.equal(passes('deny', { Exact: 'admin' }, { x_user_role: ['user'] }), true)
  assert.equal(passes('deny', { Present: true }, { x_user_role: [''] }), false)
  assert.equal(passes('allow', { Exact: 'user' }, { x_user_role: ['user'] }), false)
  assert.equal(passes('allow', { Exact: 'user' }, { 'x-user-role': ['user'], x_user_role: ['admin'] }), false)
  assert.equal(passes('deny', { Name: 'Host', Exact: 'admin.test' }, { host: ['Admin.Test'] }), false)
})

test('authorizeRequest() denies malformed request targets even if all paths are allowed', () => {
  const all = proxyConfig([{ Action: 'allow', HTTP: { PathPrefix: '/' } }], { allow: true })
  for (const target of ['', '*', 'http://x/', 'x', '/%zz', '/%', '/a#b', '/a b', '/\u00fc', '/%00']) {
    assert.equal(asks(all, target), false, target)
  }
  assert.ok(asks(all, '/%C3%BC'))
})

test('authorizeRequest() applies the first matching permission, or else the default', () => {
  const permissions = [
    { Action: 'deny', HTTP: { PathPrefix: '/v1/secret' } },
    { Action: 'allow', HTTP: { PathRegex: '/v[0-9]+/.*', Methods: ['GET', 'HEAD'] } },
    { Action: 'allow', HTTP: { Header: [{ Name: 'X-Team', Exact: 'a' }] } },
    { Action: 'deny', HTTP: { Header: [{ Name: 'x-old', Present: true }] } },
  ]
  for (const allow of [false, true]) {
    const of = proxyConfig(permissions, { allow })
    assert.equal(asks(of, '/v1/secret/x', 'GET', { 'x-team': ['a'] }), false)
    assert.equal(asks(of, '/v1/x'), true)
    assert.equal(asks(of, '/v1/x', 'POST'), allow)
    assert.equal(asks(of, '/v1/x', 'POST', { 'x-team': ['a'] }), true)
    assert.equal(asks(of, '/v1/x', 'POST', { 'x-team': ['a', 'b'] }), allow)
    assert.equal(asks(of, '/', 'GET', { 'x-old': [''] }), false)
  }
})

test('a deny matches a method in every spelling, and an allow only as it is written', () => {
  const permitting = (Action: string, allow: boolean) =>
    proxyConfig([{ Action, HTTP: { Methods: ['PUT'] } }], { allow })
  assert.equal(asks(permitting('deny', true), '/', 'put'), false)
  assert.equal(asks(permitting('allow', false), '/', 'put'), false)
})

test('a deny matches the caller name case-insensitively, in the sidecar and in the intention check API', () => {
  const Sources = [SourceIntention.of({ Name: 'λόγος', Action: 'deny' })]
  const entries = new ConfigEntrySet([ServiceIntentions.of({ Name: 'api', Sources })])
  const Rules = [{ Source: 'λόγος', Principal: '', Action: 'deny', Permissions: [] }]
  const json = {
    Kind: 'connect-proxy',
    TrustDomain: 't.consul',
    Public: { Protocol: 'tcp', DefaultAllow: true, Rules },
  }
  const sidecar = BuiltInSidecarConfig.fromJson(json, '', { unknownKeys: 'refuse' })
  const isAllowed = (source: string) => [
    authorizeConnection(sidecar, serviceSpiffeId('t.consul', 'dc1', source)).allowed,
    checkIntention(entries, { source, datacenter: 'dc1', destination: 'api', defaultAllow: true }).allowed,
  ]
  for (const spelling of ['λόγος', 'ΛΌΓΟΣ', 'λόγοσ', 'Λόγος'])
    assert.deepEqual(isAllowed(spelling), [false, false], spelling)
  assert.deepEqual(isAllowed('λόγο'), [true, true])
})

test('a deny replaces an allow whose source differs only in case, and an entry cannot have both', () => {
  const allowed = SourceIntention.of({ Name: 'WEB', Action: 'allow' })
  const before = new ConfigEntrySet([ServiceIntentions.of({ Name: 'api', Sources: [allowed] })])
  const intention = Intention.of({ Action: 'deny', SourceType: 'consul' })
  const after = upsertIntention(before, { source: 'web', destination: 'api', intention })
  assert.deepEqual(
    after.Sources?.map((source) => [source?.Name, source?.Action]),
    [['web', 'deny']],
  )
  const both = {
    Kind: 'service-intentions',
    Name: 'api',
    Sources: [
      { Name: 'WEB', Action: 'allow' },
      { Name: 'web', Action: 'deny' },
    ],
  }
  assert.throws(() => validateEntry(normalizeEntry(decodeEntryValue(both))), /defines "web" more than once/)
})

for (const strict of ['deny', '']) {
  test(`the more restrictive source wins if an earlier release stored two that differ only in case: "${strict}"`, () => {
    const source = (Name: string, Action: string) => ({ Name, Action, Precedence: 9 })
    const Sources = [source('WEB', 'allow'), source('web', strict)].map((each) => SourceIntention.of(each))
    const entries = new ConfigEntrySet([ServiceIntentions.of({ Name: 'api', Sources })])
    assert.equal(
      checkIntention(entries, { source: 'web', datacenter: 'dc1', destination: 'api', defaultAllow: true }).allowed,
      false,
    )
    const rule = ({ Name: Source, Action, Precedence }: SourceIntention) => ({
      Source,
      Action,
      Precedence,
      Permissions: [],
    })
    const Public = { Protocol: 'tcp', DefaultAllow: true, Rules: Sources.map(rule) }
    const value = { Kind: 'connect-proxy', TrustDomain: 't.consul', Public }
    const sidecar = BuiltInSidecarConfig.fromJson(value, '', { unknownKeys: 'refuse' })
    assert.equal(authorizeConnection(sidecar, WEB).allowed, false)
  })
}

test('permissions that cannot be evaluated fail closed: JWTs, expensive regexes, L7 rules on a TCP service', () => {
  const JWT = { Providers: [{ Name: 'okta' }] }
  assert.equal(asks(proxyConfig([{ Action: 'allow', JWT }]), '/'), false)
  assert.equal(asks(proxyConfig([{ Action: 'deny', HTTP: { PathPrefix: '/' }, JWT }], { allow: true }), '/'), false)
  const costly = { PathRegex: `(${'(a|a?)'.repeat(100)}){40}` }
  const long = `/${'a'.repeat(8_000)}`
  assert.equal(asks(proxyConfig([{ Action: 'allow', HTTP: costly }]), long), false)
  const tcp = proxyConfig([{ Action: 'allow', HTTP: { PathPrefix: '/' } }], { protocol: 'tcp' })
  const { allowed, byRequest } = authorizeConnection(tcp, WEB)
  assert.deepEqual([allowed, byRequest, asks(tcp, '/')], [false, false, false])
})

test('a path rule matches regardless of the percent-encoding of the rule or the request', () => {
  for (const PathPrefix of ['/\u00fc{', '/%c3%bc%7b', '/%C3%BC%7B']) {
    const of = proxyConfig([{ Action: 'deny', HTTP: { PathPrefix } }], { allow: true })
    for (const target of ['/%c3%bc{', '/%C3%BC%7b/x']) assert.equal(asks(of, target), false, `${PathPrefix} ${target}`)
    assert.ok(asks(of, '/%C3%BC'))
  }
})

test('a rule that denies a character matches wherever the application would receive that character', () => {
  const of = proxyConfig([{ Action: 'deny', HTTP: { PathRegex: '/a.*[|{].*' } }], { allow: true })
  for (const target of ['/a|', '/a%7C', '/a;|', '/%61;{', '/a/|/..']) assert.equal(asks(of, target), false, target)
  assert.ok(asks(of, '/b|'))
})

test('an allow of a prefix that ends in a dot allows no other path', () => {
  const of = proxyConfig([{ Action: 'allow', HTTP: { PathPrefix: '/.' } }])
  assert.deepEqual([asks(of, '/.well-known'), asks(of, '/admin'), asks(of, '/./admin')], [true, false, false])
})

test('computePathInterpretations() handles arbitrary input and leaves no dot segments or percent-encoded letters', () => {
  const random = seededRandom(5)
  const parts = ['/', '.', '..', '%2e', '%2F', '%25', '%5c', '\\', ';', 'a', '%61', '?', '%', '\u0000', '%41', '//']
  for (let round = 0; round < 20_000; round++) {
    const length = 1 + Math.floor(random.float() * 12)
    const text = `/${Array.from({ length }, () => parts[Math.floor(random.float() * parts.length)]).join('')}`
    const { exact = [], generous = [] } = computePathInterpretations(text) ?? {}
    for (const reading of [...exact, ...generous]) {
      assert.ok(reading.startsWith('/'))
      assert.doesNotMatch(reading, /\/\.\.?(\/|$)|%(61|41|2e)/i, text)
    }
  }
})
