/**
 * Tests that Envoy's RBAC rules make the same decisions as the built-in sidecar, for arbitrary intentions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '#base'
import { ConnectProxyConfig, Node, NodeService, ServiceConfigResponse } from '#codec'
import {
  authorizeConnection,
  authorizeRequest,
  type BuiltInSidecarConfig,
  buildSidecarConfig,
  ConfigEntrySet,
  decodeEntryValue,
  matchIntentions,
  normalizeAndHashEntry,
  serviceSpiffeId,
  toBuiltInSidecarConfig,
} from '#mesh'
import type { Message } from '../../messages.ts'
import type { Filter, HttpFilter } from '../kinds.ts'
import { matchesString, passes, type RbacRequest } from '../testing/access-fixture.ts'
import { callerSanMatchers } from './caller-sans.ts'
import { httpRbacFilter, networkRbacFilter } from './intentions.ts'
import { INTENTION_LUA_FILTER_NAME } from './request-reader.ts'

const TRUST_DOMAIN = 't.consul'
const uri = (service: string, datacenter = 'dc1') => serviceSpiffeId(TRUST_DOMAIN, datacenter, service)

/** The config of front's sidecar for these entries. */
function rulesetOf(entries: readonly object[], protocol: string, defaultAllow: boolean): BuiltInSidecarConfig {
  const source = new ConfigEntrySet(entries.map((entry) => normalizeAndHashEntry(decodeEntryValue(entry))))
  const config = buildSidecarConfig({
    datacenter: 'dc1',
    trustDomain: TRUST_DOMAIN,
    proxy: NodeService.of({ Kind: 'connect-proxy', Proxy: ConnectProxyConfig.of({ DestinationServiceName: 'front' }) }),
    defaults: ServiceConfigResponse.of({ ProxyConfig: { protocol } }),
    node: Node.of(),
    upstreams: [],
    intentions: matchIntentions(source, { by: 'destination', name: 'front' }),
    jwtProviders: source.all('jwt-provider'),
    defaultAllow,
    leaf: { CertPEM: '', PrivateKeyPEM: '', ValidBefore: '' },
    roots: [],
  })
  return toBuiltInSidecarConfig(config)
}

const rulesOf = ({ typed_config: config }: Filter | HttpFilter) =>
  (config as unknown as { readonly rules: Message<'envoy.config.rbac.v3.RBAC'> }).rules

const intentions = (Sources: readonly object[], more: object = {}) => ({
  Kind: 'service-intentions',
  Name: 'front',
  Sources,
  ...more,
})
const PATHS = ['/', '/a', '/a/b', '/b']
const METHODS = ['GET', 'PUT']
const SOURCES = ['web', 'job', 'web-2', 'Οδός', '*'].flatMap((Name) => [{ Name }, { Name, Datacenter: 'dc2' }])
const CALLERS = [
  ...['web', 'WEB', 'job', 'other', 'web2', 'we', 'wet', 'j.b', 'ΟΔΌΣ', 'οδόσ'].map((name) => uri(name)),
  ...['web', 'other'].flatMap((name) => [uri(name, 'dc2'), uri(name, 'DC2'), uri(name, 'dc3')]),
]

function randomSource(random: Random, callers: object, hasPermissions: boolean): object {
  const pick = <T>(all: readonly T[]): T => all[random.int(all.length)]!
  const Action = () => pick(['allow', 'deny'])
  if (!hasPermissions || random.int(2) === 0) return { ...callers, Action: Action() }
  const Permissions = Array.from({ length: 1 + random.int(3) }, () => ({
    Action: Action(),
    HTTP: {
      ...pick([{ PathPrefix: pick(PATHS) }, { PathExact: pick(PATHS) }, { PathRegex: '/a.*' }]),
      ...pick([{}, { Methods: [pick(METHODS)] }]),
    },
    ...pick([{}, {}, { JWT: { Providers: [{ Name: 'idp' }] } }]),
  }))
  return { ...callers, Permissions }
}

test("for random intentions, Envoy's RBAC allows the same requests as the built-in sidecar", () => {
  const random = seededRandom(20)
  for (let round = 0; round < 80; round++) {
    const named = () => SOURCES.filter(() => random.int(3) === 0)
    const own = named().map((callers) => randomSource(random, callers, true))
    const ofAll = named().map((callers) => randomSource(random, callers, false))
    const entries = [
      ...(own.length > 0 ? [intentions(own)] : []),
      ...(ofAll.length > 0 ? [intentions(ofAll, { Name: '*' })] : []),
    ]
    const isDefaultAllow = random.int(2) === 0
    const http = rulesetOf(entries, 'http', isDefaultAllow)
    const tcp = rulesetOf(entries, 'tcp', isDefaultAllow)
    const names = callerSanMatchers(tcp.Public, TRUST_DOMAIN)
    for (const caller of CALLERS) {
      const about = `${caller}, default ${isDefaultAllow}: ${JSON.stringify(entries)}`
      const whole = passes(rulesOf(networkRbacFilter(tcp.Public)), { caller: caller })
      assert.equal(whole, authorizeConnection(tcp, caller).allowed, about)
      // TLS may admit percent-encoded names and leave the decision to RBAC.
      const isLetIn = names.some(({ matcher }) => matchesString(matcher ?? {}, caller))
      assert.equal(isLetIn, whole || (isLetIn && caller.includes('%')), `TLS with ${about}`)
      for (const path of PATHS) {
        for (const method of METHODS) {
          const passed = passes(rulesOf(httpRbacFilter(http.Public)), { caller: caller, path, method })
          const wanted = authorizeRequest(http, caller, { method, target: path, headers: new Map() })
          assert.equal(passed, wanted, `${method} ${path} of ${about}`)
        }
      }
    }
  }
})

