/**
 * What a token would be allowed without some of its policies.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allowsMoreWithout } from './privilege-escalation.ts'
import { parseRules } from './rules.ts'

const cases: readonly [what: string, lost: string, kept: string, isMore: boolean][] = [
  [
    'a denial below what is granted',
    'key_prefix "secret/" { policy = "deny" }',
    'key_prefix "" { policy = "read" }',
    true,
  ],
  ['a denial of one name', 'key "a" { policy = "deny" }', 'key_prefix "" { policy = "read" }', true],
  ['a denial in another case', 'service "Payroll" { policy = "deny" }', 'service "PAYROLL" { policy = "read" }', true],
  [
    'a lower right below a higher one',
    'node_prefix "a" { policy = "read" }',
    'node_prefix "" { policy = "write" }',
    true,
  ],
  [
    'a denial of intentions',
    'service "a" { policy = "read" intentions = "deny" }',
    'service_prefix "" { policy = "read" }',
    true,
  ],
  ['a denial of a whole resource', 'operator = "deny"', 'operator = "read"', true],
  ['what is only granted', 'key_prefix "a" { policy = "write" }', 'key_prefix "" { policy = "read" }', false],
  [
    'a denial where nothing is granted',
    'key_prefix "a" { policy = "deny" }',
    'node_prefix "" { policy = "read" }',
    false,
  ],
]
for (const [what, lost, kept, isMore] of cases) {
  test(`without ${what}, a token is allowed ${isMore ? 'more' : 'no more'}`, () => {
    assert.equal(allowsMoreWithout([parseRules(lost)], [parseRules(kept)], 'deny'), isMore)
  })
}

test('without any denial, a token is allowed more where everything is allowed by default', () => {
  assert.equal(allowsMoreWithout([parseRules('key_prefix "a" { policy = "deny" }')], [], 'allow'), true)
  assert.equal(allowsMoreWithout([parseRules('key_prefix "a" { policy = "write" }')], [], 'allow'), false)
})
