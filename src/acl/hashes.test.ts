/**
 * The memory of content hashes. recorded-writes.test.ts checks their values.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACLPolicy } from '#codec'
import { policyHash } from './hashes.ts'

test("a hash keeps no slab of Node's buffer pool in memory", () => {
  assert.equal(policyHash(ACLPolicy.of()).buffer.byteLength, 32)
})
