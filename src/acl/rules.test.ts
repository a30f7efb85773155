/**
 * Tests ACL rule parsing: every resource in HCL and JSON, recorded errors, and corrupt input.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { ACLPolicy } from '#codec'
import { globalManagementPolicy } from './builtin.ts'
import { compileAuthorizer } from './compile-authorizer.ts'
import { policyNameProblem } from './names.ts'
import { preparePolicy } from './prepare-policy.ts'
import {
  findIgnoredRules,
  MAX_RULES_CHARACTERS,
  NAMED_ACL_RESOURCES,
  parsePolicyRules,
  UNNAMED_ACL_RESOURCES,
} from './rules.ts'
import type { AclObjectLookup } from './stored-objects.ts'
import { recordedExchanges } from './testing/fixture.ts'

test('parsePolicyRules() reads every resource, exact and by prefix', () => {
  for (const resource of NAMED_ACL_RESOURCES.filter((name) => name !== 'identity')) {
    const { named } = parsePolicyRules(
      `${resource} "x" { policy = "read" } ${resource}_prefix "y" { policy = "write" }`,
    )
    assert.deepEqual(named, [
      { resource, name: 'x', prefix: false, policy: 'read' },
      { resource, name: 'y', prefix: true, policy: 'write' },
    ])
  }
  for (const resource of UNNAMED_ACL_RESOURCES) {
    assert.deepEqual([...parsePolicyRules(`${resource} = "deny"`).scalars], [[resource, 'deny']])
  }
})

test('parsePolicyRules() reads JSON, blocks in lists and upper-case keywords', () => {
  const one = [{ resource: 'key', name: 'x', prefix: false, policy: 'list' }]
  assert.deepEqual(parsePolicyRules('{"key":{"x":{"policy":"list"}}}').named, one)
  assert.deepEqual(parsePolicyRules('{"key":[{"x":[{"policy":"list"}]}]}').named, one)
  assert.deepEqual(parsePolicyRules('KEY "x" { Policy = "list" }').named, one)
  assert.equal(
    parsePolicyRules('key "x" { policy = "read" } key "y" { policy = "read" } key "x" { policy = "deny" }').named
      .length,
    3,
  )
  assert.deepEqual(parsePolicyRules(''), { scalars: new Map(), named: [] })
})

test('parsePolicyRules() reads the intentions of services, and skips sentinel', () => {
  const text = 'service "w" { policy = "read" intentions = "write" sentinel { code = "x" } }'
  assert.deepEqual(parsePolicyRules(text).named, [
    { resource: 'service', name: 'w', prefix: false, policy: 'read', intentions: 'write' },
  ])
  assert.throws(() => parsePolicyRules('service "w" { policy = "read" intentions = "list" }'), {
    code: 'RULES_INVALID',
  })
})

test('parsePolicyRules() reads levels case-insensitively, and ignores identity rules', () => {
  const { scalars, named } = parsePolicyRules('operator = "WRITE" acl = "" key_prefix "x" { policy = "List" }')
  assert.deepEqual([...scalars], [['operator', 'write']])
  assert.deepEqual(named, [{ resource: 'key', name: 'x', prefix: true, policy: 'list' }])
  const identities = 'identity "a" { policy = "any" } identity_prefix "" { policy = "write" } identity = 3'
  assert.deepEqual(parsePolicyRules(identities).named, [])
})

test('parsePolicyRules() accepts and rejects the same rules as the recorded server, with the same messages', () => {
  let checked = 0
  for (const { request, response } of recordedExchanges) {
    if (!/^\/v1\/acl\/policy/.test(request.path) || request.method !== 'PUT') continue
    if (!request.body?.startsWith('{"')) continue
    const { Rules } = JSON.parse(request.body) as { Rules?: string }
    if (Rules === undefined) continue
    const refused = /^(Invalid key policy|Failed to parse ACL rules)/.test(response.body)
    if (refused) assert.throws(() => parsePolicyRules(Rules), { message: response.body, status: response.status })
    else parsePolicyRules(Rules)
    checked++
  }
  assert.ok(checked >= 8)
})

test('parsePolicyRules() rejects invalid levels, invalid blocks and oversized rules', () => {
  for (const text of [
    'acl = "list"',
    'acl = true',
    'acl { policy = "read" }',
    'node "x" { policy = "list" }',
    'node "x" { }',
    'node "x" { policy = 5 }',
    'node = "read"',
    'node { policy = "read" }',
    '{"node":{"x":"read"}}',
  ]) {
    assert.throws(() => parsePolicyRules(text), { code: 'RULES_INVALID', status: 500 }, text)
  }
  assert.throws(() => parsePolicyRules('#'.repeat(MAX_RULES_CHARACTERS + 1)), { code: 'RULES_TOO_LARGE' })
  assert.throws(() => parsePolicyRules('{"acl": '), { code: 'RULES_SYNTAX' })
})

test('parsePolicyRules() throws only typed errors for corrupt input', () => {
  const random = seededRandom(11)
  const pieces = [
    '{',
    '}',
    '"',
    '=',
    '[',
    ']',
    ',',
    '\n',
    '<<E',
    '__proto__',
    'key',
    'policy',
    '"write"',
    '\u0000',
    '\\',
    'é',
  ]
  for (let round = 0; round < 3000; round++) {
    let text = round % 2 === 0 ? globalManagementPolicy.Rules : '{"key":{"x":{"policy":"read"}},"acl":"write"}'
    for (let hits = 1 + random.int(4); hits > 0; hits--) {
      const at = random.int(text.length)
      text = text.slice(0, at) + (pieces[random.int(pieces.length)] ?? '') + text.slice(at + random.int(6))
    }
    try {
      parsePolicyRules(text)
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError && /^RULES_/.test(thrown.code), String(thrown))
      assert.doesNotMatch(thrown.message, /NaN|undefined/)
    }
  }
})

test('stored rules after a comment that ends in a lone CR deny, but grant nothing', () => {
  const text = 'key_prefix "" { policy = "read" }\r# more\rkey "secret" { policy = "deny" }\racl = "write"\r'
  const allows = compileAuthorizer([parsePolicyRules(text)], { defaultPolicy: 'deny' })
  assert.deepEqual([allows.keyRead('a'), allows.keyRead('secret'), allows.aclWrite()], [true, false, false])
  assert.equal(parsePolicyRules('acl = "read" # a\rnot { valid').scalars.get('acl'), 'read')
})

test('a new policy is rejected only if a lone CR hides some of its rules', () => {
  const empty = new Proxy({} as AclObjectLookup, { get: () => () => undefined })
  const prepare = (Rules: string) => preparePolicy(ACLPolicy.of({ Name: 'p', Rules }), empty, seededRandom(1))
  assert.throws(() => prepare('# a\racl = "deny"'), /lone CR/)
  assert.doesNotThrow(() => prepare('# a\r\nacl = "read"\rmesh = "read" # b\r'))
})

test('a long name costs nothing for each block or unknown key that shares it', () => {
  const name = 'n'.repeat(200_000)
  const blocks = Array.from({ length: 10_000 }, (_, at) => ({ policy: at % 2 ? 'read' : 'deny', x: 1 }))
  const text = JSON.stringify({ key: { [name]: blocks } })
  assert.deepEqual(
    parsePolicyRules(text).named.map(({ policy }) => policy),
    ['deny', 'read'],
  )
  const { unknown } = findIgnoredRules(text)
  assert.ok(unknown.length === blocks.length && unknown.every(({ path }) => path.length < 300))
})

test('a policy name of 2 MB is rejected', () => {
  assert.match(policyNameProblem(`${'a'.repeat(2_000_000)}!`) ?? '', /invalid Name/)
})
