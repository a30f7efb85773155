/**
 * Tests what keeps serving after an invalid edit of a Gateway API object, and what does not.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withPolicySources } from './backend-tls.ts'
import type { Condition, Gateway, GatewayListener, ReferenceGrant } from './objects.ts'
import { type GatewayApiPlanInputs, planGateways } from './plan.ts'
import { planRoutesWithFallback } from './route-fallback.ts'
import type { Route } from './route-objects.ts'
import type { RoutePlanInputs } from './route-plan.ts'
import { buildGatewayStatus, buildListenerSetStatus } from './statuses.ts'
import { TLS_DATA } from './testing/certificates.ts'

const from = (value: string) => ({ allowedRoutes: { namespaces: { from: value } } })
const HTTP: GatewayListener = { name: 'http', port: 80, protocol: 'HTTP', ...from('All') }
const https = (name: string) => ({
  ...HTTP,
  name: 'https',
  port: 443,
  protocol: 'HTTPS',
  tls: { certificateRefs: [{ name }] },
})
const UNSUPPORTED = { infrastructure: { parametersRef: { name: 'options' } } }
const to = (name: string) => ({ backendRefs: [{ name, namespace: 'bank', port: 80 }] })
const BAD_RULE = { ...to('v2'), matches: [{ path: { type: 'RegularExpression', value: '(?=a)' } }] }
const GRANT: ReferenceGrant = {
  metadata: { name: 'shop', namespace: 'bank' },
  spec: {
    from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'shop' }],
    to: [{ group: '', kind: 'Service' }],
  },
}

type Edit = Partial<GatewayApiPlanInputs & RoutePlanInputs> & {
  gateway?: object
  route?: object
  uid?: string
  rejection?: string
}

const summary = (conditions: readonly Condition[] = []) =>
  conditions.map(({ type, status, message }) => `${type}=${status} ${message}`).join('\n')

/** Applies edits in turn, and returns what the last one serves. Only the records' sources carry over, as in a restart. */
function after(...edits: Edit[]) {
  let sources: (string | undefined)[] = []
  const apply = ({ uid = 'u', ...edit }: Edit, generation: number) => {
    const gateway: Gateway = {
      metadata: { name: 'edge', namespace: 'consul', uid, generation },
      spec: { gatewayClassName: 'consul', listeners: [HTTP, https('good')], ...edit.gateway },
    }
    const route: Route = {
      metadata: { name: 'cart', namespace: 'shop', uid, generation },
      spec: { parentRefs: [{ name: 'edge', namespace: 'consul' }], rules: [to('v1')], ...edit.route },
    }
    const inputs: GatewayApiPlanInputs = {
      datacenter: 'dc1',
      namespace: 'consul',
      gateways: [gateway],
      grants: [GRANT],
      labelsOf: (name) => ({ 'kubernetes.io/metadata.name': name }),
      secretOf: (namespace, name) => (name === 'good' ? { metadata: { name, namespace }, data: TLS_DATA } : 'missing'),
      rejectionReason: () => undefined,
      gatewaySourceOf: () => sources[0],
      ...edit,
    }
    const { gateways, parents } = planGateways(inputs)
    const stored = { routeSourceOf: () => sources[1], editRejectionOf: () => edit.rejection }
    const { routes, policies } = planRoutesWithFallback(parents, { ...inputs, routes: { HTTPRoute: [route] } }, stored)
    const [plan, { record, parents: attached }] = [gateways[0]!, routes[0]!]
    sources = [plan.record && withPolicySources(plan.record, policies).Source, record?.Source]
    const state = { service: undefined, readyPods: [], isPublished: true }
    const status = buildGatewayStatus(plan, state, '')
    return {
      sources,
      ports: plan.record?.Listeners?.map(({ Port }) => Port),
      backends: record?.Rules?.map(({ Backends }) => Backends?.[0]?.Target.Service),
      hostnames: record?.Hostnames,
      gatewayStatus: summary(status.conditions),
      setStatus: summary(plan.listenerSets.flatMap((set) => buildListenerSetStatus(set, plan, state, '').conditions)),
      policyStatus: summary(policies[0]?.ancestors[0]?.conditions),
      target: record?.Rules?.[0]?.Backends?.[0]?.Target,
      routeStatus: summary(attached[0]?.conditions),
    }
  }
  const result = edits.map((edit, at) => apply(edit, at + 1)).at(-1)!
  assert.deepEqual(apply(edits.at(-1)!, edits.length), result, 'planning again changes nothing')
  return result
}

