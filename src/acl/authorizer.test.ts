/**
 * Tests the authorizer: rule precedence, agreement with a naive model, and permissions that default-allow does not
 * grant.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { ACLPolicy } from '#codec'
import type { Authorizer } from './authorizer.ts'
import { AuthorizerCache } from './authorizer-cache.ts'
import { globalManagementPolicy, globalReadOnlyPolicy } from './builtin.ts'
import { allowAllAuthorizer, compileAuthorizer } from './compile-authorizer.ts'
import { type AccessLevel, parsePolicyRules } from './rules.ts'

function authorizer(...rules: readonly string[]): Authorizer {
  return compileAuthorizer(rules.map(parsePolicyRules), { defaultPolicy: 'deny' })
}

/** Every permission that takes no name. */
const SCALARS = [
  'aclRead',
  'aclWrite',
  'keyringRead',
  'keyringWrite',
  'meshRead',
  'meshWrite',
  'nodeReadAll',
  'operatorRead',
  'operatorWrite',
  'peeringRead',
  'peeringWrite',
  'serviceReadAll',
  'serviceWriteAny',
  'snapshot',
] as const
/** Every permission on a name. */
const NAMED = [
  'agentRead',
  'agentWrite',
  'eventRead',
  'eventWrite',
  'identityRead',
  'identityWrite',
  'intentionRead',
  'intentionWrite',
  'keyList',
  'keyRead',
  'keyWrite',
  'keyWritePrefix',
  'nodeRead',
  'nodeWrite',
  'queryRead',
  'queryWrite',
  'serviceRead',
  'serviceReadPrefix',
  'serviceWrite',
  'sessionRead',
  'sessionWrite',
] as const

function granted(one: Authorizer): string[] {
  return [...SCALARS.filter((name) => one[name]()), ...NAMED.filter((name) => one[name]('x'))].sort()
}

test('compileAuthorizer() without rules applies the default policy, except to ACLs and snapshots', () => {
  assert.deepEqual(granted(authorizer()), [])
  const open = granted(compileAuthorizer([], { defaultPolicy: 'allow' }))
  const kept = ['aclRead', 'aclWrite', 'snapshot']
  assert.deepEqual(open, [...SCALARS, ...NAMED].filter((name) => !kept.includes(name)).sort())
  assert.deepEqual(granted(allowAllAuthorizer), [...SCALARS, ...NAMED].sort())
})

test('the builtin policies grant full access and read-only access', () => {
  const identity = /^identity/
  const all = [...SCALARS, ...NAMED].filter((name) => !identity.test(name)).sort()
  assert.deepEqual(granted(authorizer(globalManagementPolicy.Rules)), all)
  const reads = all.filter((name) => !/Write|snapshot|keyList/.test(name))
  assert.deepEqual(granted(authorizer(globalReadOnlyPolicy.Rules)), reads)
})

test('a service rule implies intention:read only if its level is written in lower case', () => {
  assert.equal(authorizer('service "x" { policy = "write" }').intentionRead('x'), true)
  const capital = 'service "x" { policy = "Write" }'
  assert.equal(authorizer(capital).serviceWrite('x'), true)
  assert.equal(authorizer(capital).intentionRead('x'), false)
  assert.equal(authorizer(capital, 'service "x" { policy = "read" }').intentionRead('x'), true)
  assert.equal(authorizer(capital, 'service "x" { policy = "read" intentions = "write" }').intentionWrite('x'), true)
})

test('an exact name beats prefixes, and the longest prefix wins', () => {
  const one = authorizer(
    'key_prefix "" { policy = "read" } key_prefix "a/" { policy = "write" } key_prefix "a/b/" { policy = "deny" } key "a/b/c" { policy = "write" } key "a" { policy = "deny" }',
  )
  assert.deepEqual(
    ['z', 'a', 'a/', 'a/x', 'a/b/', 'a/b/x', 'a/b/c', 'a/b/cc'].map((key) => [
      key,
      one.keyRead(key),
      one.keyWrite(key),
    ]),
    [
      ['z', true, false],
      ['a', false, false],
      ['a/', true, true],
      ['a/x', true, true],
      ['a/b/', false, false],
      ['a/b/x', false, false],
      ['a/b/c', true, true],
      ['a/b/cc', false, false],
    ],
  )
})

