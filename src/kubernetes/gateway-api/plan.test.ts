/**
 * Tests translating Gateway API objects to config entries, and the status of objects that cannot be translated.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiGateway, HttpRoute } from '#codec'
import type { Gateway, GatewayListener, ReferenceGrant, Route, RouteRule } from './objects.ts'
import { type GatewayApiObjects, planGateways } from './plan.ts'
import { gatewayStatus } from './statuses.ts'
import { portsOf, workloadsOf } from './workloads.ts'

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

const planned = (objects: Partial<GatewayApiObjects>) =>
  planGateways({
    ...{ datacenter: 'dc1', namespace: 'consul', gateways: [gateway('api', [HTTP])], httpRoutes: [], tcpRoutes: [] },
    ...{ grants: [], labelsOf: () => ({}), hasCertificate: () => false, rejectionReason: () => undefined, ...objects },
  })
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

test('a route with an unsupported filter is rejected entirely, with the reason in its status', () => {
  const mirrored = planned({ httpRoutes: [route([TO_CART, { ...TO_CART, filters: [{ type: 'RequestMirror' }] }])] })
  assert.deepEqual(namesOf(mirrored), ['api-gateway/api'])
  assert.deepEqual(wrongWith(mirrored), ['Accepted UnsupportedValue: filter "RequestMirror" is not supported'])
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

test('a listener with TLS is served with its certificate or not at all', () => {
  const listener = { ...HTTP, protocol: 'HTTPS', tls: { certificateRefs: [{ name: 'shop-tls' }] } }
  const inRelease = { gateways: [gateway('api', [listener], 'consul')] }
  const without = planned(inRelease)
  assert.match(
    without.gateways[0]?.listeners[0]?.problems[0]?.message ?? '',
    /Secret "consul\/shop-tls" does not exist/,
  )
  const plan = planned({ ...inRelease, hasCertificate: (name) => name === 'shop-tls' })
  assert.deepEqual(plan.gateways[0]?.secrets, ['shop-tls'])
  assert.deepEqual(namesOf(plan), ['file-system-certificate/shop-tls', 'api-gateway/api'])
  const elsewhere = planned({ gateways: [gateway('api', [listener], 'shop')], hasCertificate: () => true })
  assert.match(elsewhere.gateways[0]?.listeners[0]?.problems[0]?.message ?? '', /gateways run in namespace "consul"/)
})

test('of two Gateways with the same name, the older is served and the newer reports why it is not', () => {
  const gateways = [gateway('api', [HTTP], 'b', 2), gateway('api', [HTTP], 'a', 1)]
  assert.deepEqual(
    planned({ gateways }).gateways.map((plan) => [plan.gateway.metadata.namespace, plan.problem]),
    [
      ['a', undefined],
      ['b', 'an older Gateway in another namespace is already named "api"'],
    ],
  )
  const refusalOf = ({ metadata }: Gateway) => (metadata.namespace === 'a' ? 'it is out of the mesh' : undefined)
  assert.deepEqual(
    planned({ gateways, rejectionReason: refusalOf }).gateways.map(({ problem }) => problem),
    ['it is out of the mesh', undefined],
  )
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
    const outcome = (objects: Partial<GatewayApiObjects>, backend: object = {}) => {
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
    // Nor does such a Service in another namespace take a backend away.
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
    [{ retry: { backoff: '1s' } }, /FieldsIgnored: .*retry.backoff$/],
    [{ backendRefs: [{ name: 'cart', port: 9000 }] }, /^ResolvedRefs BackendNotFound: .* has no port 9000/],
  ]
  for (const [rule, reason] of rules) {
    const plan = planned({ httpRoutes: [route([{ ...TO_CART, ...rule }])], services: [service('shop', 'cart')] })
    assert.deepEqual(namesOf(plan), ['api-gateway/api', 'http-route/shop.cart'])
    assert.match(wrongWith(plan)?.join() ?? '', reason)
  }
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

const TLS = { certificateRefs: [{ name: 'cert' }] }
const HTTPS = { ...HTTP, name: 'https', port: 443, protocol: 'HTTPS', tls: TLS }

/** Plans one Gateway, and returns its plan, its failing conditions and its entry's listeners. */
function gatewayWith(spec: object, objects: Partial<GatewayApiObjects> = {}) {
  const { metadata, spec: usual } = gateway('api', [HTTPS], 'consul')
  const all = planned({ gateways: [{ metadata, spec: { ...usual, ...spec } }], hasCertificate: () => true, ...objects })
  const plan = all.gateways[0] ?? assert.fail()
  const status = gatewayStatus(plan, { metadata, spec: { clusterIP: '10.0.0.1' } }, true, { now: '', generation: 1 })
  const wrong = [status, ...(status.listeners ?? [])]
    .flatMap(({ conditions }) => conditions)
    .filter(({ type, status: is }) => type !== 'Programmed' && (is === 'True') === (type === 'Conflicted'))
    .map(({ type, reason, message }) => `${type} ${reason}: ${message}`)
  const entry = all.entries.find((each): each is ApiGateway => each.Kind === 'api-gateway')
  return { all, plan, status, wrong: wrong.join('\n'), listeners: entry?.Listeners ?? [] }
}

