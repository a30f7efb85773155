/**
 * The UI's editors do not drop the first value of a repeated key.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseTypedJson } from '../../ui/parts/repeated-key.ts'

test('parseTypedJson() rejects a key only if the same object repeats it', () => {
  const valid = { a: 'a', b: [{ a: '}"a":\\' }, { a: { c: 1 } }], c: 1 }
  assert.deepEqual(parseTypedJson(JSON.stringify(valid)), valid)
  assert.throws(() => parseTypedJson('{"a":{"b":"{"},\n"\\u0061" :2}'), /is repeated on line 2/)
})
