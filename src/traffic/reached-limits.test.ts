/**
 * Tests the expiry, validation and quota of reached limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mergeReachedLimits, REACHED_LIMIT_TTL_MS, ReachedLimits } from './reached-limits.ts'

const sample = (Upstream: string, Count = 1, Limit = 'MaxConnections') => ({ Limit, Upstream, Count })

test('a limit is listed until no proxy has reached it for a while, and servers add up', () => {
  let nowMs = 0
  const limits = new ReachedLimits({ datacenter: 'dc1', wallMs: () => nowMs })
  limits.report('web', 'connect-proxy', [sample('api'), sample('db')])
  nowMs = REACHED_LIMIT_TTL_MS - 1
  limits.report('web', 'connect-proxy', [sample('api', 2)])
  nowMs++
  const read = limits.read(() => true)
  assert.deepEqual(
    mergeReachedLimits([...read, ...read]).map(({ Upstream, Count }) => [Upstream, Count]),
    [['api', 6]],
  )
  nowMs += REACHED_LIMIT_TTL_MS
  assert.equal(limits.read(() => true).length, 0)
})

test("invalid samples are dropped, and one service cannot displace another's records", () => {
  const dropped = { invalid: 0, limit: 0 }
  const limits = new ReachedLimits({ datacenter: 'dc1', wallMs: () => 0, onDropped: (reason) => dropped[reason]++ })
  limits.report('noisy', 'connect-proxy', [sample('a\nb'), sample('a', 0), sample('a', 1, 'Other')])
  limits.report(
    'noisy',
    'connect-proxy',
    Array.from({ length: 2_000 }, (_, index) => sample(`s${index}`)),
  )
  limits.report('web', 'connect-proxy', [sample('api')])
  assert.deepEqual(dropped, { invalid: 3, limit: 1_950 })
  assert.equal(limits.read((name) => name !== 'noisy').length, 1)
})

test('full lanes of many services leave room for other limits', () => {
  const limits = new ReachedLimits({ datacenter: 'dc1', wallMs: () => 0 })
  for (let index = 0; index < 2_000; index++)
    limits.report(`s${index}`, 'connect-proxy', [{ Limit: 'Lanes', Upstream: '', Count: 1 }])
  limits.report('web', 'connect-proxy', [{ Limit: 'RateLimits', Upstream: '', Count: 1 }])
  const listed = limits.read(() => true).map(({ Limit }) => Limit)
  assert.deepEqual(listed, [...Array(10).fill('Lanes'), 'RateLimits'])
})
