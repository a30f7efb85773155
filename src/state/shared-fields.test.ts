/**
 * Tests that stored records share equal fields, and retain no larger buffer.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { shareEqualFields } from '#base'
import { ACLToken } from '#codec'
import { aclTokensTable } from './acl/acl-declarations.ts'
import { deepFreeze } from './records.ts'

test('shareEqualFields() shares exactly the equal parts, and changes no value', () => {
  const texts = '{} [] null 0 "" [1] [1,2] {"0":1} {"a":1} {"a":1,"b":[]} {"b":[],"a":1} {"__proto__":{}}'.split(' ')
  for (const text of texts) {
    for (const other of texts) {
      const record = { inner: { id: 1, part: JSON.parse(text) } }
      const similar = deepFreeze({ inner: { id: 2, part: JSON.parse(other) } })
      assert.equal(shareEqualFields(record, similar), false)
      assert.equal(JSON.stringify(record), `{"inner":{"id":1,"part":${text}}}`)
      assert.equal(record.inner.part === similar.inner.part, text === other)
    }
  }
})

test("a stored token's hash shares no memory with other buffers", () => {
  const Hash = Buffer.from('a'.repeat(32))
  const stored = aclTokensTable.compact?.(ACLToken.of({ Hash })).Hash
  assert.deepEqual(stored, Hash)
  assert.equal(stored?.buffer.byteLength, Hash.length)
})
