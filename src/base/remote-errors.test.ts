/**
 * Tests that only a server's own words count as an unknown method.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isUnknownRpcMethod } from './remote-errors.ts'

test('an unknown method is recognized after forwarding, but not where an error quotes its input', () => {
  const text = "rpc: can't find method Hanse.New"
  assert.ok(isUnknownRpcMethod(new Error(`rpc error making call: ${text}`)))
  assert.ok(!isUnknownRpcMethod(text, 'service'))
  assert.ok(!isUnknownRpcMethod(`Invalid name: ${text}`))
})