test("a token's policies are merged per name with precedence deny, write, list, read", () => {
  const levels: readonly AccessLevel[] = ['read', 'list', 'write', 'deny']
  for (const [weak, left] of levels.entries()) {
    for (const [strong, right] of levels.entries()) {
      const rule = (level: AccessLevel) => `key_prefix "x" { policy = "${level}" }`
      const one = authorizer(rule(left), rule(right))
      const counts = levels[Math.max(weak, strong)]
      assert.deepEqual(
        [one.keyRead('x1'), one.keyList('x1'), one.keyWrite('x1')],
        [counts !== 'deny', counts === 'list' || counts === 'write', counts === 'write'],
      )
    }
  }
  assert.equal(authorizer('acl = "write"', 'acl = "deny"').aclRead(), false)
  // A broader deny does not override a more specific grant.
  assert.equal(authorizer('node_prefix "" { policy = "deny" }', 'node "n1" { policy = "read" }').nodeRead('n1'), true)
})

test('a deny is case-insensitive for case-insensitive resources, and a grant matches only the exact name', () => {
  const all = ['agent', 'node', 'query', 'service', 'session'] as const
  const denied = all.map((kind) => `${kind}_prefix "" { policy = "write" } ${kind} "PayRoll" { policy = "deny" }`)
  const open = authorizer(...denied, 'key_prefix "" { policy = "write" } key "k" { policy = "deny" }')
  for (const kind of all) {
    for (const name of ['payroll', 'PAYROLL', 'PayRoll']) assert.equal(open.allows(kind, 'read', name), false, kind)
    assert.equal(open.allows(kind, 'write', 'payroll2'), true)
  }
  assert.equal(open.intentionRead('PAYROLL'), false)
  assert.equal(open.serviceReadPrefix('PAY'), false)
  assert.equal(open.keyWrite('K'), true)
  const below = authorizer('service_prefix "" { policy = "write" } service_prefix "pay" { policy = "read" }')
  assert.deepEqual([below.serviceRead('PAYROLL'), below.serviceWrite('PAYROLL')], [true, false])
  const one = authorizer('service "web" { policy = "write" }')
  assert.deepEqual([one.serviceWrite('web'), one.serviceWrite('WEB')], [true, false])
})

test('keyWritePrefix() needs every rule below the prefix to grant writing', () => {
  const wide = 'key_prefix "" { policy = "write" }'
  assert.equal(authorizer(wide).keyWritePrefix(''), true)
  assert.equal(authorizer(wide, 'key "a/b" { policy = "read" }').keyWritePrefix('a/'), false)
  assert.equal(authorizer(wide, 'key_prefix "a/b" { policy = "deny" }').keyWritePrefix('a/'), false)
  assert.equal(authorizer(wide, 'key "b" { policy = "deny" }').keyWritePrefix('a/'), true)
  assert.equal(authorizer('key_prefix "a/b/" { policy = "write" }').keyWritePrefix('a/'), false)
  assert.equal(authorizer('key "a/" { policy = "write" }').keyWritePrefix('a/'), false)
})

