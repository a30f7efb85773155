/**
 * Tests the order of a route table, the upstreams of its backends, and the virtual hosts that get its routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ClusterSetService,
  GatewayTarget,
  HttpRoute,
  KubernetesRoute,
  KubernetesService,
  NodeService,
  ServiceConfigResponse,
} from '#codec'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { compileUpstreamChain } from '../proxy-config/upstream-chain.ts'
import { convertHttpRouteEntry } from './entry-routes.ts'
import { compileRoutes } from './route-table.ts'
import { createRouteTargetResolver } from './route-targets.ts'
import { type AttachedRoute, buildVirtualHosts } from './virtual-hosts.ts'

const route = (Name: string, CreatedAt: string, ...matches: readonly object[]) =>
  KubernetesRoute.fromJson(
    { ID: Name, Kind: 'HTTPRoute', Name, CreatedAt, Rules: matches.map((match) => ({ Matches: [match] })) },
    '',
    { unknownKeys: 'skip' },
  )
const path = (Type: string, Value: string) => ({ Path: { Type, Value } })
const tableOf = (...routes: readonly KubernetesRoute[]) => compileRoutes(routes, () => undefined).routes

test('matches are ordered by path, method, headers and query, and then by age, name and position', () => {
  const one = (Name: string) => ({ Name, Type: 'exact', Value: '1' })
  const table = tableOf(
    route('b', '2026-01-02', {}, { Query: [one('q')] }, { Headers: [one('h'), one('H')] }, { Method: 'GET' }),
    route('a', '2026-01-02', {}, path('prefix', '/long/'), path('regex', '/.'), path('exact', '/')),
    route('old', '2026-01-01', {}, {}, { Headers: [one('h')] }, path('prefix', '/long'), path('prefix', '/longer')),
  )
  const order = table.map(({ Route, Rule }) => `${Route}${Rule}`)
  assert.deepEqual(order, ['a3', 'a2', 'old4', 'old3', 'a1', 'b3', 'old2', 'b2', 'b1', 'old0', 'old1', 'a0', 'b0'])
})

test('an invalid BackendTLSPolicy fails the requests of a gateway, but not those of a sidecar', () => {
  const Rules = [{ Backends: [{ Weight: 1, Target: { Service: 'api', InvalidTLS: true } }] }]
  const record = KubernetesRoute.fromJson({ Kind: 'HTTPRoute', Rules }, '', { unknownKeys: 'refuse' })
  const upstreamOf = (originatesTls: boolean) =>
    compileRoutes([record], ({ Service: id }) => ({ id }), { originatesTls }).routes[0]?.Backends[0]?.Upstream
  assert.deepEqual([true, false].map(upstreamOf), ['', 'api'])
})

const PORTS = [
  { Port: 80, Name: '', Protocol: '', Default: true, PortName: '', ProtocolSource: '' },
  { Port: 81, Name: 'h2c', Protocol: 'http2', Default: false, PortName: '', ProtocolSource: '' },
  { Port: 82, Name: 'plain', Protocol: '', Default: false, PortName: '', ProtocolSource: '' },
]

const IMPORT = ClusterSetService.of({
  Service: 'api',
  Ports: [80, 81],
  Exporters: [{ Datacenter: 'dc2', Ports: PORTS }],
})

/** Returns the named port and the protocol with which a gateway calls a target of the Service `api`. */
function called(target: Partial<GatewayTarget>, { kind = 'HTTPRoute', record = {}, entries = [] as object[] } = {}) {
  const records = [KubernetesService.of({ ID: 'shop/api', ClusterIPs: ['10.0.0.1'], Ports: PORTS, ...record })]
  const context = {
    ...{ datacenter: 'dc1', trustDomain: 'one.consul', defaults: ServiceConfigResponse.of() },
    proxy: NodeService.of({ Kind: 'api-gateway', Service: 'edge' }),
  }
  const source = new ConfigEntrySet(entries.map((entry) => decodeEntryValue(entry as never)))
  const resolve = createRouteTargetResolver(
    context,
    { kubernetesServices: { ofService: () => records } },
    source,
    (service) => (service === 'api' ? IMPORT : undefined),
  )
  const query = resolve(
    GatewayTarget.of({ Service: 'api', Record: 'shop/api', ...target }),
    KubernetesRoute.of({ Kind: kind }),
  )
  return query && `${query.port || 'main'} ${compileUpstreamChain(source, query).Protocol}`
}

test("a backend's port selects a named port, which is called with the protocol that the route needs", () => {
  assert.equal(called({ Port: 80 }), 'main http')
  assert.equal(called({ Port: 81 }), 'h2c http2')
  assert.equal(called({ Port: 82 }), 'plain http')
  assert.equal(called({ Port: 82 }, { kind: 'GRPCRoute' }), 'plain http2')
  assert.equal(called({ Port: 82 }, { kind: 'TCPRoute' }), 'plain tcp')
  const entries = [{ Kind: 'service-defaults', Name: 'api', Protocol: 'grpc' }]
  assert.equal(called({ Port: 80 }, { entries }), 'main grpc')
})

