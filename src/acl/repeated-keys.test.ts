/**
 * Tests policies that repeat a key. The decisions for valid rules are those that Consul 1.7.3 made.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { compileAuthorizer } from './compile-authorizer.ts'
import { findIgnoredRules, parsePolicyRules } from './rules.ts'

const authorizerOf = (text: string) => compileAuthorizer([parsePolicyRules(text)], { defaultPolicy: 'deny' })
const DENY = '"key_prefix":{"s":{"policy":"deny"}}'
const READ = '"key_prefix":{"":{"policy":"read"}}'

test('all blocks of a repeated keyword or name apply', () => {
  for (const text of [
    `{${DENY},${READ}}`,
    `{"key_prefix":[{"s":[{"policy":"deny"}]}],${READ}}`,
    `{${DENY},"key_prefix":[],${READ}}`,
    `{${DENY},"key_prefix":{},${READ}}`,
    '{"key_prefix":{"s":{"policy":"deny"},"s":{"policy":"read"}}}',
    'key_prefix "s" {policy="deny"} key_prefix=[] key_prefix "" {policy="read"}',
  ])
    assert.equal(authorizerOf(text).keyRead('s'), false, text)
  assert.ok(authorizerOf(`{${READ},"key_prefix":{"x":{"policy":"deny"}}}`).keyRead('s'))
})

test('the last level wins, whatever the case of its key', () => {
  for (const [text, isAllowed] of [
    ['{"key":{"s":{"policy":"deny","policy":"read"}}}', true],
    ['key "s" {policy="read" Policy="deny"}', false],
    ['key "s" {Policy="deny" policy="read"}', true],
    ['operator="deny" operator="read"', true],
    ['operator="read" Operator="read" operator="deny"', false],
    ['operator="read" Operator=""', false],
  ] as const) {
    const allows = authorizerOf(text)
    assert.equal(allows.keyRead('s') || allows.operatorRead(), isAllowed, text)
    assert.equal(findIgnoredRules(text).repeated.length, 1, text)
  }
})

test('a stored policy with an invalid occurrence of a key stays usable, with all its valid rules', () => {
  for (const text of [
    `{${DENY},"key_prefix":null,${READ}}`,
    `{"key_prefix":{"x":{"policy":"bad"},"s":{"policy":"deny"}},${READ}}`,
    'key "s" {policy="deny" Policy="bad"} key_prefix "" {policy="read"}',
  ]) {
    const allows = authorizerOf(text)
    assert.deepEqual([allows.keyRead('s'), allows.keyRead('a')], [false, true], text)
    assert.equal(findIgnoredRules(text).repeated.length, 1, text)
  }
})

test('an earlier block cannot hide an unknown restriction or a misspelt level of intentions', () => {
  const before = (body: string) => `{"service":{"a":{"policy":"write",${body}}},"service":{}}`
  assert.deepEqual(findIgnoredRules(before('"intention":"deny"')).unknown, [
    { path: 'service.a.intention', restricts: true },
  ])
  assert.equal(parsePolicyRules(before('"intentions":"denny"')).named[0]?.intentions, 'deny')
})

test('a line-by-line translation from HCL to JSON keeps every rule (property)', () => {
  const random = seededRandom(87)
  const pick = (...words: readonly string[]) => words[random.int(words.length)]
  for (let round = 0; round < 200; round++) {
    const lines = Array.from({ length: 1 + random.int(8) }, () => [
      pick('key', 'key_prefix', 'Key', 'service', 'node_prefix'),
      pick('', 'a', '7', '__proto__'),
      pick('deny', 'read', 'write'),
    ])
    const hcl = lines.map(([word, name, level]) => `${word} "${name}" { policy = "${level}" }`).join('\n')
    const json = `{${lines.map(([word, name, level]) => `"${word}": {"${name}": {"policy": "${level}"}}`)}}`
    assert.equal(parsePolicyRules(json).named.length, lines.length, json)
    const sorted = (text: string) =>
      parsePolicyRules(text)
        .named.map((rule) => JSON.stringify(rule))
        .sort()
    assert.deepEqual(sorted(json), sorted(hcl))
    assert.deepEqual([findIgnoredRules(json).repeated, findIgnoredRules(hcl).repeated], [[], []])
  }
})
