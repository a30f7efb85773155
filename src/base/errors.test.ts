/**
 * The message of anything that was thrown.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorMessageOf } from './errors.ts'

test('errorMessageOf() joins the inner messages of an AggregateError that has no message', () => {
  const refused = ['127.0.0.1:1', '[::1]:1'].map((address) => new Error(`connect ECONNREFUSED ${address}`))
  assert.equal(
    errorMessageOf(new AggregateError(refused)),
    'connect ECONNREFUSED 127.0.0.1:1, connect ECONNREFUSED [::1]:1',
  )
  assert.equal(errorMessageOf(new AggregateError(refused, 'both')), 'both')
})