test('a port that the Service lacks is invalid, unless every port leads to the main one', () => {
  assert.equal(called({ Port: 9000 }), undefined)
  assert.equal(called({ Port: 9000 }, { record: { AnyPort: true } }), 'main http')
  assert.equal(called({ Port: 9000, Record: '' }), 'main http')
})

test("the ports of a headless Service, whose record has the pods' numbers, are found by name", () => {
  const record = { ClusterIPs: [] }
  assert.equal(called({ Port: 8082, PortName: 'plain' }, { record }), 'plain http')
  assert.equal(called({ Port: 8080, PortName: 'web' }, { record }), 'main http')
})

test('a ServiceImport is a valid backend only on its own ports', () => {
  const imported = { ClusterSet: true, Record: '' }
  assert.equal(called({ ...imported, Port: 80 }), 'main http')
  assert.equal(called({ ...imported, Port: 81 }), 'main http2')
  assert.equal(called({ ...imported, Port: 80 }, { kind: 'TCPRoute' }), 'main tcp')
  assert.equal(called({ ...imported, Port: 82 }), undefined)
  assert.equal(called({ ...imported, Port: 80, Service: 'unexported' }), undefined)
})

function hostsOf(left: number) {
  const attached = (name: string, hostnames: readonly string[]) => ({
    hostnames,
    routes: tableOf(route(name, '', path('prefix', `/${name}`))),
  })
  const all = [attached('any', []), attached('wild', ['*.a.test']), attached('x', ['x.a.test', 'b.test'])]
  const hosts = buildVirtualHosts('*', all, new Set(['*', 'b.test']), { left })
  return hosts.map(({ Name, Routes = [] }) => `${Name}: ${Routes.map(({ Match }) => Match.Path.Value).join(' ')}`)
}

test("a host inherits the routes of less specific hostnames within a limit, and never gets another listener's", () => {
  assert.deepEqual(hostsOf(3), ['*: /any', '*.a.test: /wild /any', 'x.a.test: /x /wild /any'])
  assert.deepEqual(hostsOf(2), ['*: /any', '*.a.test: /wild /any', 'x.a.test: /x'])
})

const FORWARD = { Backends: [{ Weight: 1, Target: { Service: 'app' } }] }
/** A route with one rule for each path prefix. */
function serving(hostnames: readonly string[], rules: Record<string, object>) {
  const Rules = Object.entries(rules).map(([prefix, rule]) => ({ Matches: [path('prefix', prefix)], ...rule }))
  const record = KubernetesRoute.fromJson({ Kind: 'HTTPRoute', Rules }, '', { unknownKeys: 'refuse' })
  const resolve = ({ Service }: GatewayTarget) => (Service ? { id: Service } : undefined)
  return { hostnames, routes: compileRoutes([record], resolve, { originatesTls: true }).routes }
}
const orderOf = (listener: string, ...all: AttachedRoute[]) =>
  buildVirtualHosts(listener, all, new Set([listener]), { left: 0 }).flatMap(({ Routes = [] }) =>
    Routes.map(({ Match }) => Match.Path.Value),
  )

test("a route's own hostname decides before its path, also if the listener's hostname is narrower", () => {
  const open = (prefix: string, ...hostnames: string[]) => serving(hostnames, { [prefix]: FORWARD })
  const [wide, wild] = [open('/x/y/z', '*.test'), open('/x/y', '*.a.test', 'other.test')]
  assert.deepEqual(orderOf('w.a.test', wide, wild, open('/x', 'w.a.test')), ['/x', '/x/y', '/x/y/z'])
  assert.deepEqual(orderOf('*.a.test', wide, wild), ['/x/y', '/x/y/z'])
  assert.deepEqual(orderOf('w.a.test', open('/x', 'w.a.test'), open('/x/y')), ['/x/y', '/x'])
  assert.deepEqual(orderOf('w.a.test', open('/x'), wild), ['/x/y', '/x'])
})

test("naming the listener's hostname hides no route that checks or fails requests", () => {
  const exact = serving(['w.a.test'], { '/': FORWARD })
  const beside = (rule: object) =>
    orderOf('w.a.test', exact, serving(['*.a.test'], { '/admin': rule, '/admin/login': FORWARD }))
  const checked = (check: object) => ({ ...FORWARD, Access: { Weights: [1], ...check } })
  const token = checked({ JWT: [{ Providers: [{ Name: 'okta' }] }] })
  for (const rule of [token, checked({ ExternalAuth: {} }), {}, { Backends: [{ Weight: 1 }] }])
    assert.deepEqual(beside(rule), ['/admin/login', '/admin', '/'])
  assert.deepEqual(beside({ Filters: { Redirect: { StatusCode: 302 } } }), ['/', '/admin/login', '/admin'])

  const Rules = [{ Matches: [{ Path: { Match: 'prefix', Value: '/admin' } }] }]
  const entry = HttpRoute.fromJson({ Hostnames: ['*.a.test'], Rules }, '', { unknownKeys: 'refuse' })
  assert.deepEqual(orderOf('w.a.test', exact, convertHttpRouteEntry(entry)), ['/admin', '/'])

  const wild = serving(['*.a.test'], { '/admin': FORWARD })
  assert.deepEqual(orderOf('w.a.test', wild, serving(['w.a.test'], { '/': token })), ['/', '/admin'])
})
