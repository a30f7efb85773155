/**
 * Capture groups with RE2 semantics, compared with the JavaScript engine on patterns that both support.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { RegexCompileError } from './re2-parse.ts'
import { compileCapturingRegex, MAX_CAPTURING_REGEX_INPUT_LENGTH } from './regex-groups.ts'

test('compileCapturingRegex() returns the whole match and each group, greedy or lazy as the pattern specifies', () => {
  const cases: [pattern: string, text: string, groups: string[] | undefined][] = [
    ['^geo-db-(.*?)-([^\\-]+?)$', 'geo-db-customer-primary', ['geo-db-customer-primary', 'customer', 'primary']],
    ['(a+)(a*)', 'xaaa', ['aaa', 'aaa', '']],
    ['(a+?)(a*)', 'xaaa', ['aaa', 'a', 'aa']],
    ['(?:a|(b))(?P<name>c)', 'ac', ['ac', '', 'c']],
    ['(a|ab)(c|bcd)', 'abcd', ['abcd', 'a', 'bcd']],
    ['(é😀)(.)', 'xé😀😀', ['é😀😀', 'é😀', '😀']],
    ['(?i)(WEB)-\\d{2}', 'my-web-42', ['web-42', 'web']],
    ['^a$', 'b', undefined],
    ['', 'abc', ['']],
  ]
  for (const [pattern, text, groups] of cases) assert.deepEqual(compileCapturingRegex(pattern)(text), groups, pattern)
})

test('compileCapturingRegex() has limits for pattern and text', () => {
  assert.throws(() => compileCapturingRegex('(a{1000}){2}'), RegexCompileError)
  assert.throws(() => compileCapturingRegex('(a'), RegexCompileError)
  assert.equal(compileCapturingRegex('a')('a'.repeat(MAX_CAPTURING_REGEX_INPUT_LENGTH + 1)), undefined)
})

test('compileCapturingRegex() fuzz: agrees with the JavaScript engine on random patterns that both support', () => {
  const random = seededRandom(11)
  const pick = (from: string) => from[random.int(from.length)] ?? ''
  const piece = (depth: number): string => {
    // Groups are never repeated, because the engines differ on repetitions of an empty group.
    if (depth < 3 && random.int(3) === 0) return `(${pattern(depth + 1)})`
    return pick('abc.') + (random.int(3) === 0 ? `${pick('?*+')}${random.int(2) === 0 ? '?' : ''}` : '')
  }
  const pattern = (depth: number): string => {
    const parts = Array.from({ length: 1 + random.int(3) }, () => piece(depth)).join('')
    return random.int(5) === 0 ? `${parts}|${piece(depth)}` : parts
  }
  for (let round = 0; round < 3000; round++) {
    const source = pattern(0)
    const text = Array.from({ length: random.int(8) }, () => pick('abcd')).join('')
    const groups = compileCapturingRegex(source)(text)
    const expected = new RegExp(source).exec(text)
    assert.deepEqual(
      groups,
      expected ? Array.from(expected, (group) => group ?? '') : undefined,
      `${source} on ${text}`,
    )
  }
})
