/**
 * Tests attaching routes to Services and ServiceImports: ports, namespaces, precedence and refusals.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubernetesService } from '#codec'
import type { BackendPort, BackendService } from './backends.ts'
import { MeshRouteSizeLimiter } from './mesh-route-budget.ts'
import type { RoutePlan } from './planned-route.ts'
import type { ParentReference, Route } from './route-objects.ts'
import { planRoutes } from './route-plan.ts'
import { createServiceRouteAttacher, type ServiceRouteAttacherInputs } from './service-parents.ts'

const PORTS: readonly BackendPort[] = [
  { name: 'web', port: 80, appProtocol: 'http' },
  { name: 'rpc', port: 7070, appProtocol: 'kubernetes.io/h2c' },
  { name: 'plain', port: 443 },
  { name: 'db', port: 5432, appProtocol: 'postgresql' },
  { name: 'dns', port: 53, protocol: 'UDP' },
]
const service = (name: string, spec: BackendService['spec'] = {}, namespace = 'shop'): BackendService => ({
  metadata: { name, namespace },
  spec: { ports: PORTS, ...spec },
})
const SERVICES = [
  service('api'),
  service('outside'),
  service('peers', { clusterIP: 'None' }),
  service('single', { ports: [{ port: 8080 }] }),
  service('unlabelled', { ports: [{ port: 80 }, { port: 443 }] }),
  service('vault', {}, 'bank'),
]
const parent = (more: Partial<ParentReference> = {}) => ({ group: '', kind: 'Service', name: 'api', ...more })
const IMPORT = { group: 'multicluster.x-k8s.io', kind: 'ServiceImport' }
const route = (parentRefs: readonly ParentReference[], namespace = 'shop'): Route => ({
  metadata: { name: 'route', namespace },
  spec: { parentRefs, rules: [{ backendRefs: [{ name: 'vault', namespace: 'bank', port: 80 }] }] },
})

function planned(routes: ServiceRouteAttacherInputs['routes'], more: Partial<ServiceRouteAttacherInputs> = {}) {
  const objects: ServiceRouteAttacherInputs = {
    ...{ routes, services: SERVICES, overridingKindOf: () => '' },
    recordsOf: (ID) => [
      KubernetesService.of({
        ID,
        Service: ID.replace('/', '_'),
        ClusterIPs: ID === 'shop/outside' ? [] : ['10.0.0.1'],
      }),
    ],
    ...more,
  }
  const rest = {
    datacenter: 'dc1',
    grants: [],
    labelsOf: () => ({}),
    attachToService: createServiceRouteAttacher(objects),
  }
  return planRoutes([], { ...objects, ...rest }).routes
}
const planOf = (one: Route, more?: Partial<ServiceRouteAttacherInputs>) => planned({ HTTPRoute: [one] }, more)[0]!
const accepted = ({ parents }: RoutePlan) => {
  const { status, reason, message } = parents[0]!.conditions[0]!
  return `${status} ${reason}: ${message}`
}
const portsOf = ({ record }: RoutePlan) => record?.Services?.map(({ Port }) => Port)

test('a port without appProtocol is routed only if the route can mean no other port', () => {
  const whole = planOf(route([parent()]))
  assert.deepEqual(portsOf(whole), [80, 7070])
  assert.equal(accepted(whole), 'True Accepted: the route applies to calls to ports 80, 7070')
  assert.deepEqual(portsOf(planOf(route([parent({ port: 443 })]))), [443])
  assert.deepEqual(portsOf(planOf(route([parent({ sectionName: 'plain' })]))), [443])
  assert.deepEqual(portsOf(planOf(route([parent({ name: 'single' })]))), [8080])
})

test('a parent that cannot have the route says why, and gets no record', () => {
  const cases: [Partial<ParentReference>, RegExp][] = [
    [{ name: 'missing' }, /^False NoMatchingParent: Service "shop\/missing" does not exist/],
    [{ name: 'outside' }, /^False NoMatchingParent: .* is not in the mesh/],
    [{ name: 'peers' }, /^False UnsupportedValue: .* is headless/],
    [{ name: 'unlabelled' }, /^False UnsupportedProtocol: .* specify the port in the parentRef/],
    [{ port: 5432 }, /^False UnsupportedProtocol: .* "postgresql"/],
    [{ port: 53 }, /^False NoMatchingParent: .* no TCP port 53$/],
    [{ port: 80, sectionName: 'rpc' }, /^False NoMatchingParent: .* no TCP port 80 named "rpc"$/],
    [IMPORT, /^False UnsupportedValue: .*multiClusterServices/],
  ]
  for (const [reference, message] of cases) {
    const plan = planOf(route([parent(reference)]))
    assert.match(accepted(plan), message)
    assert.equal(plan.record, undefined)
  }
  assert.deepEqual(planOf(route([parent({ group: 'networking.istio.io' })])).parents, [])
})

test('a ServiceImport is a parent under the qualified name of its service', () => {
  const { record } = planOf(route([parent({ ...IMPORT, port: 80 })]), { imports: [service('api')] })
  const expected = { Service: 'shop_api', Record: '', ClusterSet: true, Port: 80, CallerNamespace: '' }
  assert.deepEqual(record?.Services, [expected])
})

test('only a route that affects nothing but its own namespace needs no ReferenceGrant', () => {
  const backendOf = ({ record }: RoutePlan) => record?.Rules?.[0]?.Backends?.[0]?.Target.Service
  const foreign = parent({ name: 'vault', namespace: 'bank', port: 80 })
  const consumer = planOf(route([foreign]))
  assert.deepEqual([consumer.record?.Services?.[0]?.CallerNamespace, backendOf(consumer)], ['shop', 'vault'])
  assert.equal(backendOf(planOf(route([parent()]))), '')
  assert.equal(backendOf(planOf(route([foreign, parent()]))), '')
})

test('a route that loses to a config entry or a GRPCRoute says so, and stays published', () => {
  const overridden = planOf(route([parent()]), { overridingKindOf: () => 'service-splitter' })
  assert.match(accepted(overridden), /^False Conflicted: the service-splitter "shop_api" takes precedence/)
  assert.deepEqual(portsOf(overridden), [80, 7070])
  const rpc = parent({ port: 7070, namespace: 'shop' })
  const HTTPRoute = [route([rpc]), route([parent()]), route([rpc], 'bank')]
  const plans = planned({ HTTPRoute, GRPCRoute: [route([rpc])] })
  assert.deepEqual(
    HTTPRoute.map((each) => accepted(plans.find((plan) => plan.route === each)!)),
    [
      'False Conflicted: GRPCRoute "route" has the same parent and port, and takes precedence',
      'True Accepted: the route applies to calls to port 80',
      'True Accepted: the route applies to calls from namespace "bank" to port 7070',
    ],
  )
})

test('a GRPCRoute that is rejected takes precedence over nothing', () => {
  const http = route([parent({ port: 7070 })])
  const matches = [{ method: { type: 'RegularExpression', service: '(' } }]
  const grpc: Route = { ...http, spec: { ...http.spec, rules: [{ matches }] } }
  const plans = planned({ HTTPRoute: [http], GRPCRoute: [grpc] })
  assert.equal(plans.find((plan) => plan.route === grpc)?.record, undefined)
  assert.match(accepted(plans.find((plan) => plan.route === http)!), /^True/)
})

test("a route is published at once, but its status waits until the parent's config entries are known", () => {
  const early = planOf(route([parent()]), { overridingKindOf: () => undefined })
  assert.deepEqual([early.isPending, portsOf(early)], [true, [80, 7070]])
  assert.equal(planOf(route([parent()])).isPending, false)
})

test('a namespace whose routes would overload sidecars loses its newest routes, and the others lose none', () => {
  const many = <T>(length: number, make: (at: number) => T) => Array.from({ length }, (_, at) => make(at))
  const ports = many(40, (at) => ({ port: 1 + at, appProtocol: 'http' }))
  const set = [{ name: 'x', value: 'x'.repeat(4_000) }]
  const large = () => [
    {
      filters: [{ type: 'RequestHeaderModifier', requestHeaderModifier: { set } }],
      matches: many(20, (at) => ({ path: { value: `/${at}` } })),
    },
  ]
  const wide = (at: number) =>
    many(16, (rule) => ({ backendRefs: many(16, (each) => ({ name: `vm-${at}-${rule}-${each}`, port: 80 })) }))
  for (const [rulesOf, port, fitting, message] of [
    [large, {}, 2, /^False LimitExceeded: .* "shop" would take up \d+ bytes/],
    [wide, { port: 1 }, 7, /^False LimitExceeded: .* "shop" would have more than 2000 backends/],
  ] as const) {
    const HTTPRoute = [...many(fitting + 1, () => 'shop'), 'bank'].map((namespace, at) => ({
      metadata: { name: `r${at}`, namespace, creationTimestamp: `2026-01-0${1 + at}T00:00:00Z` },
      spec: { parentRefs: [parent({ namespace: 'shop', ...port })], rules: rulesOf(at) },
    }))
    const plans = planned({ HTTPRoute }, { services: [service('api', { ports })] })
    assert.deepEqual(
      plans.filter(({ record }) => record === undefined),
      [plans[fitting]],
    )
    assert.match(accepted(plans[fitting]!), message)
  }
})

test('many namespaces together cannot overload sidecars either', () => {
  const backendRefs = Array.from({ length: 16 }, (_, at) => ({ name: `vm-${at}`, port: 80 }))
  const plain = route([parent()])
  const { record } = planOf({ ...plain, spec: { ...plain.spec, rules: [{ backendRefs }] } })
  const limiter = new MeshRouteSizeLimiter()
  const refusals = Array.from({ length: 2_001 }, (_, at) => limiter.take({ ...record!, Namespace: `n${at}` }, 1))
  assert.equal(refusals.findIndex(Boolean), 2_000)
  assert.match(refusals.at(-1)?.message ?? '', /the cluster's limit/)
})
