/**
 * Tests that a key covers its whole value.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOf } from './encoded-part.ts'

test('keyOf() tells bigints apart, and does not compile for a nested Set', () => {
  assert.notEqual(keyOf({ Hash: 2n ** 63n }), keyOf({ Hash: 2n ** 63n + 1n }))
  // @ts-expect-error: the key would not cover the names
  keyOf({ Services: [{ Names: new Set(['web']) }] })
})
