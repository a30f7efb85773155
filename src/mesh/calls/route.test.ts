/**
 * Tests request routing through discovery chains compiled from real config entries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import {
  buildUpstream,
  ConfigEntrySet,
  compileDiscoveryChain,
  decodeEntryValue,
  normalizeAndHashEntry,
  type ResolvedUpstream,
  routeRequest,
  type UpstreamQuery,
} from '../index.ts'

const HTTP = { Kind: 'service-defaults', Protocol: 'http' }
const SERVICES = ['web', 'admin', 'beta'].map((Name) => ({ ...HTTP, Name }))

/** Builds the upstream `web` from these config entries. */
function web(...entries: readonly object[]): ResolvedUpstream {
  const set = new ConfigEntrySet(
    [...SERVICES, ...entries].map((entry) => normalizeAndHashEntry(decodeEntryValue(entry))),
  )
  const chain = { service: 'web', datacenter: 'dc1', trustDomain: 't.consul', overrideMeshGatewayMode: '' }
  const question = { id: 'web', name: 'web', datacenter: 'dc1', chain, config: {} } as unknown as UpstreamQuery
  const sources = { datacenter: 'dc1', instances: () => [], gateways: () => [] }
  return buildUpstream(question, compileDiscoveryChain(set, chain), sources).upstream
}

const routes = (...Routes: readonly object[]) => ({ Kind: 'service-router', Name: 'web', Routes })
const random = seededRandom(1)
const routeOf = (
  upstream: ResolvedUpstream,
  target: string,
  method = 'GET',
  headers: Record<string, string[]> = {},
) => {
  const { cluster, ...route } = routeRequest(
    upstream,
    { method, target, headers: new Map(Object.entries(headers)) },
    random,
  )
  return { ...route, service: cluster.split('.')[0] }
}

test('routeRequest() picks the first route whose conditions all match, and defaults to the service itself', () => {
  const to = (Service: string) => ({ Service })
  const upstream = web(
    routes(
      { Match: { HTTP: { PathExact: '/Exact', CaseInsensitive: true } }, Destination: to('admin') },
      { Match: { HTTP: { PathRegex: '/v[0-9]+/users' } }, Destination: to('admin') },
      { Match: { HTTP: { Methods: ['PUT'], PathPrefix: '/write' } }, Destination: to('admin') },
      { Match: { HTTP: { Header: [{ Name: 'X-Beta', Exact: '1' }] } }, Destination: to('beta') },
      {
        Match: { HTTP: { Header: [{ Name: 'X-User', Present: true, Invert: true }], PathPrefix: '/login' } },
        Destination: to('beta'),
      },
      { Match: { HTTP: { QueryParam: [{ Name: 'beta', Regex: 'y(es)?' }] } }, Destination: to('beta') },
    ),
  )
  const serviceOf = (...asked: Parameters<typeof routeOf> extends [unknown, ...infer R] ? R : never) =>
    routeOf(upstream, ...asked).service
  assert.deepEqual(
    [
      '/exact',
      '/exact/',
      '/v12/users',
      '/v12/users/7',
      '/write',
      '/login',
      '/?beta=yes',
      '/?beta=yeses',
      '/?a=%62',
    ].map((target) => serviceOf(target)),
    ['admin', 'web', 'admin', 'web', 'web', 'beta', 'beta', 'web', 'web'],
  )
  assert.equal(serviceOf('/write/1', 'PUT'), 'admin')
  assert.equal(serviceOf('/', 'GET', { 'x-beta': ['1'] }), 'beta')
  assert.equal(serviceOf('/', 'GET', { 'x-beta': ['2'] }), 'web')
  assert.equal(serviceOf('/login', 'GET', { 'x-user': ['me'] }), 'web')
})

test('routeRequest() rewrites the matched prefix and preserves the query string', () => {
  const rewriting = (HTTP: object, PrefixRewrite: string) => ({ Match: { HTTP }, Destination: { PrefixRewrite } })
  const upstream = web(
    routes(rewriting({ PathPrefix: '/api/' }, '/'), rewriting({ PathExact: '/old' }, '/new é'), {
      Match: { HTTP: { PathPrefix: '/kept' } },
    }),
  )
  assert.deepEqual(
    ['/api/users?q=/api/?', '/old', '/kept/x?', '/api'].map((target) => routeOf(upstream, target).target),
    ['/users?q=/api/?', '/new%20%C3%A9', '/kept/x?', '/api'],
  )
})

test('routeRequest() splits by weight after a route, and collects the header modifiers of both', () => {
  const RequestHeaders = { Set: { 'x-from': 'split' } }
  const upstream = web(
    {
      Kind: 'service-splitter',
      Name: 'web',
      Splits: [
        { Weight: 75, RequestHeaders },
        { Weight: 25, Service: 'beta' },
      ],
    },
    routes({ Match: { HTTP: { PathPrefix: '/r' } }, Destination: { RequestHeaders: { Remove: ['x-from'] } } }),
  )
  const counts = { web: 0, beta: 0 }
  for (let i = 0; i < 2_000; i++) counts[routeOf(upstream, '/').service === 'web' ? 'web' : 'beta']++
  assert.ok(Math.abs(counts.web - 1_500) < 60, `${counts.web} of 2000`)
  let found = routeOf(upstream, '/r')
  while (found.service !== 'web') found = routeOf(upstream, '/r')
  assert.deepEqual(
    found.requestHeaders.map(({ Set: set, Remove }) => set ?? Remove),
    [{ 'x-from': 'split' }, ['x-from']],
  )
})

test('routeRequest() returns the request timeout and the retry policy', () => {
  const Destination = { RequestTimeout: '3s', NumRetries: 4, RetryOn: ['gateway-error'], RetryOnStatusCodes: [418] }
  const upstream = web(routes({ Match: { HTTP: { PathPrefix: '/r' } }, Destination }), {
    Kind: 'service-resolver',
    Name: 'web',
    RequestTimeout: '7s',
  })
  const { timeoutMs, retries, isRetried } = routeOf(upstream, '/r')
  assert.deepEqual([timeoutMs, retries], [3_000, 4])
  assert.deepEqual([503, 418, 500, 200, undefined].map(isRetried), [true, true, false, false, false])
  const other = routeOf(upstream, '/')
  assert.deepEqual([other.timeoutMs, other.isRetried(503)], [7_000, false])
})

test("a negative RequestTimeout disables the timeout and overrides the resolver's value", () => {
  const resolver = (RequestTimeout: string) => ({ Kind: 'service-resolver', Name: 'web', RequestTimeout })
  const off = routes({ Match: { HTTP: { PathPrefix: '/r' } }, Destination: { RequestTimeout: '-1s' } })
  assert.equal(routeOf(web(off, resolver('7s')), '/r').timeoutMs, 0)
  assert.equal(routeOf(web(resolver('-1s')), '/').timeoutMs, 0)
})
