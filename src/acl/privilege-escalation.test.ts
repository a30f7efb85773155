/**
 * Tests whether removing policies from a token would increase its permissions.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { policyRemovalGrantsAccess } from './privilege-escalation.ts'
import { parsePolicyRules } from './rules.ts'

const cases: readonly [what: string, lost: string, kept: string, isMore: boolean][] = [
  [
    'a deny below a granted prefix',
    'key_prefix "secret/" { policy = "deny" }',
    'key_prefix "" { policy = "read" }',
    true,
  ],
  ['a deny for one name', 'key "a" { policy = "deny" }', 'key_prefix "" { policy = "read" }', true],
  [
    'a deny that differs in case',
    'service "Payroll" { policy = "deny" }',
    'service "PAYROLL" { policy = "read" }',
    true,
  ],
  [
    'a lower level below a higher one',
    'node_prefix "a" { policy = "read" }',
    'node_prefix "" { policy = "write" }',
    true,
  ],
  [
    'a deny for intentions',
    'service "a" { policy = "read" intentions = "deny" }',
    'service_prefix "" { policy = "read" }',
    true,
  ],
  ['a deny for a whole resource', 'operator = "deny"', 'operator = "read"', true],
  ['a policy that only grants', 'key_prefix "a" { policy = "write" }', 'key_prefix "" { policy = "read" }', false],
  [
    'a deny where nothing is granted',
    'key_prefix "a" { policy = "deny" }',
    'node_prefix "" { policy = "read" }',
    false,
  ],
]
for (const [what, lost, kept, isMore] of cases) {
  test(`without ${what}, a token is allowed ${isMore ? 'more' : 'no more'}`, () => {
    assert.equal(policyRemovalGrantsAccess([parsePolicyRules(lost)], [parsePolicyRules(kept)], 'deny'), isMore)
  })
}

test('with default allow, removing a deny increases permissions', () => {
  assert.equal(policyRemovalGrantsAccess([parsePolicyRules('key_prefix "a" { policy = "deny" }')], [], 'allow'), true)
  assert.equal(policyRemovalGrantsAccess([parsePolicyRules('key_prefix "a" { policy = "write" }')], [], 'allow'), false)
})