test('a rejected Gateway keeps its listeners and routes, and opens no new listener', () => {
  const listeners = [HTTP, https('good'), { ...HTTP, name: 'internal', port: 81 }]
  for (const edit of [{ gateway: { ...UNSUPPORTED, listeners } }, { classProblemOf: () => 'parametersRef' }]) {
    const { ports, backends, gatewayStatus } = after({}, edit)
    assert.deepEqual([ports, backends], [[80, 443], ['v1']])
    assert.match(gatewayStatus, /Accepted=False.*EditApplied=False.*parametersRef/s)
    assert.equal(after(edit).ports, undefined)
    assert.equal(after({}, { ...edit, uid: 'recreated' }).ports, undefined)
    assert.doesNotMatch(after({}, edit, {}).gatewayStatus, /EditApplied/)
  }
  assert.equal(after({}, { rejectionReason: () => 'the namespace is excluded' }).ports, undefined)
})

test('an invalid edit of a Gateway can narrow access, but not widen it', () => {
  const edit = (listener: object, more = {}) => ({ gateway: { ...more, listeners: [{ ...HTTP, ...listener }] } })
  const shop = { from: 'Selector', selector: { matchLabels: { 'kubernetes.io/metadata.name': 'shop' } } }
  for (const [before, now] of [
    [from('All'), from('Same')],
    [from('Same'), from('All')],
    [{ allowedRoutes: { namespaces: shop } }, from('Same')],
    [from('All'), { allowedRoutes: { namespaces: shop, kinds: [{ kind: 'GRPCRoute' }] } }],
  ] as const) {
    const { ports, backends } = after(edit(before), edit(now, UNSUPPORTED))
    assert.deepEqual([ports, backends], [[80], undefined])
  }
  assert.deepEqual(after({}, edit({}, UNSUPPORTED)).ports, [80])
  const tls = { frontend: { default: { validation: { caCertificateRefs: [{ name: 'missing' }] } } } }
  for (const more of [{}, UNSUPPORTED]) assert.deepEqual(after({}, { gateway: { tls, ...more } }).ports, [80])
})

test('a passthrough listener does not outlast an edit that asks for client certificates', () => {
  const passthrough = { ...https('good'), protocol: 'TLS', tls: { mode: 'Passthrough' } }
  const broken = { ...https('typo'), protocol: 'TLS' }
  const ports = (more: object) =>
    after(...[passthrough, broken].map((listener) => ({ gateway: { listeners: [HTTP, listener], ...more } }))).ports
  assert.deepEqual(ports({}), [80, 443])
  assert.deepEqual(
    ports({ tls: { frontend: { default: { validation: { caCertificateRefs: [{ name: 'ca' }] } } } } }),
    [80],
  )
})

test('a listener survives a mistyped Secret and a conflicting newcomer, while the rest of the edit applies', () => {
  const listeners = [
    HTTP,
    https('typo'),
    { name: 'tcp', port: 80, protocol: 'TCP' },
    { ...HTTP, name: 'new', port: 81 },
  ]
  const { ports, gatewayStatus } = after({}, { gateway: { listeners } })
  assert.deepEqual(ports, [80, 443, 81])
  assert.match(gatewayStatus, /ResolvedRefs=False.*EditApplied=False/s)
  assert.deepEqual(after({}, { secretOf: () => 'deleted' }).ports, [80])
})

test('a route falls back to its last good rules', () => {
  const hostnames = Array.from({ length: 16 }, (_, at) => `h${at}.test`)
  const set = Array.from({ length: 40 }, (_, at) => ({ name: `h${at}`, value: 'x'.repeat(4_000) }))
  const large = { ...to('v2'), filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier: { set } }] }
  for (const [edit, status] of [
    [{ route: { rules: [BAD_RULE] } }, /Accepted=False.*EditApplied=False Fall Back to generation 1/s],
    [{ route: { rules: [to('v2'), BAD_RULE] } }, /Accepted=True.*PartiallyInvalid=True Fall Back to generation 1/s],
    [{ route: { rules: [large], hostnames } }, /Accepted=False.*limit.*EditApplied=False/s],
    [{ route: { rules: [to('v2')] }, rejection: 'too new' }, /Accepted=False too new.*EditApplied=False/s],
  ] as const) {
    const { backends, routeStatus } = after({}, edit, edit)
    assert.deepEqual(backends, ['v1'])
    assert.match(routeStatus, status)
    assert.deepEqual(after({}, edit, { route: { rules: [to('v3')] } }).backends, ['v3'])
  }
})

