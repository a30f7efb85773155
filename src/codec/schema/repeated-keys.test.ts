/**
 * Tests that a repetition is reported exactly if the decoder loses a value.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { parseHcl } from '../hcl/hcl.ts'
import { lenientStruct, list, map, text } from '../shapes/config-entry-fields.ts'
import { findRepeatedKeys } from './repeated-keys.ts'

const Rule = lenientStruct('Rule', { PathPrefix: text, Action: text, Meta: map(text) })
const Entry = lenientStruct('Entry', { Name: text, Rules: list(Rule), ByName: map(Rule) })
const parse = (source: string) => parseHcl(source, { file: 'entry' })

test('findRepeatedKeys() reports a document exactly if one of its values is lost (property)', () => {
  const random = seededRandom(87)
  const outcomes = new Set<string>()
  for (let round = 0; round < 2_000; round++) {
    const isJson = round % 2 === 0
    const written: string[] = []
    const value = () => written[written.push(`"v${written.length}"`) - 1]!
    const object = (fields: Readonly<Record<string, () => string>>) => () => {
      const choices = Object.entries(fields)
      const members = Array.from({ length: 1 + random.int(3) }, () => choices[random.int(choices.length)]!)
      return `{${members.map(([key, make]) => `"${key}" ${isJson ? ':' : '='} ${make()}`)}}`
    }
    const rule = object({ PathPrefix: value, path_prefix: value, Action: value, Meta: object({ a: value, A: value }) })
    const ByName = () => `{"${'aAb'[random.int(3)]}" ${isJson ? ':' : '='} ${rule()}}`
    const whole = object({ Name: value, name: value, Rules: rule, rules: () => `[${rule()},${rule()}]`, ByName })()
    const document = parse(isJson ? whole : whole.slice(1, -1))
    const decoded = JSON.stringify(Entry.fromJson(document, '', { unknownKeys: 'refuse' }))
    const isLossy = written.some((each) => !decoded.includes(each))
    assert.equal(findRepeatedKeys(document, Entry).length > 0, isLossy, whole)
    outcomes.add(`${isJson} ${isLossy}`)
  }
  assert.equal(outcomes.size, 4)
})

test('findRepeatedKeys() accepts equal values, and looks inside them', () => {
  assert.deepEqual(findRepeatedKeys(parse('Name = "a" name = "a"'), Entry), [])
  const hidden = '{"Rules":[{"Action":"deny","\\u0041ction":"allow"}],"Rules":[{"Action":"allow"}]}'
  assert.deepEqual(findRepeatedKeys(parse(hidden), Entry), ['Rules[0].Action'])
})
