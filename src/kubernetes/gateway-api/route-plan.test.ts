/**
 * Tests translating routes to config entries, and the status of objects that cannot be translated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES } from '#base'
import type { HttpRoute } from '#codec'
import { ConfigEntrySet, decodeEntryValue, withoutUngrantedBackends } from '#mesh'
import type { Gateway, GatewayListener, ReferenceGrant } from './objects.ts'
import { type GatewayApiPlanInputs, planGateways } from './plan.ts'
import type { Route, RouteRule } from './route-objects.ts'
import { planRoutes, type RoutePlanInputs } from './route-plan.ts'

const gateway = (name: string, listeners: readonly GatewayListener[], namespace = 'edge', age = 1): Gateway => ({
  metadata: { name, namespace, creationTimestamp: `2026-01-0${age}T00:00:00Z` },
  spec: { gatewayClassName: 'consul', listeners },
})
const HTTP: GatewayListener = {
  name: 'http',
  port: 80,
  protocol: 'HTTP',
  allowedRoutes: { namespaces: { from: 'All' } },
}
const route = (rules: readonly RouteRule[], more: Partial<Route['spec']> = {}, namespace = 'shop'): Route => ({
  metadata: { name: 'cart', namespace },
  spec: { parentRefs: [{ name: 'api', namespace: 'edge' }], rules, ...more },
})
const TO_CART: RouteRule = { backendRefs: [{ name: 'cart', port: 80 }] }

type Objects = Partial<GatewayApiPlanInputs & RoutePlanInputs & Record<'httpRoutes' | 'tcpRoutes', readonly Route[]>>

const planned = (objects: Objects) => {
  const all = {
    ...{ datacenter: 'dc1', namespace: 'consul', gateways: [gateway('api', [HTTP])], httpRoutes: [], tcpRoutes: [] },
    ...{ grants: [], labelsOf: () => ({}), rejectionReason: () => undefined, ...objects },
  }
  const { gateways, parents, entries } = planGateways(all)
  const made = planRoutes(parents, {
    routes: { HTTPRoute: all.httpRoutes, TCPRoute: all.tcpRoutes },
    isMeshService: () => true,
    ...all,
  })
  return {
    gateways,
    routes: made.routes,
    entries: [...entries, ...made.routes.flatMap(({ entry }) => entry ?? [])],
    policies: made.policies,
  }
}
const namesOf = ({ entries }: ReturnType<typeof planned>) =>
  entries.map((entry) => `${entry.Kind}/${'Name' in entry ? entry.Name : ''}`)
/** Failing conditions of the first route's parents. */
const wrongWith = ({ routes: [first] }: ReturnType<typeof planned>) =>
  first?.parents.flatMap(({ conditions }) =>
    conditions
      .filter(({ status }) => status !== 'True')
      .map(({ type, reason, message }) => `${type} ${reason}: ${message}`),
  )

test('planGateways() converts an HTTPRoute to a namespace-prefixed entry, bound to the listeners that allow it', () => {
  const plan = planned({ httpRoutes: [route([TO_CART])] })
  assert.deepEqual(namesOf(plan), ['api-gateway/api', 'http-route/shop.cart'])
  const entry = plan.entries[1] as HttpRoute
  assert.deepEqual(
    entry.Parents?.map(({ Name, SectionName }) => [Name, SectionName]),
    [['api', 'http']],
  )
  assert.equal(plan.gateways[0]?.listeners[0]?.routes, 1)
  assert.deepEqual(wrongWith(plan), [])
})

