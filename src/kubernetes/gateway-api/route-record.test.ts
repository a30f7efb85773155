/**
 * Tests translating routes and BackendTLSPolicies to records and statuses.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES, systemClock } from '#base'
import { createCertificateAuthority } from '#codec'
import { ROUTE_KINDS, type RouteKind } from '#mesh'
import type { BackendTlsPolicy } from './backend-tls.ts'
import { createCondition, GATEWAY_API_GROUP } from './objects.ts'
import type { RouteParentPlan } from './planned-route.ts'
import type { Route, RouteRule } from './route-objects.ts'
import type { RouteParent } from './route-parents.ts'
import { planRoutes, type RoutePlanInputs } from './route-plan.ts'
import { computeRouteStatusUpdate } from './route-status.ts'
import { GATEWAY_CONTROLLER_NAME } from './statuses.ts'

const parentOf = (kind: RouteParent['kind'], recordName: string): RouteParent => ({
  ...{ kind, namespace: 'shop', name: 'edge', problem: undefined, service: 'shop_edge' },
  listeners: [
    {
      plan: { listener: { name: 'web', port: 80, protocol: 'HTTP' }, kinds: ROUTE_KINDS, routes: 0 },
      ...{ recordName, isInEntry: kind === 'Gateway' },
    },
  ],
})
const ports = [
  { name: 'http', port: 80 },
  { name: 'https', port: 443 },
]
const CART = { name: 'cart', port: 80 }
const TO_CART: RouteRule = { backendRefs: [CART] }
const summary = ({ conditions }: RouteParentPlan) =>
  conditions.map(({ type, status, reason }) => (type === reason ? type : `${type}=${status} ${reason}`)).join(', ')

function planned(
  rules: readonly RouteRule[],
  objects: Partial<RoutePlanInputs> = {},
  kind: RouteKind = 'HTTPRoute',
  spec: Route['spec'] = {},
) {
  const parents = [parentOf('Gateway', 'web'), parentOf('ListenerSet', 'set/web')]
  const route = {
    metadata: { name: 'cart', namespace: 'shop' },
    spec: { parentRefs: [{ name: 'edge' }], rules, ...spec },
  }
  const { routes, policies } = planRoutes(parents, {
    ...{ datacenter: 'dc1', grants: [], labelsOf: () => ({}), routes: { [kind]: [route] } },
    naming: { ...NAMING_MODES.qualified, releaseNamespace: 'mesh', reservedNames: [] },
    services: [{ metadata: { name: 'cart', namespace: 'shop' }, spec: { ports } }],
    ...objects,
  })
  const plan = routes[0] ?? assert.fail()
  const made = plan.record?.Rules ?? []
  return {
    ...{ ...plan, policies, rules: made, status: plan.parents.map(summary).join('; ') },
    attached: parents.map(({ listeners }) => listeners[0]?.plan.routes),
    targets: made.map(({ Backends }) => (Backends ?? []).map(({ Target }) => Target)),
  }
}
const servicesOf = ({ targets }: ReturnType<typeof planned>) => targets.map((all) => all.map(({ Service }) => Service))

test('a backend that is not permitted or not supported loses only its own share', () => {
  for (const [backend, reason] of [
    [{ ...CART, namespace: 'bank' }, 'RefNotPermitted'],
    [{ ...CART, group: 'example.com', kind: 'Bucket' }, 'InvalidKind'],
    [{ ...CART, filters: [{ type: 'ExtensionRef', extensionRef: { kind: 'Auth', name: 'a' } }] }, 'InvalidKind'],
  ] as const) {
    const plan = planned([TO_CART, { backendRefs: [backend, CART] }])
    assert.deepEqual(servicesOf(plan), [['shop_cart'], ['', 'shop_cart']])
    assert.deepEqual([plan.status, plan.entry], [`Accepted, ResolvedRefs=False ${reason}`, undefined])
  }
})

test('a backend without a Service stays in the record, and is reported unless the mesh knows its name', () => {
  const outcomes = [false, true, undefined].map((isKnown) => {
    const plan = planned([{ backendRefs: [{ name: 'vm', port: 80 }] }], { isMeshService: () => isKnown })
    assert.partialDeepStrictEqual(plan.targets, [[{ Service: 'shop_vm', NotFound: true }]])
    return plan.isPending ? 'pending' : plan.status
  })
  assert.deepEqual(outcomes, ['Accepted, ResolvedRefs=False BackendNotFound', 'Accepted, ResolvedRefs', 'pending'])
})

test('an invalid rule fails its own requests, or is dropped if its matches are invalid', () => {
  const admin = { ...TO_CART, matches: [{ path: { value: '/admin' } }], filters: [{ type: 'ExternalAuth' }] }
  const plan = planned([admin, { ...TO_CART, matches: [{ path: { type: 'Glob' } }] }, TO_CART])
  assert.deepEqual(servicesOf(plan), [[], ['shop_cart']])
  assert.equal(plan.rules[0]?.Matches?.[0]?.Path.Value, '/admin')
  assert.equal(plan.status, 'Accepted, ResolvedRefs, PartiallyInvalid=True UnsupportedValue')
  assert.match(plan.parents[0]?.conditions[2]?.message ?? '', /^Dropped Rule spec.rules\[0].*ExternalAuth.*rules\[1]/)
  const none = planned([{ filters: [{ type: 'URLRewrite' }, { type: 'RequestRedirect' }] }])
  assert.deepEqual(
    [none.status, none.record, none.attached],
    ['Accepted=False IncompatibleFilters, ResolvedRefs', undefined, [0, 0]],
  )
})

test('filters, timeouts and retries reach the record with the defaults of the Gateway API', () => {
  const mirror = (more: object) => ({ type: 'RequestMirror', requestMirror: { backendRef: CART, ...more } })
  const { rules, status } = planned([
    {
      ...TO_CART,
      filters: [
        ...[{}, { fraction: { numerator: 1, denominator: 8 } }, { backendRef: { ...CART, namespace: 'bank' } }].map(
          mirror,
        ),
        { type: 'URLRewrite', urlRewrite: { hostname: 'a.test', path: { type: 'ReplacePrefixMatch' } } },
        { type: 'CORS', cors: { allowOrigins: ['https://*.test'] } },
      ],
      ...{ timeouts: { request: '0s', backendRequest: '1m500ms' }, retry: { backoff: '2s' } },
    },
    {
      filters: [
        { type: 'RequestRedirect', requestRedirect: { path: { type: 'ReplaceFullPath', replaceFullPath: '/a' } } },
      ],
    },
    { retry: { attempts: 0 } },
  ])
  assert.equal(status, 'Accepted, ResolvedRefs=False RefNotPermitted')
  assert.deepEqual(
    rules[0]?.Filters.Mirrors?.map(({ Percent }) => Percent),
    [100, 12.5],
  )
  assert.partialDeepStrictEqual(rules, [
    {
      Filters: { Rewrite: { Hostname: 'a.test', Path: { Type: 'prefix', Value: '/' } }, CORS: { MaxAgeSeconds: 5 } },
      ...{ RequestTimeoutMs: -1, BackendTimeoutMs: 60_500, Retry: { Attempts: 1, BackoffMs: 2_000 } },
    },
    { Filters: { Redirect: { StatusCode: 302, Path: { Type: 'full', Value: '/a' } } } },
    { Retry: { Attempts: 0 } },
  ])
})

test('a GRPCRoute matches gRPC requests by path, and the rules of a TCPRoute share its connections', () => {
  const methods = [
    { service: 'a.B', method: 'C' },
    { service: 'a.B' },
    { method: 'C' },
    { type: 'RegularExpression', service: '^a|b$' },
    {},
  ]
  const matches = planned([{ matches: methods.map((method) => ({ method })) }], {}, 'GRPCRoute').rules[0]?.Matches ?? []
  assert.deepEqual(
    matches.map(({ Path }) => `${Path.Type} ${Path.Value}`),
    ['exact /a.B/C', 'prefix /a.B', 'regex /[^/]+/C', 'regex /(?:a|b)/[^/]+', 'prefix /'],
  )
  assert.ok(matches.every(({ Headers }) => Headers?.[0]?.Name === 'content-type'))
  assert.deepEqual(servicesOf(planned([TO_CART, TO_CART], {}, 'TCPRoute')), [['shop_cart', 'shop_cart']])
})

test('a route counts once for each listener, and parents of other controllers get no status', () => {
  const parentRefs = [
    { name: 'edge' },
    { name: 'edge', port: 80 },
    { name: 'edge', kind: 'ListenerSet' },
    { name: 'other' },
  ]
  const { attached, record, parents } = planned([TO_CART], {}, 'HTTPRoute', { parentRefs })
  assert.deepEqual(
    [attached, record?.Gateways?.map(({ Listener }) => Listener), parents.length],
    [[1, 1], ['web', 'set/web'], 3],
  )
})

test('a ServiceImport is a backend in all clusters, and needs a ReferenceGrant of its own kind', () => {
  const group = 'multicluster.x-k8s.io'
  const rules = [{ backendRefs: [{ group, kind: 'ServiceImport', name: 'pay', namespace: 'bank', port: 443 }] }]
  const imports = [{ metadata: { name: 'pay', namespace: 'bank' }, spec: { ports } }]
  const from = [{ group: GATEWAY_API_GROUP, kind: 'HTTPRoute', namespace: 'shop' }]
  const grantsFor = (to: { group: string; kind: string }) => [
    { metadata: { name: 'a', namespace: 'bank' }, spec: { from, to: [to] } },
  ]
  const grants = grantsFor({ group, kind: 'ServiceImport' })
  assert.partialDeepStrictEqual(planned(rules, { imports, grants }).targets, [
    [{ Service: 'bank_pay', ClusterSet: true, Port: 443 }],
  ])
  assert.match(planned(rules, { imports, grants: grantsFor({ group: '', kind: 'Service' }) }).status, /RefNotPermitted/)
  assert.match(planned(rules, { imports: [], grants }).status, /BackendNotFound/)
  assert.match(planned(rules, { grants }).status, /InvalidKind/)
})

test('the oldest BackendTLSPolicy of a port applies, and the requests fail if it is invalid', () => {
  const { certPem } = createCertificateAuthority({}, { clock: systemClock })
  const configMapOf = (_: string, name: string) => ({
    metadata: { name },
    data: { 'ca.crt': name === 'ca' ? certPem : 'none' },
  })
  const policy = (name: string, section: object, ca = 'ca', kind = 'ConfigMap'): BackendTlsPolicy => ({
    metadata: { name, namespace: 'shop' },
    spec: {
      targetRefs: [{ kind: 'Service', name: 'cart', ...section }],
      validation: { hostname: `${name}.test`, caCertificateRefs: [{ kind, name: ca }] },
    },
  })
  const outcome = (policies: readonly BackendTlsPolicy[], kind?: RouteKind) => {
    const plan = planned([{ backendRefs: [CART, { ...CART, port: 443 }] }], { policies, configMapOf }, kind)
    const targets = plan.targets
      .flat()
      .map(({ Service, TLS, InvalidTLS }) => (InvalidTLS ? '' : (TLS?.Hostname ?? Service)))
    return [...targets, ...plan.policies.flatMap(({ ancestors }) => ancestors.map(summary))]
  }
  const https = { sectionName: 'https' }
  assert.deepEqual(
    outcome([policy('a', {}), policy('b', https), policy('c', https), policy('d', { sectionName: 'x' })]),
    [
      ...['a.test', 'b.test', 'Accepted, ResolvedRefs', 'Accepted, ResolvedRefs'],
      ...['Accepted=False Conflicted, ResolvedRefs', 'Accepted=False TargetNotFound, ResolvedRefs'],
    ],
  )
  const invalid = 'Accepted=False NoValidCACertificate, ResolvedRefs=False'
  assert.deepEqual(outcome([policy('a', https, 'bad')]), ['shop_cart', '', `${invalid} InvalidCACertificateRef`])
  assert.deepEqual(outcome([policy('a', {}, 'ca', 'Secret')]), ['', '', `${invalid} InvalidKind`])
  assert.deepEqual(outcome([policy('a', {})], 'TCPRoute'), ['shop_cart', 'shop_cart'])
})

test("a route's status keeps the entries and conditions of other controllers in their places", () => {
  const { route, parents } = planned([TO_CART])
  const foreign = createCondition('example.com/Checked', true, 'Checked')
  const entry = (name: string, controllerName: string) => ({
    parentRef: { name },
    controllerName,
    conditions: [foreign],
  })
  const other = entry('edge', 'example.com/other')
  const stale = {
    ...entry('edge', GATEWAY_CONTROLLER_NAME),
    conditions: [foreign, createCondition('PartiallyInvalid', true, 'A')],
  }
  const before = {
    ...route,
    metadata: { ...route.metadata, generation: 2 },
    status: { parents: [stale, other, entry('gone', GATEWAY_CONTROLLER_NAME)] },
  }
  const status = computeRouteStatusUpdate({ route: before, parents }, 'now') ?? assert.fail()
  const observed = (type: string) => ({
    ...createCondition(type, true, type),
    observedGeneration: 2,
    lastTransitionTime: 'now',
  })
  assert.deepEqual(status.parents, [
    { ...stale, conditions: [foreign, observed('Accepted'), observed('ResolvedRefs')] },
    other,
  ])
  assert.equal(computeRouteStatusUpdate({ route: { ...before, status }, parents }, 'later'), undefined)
  const ofOtherRelease = new Set([`Gateway/${route.metadata.namespace}/gone`])
  assert.deepEqual(
    computeRouteStatusUpdate({ route: before, parents }, 'now', ofOtherRelease)?.parents[2],
    before.status.parents[2],
  )
})
