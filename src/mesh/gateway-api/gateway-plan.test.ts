/**
 * Tests which gateways a record configures, and that the routes of one tenant cannot exhaust a gateway.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ApiGateway, KubernetesGateway, KubernetesRoute, Node, NodeService, ServiceConfigResponse } from '#codec'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { resolveUpstreamRoutes } from '../routes/table-routes.ts'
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

const hostnames = (length: number) => Array.from({ length }, (_, at) => `${at}.test`)
const entry = (Name: string, Hostnames: readonly string[], paths: readonly string[]) =>
  decodeEntryValue({
    ...{ Kind: 'http-route', Name, Hostnames, Parents: [{ Name: 'edge' }] },
    Rules: paths.map((Value) => ({ Matches: [{ Path: { Match: 'prefix', Value } }], Services: [{ Name }] })),
  })
const planOfEntries = (entries: readonly ReturnType<typeof entry>[], listeners = 1) =>
  planKubernetesGateway({
    ...{ datacenter: 'dc1', trustDomain: 'test', proxy: NodeService.of(), defaults: ServiceConfigResponse.of() },
    ...{ node: Node.of(), resolve: () => undefined, routes: [], entries: new ConfigEntrySet(entries) },
    gateway: gatewayOf(
      ...Array.from({ length: listeners }, (_, at) => ({ Name: `l${at}`, Port: 80, Protocol: 'HTTP' })),
    ),
  })

test('no other route gets the requests of a stored http-route entry that exceeds the limit', () => {
  const guarded = Array.from({ length: 400 }, (_, at) => `/api/admin${at}`)
  const { listeners, queries, compose, unsupported } = planOfEntries([
    entry('open', ['0.test', 'other.test'], ['/api']),
    entry('any', [], ['/']),
    entry('large', hostnames(400), guarded),
  ])
  const upstreamsOf = (domain: string) =>
    listeners[0]?.Hosts.find(({ Domains }) => Domains.includes(domain))?.Routes?.map((each) =>
      'Upstream' in each ? each.Upstream : '',
    )
  const failing = '?http-route=0:large'
  assert.deepEqual(upstreamsOf('0.test'), [failing])
  assert.deepEqual(upstreamsOf('399.test'), [failing])
  assert.deepEqual(upstreamsOf('other.test'), ['?http-route=0:open', '?http-route=0:any'])
  const routes = resolveUpstreamRoutes(compose!([]).find(({ ID }) => ID === failing)!)
  assert.deepEqual(
    routes.map(({ match, branches }) => [match.path, branches]),
    [[{ type: 'prefix', value: '/' }, [{ fraction: 1, action: { status: 500 } }]]],
  )
  assert.deepEqual(queries.map(({ name }) => name).sort(), ['any', 'open'])
  assert.match(unsupported.join(), /^the hosts of http-route "large" respond with 500/)
})

test('a port is closed if its stored http-route entries have too many hosts to plan', () => {
  const { listeners, unsupported } = planOfEntries([entry('large', hostnames(4_000), ['/'])], 100)
  assert.deepEqual(listeners, [])
  assert.match(unsupported.join(), /port 80 is closed: .*64 MiB/)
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