test('any access to a service implies intention:read, and intention:write must be explicit', () => {
  const one = authorizer(
    'service "r" { policy = "read" } service "w" { policy = "write" } service "d" { policy = "deny" } service "i" { policy = "deny" intentions = "write" } service "n" { policy = "write" intentions = "deny" }',
  )
  const asked = ['r', 'w', 'd', 'i', 'n', 'other']
  assert.deepEqual(
    asked.map((name) => one.intentionRead(name)),
    [true, true, false, true, false, false],
  )
  assert.deepEqual(
    asked.map((name) => one.intentionWrite(name)),
    [false, false, false, true, false, false],
  )
  assert.equal(one.intentionRead('*'), true)
  assert.equal(one.intentionWrite('*'), false)
  const all = 'service_prefix "" { policy = "read" intentions = "write" }'
  assert.equal(authorizer(all).intentionWrite('*'), true)
  assert.equal(authorizer(all, 'service "x" { policy = "read" intentions = "read" }').intentionWrite('*'), false)
  // The service level and the intentions level may come from different policies.
  assert.equal(
    authorizer(
      'service "x" { policy = "read" }',
      'service "x" { policy = "read" intentions = "write" }',
    ).intentionWrite('x'),
    true,
  )
})

test('mesh and peering default to the operator level unless they have their own rule', () => {
  assert.equal(authorizer('operator = "write"').meshWrite(), true)
  assert.equal(authorizer('operator = "write" mesh = "read"').meshWrite(), false)
  assert.equal(authorizer('operator = "deny" peering = "write"').peeringWrite(), true)
  assert.equal(authorizer('mesh = "write"').operatorRead(), false)
})

test('operator:write grants no access to ACLs, snapshots, gossip keys or stored data', () => {
  const operates = ['meshRead', 'meshWrite', 'operatorRead', 'operatorWrite', 'peeringRead', 'peeringWrite']
  assert.deepEqual(granted(authorizer('operator = "write"')), operates)
})

test('allows() checks a permission by name and rejects unknown resources and levels, as recorded', () => {
  const one = authorizer('key_prefix "a/" { policy = "write" }')
  assert.equal(one.allows('key', 'write', 'a/x'), true)
  assert.equal(one.allows('operator', 'read', ''), false)
  assert.equal(one.allows('key', 'list', 'a/'), true)
  assert.equal(one.allows('intention', 'read', 'x'), false)
  assert.throws(() => one.allows('zzz', 'read', ''), { message: 'Invalid ACL resource requested: "zzz"', status: 400 })
  assert.throws(() => one.allows('__proto__', 'read', ''), { code: 'RESOURCE_UNKNOWN' })
  assert.throws(() => one.allows('key', 'zzz', ''), { code: 'ACCESS_UNKNOWN' })
  assert.throws(() => one.allows('acl', 'list', ''), { code: 'ACCESS_UNKNOWN' })
  assert.throws(() => one.allows('node', 'list', 'n'), { code: 'ACCESS_UNKNOWN' })
})

interface ModelRule {
  readonly name: string
  readonly prefix: boolean
  readonly level: AccessLevel
}

/** A reference model that scans every rule. */
class Model {
  readonly #rules: readonly ModelRule[]
  readonly #byDefault: boolean

  constructor(rules: readonly ModelRule[], byDefault: boolean) {
    this.#rules = rules
    this.#byDefault = byDefault
  }