test('a Gateway or listener with an unsupported field that may restrict access is not served', () => {
  const withTls = (more: object) => ({ listeners: [{ ...HTTPS, tls: { ...TLS, ...more } }] })
  const specs: readonly (readonly [object, RegExp])[] = [
    [
      withTls({ frontendValidation: { caCertificateRefs: [{ name: 'ca' }] } }),
      /tls.frontendValidation is not supported/,
    ],
    [withTls({ options: { 'example.com/mtls': 'on' } }), /tls.options "example.com\/mtls: on"/],
    [{ tls: { frontend: {} } }, /^Accepted Invalid: spec.tls.frontend is not supported/],
    [{ addresses: [{ type: 'NamedAddress', value: 'a' }] }, /^Accepted UnsupportedAddress/],
    [{ addresses: [{ value: '10.0.0.7' }] }, /^Accepted UnsupportedAddress/],
    [{ infrastructure: { parametersRef: { name: 'a' } } }, /^Accepted InvalidParameters/],
    [{ infrastructure: { annotations: { 'example.com/private': 'true' } } }, /annotations "example.com\/private"/],
    [{ listeners: [HTTP, { ...HTTP, name: 'b', protocol: 'TCP' }] }, /(?:Conflicted ProtocolConflict.*){2}/s],
    [{ listeners: [HTTP, { ...HTTPS, port: 80, hostname: 'a.test' }] }, /(?:Conflicted ProtocolConflict.*){2}/s],
    [{ listeners: [HTTP, { ...HTTP, name: 'b' }] }, /(?:Conflicted HostnameConflict.*){2}/s],
  ]
  assert.equal(gatewayWith({}).wrong, '')
  for (const [spec, reason] of specs) {
    const { wrong, listeners, plan } = gatewayWith(spec)
    assert.match(wrong, reason)
    assert.deepEqual(listeners, [])
    assert.ok(plan.problem !== undefined || portsOf(plan).length === 0)
  }
})

test('a Gateway with an annotation that disables public access is not served publicly', () => {
  const isServed = (key: string, value: string) =>
    gatewayWith({ infrastructure: { annotations: { [key]: value } } }).listeners.length > 0
  assert.equal(isServed('load-balancer.hetzner.cloud/disable-public-network', 'true'), false)
  assert.equal(isServed('example.com/public', 'false'), false)
  assert.equal(isServed('load-balancer.hetzner.cloud/disable-public-network', 'false'), true)
  assert.equal(isServed('example.com/public', 'true'), true)
})

test('a Gateway with an unsupported field that restricts nothing is served, and its status names the field', () => {
  const annotations = {
    'external-dns.alpha.kubernetes.io/hostname': 'a.test',
    'service.beta.kubernetes.io/aws-load-balancer-scheme': 'internet-facing',
    'service.beta.kubernetes.io/azure-load-balancer-internal': 'false',
  }
  const specs: readonly (readonly [object, RegExp])[] = [
    [{ infrastructure: { annotations } }, /FieldsIgnored: .*hostname.*scheme.*internal/],
    [{ infrastructure: { labels: { team: 'shop' } }, backendTLS: {} }, /FieldsIgnored: .*labels, spec.backendTLS/],
    [{ listeners: [{ ...HTTPS, tls: { ...TLS, options: { 'example.com/alpn': 'h2' } } }] }, /FieldsIgnored: .*alpn/],
    [{ addresses: [{ value: '10.0.0.1' }] }, /^$/],
  ]
  for (const [spec, reason] of specs) {
    const { wrong, listeners, plan } = gatewayWith(spec, { addressesOf: () => ['10.0.0.1'] })
    assert.match(wrong, reason)
    assert.equal(listeners.length, 1)
    const [made] = workloadsOf([{ kind: 'Service', metadata: { name: 'GATEWAY-NAME' } }], plan, {})
    assert.deepEqual(Object.keys(made?.metadata.annotations ?? {}), ['hanse/content'])
  }
  const { listeners, status } = gatewayWith({ addresses: [{ value: '203.0.113.7' }] })
  assert.deepEqual([listeners.length, status.conditions[1]?.reason], [1, 'AddressNotUsable'])
})

test('TLS versions and the request for an internal load balancer are honoured', () => {
  const options = { 'api-gateway.consul.hashicorp.com/tls_min_version': 'TLSv1_3' }
  const annotations = { 'networking.gke.io/load-balancer-type': 'Internal' }
  const { wrong, listeners, plan } = gatewayWith({
    listeners: [{ ...HTTPS, tls: { ...TLS, options } }],
    infrastructure: { annotations },
  })
  assert.deepEqual([wrong, listeners[0]?.TLS.MinVersion], ['', 'TLSv1_3'])
  const [made] = workloadsOf([{ kind: 'Service', metadata: { name: 'GATEWAY-NAME' } }], plan, {})
  assert.partialDeepStrictEqual(made?.metadata.annotations, annotations)
})

test('the hostname of an unserved listener does not fall through to a wildcard listener', () => {
  const pay = { ...HTTPS, name: 'pay', hostname: 'pay.test', tls: { ...TLS, frontendValidation: {} } }
  const httpRoutes = [route([TO_CART], { parentRefs: [{ name: 'api', namespace: 'consul' }] })]
  const { listeners, all } = gatewayWith({ listeners: [HTTPS, pay] }, { httpRoutes })
  assert.deepEqual(
    listeners.map(({ Hostname }) => Hostname),
    ['', 'pay.test'],
  )
  assert.deepEqual(
    (all.entries.at(-1) as HttpRoute).Parents?.map(({ SectionName }) => SectionName),
    ['https'],
  )
})