test("an HTTPRoute's path prefix matches whole path segments, also when it is rewritten", () => {
  const rewrite = { type: 'URLRewrite', urlRewrite: { path: { type: 'ReplacePrefixMatch', replacePrefixMatch: '/' } } }
  const matches = [{ path: { type: 'PathPrefix', value: '/shop' } }]
  const rulesOf = (filters: RouteRule['filters'] = []) => {
    const { entries } = planned({ httpRoutes: [route([{ ...TO_CART, matches, filters }])] })
    return (entries[1] as HttpRoute).Rules?.map(({ Matches, Filters }) => [
      (Matches ?? []).map(({ Path }) => `${Path.Match} ${Path.Value}`).join(),
      Filters.URLRewrite?.Path,
    ])
  }
  assert.deepEqual(rulesOf(), [['exact /shop,prefix /shop/', undefined]])
  // "/shop/cart" becomes "/cart", and not "//cart".
  assert.deepEqual(rulesOf([rewrite]), [['exact /shop,prefix /shop/', '/']])
})

test('a route binds only to listeners that allow its namespace, and needs a ReferenceGrant for other namespaces', () => {
  const own = planned({
    gateways: [gateway('api', [{ ...HTTP, allowedRoutes: {} }])],
    httpRoutes: [route([TO_CART])],
  })
  assert.match(
    wrongWith(own)?.[0] ?? '',
    /^Accepted NotAllowedByListeners: no listener allows a HTTPRoute from namespace "shop"/,
  )
  const foreign = { httpRoutes: [route([{ backendRefs: [{ name: 'ledger', namespace: 'bank' }] }])] }
  assert.deepEqual(wrongWith(planned(foreign)), [
    'ResolvedRefs RefNotPermitted: no ReferenceGrant permits the reference to Service "bank/ledger"',
  ])
  const from = [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'shop' }]
  const grant: ReferenceGrant = {
    metadata: { name: 'a', namespace: 'bank' },
    spec: { from, to: [{ group: '', kind: 'Service' }] },
  }
  assert.deepEqual(namesOf(planned({ ...foreign, grants: [grant] })), ['api-gateway/api', 'http-route/shop.cart'])
})

const day = (number: number) => `2026-01-0${number}T00:00:00Z`
const service = (namespace: string, name: string, age = 1) => ({
  metadata: { name, namespace, creationTimestamp: day(age) },
  spec: { ports: [{ port: 80, targetPort: 8080 }] },
})
const grantOf = (namespace: string, kind: string): ReferenceGrant => ({
  metadata: { name: 'a', namespace },
  spec: {
    from: [{ group: 'gateway.networking.k8s.io', kind, namespace: 'shop' }],
    to: [{ group: '', kind: 'Service' }],
  },
})

for (const kind of ['HTTPRoute', 'TCPRoute']) {
  test(`${kind} reaches the service of another namespace only by a ReferenceGrant`, () => {
    const outcome = (objects: Partial<RoutePlanInputs>, backend: object = {}) => {
      const { metadata, spec } = route([{ backendRefs: [{ name: 'pay', port: 80, ...backend }] }])
      const plan = planned({
        gateways: [gateway('api', [HTTP, { ...HTTP, name: 'tcp', port: 81, protocol: 'TCP' }])],
        [kind === 'HTTPRoute' ? 'httpRoutes' : 'tcpRoutes']: [
          { metadata: { ...metadata, creationTimestamp: day(5) }, spec },
        ],
        ...objects,
      })
      const reason = wrongWith(plan)?.[0]?.split(':')[0] ?? 'served'
      assert.equal(plan.entries.length, reason === 'served' ? 2 : 1)
      return reason
    }
    const podsIn = (...namespaces: string[]) => ({ podNamespaces: new Map([['pay', new Set(namespaces)]]) })
    const grants = [grantOf('bank', kind)]
    assert.equal(outcome({ services: [service('bank', 'pay')] }), 'ResolvedRefs BackendNotFound')
    assert.equal(outcome(podsIn('bank')), 'ResolvedRefs BackendNotFound')
    assert.equal(outcome({ ...podsIn('bank'), grants }, { namespace: 'bank' }), 'served')
    // A local Service with the same name does not grant access to another namespace's pods.
    const decoy = { services: [service('shop', 'pay')] }
    assert.equal(outcome({ ...decoy, ...podsIn('bank') }), 'ResolvedRefs RefNotPermitted')
    assert.equal(
      outcome({ services: [service('shop', 'pay', 2), service('bank', 'pay')] }),
      'ResolvedRefs RefNotPermitted',
    )
    assert.equal(outcome({ ...decoy, ...podsIn('bank'), grants }), 'served')
    // A same-named Service in another namespace must not invalidate the backend either.
    assert.equal(outcome({ services: [service('blog', 'pay')], ...podsIn('shop') }), 'served')
    assert.equal(outcome({ services: [service('blog', 'pay', 6)] }), 'served')
    // A service on VMs, or in another datacenter.
    assert.equal(outcome({}), 'served')
    assert.equal(outcome(decoy, { port: 8080 }), 'served')
  })
}