test('a fallback does not serve what the edit or a revoked grant withdraws', () => {
  const rules = [BAD_RULE]
  assert.deepEqual(after({}, { route: { rules } }, { route: { rules }, grants: [] }).backends, [''])
  const narrowed = after(
    { route: { hostnames: ['a.test', 'b.test'] } },
    { route: { rules, hostnames: ['b.test', 'c.test'] } },
  )
  assert.deepEqual(narrowed.hostnames, ['b.test'])
  const protectedRule = { ...to('v1'), filters: [{ type: 'ExternalAuth', externalAuth: {} }] }
  assert.deepEqual(after({}, { route: { rules: [protectedRule, to('v2')] } }).backends, [undefined, 'v2'])
  const rejected = after({}, { route: { rules: [protectedRule] }, rejection: 'too new' })
  assert.deepEqual([rejected.backends, rejected.sources[1]], [[undefined], ''])
  assert.equal(after({ route: { rules: [to('v1'), to('admin')] } }, { route: { rules } }).backends, undefined)
})

test('a narrower match or hostname, and a switch to TLS, apply even in an invalid edit', () => {
  const narrower = { ...to('public'), matches: [{ path: { value: '/public' } }] }
  assert.deepEqual(after({}, { route: { rules: [narrower, BAD_RULE] } }).backends, ['public'])
  assert.deepEqual(after({}, { route: { rules: [BAD_RULE, narrower] } }).backends, ['public'])
  const at = (hostname: string, more = {}) => ({
    gateway: { ...more, listeners: [{ ...HTTP, hostname }] },
    route: { hostnames: ['admin.a.test'] },
  })
  const { ports, backends } = after(at('*.a.test'), at('public.a.test', UNSUPPORTED))
  assert.deepEqual([ports, backends], [[80], undefined])
  assert.deepEqual(after({}, { gateway: { listeners: [{ ...https('typo'), name: 'http' }] } }).ports, [])
})

test('a ListenerSet keeps its last good listeners, as long as the Gateway allows it', () => {
  const set = (listeners: GatewayListener[], more = {}, uid = 'set'): Edit => ({
    gateway: { listeners: [HTTP], allowedListeners: { namespaces: { from: 'All' } } },
    listenerSets: [
      {
        metadata: { name: 'team', namespace: 'consul', uid },
        spec: { parentRef: { name: 'edge' }, listeners, ...more },
      },
    ],
  })
  const [good, typo] = [set([https('good')]), set([https('typo')])]
  const conflict = set([{ ...https('good'), port: 80 }])
  for (const edit of [typo, conflict, set([https('good'), { ...HTTP, port: 81 }], { unknown: true })]) {
    assert.deepEqual(after(edit).ports, [80])
    assert.deepEqual(after(good, edit).ports, [80, 443])
    assert.match(after(good, edit).setStatus, /Accepted=False.*EditApplied=False/s)
  }
  assert.doesNotMatch(after(good, typo, good).setStatus, /EditApplied/)
  assert.deepEqual(after(good, { ...typo, gateway: { listeners: [HTTP] } }).ports, [80])
  assert.deepEqual(after(good, { ...typo, secretOf: () => 'deleted' }).ports, [80])
  assert.deepEqual(after(good, set([https('typo')], {}, 'recreated')).ports, [80])
})

test('a BackendTLSPolicy keeps its last good CAs, unless the edit narrows what it trusts', () => {
  const metadata = { name: 'v1', namespace: 'bank', uid: 'policy' }
  const data = { 'ca.crt': Buffer.from(TLS_DATA['tls.crt']!, 'base64').toString() }
  const policy = (names: string[], more = {}): Edit => {
    const validation = {
      hostname: 'a.test',
      caCertificateRefs: names.map((name) => ({ kind: 'ConfigMap', name })),
      ...more,
    }
    return {
      services: [{ metadata, spec: { ports: [{ port: 80 }] } }],
      policies: [{ metadata, spec: { targetRefs: [{ kind: 'Service', name: 'v1' }], validation } }],
      configMapOf: (_, name) => (name === 'typo' ? 'missing' : { metadata, data }),
    }
  }
  const [good, typo] = [policy(['ca']), policy(['typo'])]
  assert.equal(after(good, typo).target?.TLS?.Hostname, 'a.test')
  assert.match(after(good, typo).policyStatus, /Accepted=False.*ResolvedRefs=False.*EditApplied=False/s)
  for (const edits of [
    [typo],
    [good, policy(['typo'], { hostname: 'b.test' })],
    [good, policy(['ca'], { unknown: true })],
    [good, { ...typo, configMapOf: () => 'deleted' }],
    [policy(['ca', 'old']), typo],
    [policy([], { wellKnownCACertificates: 'System' }), typo],
  ]) {
    assert.equal(after(...edits).target?.InvalidTLS, true)
  }
})