  #merged(prefix: boolean, name: string): AccessLevel | undefined {
    const said = this.#rules.filter((rule) => rule.prefix === prefix && rule.name === name).map(({ level }) => level)
    return (['deny', 'write', 'list', 'read'] as const).find((level) => said.includes(level))
  }

  #prefix(name: string): AccessLevel | undefined {
    for (let length = name.length; length >= 0; length--) {
      const level = this.#merged(true, name.slice(0, length))
      if (level !== undefined) return level
    }
    return undefined
  }

  can(name: string, grants: (level: AccessLevel) => boolean): boolean {
    const level = this.#merged(false, name) ?? this.#prefix(name)
    return level === undefined ? this.#byDefault : grants(level)
  }

  canAll(prefix: string, grants: (level: AccessLevel) => boolean): boolean {
    const base = this.#prefix(prefix)
    const below = this.#rules.filter(({ name }) => name.startsWith(prefix))
    return (
      (base === undefined ? this.#byDefault : grants(base)) &&
      below.every((rule) => grants(this.#merged(rule.prefix, rule.name) ?? 'deny'))
    )
  }
}

test('a compiled authorizer agrees with a model that scans every rule', () => {
  const random = seededRandom(5)
  const levels: readonly AccessLevel[] = ['read', 'list', 'write', 'deny']
  const name = () => Array.from({ length: random.int(5) }, () => 'ab/'[random.int(3)]).join('')
  for (let round = 0; round < 600; round++) {
    const rules: ModelRule[] = Array.from({ length: random.int(12) }, () => ({
      name: name(),
      prefix: random.int(2) === 0,
      level: levels[random.int(levels.length)] ?? 'read',
    }))
    const byDefault = random.int(2) === 0
    const policies = rules.map((rule) =>
      parsePolicyRules(`key${rule.prefix ? '_prefix' : ''} "${rule.name}" { policy = "${rule.level}" }`),
    )
    const one = compileAuthorizer(policies, { defaultPolicy: byDefault ? 'allow' : 'deny' })
    const model = new Model(rules, byDefault)
    for (let asked = 0; asked < 30; asked++) {
      const key = name()
      const what = `${JSON.stringify(rules)} ${key} ${byDefault}`
      assert.equal(
        one.keyRead(key),
        model.can(key, (level) => level !== 'deny'),
        `read ${what}`,
      )
      assert.equal(
        one.keyWrite(key),
        model.can(key, (level) => level === 'write'),
        `write ${what}`,
      )
      assert.equal(
        one.keyList(key),
        model.can(key, (level) => level === 'list' || level === 'write'),
        `list ${what}`,
      )
      assert.equal(
        one.keyWritePrefix(key),
        model.canAll(key, (level) => level === 'write'),
        `prefix ${what}`,
      )
    }
  }
})

test('AuthorizerCache returns the same authorizer for equal policy sets in any order', () => {
  const policy = (ID: string, Rules: string) => ACLPolicy.of({ ID, Rules, ModifyIndex: 3 })
  const cache = new AuthorizerCache({ defaultPolicy: 'deny' })
  const [a, b] = [policy('a', 'acl = "read"'), policy('b', 'operator = "read"')]
  const both = cache.of([a, b])
  assert.equal(cache.of([b, a, b]), both)
  assert.notEqual(cache.of([a]), both)
  assert.notEqual(cache.of([a, { ...b, ModifyIndex: 4 }]), both)
  assert.deepEqual([both.aclRead(), both.operatorRead(), cache.of([a]).operatorRead()], [true, true, false])
  assert.throws(() => cache.of([policy('c', 'key {')]), { code: 'RULES_SYNTAX' })
})

test('a namespace wildcard is writable with access to the whole namespace, and readable with access to a part of it', () => {
  const rule = (kind: string, name: string, level = 'write') =>
    `${kind} "${name}" { policy = "read" intentions = "${level}" }`
  const access = (...rules: readonly string[]) =>
    ['prod_*', 'default_*'].map((name) => {
      const one = authorizer(...rules)
      return `${one.intentionRead(name) ? 'r' : '-'}${one.intentionWrite(name) ? 'w' : '-'}`
    })
  assert.deepEqual(access(rule('service_prefix', '')), ['rw', 'rw'])
  assert.deepEqual(access(rule('service_prefix', 'prod_')), ['rw', '--'])
  assert.deepEqual(access(rule('service_prefix', 'prod_'), rule('service', 'PROD_db', 'read')), ['r-', '--'])
  assert.deepEqual(access(rule('service_prefix', ''), rule('service_prefix', 'prod_', 'deny')), ['--', 'r-'])
  assert.deepEqual(access(rule('service_prefix', 'prod_a')), ['r-', '--'])
  assert.deepEqual(access(rule('service', 'prod_api')), ['r-', '--'])
  assert.deepEqual(access(rule('service', 'prod_*')), ['r-', '--'])
  assert.deepEqual(access(rule('service', 'web')), ['--', 'r-'])
  assert.deepEqual(access(rule('service_prefix', 'default_')), ['--', 'r-'])
  assert.deepEqual(access(rule('service_prefix', 'test_')), ['--', '--'])
})
