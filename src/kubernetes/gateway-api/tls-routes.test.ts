/**
 * Tests planning TLS listeners and TLSRoutes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiGateway } from '#codec'
import type { Gateway, GatewayListener } from './objects.ts'
import { planGateways } from './plan.ts'
import type { Route } from './route-objects.ts'
import { planRoutes, type RoutePlanInputs } from './route-plan.ts'
import { secretsWith } from './testing/certificates.ts'

const listener = (name: string, protocol: string, tls?: object, hostname?: string): GatewayListener => ({
  ...{ name, protocol, port: 443, allowedRoutes: { namespaces: { from: 'All' } } },
  ...(tls && { tls }),
  ...(hostname && { hostname }),
})
const passthrough = (hostname?: string) => listener('pass', 'TLS', { mode: 'Passthrough' }, hostname)
const terminating = (hostname?: string, name = 'cert') =>
  listener('term', 'TLS', { certificateRefs: [{ name }] }, hostname)
const https = (hostname?: string) => listener('https', 'HTTPS', { certificateRefs: [{ name: 'cert' }] }, hostname)

const route = (hostnames: readonly string[], namespace = 'shop', backend: object = {}, name = 'db'): Route => ({
  metadata: { name, namespace },
  spec: {
    parentRefs: [{ name: 'edge', namespace: 'consul' }],
    hostnames,
    rules: [{ backendRefs: [{ name: 'db', port: 443, ...backend }] }],
  },
})

function planned(
  listeners: readonly GatewayListener[],
  more: Partial<RoutePlanInputs> = {},
  ofSet: readonly GatewayListener[] = [],
) {
  const gateway: Gateway = {
    metadata: { name: 'edge', namespace: 'consul' },
    spec: { gatewayClassName: 'consul', listeners, allowedListeners: { namespaces: { from: 'All' } } },
  }
  const set = {
    metadata: { name: 'set', namespace: 'consul' },
    spec: { parentRef: { name: 'edge' }, listeners: ofSet },
  }
  const inputs = {
    ...{ datacenter: 'dc1', namespace: 'consul', gateways: [gateway], grants: [], labelsOf: () => ({}) },
    ...{ secretOf: secretsWith('consul/cert'), rejectionReason: () => undefined },
  }
  const { gateways, parents } = planGateways({ ...inputs, listenerSets: ofSet.length > 0 ? [set] : [] })
  const { routes } = planRoutes(parents, { ...inputs, routes: {}, isMeshService: () => true, ...more })
  const plan = gateways[0] ?? assert.fail()
  return {
    plan,
    routes,
    record: plan.record?.Listeners?.map(({ Name, Protocol, Certificates }) =>
      [Name, Protocol, ...(Certificates ?? [])].join(' '),
    ),
    entry: (plan.entry as ApiGateway).Listeners?.map(({ Name }) => Name) ?? [],
    problems: plan.listeners.map(({ problems }) => problems.at(-1)?.reason ?? ''),
    reasons: routes.map(({ parents }) => parents[0]?.conditions.map(({ reason }) => reason).join(' ')),
  }
}

test('passthrough, terminating and HTTPS listeners share a port, and the config entry has only what it can express', () => {
  const { plan, record, entry } = planned([passthrough('a.test'), https('b.test'), terminating('c.test')])
  assert.deepEqual(
    plan.listeners.map(({ kinds }) => kinds.join()),
    ['TLSRoute', 'HTTPRoute,GRPCRoute', 'TCPRoute,TLSRoute'],
  )
  assert.deepEqual(record, ['https HTTPS cert', 'term TCP cert', 'pass TCP'])
  assert.deepEqual(entry, ['https'])
  assert.deepEqual(planned([passthrough('a.test'), terminating()]).entry, ['term'])
})

test('a passthrough listener loses a conflict alone, and cannot restrict TLS versions', () => {
  const options = { 'api-gateway.consul.hashicorp.com/tls_min_version': 'TLSv1_3' }
  const cases: readonly (readonly [readonly GatewayListener[], readonly string[]])[] = [
    [
      [passthrough(), https()],
      ['ProtocolConflict', ''],
    ],
    [
      [passthrough('a.test'), listener('tcp', 'TCP')],
      ['ProtocolConflict', ''],
    ],
    [
      [passthrough('a.test'), listener('http', 'HTTP')],
      ['ProtocolConflict', ''],
    ],
    [
      [passthrough(), { ...passthrough(), name: 'other' }],
      ['HostnameConflict', 'HostnameConflict'],
    ],
    [
      [terminating(), https()],
      ['ProtocolConflict', 'ProtocolConflict'],
    ],
    [[listener('https', 'HTTPS', { mode: 'Passthrough' })], ['UnsupportedProtocol']],
    [[listener('pass', 'TLS', { mode: 'Passthrough', options })], ['UnsupportedValue']],
  ]
  for (const [listeners, problems] of cases) assert.deepEqual(planned(listeners).problems, problems)
})

test("a ListenerSet cannot take a port's clients without a matching SNI, or rename its Envoy listener", () => {
  const cases: readonly (readonly [readonly GatewayListener[], readonly GatewayListener[], string])[] = [
    [[terminating('a.test')], [https('b.test')], 'ProtocolConflict'],
    [[terminating('a.test')], [terminating()], 'ProtocolConflict'],
    [[https('a.test')], [passthrough()], 'ProtocolConflict'],
    [[passthrough('a.test')], [terminating('b.test')], 'ProtocolConflict'],
    [[terminating('a.test')], [terminating('b.test'), passthrough('c.test')], ''],
    [[https('a.test'), terminating('b.test')], [https(), terminating('c.test'), passthrough('d.test')], ''],
    [[passthrough('a.test')], [https('b.test'), passthrough()], ''],
    [[{ ...https(), port: 8443 }], [terminating('a.test'), https('b.test')], ''],
  ]
  for (const [own, ofSet, reason] of cases) {
    const found = planned(own, {}, ofSet).plan.listenerSets[0]?.listeners.map(({ problems }) => problems[0]?.reason)
    assert.equal(found?.join(''), reason, JSON.stringify([own, ofSet]))
  }
})

test("the hostname of a listener without its Secret does not go to a wildcard listener's routes", () => {
  const { record, routes, entry } = planned([terminating('pay.a.test', 'missing'), passthrough('*.a.test')], {
    routes: { TLSRoute: [route([])] },
  })
  assert.deepEqual([record, entry], [['term TCP', 'pass TCP'], []])
  assert.deepEqual(routes[0]?.record?.Gateways, [{ Gateway: 'edge', Listener: 'pass' }])
})

test('a TLSRoute needs a TLS listener with a matching hostname, and a ReferenceGrant for its kind', () => {
  const reasons = (listeners: readonly GatewayListener[], more: Partial<RoutePlanInputs>) =>
    planned(listeners, more).reasons.join()
  const routes = { TLSRoute: [route(['db.a.test'])] }
  assert.equal(reasons([passthrough('*.a.test')], { routes }), 'Accepted ResolvedRefs')
  assert.match(reasons([passthrough('*.b.test')], { routes }), /^NoMatchingListenerHostname/)
  assert.match(reasons([https()], { routes }), /^NotAllowedByListeners/)
  assert.match(reasons([passthrough()], { routes: { TCPRoute: [route([])] } }), /^NotAllowedByListeners/)
  const granted = (kind: string) => {
    const from = [{ group: 'gateway.networking.k8s.io', kind, namespace: 'shop' }]
    return reasons([passthrough()], {
      routes: { TLSRoute: [route([], 'shop', { namespace: 'bank' })] },
      grants: [{ metadata: { name: 'a', namespace: 'bank' }, spec: { from, to: [{ group: '', kind: 'Service' }] } }],
    })
  }
  assert.deepEqual(['TLSRoute', 'TCPRoute'].map(granted), ['Accepted ResolvedRefs', 'Accepted RefNotPermitted'])
})

test("a namespace with too many hostnames loses its own routes, and not another's", () => {
  const hosts = (name: string) => Array.from({ length: 1_000 }, (_, at) => `h${at}.${name}.test`)
  const greedy = ['a', 'b', 'c', 'd', 'e'].map((name) => route(hosts(name), 'greedy', {}, name))
  const { reasons } = planned([passthrough()], { routes: { TLSRoute: [...greedy, route(['db.test'])] } })
  assert.deepEqual(
    reasons.map((each) => each?.split(' ')[0]),
    ['Accepted', 'Accepted', 'Accepted', 'LimitExceeded', 'LimitExceeded', 'Accepted'],
  )
})

test('a BackendTLSPolicy applies to a TLSRoute whose listener terminates TLS, and to no other L4 route', () => {
  const metadata = { name: 'db', namespace: 'shop' }
  const validation = { hostname: 'db.test', wellKnownCACertificates: 'System' }
  const hostnameOf = (own: GatewayListener, kind: string) =>
    planned([own], {
      routes: { [kind]: [route([])] },
      services: [{ metadata, spec: { ports: [{ port: 443 }] } }],
      policies: [{ metadata, spec: { targetRefs: [{ kind: 'Service', name: 'db' }], validation } }],
    }).routes[0]?.record?.Rules?.[0]?.Backends?.map(({ Target }) => Target.TLS?.Hostname)
  assert.deepEqual(hostnameOf(terminating(), 'TLSRoute'), ['db.test'])
  assert.deepEqual(hostnameOf(passthrough(), 'TLSRoute'), [undefined])
  assert.deepEqual(hostnameOf(terminating(), 'TCPRoute'), [undefined])
})