const modify = (requestHeaderModifier: object): RouteRule => ({
  filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier }],
})

test('a route that Envoy would reject, or with a field that is not implemented, is not accepted, and others are', () => {
  const regex = { type: 'RegularExpression', name: 'x', value: '(?!admin)' }
  const rules: readonly (readonly [object, RegExp])[] = [
    [{ matches: [{ path: { type: regex.type, value: regex.value } }] }, /RE2/],
    [{ matches: [{ headers: [regex] }] }, /RE2/],
    [{ matches: [{ queryParams: [regex] }] }, /RE2/],
    [modify({ set: [{ name: 'Host', value: 'a' }] }), /Host/],
    [modify({ remove: [':path'] }), /pseudo-headers/],
    [modify({ add: [{ name: 'x', value: 'a\r\nb' }] }), /control characters/],
    [{ matches: [{ sourceAddress: '10.0.0.0/8' }] }, /matches\[0].sourceAddress is not supported/],
  ]
  for (const [rule, reason] of rules) {
    const plan = planned({ httpRoutes: [route([{ ...TO_CART, ...rule }], {}, 'blog'), route([TO_CART])] })
    assert.deepEqual(namesOf(plan), ['api-gateway/api', 'http-route/shop.cart'])
    assert.match(wrongWith(plan)?.join() ?? '', /^Accepted UnsupportedValue: /)
    assert.match(wrongWith(plan)?.join() ?? '', reason)
  }
})

test('a route with an unsupported field that restricts nothing is served, and its status names the field', () => {
  const rules: readonly (readonly [object, RegExp])[] = [
    [{ sessionPersistence: { type: 'Cookie' } }, /FieldsIgnored: ignored fields: spec.rules\[0].sessionPersistence$/],
  ]
  for (const [rule, reason] of rules) {
    const plan = planned({ httpRoutes: [route([{ ...TO_CART, ...rule }])], services: [service('shop', 'cart')] })
    assert.deepEqual(namesOf(plan), ['api-gateway/api', 'http-route/shop.cart'])
    assert.match(wrongWith(plan)?.join() ?? '', reason)
  }
})

test('a backend with a port that its Service lacks gets no request', () => {
  const httpRoutes = [route([{ backendRefs: [{ name: 'cart', port: 9000 }] }])]
  const plan = planned({ httpRoutes, services: [service('shop', 'cart')] })
  assert.match(wrongWith(plan)?.join() ?? '', /^ResolvedRefs BackendNotFound: .* has no port 9000$/)
  assert.equal(plan.routes[0]?.record?.Rules?.[0]?.Backends?.[0]?.Target.Service, '')
  assert.doesNotMatch(JSON.stringify(plan.entries), /"Name":"cart"/)
})

