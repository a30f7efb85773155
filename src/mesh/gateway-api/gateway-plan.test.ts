/**
 * Tests which gateways a record configures, and that the routes of one tenant cannot exhaust a gateway.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ApiGateway, KubernetesGateway, KubernetesRoute, Node, NodeService, ServiceConfigResponse } from '#codec'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { isConfiguredByKubernetesGateway, planKubernetesGateway } from './gateway-plan.ts'

const LENIENT = { unknownKeys: 'skip' } as const
const gatewayOf = (...Listeners: readonly object[]) =>
  KubernetesGateway.fromJson({ Service: 'edge', Listeners }, '', LENIENT)
const NO_ENTRIES = new ConfigEntrySet([])

test('a record does not configure a service whose name differs in case, and so has other ACL rules', () => {
  assert.equal(isConfiguredByKubernetesGateway(gatewayOf(), 'edge', NO_ENTRIES, 'dc1'), true)
  assert.equal(isConfiguredByKubernetesGateway(gatewayOf(), 'EDGE', NO_ENTRIES, 'dc1'), false)
})

test('a foreign entry replaces a record, unless the record asks for client certificates', () => {
  const entries = new ConfigEntrySet([ApiGateway.of({ Kind: 'api-gateway', Name: 'edge' })])
  assert.equal(isConfiguredByKubernetesGateway(gatewayOf({}), 'edge', entries, 'dc1'), false)
  assert.equal(isConfiguredByKubernetesGateway(gatewayOf({ ClientCAs: 'PEM' }), 'edge', entries, 'dc1'), true)
})

/** A route whose matches each take about 16 KB in Envoy. */
function route(Namespace: string, Name: string, matches: number, Hostnames: readonly string[] = []) {
  const Filters = { RequestHeaders: { Set: [{ Name: 'x', Value: 'x'.repeat(16_000) }] } }
  const Matches = Array.from({ length: matches }, (_, at) => ({ Path: { Type: 'exact', Value: `/${at}` } }))
  const Gateways = ['80', '81'].map((Listener) => ({ Gateway: 'edge', Listener }))
  const fields = { ID: `${Namespace}/${Name}`, Kind: 'HTTPRoute', Namespace, Name, Hostnames, Gateways }
  return KubernetesRoute.fromJson({ ...fields, Rules: [{ Matches, Filters }] }, '', LENIENT)
}

function planOf(routes: readonly KubernetesRoute[], listener = {}) {
  const { listeners, unsupported } = planKubernetesGateway({
    ...{ datacenter: 'dc1', trustDomain: 'test', proxy: NodeService.of(), defaults: ServiceConfigResponse.of() },
    ...{ node: Node.of(), entries: NO_ENTRIES, resolve: () => undefined, routes },
    gateway: gatewayOf(...[80, 81].map((Port) => ({ Name: String(Port), Port, Protocol: 'HTTP', ...listener }))),
  })
  const served = listeners.flatMap(({ Hosts }) => Hosts).flatMap(({ Routes = [] }) => Routes)
  return { unsupported, served: served.flatMap((each) => ('Route' in each ? each.Route : [])) }
}

test("a namespace whose routes exceed a gateway's limit loses its newest routes, and the others lose none", () => {
  const hosts = (name: string) => Array.from({ length: 4 }, (_, at) => `${name}${at}.test`)
  const large = ['a', 'b', 'c'].map((name) => route('large', name, 100, hosts(name)))
  const { served, unsupported } = planOf([...large, route('small', 'a', 20, hosts('small'))])
  assert.deepEqual([...new Set(served)], ['large/a', 'large/b', 'small/a'])
  assert.match(unsupported.join(), /1 are left out, starting with large\/c/)
})

test('a stored http-route entry that exceeds the limit is left out alone', () => {
  const entry = (Name: string, count: number) =>
    decodeEntryValue({
      ...{ Kind: 'http-route', Name, Parents: [{ Name: 'edge' }] },
      Hostnames: Array.from({ length: count }, (_, at) => `${Name}${at}.test`),
      Rules: Array.from({ length: count }, () => ({ Services: [{ Name }] })),
    })
  const { listeners, unsupported } = planKubernetesGateway({
    ...{ datacenter: 'dc1', trustDomain: 'test', proxy: NodeService.of(), defaults: ServiceConfigResponse.of() },
    ...{ node: Node.of(), resolve: () => undefined, routes: [] },
    entries: new ConfigEntrySet([entry('large', 400), entry('small', 1)]),
    gateway: gatewayOf({ Name: 'http', Port: 80, Protocol: 'HTTP' }),
  })
  const routed = listeners.flatMap(({ Hosts }) => Hosts).filter(({ Routes }) => Routes?.length)
  assert.deepEqual(
    routed.map(({ Domains }) => Domains[0]),
    ['small0.test'],
  )
  assert.match(unsupported.join(), /^http-route "large" is left out/)
})

test('large matches count several times against the limit of inherited matches', () => {
  const named = Array.from({ length: 20 }, (_, at) => route('shop', `r${at}`, 1, [`${at}.test`]))
  const { served, unsupported } = planOf([route('shop', 'any', 100), ...named])
  assert.ok(served.length < 1_600, `${served.length} matches`)
  assert.match(unsupported.join(), /some hostnames do not inherit the wildcard routes/)
})

test("one namespace's hostnames cannot use up the inherited matches of another's", () => {
  const greedy = Array.from({ length: 20 }, (_, at) => route('greedy', `r${at}`, 1, [`${at}.test`]))
  const { served } = planOf([route('base', 'any', 100), ...greedy, route('small', 'a', 1, ['small.test'])])
  const fallbacks = served.filter((_, at) => served[at - 1] === 'small/a')
  assert.deepEqual(fallbacks, ['base/any', 'base/any'])
})

test("a route's own JWT requirement does not take a path from the listener's default by its hostname", () => {
  const JWT = [{ Providers: [{ Name: 'login' }] }]
  const redirecting = (ID: string, hostname: string, Value: string, more: object) => {
    const Rules = [{ Matches: [{ Path: { Type: 'prefix', Value } }], Filters: { Redirect: {} }, ...more }]
    const Gateways = [{ Gateway: 'edge', Listener: '80' }]
    return KubernetesRoute.fromJson({ ID, Kind: 'HTTPRoute', Hostnames: [hostname], Gateways, Rules }, '', LENIENT)
  }
  const routes = [
    redirecting('admin', '*.a.test', '/admin', {}),
    redirecting('rest', 'w.a.test', '/', { Access: { JWT } }),
  ]
  const orderWith = (policy: object) =>
    planOf(routes, { Hostname: 'w.a.test', Access: { Protocol: 'HTTP', ...policy } }).served
  assert.deepEqual(orderWith({ Default: JWT }), ['admin', 'rest'])
  assert.deepEqual(orderWith({ Override: JWT }), ['rest', 'admin'])
})
