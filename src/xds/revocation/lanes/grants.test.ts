/**
 * Tests which lanes share their grants.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { grantsOf } from './grants.ts'

test('ports with the same rules share their grants only if everything else is equal too', () => {
  const policy = { Rules: [], DefaultAllow: true }
  const grants = grantsOf(policy, true)
  assert.equal(grants.of('dc1', 'web')?.[0], 'default')
  assert.equal(grantsOf({ ...policy }, true), grants)
  assert.notEqual(grantsOf(policy, false), grants)
  assert.equal(grantsOf({ ...policy, DefaultAllow: false }, true).of('dc1', 'web'), null)
  assert.equal(grantsOf({ ...policy, IsAudited: true }, true).of('dc1', 'web')?.[0], 'audit')
})
