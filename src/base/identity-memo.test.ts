/**
 * Memoization by input identity: when a value is recomputed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ObjectIdentityMemo } from './identity-memo.ts'

test('a value is computed once for the same inputs, and again for different or additional inputs', () => {
  const made = new ObjectIdentityMemo<object>()
  const [a, b] = [{}, {}]
  const get = (...inputs: readonly object[]) => made.get(inputs, () => ({}))
  const first = get(a, b)
  assert.equal(get(a, b), first)
  const all = new Set([first, get(), get(a), get(b), get(b, a), get(a, {}), get(a, b, a)])
  assert.equal(all.size, 7)
  assert.equal(get(a, b), first)
})

test('a computation that throws is retried', () => {
  const made = new ObjectIdentityMemo<number>()
  const input = {}
  const fail = () => {
    throw new Error('not yet')
  }
  assert.throws(() => made.get([input], fail), /not yet/)
  assert.equal(
    made.get([input], () => 1),
    1,
  )
})
