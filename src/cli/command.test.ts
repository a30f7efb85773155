/**
 * Tests Go-style flag parsing and closest-match suggestions, and fuzzes command lines.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { closestMatch, HanseError, seededRandom } from '#base'
import { type Command, checkArgumentCount, type FlagSpecs, parseFlags } from './command.ts'

const SPECS: FlagSpecs = {
  name: { kind: 'string', help: 'a text' },
  wan: { kind: 'bool', help: 'yes or no' },
  port: { kind: 'number', help: 'a number' },
  tag: { kind: 'list', help: 'several' },
}

const refused = (code: string, message?: RegExp) => (error: unknown) =>
  error instanceof HanseError && error.code === code && (message === undefined || message.test(error.message))

test('parseFlags() accepts -flag value, -flag=value, --flag, and a boolean flag without a value', () => {
  const { flags, args } = parseFlags(
    ['-name', 'a', '--port=80', '-wan', '-tag=x=y', '-tag', 'z', 'rest', '-wan'],
    SPECS,
  )
  assert.equal(flags.string('name'), 'a')
  assert.equal(flags.number('port'), 80)
  assert.equal(flags.bool('wan'), true)
  assert.deepEqual(flags.list('tag'), ['x=y', 'z'])
  assert.deepEqual(args, ['rest', '-wan'])
})

test('parseFlags() stops at -- and at a single dash', () => {
  assert.deepEqual(parseFlags(['-wan', '--', '-name'], SPECS).args, ['-name'])
  assert.deepEqual(parseFlags(['-', '-wan'], SPECS).args, ['-', '-wan'])
})

test('parseFlags() reads flags after arguments only for commands that allow it', () => {
  const specs = { dc: { kind: 'string', help: '' } } as const
  assert.deepEqual(parseFlags(['FILE', '-dc', 'dc2'], specs).args, ['FILE', '-dc', 'dc2'])
  const { flags, args } = parseFlags(['FILE', '-dc', 'dc2', '-', '--', '-x'], specs, { flagsAnywhere: true })
  assert.deepEqual([flags.string('dc'), args], ['dc2', ['FILE', '-', '-x']])
})

test('parseFlags() keeps the last value of a repeated flag, and accepts an empty value', () => {
  assert.equal(parseFlags(['-name=a', '-name='], SPECS).flags.string('name'), '')
  for (const [text, value] of [
    ['true', true],
    ['T', true],
    ['1', true],
    ['false', false],
    ['F', false],
    ['0', false],
  ] as const) {
    assert.equal(parseFlags([`-wan=${text}`], SPECS).flags.bool('wan'), value)
  }
})

test('parseFlags() rejects unknown flags and explains invalid values', () => {
  assert.throws(() => parseFlags(['-nme', 'a'], SPECS), refused('FLAG_UNKNOWN', /"-nme"/))
  assert.throws(() => parseFlags(['-toString'], SPECS), refused('FLAG_UNKNOWN'))
  assert.throws(() => parseFlags(['-name'], SPECS), refused('FLAG_VALUE', /a value is required/))
  assert.throws(() => parseFlags(['-wan=yes'], SPECS), refused('FLAG_VALUE', /"yes" is not true or false/))
  for (const bad of ['1.5', '', 'x', '9'.repeat(20), '9'.repeat(400)]) {
    assert.throws(() => parseFlags([`-port=${bad}`], SPECS).flags.number('port'), refused('FLAG_VALUE', /an integer/))
  }
})

test('Flags.pairs() and choice() reject invalid pairs and choices', () => {
  const { flags } = parseFlags(['-tag=a=b=c', '-tag=d='], SPECS)
  assert.deepEqual(flags.pairs('tag'), [
    ['a', 'b=c'],
    ['d', ''],
  ])
  for (const bad of ['a', '=b', '']) {
    assert.throws(() => parseFlags([`-tag=${bad}`], SPECS).flags.pairs('tag'), refused('FLAG_VALUE'))
  }
  assert.equal(flags.choice('name', ['pretty', 'json']), 'pretty')
  const given = parseFlags(['-name=xml'], SPECS).flags
  assert.throws(() => given.choice('name', ['pretty', 'json']), refused('FLAG_VALUE', /pretty or json/))
})

test('checkArgumentCount() validates the number of arguments', () => {
  const command: Command = { name: 'x', flags: {}, run: async () => 0 }
  checkArgumentCount(command, [])
  assert.throws(() => checkArgumentCount(command, ['a']), refused('ARGUMENT_COUNT', /takes no arguments, but got 1/))
  const several: Command = { ...command, args: [1, Number.POSITIVE_INFINITY] }
  checkArgumentCount(several, ['a', 'b', 'c'])
  assert.throws(
    () => checkArgumentCount(several, []),
    refused('ARGUMENT_COUNT', /takes 1 or more arguments, but got 0/),
  )
})

test('closestMatch() matches typos and prefixes, but not unrelated words', () => {
  const known = ['members', 'monitor', 'up', 'info']
  assert.equal(closestMatch('membrs', known), 'members')
  assert.equal(closestMatch('memb', known), 'members')
  assert.equal(closestMatch('inof', known), 'info')
  assert.equal(closestMatch('x', known), '')
  assert.equal(closestMatch('kubernetes', known), '')
  assert.equal(closestMatch('', known), '')
})

test('parseFlags() only throws its documented errors, for any input', () => {
  const random = seededRandom(7)
  const parts = [
    '-',
    '--',
    '=',
    'name',
    'wan',
    'port',
    'tag',
    'true',
    '',
    '-1',
    '\u0000',
    'ä',
    '__proto__',
    '🙂',
    '"',
    '1e9',
  ]
  for (let round = 0; round < 20_000; round++) {
    const word = () => Array.from({ length: random.int(5) }, () => parts[random.int(parts.length)]).join('')
    const words = Array.from({ length: random.int(6) }, word)
    try {
      const { flags, args } = parseFlags(words, SPECS)
      assert.ok(args.length <= words.length)
      for (const name of Object.keys(SPECS)) {
        assert.ok(flags.list(name).length <= words.length)
        flags.bool(name)
      }
      assert.ok(Number.isInteger(flags.number('port') ?? 0))
      flags.pairs('tag')
    } catch (error) {
      assert.ok(error instanceof HanseError && /^FLAG_(UNKNOWN|VALUE)$/.test(error.code), String(error))
    }
  }
})

test('closestMatch() is bounded for a very long word', () => {
  assert.equal(closestMatch('x'.repeat(100_000), Object.keys(SPECS)), '')
})