test('header values are literal text, a timeout of zero is none, and retries are configured', () => {
  const headers = modify({ set: [{ name: 'x', value: '100% %ENVIRONMENT(TOKEN)%' }] })
  const rule = { ...TO_CART, ...headers, timeouts: { request: '0s' }, retry: { attempts: 3, codes: [503] } }
  const { entries } = planned({ httpRoutes: [route([rule])] })
  const { Headers, TimeoutFilter, RetryFilter } = (entries[1] as HttpRoute).Rules?.[0]?.Filters ?? {}
  assert.deepEqual({ ...Headers?.[0]?.Set }, { x: '100%% %%ENVIRONMENT(TOKEN)%%' })
  assert.ok(Number(TimeoutFilter?.RequestTimeout) < 0)
  assert.deepEqual([RetryFilter?.NumRetries, RetryFilter?.RetryOnStatusCodes], [3, [503]])
})

/** A route whose copies take about 12 MiB on each gateway. */
function largeRoute(name: string, day: number, gateways: readonly string[]): Route {
  const set = Array.from({ length: 4 }, (_, at) => ({ name: `x-${at}`, value: 'x'.repeat(4_000) }))
  const filters = [{ type: 'RequestHeaderModifier', requestHeaderModifier: { set } }]
  const matches = Array.from({ length: 48 }, (_, at) => ({ path: { type: 'Exact', value: `/${at}` } }))
  const { spec } = route([{ ...TO_CART, matches, filters }], {
    parentRefs: gateways.map((each) => ({ name: each, namespace: 'edge' })),
    hostnames: Array.from({ length: 16 }, (_, at) => `${name}${at}.test`),
  })
  return { metadata: { name, namespace: 'large', creationTimestamp: `2026-01-0${day}T00:00:00Z` }, spec }
}
const acceptanceOf = ({ routes }: ReturnType<typeof planned>, name: string) => {
  const { parents, record } = routes.find(({ route }) => route.metadata.name === name) ?? assert.fail(name)
  return [parents.map(({ conditions }) => conditions[0]?.reason), record?.Gateways?.map(({ Gateway }) => Gateway)]
}

test('a route that does not fit into a gateway is not accepted there, but stays on its other gateways', () => {
  const plan = planned({
    gateways: [gateway('api', [HTTP]), gateway('other', [HTTP])],
    httpRoutes: [
      ...[largeRoute('a', 1, ['api']), largeRoute('b', 2, ['api']), largeRoute('c', 3, ['api', 'other'])],
      ...[largeRoute('d', 4, ['api']), route([TO_CART])],
    ],
  })
  assert.deepEqual(acceptanceOf(plan, 'b'), [['Accepted'], ['api']])
  assert.deepEqual(acceptanceOf(plan, 'c'), [['LimitExceeded', 'Accepted'], ['other']])
  assert.deepEqual(acceptanceOf(plan, 'd'), [['LimitExceeded'], undefined])
  assert.deepEqual(acceptanceOf(plan, 'cart'), [['Accepted'], ['api']])
  assert.deepEqual(
    plan.gateways.map(({ listeners }) => listeners[0]?.routes),
    [3, 1],
  )
})

test('a route reports that its hostname exceeds the limit on inherited wildcard routes', () => {
  const large = largeRoute('any', 1, ['api'])
  const wildcard = { ...large, spec: { ...large.spec, hostnames: [] } }
  const rules = [{ ...TO_CART, matches: [{ path: { value: '/cart' } }] }]
  const warnedOf = (count: number) => {
    const named = Array.from({ length: count }, (_, at) => ({
      metadata: { name: `r${100 + at}`, namespace: 'shop' },
      spec: route(rules, { hostnames: [`${at}.test`] }).spec,
    }))
    const { routes } = planned({ gateways: [gateway('api', [HTTP])], httpRoutes: [wildcard, ...named] })
    return routes.flatMap(({ route: { metadata }, parents }) =>
      parents[0]?.conditions.some(({ type }) => type.endsWith('/WildcardFallback')) ? metadata.name : [],
    )
  }
  assert.deepEqual(warnedOf(10), [])
  const warned = warnedOf(40)
  assert.ok(warned.includes('r139') && !warned.includes('r100') && !warned.includes('any'), warned.join())
})

