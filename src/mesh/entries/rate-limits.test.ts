/**
 * Tests the validation of rate limits, and which of them each kind of proxy and each release receives.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RateLimits } from '#codec'
import { rateLimitPathRegex } from '../calls/path-spellings.ts'
import { isFullRegexMatch } from '../calls/text-match.ts'
import { gatewayRateLimits, rateLimitProblems, sidecarRateLimits, withoutKeyedRateLimits } from './rate-limits.ts'

const limitsOf = (InstanceLevel: object) => RateLimits.fromJson({ InstanceLevel }, '', { unknownKeys: 'refuse' })
const rate = { RequestsPerSecond: 5 }

test("a route's limit counts every ordinary spelling of its path", () => {
  const cases: readonly (readonly [object, string, string])[] = [
    [{ PathExact: '/a/login' }, '/a/login //a//Login/ /a;x/login;y /a%2Flogin', '/a/logins /a/login/x'],
    [{ PathPrefix: '/a.b' }, '/a.bc //A.B/c', '/axb'],
    [{ PathPrefix: '/a/' }, '/a /A//b', '/ab'],
    [{ PathRegex: '^/users/[0-9]+$' }, '/users/1 //Users//1/', '/users /users/1/x'],
    [{ PathRegex: '/[^a-z]+' }, '/A //1/', '/a'],
    [{ PathRegex: '\\Q/a.b' }, '/a.b /A.b/', '/axb'],
  ]
  for (const [route, counted, others] of cases) {
    const regex = sidecarRateLimits(limitsOf({ Routes: [{ ...route, ...rate }] })).map(rateLimitPathRegex)[0] ?? ''
    const matching = `${counted} ${others}`.split(' ').filter((path) => isFullRegexMatch(regex, path, false))
    assert.equal(matching.join(' '), counted)
  }
})

test('rateLimitProblems() rejects the limits that Envoy could not apply', () => {
  const problems = (limits: object) => [...rateLimitProblems(limitsOf(limits))].join('\n')
  assert.equal(problems({ Routes: [{ PathRegex: '/a.*', PerCaller: rate }] }), '')
  assert.match(problems({ PerCaller: {} }), /^PerCaller.RequestsPerSecond must be from 1/)
  assert.match(problems({ Callers: [{ Name: '*', ...rate }] }), /Name must name one service/)
  assert.match(problems({ Callers: Array(65).fill({ Name: 'web', ...rate }) }), /at most 64 Callers/)
  assert.match(problems({ PerAddress: rate, Routes: [{ PathRegex: '/a', ...rate }] }), /PathExact or PathPrefix/)
})

test('a gateway has limits only with PerAddress, which a sidecar ignores', () => {
  assert.deepEqual(gatewayRateLimits(limitsOf({ ...rate, PerCaller: rate })), [])
  assert.equal(gatewayRateLimits(limitsOf({ ...rate, PerAddress: rate }))[0]?.PerSecond, 5)
  assert.deepEqual(sidecarRateLimits(limitsOf({ PerAddress: rate })), [])
})

test('withoutKeyedRateLimits() keeps the totals, and no route that Consul would reject', () => {
  const total = { PathExact: '/b', ...rate }
  const Routes = [
    { PathExact: '/a', PerCaller: rate },
    { ...total, PerAddress: rate },
  ]
  assert.deepEqual(
    withoutKeyedRateLimits(limitsOf({ ...rate, PerCaller: rate, Routes })),
    limitsOf({ ...rate, Routes: [total] }),
  )
})

test('a route keeps the limits that it does not set', () => {
  const of = (RequestsPerSecond: number) => ({ RequestsPerSecond })
  const Routes = [
    { PathExact: '/total', ...of(50) },
    { PathExact: '/each', PerCaller: of(1) },
    { PathExact: '/named', Callers: [{ Name: 'web', ...of(2) }] },
  ]
  const limits = sidecarRateLimits(
    limitsOf({ ...of(100), PerCaller: rate, Callers: [{ Name: 'vip', ...of(20) }], Routes }),
  )
  assert.deepEqual(
    limits.map((each) => [each.PerSecond, each.PerCaller?.PerSecond, ...each.Callers.map(({ Name }) => Name)].join()),
    ['50,5,vip', '100,1', '100,5,web,vip', '100,5,vip'],
  )
  const [route] = gatewayRateLimits(limitsOf({ PerAddress: rate, Routes: Routes.slice(0, 1) }))
  assert.equal(route?.PerAddress?.PerSecond, 5)
})
