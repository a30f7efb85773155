/**
 * JSON compared with Go's output and error messages, as recorded and documented.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { writtenEntries } from '../hcl/written-entries.ts'
import { encodeGoJson, parseGoJson, parseJson } from './go-json.ts'
import { MAX_JSON_DEPTH, readJson } from './go-json-reader.ts'

function fault(run: () => unknown) {
  try {
    run()
  } catch (thrown) {
    assert.ok(thrown instanceof HanseError, String(thrown))
    return thrown
  }
  return assert.fail('no error')
}

test('encodeGoJson() escapes as Go does', () => {
  assert.equal(
    encodeGoJson('<a href="x">&\u2028\u2029\u0001\b\f\n\r\t\\'),
    '"\\u003ca href=\\"x\\"\\u003e\\u0026\\u2028\\u2029\\u0001\\b\\f\\n\\r\\t\\\\"',
  )
  assert.equal(encodeGoJson('é😀'), '"é😀"')
  assert.equal(encodeGoJson('a\ud800b'), '"a\\ufffdb"')
  assert.equal(encodeGoJson({ '<k>': 1 }), '{"\\u003ck\\u003e":1}')
})

test('encodeGoJson() writes numbers, bytes, maps and omitted members as Go does', () => {
  assert.equal(
    encodeGoJson([1, -0, 1e21, 1e-7, 0.000001, 1.5, 7412515306198788971n]),
    '[1,-0,1e+21,1e-7,0.000001,1.5,7412515306198788971]',
  )
  assert.equal(encodeGoJson({ a: undefined, b: null, c: [undefined] }), '{"b":null,"c":[null]}')
  assert.equal(
    encodeGoJson(
      new Map([
        ['b', 1],
        ['a', 2],
      ]),
    ),
    '{"a":2,"b":1}',
  )
  assert.equal(encodeGoJson(Buffer.from('hi')), '"aGk="')
  assert.equal(encodeGoJson({ a: [], b: {} }), '{"a":[],"b":{}}')
})

test('encodeGoJson() indents as json.MarshalIndent', () => {
  assert.equal(
    encodeGoJson({ a: [1, { b: 2 }], c: {} }, { indent: '    ' }),
    '{\n    "a": [\n        1,\n        {\n            "b": 2\n        }\n    ],\n    "c": {}\n}',
  )
})

test('encodeGoJson() writes the same text through JSON.stringify and through the custom writer', () => {
  const samples: unknown[] = [
    { a: '<&>\u2028"\\\u0000\b\f\u001f\u007f', b: [1, 1.5, 1e21, null, undefined, true], c: undefined, '<': {} },
    'x\\ud800',
    'x\ud800',
    [],
    {},
    'é',
  ]
  for (const indent of [undefined, '    ']) {
    for (const sample of samples) {
      // A BigInt forces the whole value through the custom writer.
      const own = encodeGoJson([sample, 1n], { indent })
      const fast = encodeGoJson([sample, 1], { indent })
      assert.equal(fast, own)
    }
  }
})

test('encodeGoJson() rejects values that JSON cannot represent', () => {
  assert.equal(fault(() => encodeGoJson(Number.NaN)).message, 'json: unsupported value: NaN')
  assert.equal(fault(() => encodeGoJson([Number.NEGATIVE_INFINITY])).message, 'json: unsupported value: -Inf')
  const cycle: Record<string, unknown> = {}
  cycle['self'] = cycle
  assert.equal(fault(() => encodeGoJson(cycle)).code, 'JSON_ENCODE')
})

test("parseGoJson() fails with Go's error messages", () => {
  const cases: [string, string][] = [
    ['', 'EOF'],
    ['  ', 'EOF'],
    ['{', 'unexpected EOF'],
    ['"abc', 'unexpected EOF'],
    ['{bad', "invalid character 'b' looking for beginning of object key string"],
    ['{"a"}', "invalid character '}' after object key"],
    ['{"a":1 "b"}', `invalid character '"' after object key:value pair`],
    ['[1 2]', "invalid character '2' after array element"],
    ['nul!', "invalid character '!' in literal null (expecting 'l')"],
    ['[01]', "invalid character '1' after array element"],
    ['-x', "invalid character 'x' in numeric literal"],
    ['1.x', "invalid character 'x' after decimal point in numeric literal"],
    ['1ex', "invalid character 'x' in exponent of numeric literal"],
    ['"\\x"', "invalid character 'x' in string escape code"],
    ['"\\u12g4"', "invalid character 'g' in \\u hexadecimal character escape"],
    ['"a\nb"', "invalid character '\\n' in string literal"],
    ['{} x', "invalid character 'x' after top-level value"],
    ["'a'", "invalid character '\\'' looking for beginning of value"],
    ['é', "invalid character 'Ã' looking for beginning of value"],
    ['['.repeat(1_000_000), 'exceeded max depth'],
  ]
  for (const [text, problem] of cases) {
    const thrown = fault(() => parseGoJson(text))
    assert.equal(thrown.message, problem, text.slice(0, 40))
    assert.equal(thrown.code, 'JSON_DECODE')
  }
})

test('parseGoJson() keeps 64-bit integers, odd keys and surrogates', () => {
  assert.deepEqual(parseGoJson('[18446744073709551615, 9007199254740991, 1.5, -3]'), [
    18446744073709551615n,
    9007199254740991,
    1.5,
    -3,
  ])
  const parsed = parseGoJson('{"__proto__": {"x": 1}, "\\ud83d\\ude00": "\\ud800"}')
  assert.deepEqual(Object.entries(parsed ?? {}), [
    ['__proto__', { x: 1 }],
    ['😀', '\ufffd'],
  ])
})

test('parseJson() reports file, line and column, and the positions of keys', () => {
  const [, b] = writtenEntries(parseJson('{\n  "a": [\n    1],\n  "b": {"c": 2}\n}', { file: 'x.json' }))
  assert.deepEqual(b?.position, { line: 4, column: 3 })
  assert.deepEqual(writtenEntries(b?.value)[0]?.position, { line: 4, column: 9 })
  const thrown = fault(() => parseJson('{\n  "a": 1,\n  b: 2}', { file: 'x.json' }))
  assert.equal(thrown.code, 'JSON_SYNTAX')
  assert.equal(
    thrown.message,
    `Cannot parse JSON "x.json" at line 3, column 3: invalid character 'b' looking for beginning of object key string`,
  )
})

test('parseGoJson() gives the same result through JSON.parse and through the strict reader (fuzz)', () => {
  const random = seededRandom(12)
  const seeds = [
    '{"a": [1, -0, 2.5E3, true, null, "x\\u00e9\\n"], "A": {"c": {}, "c": []}, "__proto__": {"x": 1}, "2": 1}',
    '[9007199254740993, 900719925474099, "\\ud83d\\ude00", "\\uD800", "😀", 1e400]',
  ]
  const alphabet = '{}[]",:truefalsn0123.eE+-\\u \n\t\ud800\u0000\ufeffé'
  const options = { empty: 'EOF', truncated: 'unexpected EOF', bigIntegers: true, maxObjects: 6 }
  const said = (read: () => unknown) => {
    try {
      return { value: read() }
    } catch (thrown) {
      return { problem: thrown instanceof Error ? thrown.message : thrown }
    }
  }
  let values = 0
  for (let round = 0; round < 8000; round++) {
    let text = seeds[round % 2] ?? ''
    for (let edit = random.int(4); edit > 0; edit--) {
      const at = random.int(text.length + 1)
      const piece = Array.from({ length: random.int(3) }, () => alphabet[random.int(alphabet.length)]).join('')
      text = text.slice(0, at) + piece + text.slice(at + random.int(3))
    }
    const strict = said(() => readJson(text, options))
    if ('value' in strict) values++
    assert.deepEqual(
      said(() => parseGoJson(text, options.maxObjects)),
      strict,
      JSON.stringify(text),
    )
  }
  assert.ok(values > 1000)
  const deep = (depth: number) => '['.repeat(depth) + ']'.repeat(depth)
  assert.ok(parseGoJson(deep(MAX_JSON_DEPTH)))
  assert.throws(() => parseGoJson(deep(MAX_JSON_DEPTH + 1)), /exceeded max depth/)
})

test('parseGoJson() and parseJson() agree with JSON.parse and only throw their errors (fuzz)', () => {
  const random = seededRandom(11)
  const seed = '{"a": [1, -2.5e3, true, null, "x\\u00e9\\n"], "b": {"c": {}}, "d": 12345678901234567890}'
  const alphabet = '{}[]",:truefalsn0123.eE+-\\u \n\ud800\u0000é'
  for (let round = 0; round < 4000; round++) {
    let text = seed
    for (let edit = 0; edit < 1 + (round % 6); edit++) {
      const at = random.int(text.length + 1)
      const piece = Array.from({ length: random.int(5) }, () => alphabet[random.int(alphabet.length)]).join('')
      text = text.slice(0, at) + piece + text.slice(at + random.int(4))
    }
    let expected: { value: unknown } | undefined
    try {
      expected = { value: JSON.parse(text) }
    } catch {}
    try {
      const value = parseJson(text, { file: 'f' })
      assert.ok(expected, `accepted ${JSON.stringify(text)}`)
      if (text.isWellFormed() && !text.includes('\\u')) assert.deepEqual(value, expected.value)
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError && thrown.code === 'JSON_SYNTAX', String(thrown))
      assert.equal(expected, undefined, `refused ${JSON.stringify(text)}`)
    }
    try {
      encodeGoJson(parseGoJson(text))
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError && thrown.code.startsWith('JSON_'), String(thrown))
    }
  }
})
