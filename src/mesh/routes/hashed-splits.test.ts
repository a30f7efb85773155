/**
 * Tests that the branches of a route with a hash policy get equal actions and a constant sum of weights.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withHashedSplit } from './hashed-splits.ts'
import type { ForwardingPolicy, RouteBranch } from './model.ts'
import { DEFAULT_RETRY, FAILOVER_RETRY } from './policies.ts'

const hashPolicies = [{ SourceIP: true, Field: '', FieldValue: '', CookieConfig: null, Terminal: false }]
const third = (forward: ForwardingPolicy): RouteBranch => ({
  fraction: 0.3333,
  cluster: { name: 'a', weight: 3_333 },
  action: { forward: { hashPolicies: null, retry: DEFAULT_RETRY, ...forward } },
})
const routeOf = (...branches: RouteBranch[]) => ({ match: { path: { type: 'prefix', value: '/' } } as const, branches })

test('a canary without a resolver shares the hash policy and the failover retries of the other branches', () => {
  const { branches, isHashed } = withHashedSplit(
    routeOf(third({}), third({ hashPolicies, retry: FAILOVER_RETRY }), third({})),
  )
  assert.ok(isHashed)
  for (const { action } of branches) assert.deepEqual(action.forward, { hashPolicies, retry: FAILOVER_RETRY })
  assert.deepEqual(
    branches.map(({ cluster }) => cluster?.weight),
    [333_333, 333_334, 333_333],
  )
})

test('a route without a hash policy, or with an invalid backend, stays as it is', () => {
  const invalid = { fraction: 0.5, action: { status: 500 } }
  for (const route of [routeOf(third({}), third({ retry: FAILOVER_RETRY })), routeOf(third({ hashPolicies }), invalid)])
    assert.equal(withHashedSplit(route), route)
})