test('the routes of all namespaces have one limit, which rejects the newest', () => {
  const httpRoutes = Array.from({ length: 10 }, (_, team) => {
    const { metadata, spec } = largeRoute(
      `r${team}`,
      1,
      Array.from({ length: 10 }, (_, at) => `g${team}-${at}`),
    )
    return { metadata: { ...metadata, namespace: `team${team}` }, spec }
  })
  const names = httpRoutes.flatMap(({ spec }) => spec?.parentRefs?.map(({ name }) => name) ?? [])
  const { routes } = planned({ gateways: names.map((name) => gateway(name, [HTTP])), httpRoutes })
  const conditionsOf = (name: string) =>
    routes.find(({ route }) => route.metadata.name === name)?.parents.map(({ conditions }) => conditions[0]) ?? []
  assert.deepEqual(new Set(conditionsOf('r0').map((each) => each?.reason)), new Set(['Accepted']))
  assert.match(conditionsOf('r9').at(-1)?.message ?? '', /the cluster's routes would take more than 1024 MiB/)
})

test("the routes of a namespace have one limit on all gateways, which does not affect another namespace's", () => {
  const names = Array.from({ length: 12 }, (_, at) => `g${at}`)
  const plan = planned({
    gateways: names.map((name) => gateway(name, [HTTP])),
    httpRoutes: [largeRoute('a', 1, names), route([TO_CART], { parentRefs: [{ name: 'g11', namespace: 'edge' }] })],
  })
  assert.deepEqual(acceptanceOf(plan, 'a'), [
    names.map((_, at) => (at < 10 ? 'Accepted' : 'LimitExceeded')),
    names.slice(0, 10),
  ])
  assert.deepEqual(acceptanceOf(plan, 'cart'), [['Accepted'], ['g11']])
})

test("a redirect to another namespace needs a ReferenceGrant, in the route's status, record and config entry", () => {
  const redirect = decodeEntryValue({
    Kind: 'service-resolver',
    Name: 'shop_cart',
    Redirect: { Service: 'bank_ledger' },
  })
  const grantOf = (namespace: string, name: string, kind = 'HTTPRoute'): ReferenceGrant => ({
    metadata: { name, namespace },
    spec: {
      from: [{ group: 'gateway.networking.k8s.io', kind, namespace: 'shop' }],
      to: [{ group: '', kind: 'Service', name }],
    },
  })
  const withObjects = (objects: Objects) =>
    planned({
      naming: { ...NAMING_MODES.qualified, releaseNamespace: 'edge', reservedNames: [] },
      httpRoutes: [route([TO_CART])],
      reroutingEntries: () => new ConfigEntrySet([redirect]),
      ...objects,
    })
  const backendsOfEntry = ({ entries }: ReturnType<typeof planned>) =>
    withoutUngrantedBackends(new ConfigEntrySet([redirect, ...entries]), 'dc2').get('http-route', 'shop.cart')
      ?.Rules?.[0]?.Services?.length
  const denied = withObjects({
    grants: [grantOf('default', 'bank_ledger'), grantOf('default', '*'), grantOf('bank', 'ledger', 'TCPRoute')],
  })
  assert.match(String(wrongWith(denied)), /^ResolvedRefs RefNotPermitted: backend "shop_cart" .* to "bank_ledger"/)
  assert.deepEqual([denied.routes[0]?.record?.Grants, backendsOfEntry(denied)], [['shop_*'], 0])
  const flood = Array.from({ length: 500 }, (_, at) => grantOf('a', `service-${at}`))
  const granted = withObjects({ grants: [...flood, grantOf('bank', 'ledger')] })
  assert.deepEqual(
    [wrongWith(granted), granted.routes[0]?.record?.Grants?.length, backendsOfEntry(granted)],
    [[], 129, 1],
  )
  assert.equal(withObjects({ reroutingEntries: () => undefined }).routes[0]?.isPending, true)
})