test('the L4 filter of an L7 service admits every caller that has at least one allowed request', () => {
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/a' } }]
  const entries = [
    intentions([
      { Name: 'web', Permissions },
      { Name: 'job', Action: 'deny' },
    ]),
  ]
  for (const isDefaultAllow of [false, true]) {
    const rules = rulesOf(networkRbacFilter(rulesetOf(entries, 'http', isDefaultAllow).Public, true))
    const connects = (name: string) => passes(rules, { caller: uri(name) })
    assert.deepEqual([connects('web'), connects('job'), connects('other')], [true, false, isDefaultAllow])
  }
})

const IDP = {
  Kind: 'jwt-provider',
  Name: 'idp',
  Issuer: 'https://idp',
  JSONWebKeySet: { Local: { JWKS: 'e30=' } },
}
const FAR = { ...IDP, Name: 'far', Issuer: '' }
const token = (payloads: object) => ({ metadata: { 'envoy.filters.http.jwt_authn': payloads } })
const ADMIN = token({ jwt_payload_idp: { iss: 'https://idp', perms: { role: 'admin' } } })
const GUEST = token({ jwt_payload_idp: { iss: 'https://idp', perms: { role: 'guest' } } })
const STRANGER = token({ jwt_payload_far: { iss: 'https://idp', perms: { role: 'admin' } } })
const BY_FAR = token({ jwt_header_far: { alg: 'RS256' }, jwt_payload_far: {} })

const needs = (...Providers: object[]) => ({ JWT: { Providers } })
const OF_ADMIN = needs({ Name: 'idp', VerifyClaims: [{ Path: ['perms', 'role'], Value: 'admin' }] })

for (const isDefaultAllow of [false, true]) {
  const by = `default ${isDefaultAllow ? 'allow' : 'deny'}`
  const client = (entries: readonly object[]) => {
    const rules = rulesOf(httpRbacFilter(rulesetOf([IDP, FAR, ...entries], 'http', isDefaultAllow).Public))
    return (path: string, more: Partial<RbacRequest> = {}) =>
      passes(rules, { caller: uri('web'), path, method: 'GET', ...more })
  }

  test(`a service that requires a JWT allows only requests with a valid one: ${by}`, () => {
    const asks = client([intentions([{ Name: 'web', Action: 'allow' }], OF_ADMIN)])
    assert.deepEqual([asks('/'), asks('/', GUEST), asks('/', STRANGER), asks('/', ADMIN)], [false, false, false, true])
  })

  test(`a permission that requires a JWT decides its matching requests, with or without a token: ${by}`, () => {
    const Permissions = [
      { Action: 'allow', HTTP: { PathPrefix: '/a' }, ...OF_ADMIN },
      { Action: 'allow', HTTP: { PathPrefix: '/b' }, ...needs({ Name: 'idp' }, { Name: 'far' }) },
      { Action: 'allow', HTTP: { PathPrefix: '/' } },
    ]
    const asks = client([intentions([{ Name: 'web', Permissions }])])
    assert.deepEqual([asks('/a'), asks('/a', GUEST), asks('/a', ADMIN)], [false, false, true])
    assert.deepEqual([asks('/b'), asks('/b', GUEST), asks('/b', BY_FAR)], [false, true, true])
    assert.equal(asks('/c'), true)
  })

  test(`another encoding of a path that requires a JWT does not fall through to a later allow: ${by}`, () => {
    const Permissions = [
      { Action: 'allow', HTTP: { PathPrefix: '/a' }, ...OF_ADMIN },
      { Action: 'allow', HTTP: { PathPrefix: '/' } },
    ]
    const asks = client([intentions([{ Name: 'web', Permissions }])])
    const read = (exact: string, generous: string, { metadata } = token({})) =>
      asks(exact, { metadata: { ...metadata, [INTENTION_LUA_FILTER_NAME]: { exact, generous } } })
    assert.deepEqual([read('//a', '/a'), read('/a%2Fb', '/a/b'), read('/a%2Fb', '/a/b', ADMIN)], [false, false, true])
    assert.equal(read('//c', '/c'), true)
  })

  test(`with a JWT, each listed spelling of a path passes, and no other: ${by}`, () => {
    const Permissions = [
      ...['/a', '/a/', '/A'].map((PathExact) => ({ Action: 'allow', HTTP: { PathExact } })),
      { Action: 'deny', HTTP: { PathPrefix: '/' } },
    ]
    const asks = client([intentions([{ Name: 'web', Permissions }], OF_ADMIN)])
    for (const path of ['/a', '/a/', '/A'])
      assert.deepEqual([asks(path), asks(path, GUEST), asks(path, ADMIN)], [false, false, true], path)
    assert.equal(asks('/A/', ADMIN), false)
  })

  test(`if both the service and the permission require a JWT, both are needed: ${by}`, () => {
    const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/a' }, ...needs({ Name: 'far' }) }]
    const asks = client([intentions([{ Name: 'web', Permissions }], OF_ADMIN)])
    const both = token({ ...ADMIN.metadata['envoy.filters.http.jwt_authn'], jwt_header_far: { alg: 'RS256' } })
    assert.deepEqual([asks('/a', ADMIN), asks('/a', BY_FAR), asks('/a', both)], [false, false, true])
  })

  test(`a JWT requirement with a deleted provider allows nothing: ${by}`, () => {
    const asks = client([intentions([{ Name: 'web', Action: 'allow' }], needs({ Name: 'gone' }))])
    assert.deepEqual([asks('/'), asks('/', ADMIN)], [false, false])
  })
}
