/**
 * Tests that Envoy's RBAC rules make the same decisions as the built-in sidecar, for arbitrary intentions, and that they
 * grow in proportion to the intentions.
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
  validateConfigEntryWrite,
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

const times = <T>(length: number, make: (index: number) => T): T[] => Array.from({ length }, (_, index) => make(index))
const alternating = (length: number) =>
  times(length, (at) => ({ Action: at % 2 ? 'allow' : 'deny', HTTP: { PathPrefix: `/${at}/` } }))
const sizeOf = (value: unknown) => JSON.stringify(value).length
const depthOf = (value: unknown): number =>
  typeof value === 'object' && value !== null
    ? Number(!Array.isArray(value)) + Math.max(0, ...Object.values(value).map(depthOf))
    : 0

test('in long and in shared lists of permissions, the first match wins, with and without a JWT', () => {
  const random = seededRandom(21)
  const pick = <T>(all: readonly T[]): T => all[random.int(all.length)]!
  const paths = times(64, (at) => `/${at >> 3}/${at & 7}`)
  for (let round = 0; round < 6; round++) {
    const isDefaultAllow = round % 2 === 0
    const Permissions = times(100 + random.int(60), () => ({
      Action: pick(['allow', 'deny']),
      HTTP: random.int(30) ? { PathExact: pick(paths) } : { PathPrefix: pick(paths).slice(0, 3), Methods: ['PUT'] },
      ...(random.int(3) === 0 && OF_ADMIN),
    }))
    const sharing = times(round % 3 === 0 ? 30 : 1, (at) => ({ Name: `web-${at}`, Permissions }))
    const Sources = [
      ...sharing,
      { Name: 'web-0', Datacenter: 'dc2', Action: 'deny' },
      { Name: '*', Permissions: Permissions.toReversed() },
    ]
    const config = rulesetOf([IDP, intentions(Sources)], 'http', isDefaultAllow)
    // A valid token makes an ordinary permission of one that requires it.
    const tokenless = JSON.parse(
      JSON.stringify(intentions(Sources), (key, value) => (key === 'JWT' ? undefined : value)),
    )
    const asAdmin = rulesetOf([tokenless], 'http', isDefaultAllow)
    const rules = rulesOf(httpRbacFilter(config.Public))
    assert.equal(Object.keys(rules.policies ?? {}).filter((name) => name.includes('layer7')).length, 2)
    for (const caller of [uri('web-0'), uri('web-0', 'dc2'), uri('web-29')]) {
      for (const path of [...paths, '/other']) {
        const method = pick(METHODS)
        const request = { method, target: path, headers: new Map() }
        assert.deepEqual(
          [GUEST, ADMIN].map((token) => passes(rules, { caller, path, method, ...token })),
          [config, asAdmin].map((each) => authorizeRequest(each, caller, request)),
          `round ${round}: ${method} ${path} of ${caller}`,
        )
      }
    }
  }
})

test('a handshake with many denied or allowed names admits exactly the allowed ones, through regexes of bounded size', () => {
  const names = times(450, (at) => `team${at % 7}_${at}${'-service'.repeat(2 + (at % 3))}`)
  const longNames = times(700, (at) => `${at}-${'x'.repeat(200)}`)
  const all = (Action: string, listed: readonly string[]) => listed.map((Name) => ({ Name, Action }))
  for (const [Sources, isDefaultAllow] of [
    [[...all('allow', ['*']), ...all('deny', names)], false],
    [all('deny', names), true],
    [[...all('deny', [...names, 'team1_*']), ...all('allow', ['team2_*'])], true],
    [all('allow', [...names, ...longNames]), false],
  ] as const) {
    const config = rulesetOf([intentions(Sources)], 'tcp', isDefaultAllow)
    const regexes = callerSanMatchers(config.Public, TRUST_DOMAIN).map(
      ({ matcher }) => matcher?.safe_regex?.regex ?? '',
    )
    assert.ok(regexes.length > 1 && regexes.every(({ length }) => length < 100_000))
    // The pattern's flags are the same throughout, so a plain RegExp can stand in for RE2, which is slow at this size.
    const compiled = regexes.map((regex) => new RegExp(regex.replaceAll('(?i:', '(?:'), 'i'))
    const rules = rulesOf(networkRbacFilter(config.Public))
    for (const [at, name] of [...names.filter((_, at) => at % 15 === 0), 'team', longNames[699]!].entries()) {
      for (const caller of [name, name.toUpperCase(), `${name}0`, name.slice(0, -1), `${name.slice(0, 12)}z`].map(
        (each) => uri(each),
      )) {
        const { allowed } = authorizeConnection(config, caller)
        assert.equal(
          compiled.some((regex) => regex.test(caller)),
          allowed,
          caller,
        )
        if (at === 0 && Sources.length === names.length) assert.equal(passes(rules, { caller }), allowed, caller)
      }
    }
  }
})

test('a denied name that is too long for the handshake is left to RBAC', () => {
  const Name = 'x'.repeat(20_000)
  const { Public } = rulesetOf([intentions([{ Name, Action: 'deny' }])], 'tcp', true)
  assert.equal(callerSanMatchers(Public, TRUST_DOMAIN).length, 1)
  assert.match(JSON.stringify(rulesOf(networkRbacFilter(Public))), /"DENY".*x{20000}/)
})

test('ten times the permissions, or the sources and their shared conditions, give less than twenty times the rules', () => {
  const claims = (length: number) =>
    needs({ Name: 'idp', VerifyClaims: times(length, (at) => ({ Path: [`c${at}`], Value: 'x' })) })
  const callers = (length: number, effect: object) => times(length, (at) => ({ Name: `web-${at}`, ...effect }))
  const headers = (length: number) => ({
    Action: 'deny',
    HTTP: { Header: times(length, (at) => ({ Name: `x${at}`, Present: true })) },
  })
  const entries: Record<string, (count: number) => object> = {
    alternating: (count) => intentions(callers(1, { Permissions: alternating(10 * count) })),
    'with a JWT': (count) => intentions(callers(1, { Permissions: alternating(10 * count) }), OF_ADMIN),
    'after a large deny': (count) =>
      intentions(callers(1, { Permissions: [headers(count), ...alternating(2 * count).filter((_, at) => at % 2)] })),
    'shared permissions': (count) => intentions(callers(count, { Permissions: alternating(count) })),
    'shared claims': (count) => intentions(callers(count, { Action: 'allow' }), claims(count)),
  }
  for (const [name, entryOf] of Object.entries(entries)) {
    for (const isDefaultAllow of [false, true]) {
      const [small, large] = [20, 200].map((count) =>
        rulesOf(httpRbacFilter(rulesetOf([IDP, entryOf(count)], 'http', isDefaultAllow).Public)),
      )
      assert.ok(sizeOf(large) < 20 * sizeOf(small), `${name}: ${sizeOf(small)} and ${sizeOf(large)}`)
      // Protobuf reads 100 levels, of which routes and shadow rules add some.
      assert.ok(depthOf(large) < 70, name)
    }
  }
})

test('a write beyond the budget is refused, a stored entry stays editable, and far beyond it all callers are denied', () => {
  const claims = times(99, (at) => ({ Path: [`c${at}`], Value: 'x' }))
  const allows = (length: number) => times(length, (at) => ({ Action: 'allow', HTTP: { PathExact: `/${at}` } }))
  const job = { Name: 'job', Action: 'deny' }
  const entryOf = (permissions: number, ...more: object[]) =>
    intentions(
      [{ Name: 'web', Permissions: allows(permissions) }, ...more],
      needs({ Name: 'idp', VerifyClaims: claims }),
    )
  const write =
    (entry: object, ...stored: object[]) =>
    () => {
      const all = [IDP, { Kind: 'service-defaults', Name: 'front', Protocol: 'http' }, ...stored]
      const source = new ConfigEntrySet(all.map((each) => normalizeAndHashEntry(decodeEntryValue(each))))
      validateConfigEntryWrite(source, decodeEntryValue(entry), 'dc1')
    }
  assert.doesNotThrow(write(entryOf(81)))
  assert.throws(write(entryOf(82)), /more than 8192 conditions/)
  assert.doesNotThrow(write(entryOf(82, job), entryOf(82)))
  assert.throws(write(entryOf(400), entryOf(82)), /more than 32768 conditions/)
  assert.throws(write({ ...IDP, Issuer: 'x'.repeat(1_025) }), /Issuer must be 1024/)
  const inDatacenters = (length: number) => intentions(times(length, (at) => ({ ...job, Datacenter: `dc${at}` })))
  assert.doesNotThrow(write(inDatacenters(256)))
  assert.throws(write(inDatacenters(257)), /more than 65536 combinations/)

  const admitted = (entry: object) => {
    const config = rulesetOf([IDP, entry], 'http', true)
    const isAllowed = authorizeConnection(config, uri('other')).allowed
    assert.equal(passes(rulesOf(httpRbacFilter(config.Public)), { caller: uri('other'), path: '/' }), isAllowed)
    return [isAllowed, config.Unsupported.join().replace(/ conditions.*,| combinations.*,/, ',')]
  }
  const closed = (limit: number) => [
    false,
    `service "front": intentions with more than ${limit}, so its callers are denied`,
  ]
  assert.deepEqual(admitted(entryOf(82)), [true, ''])
  assert.deepEqual(admitted(entryOf(400)), closed(32_768))
  assert.deepEqual(admitted(inDatacenters(513)), closed(262_144))
})
