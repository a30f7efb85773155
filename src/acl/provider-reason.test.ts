/**
 * Tests which parts of a provider's error response may be logged.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeProviderFailure } from './provider-reason.ts'

const describe = (body: unknown, challenge = '') =>
  describeProviderFailure({ status: 401, body: JSON.stringify(body), challenge }, ['the-secret'])

test('the explanation is one short line without secrets or other fields', () => {
  const body = { error: 'invalid_client', error_description: 'the-secret has\r\nexpired', access_token: 'other' }
  assert.equal(describe(body), 'status 401 (invalid_client: <hidden> has expired)')
  assert.equal(describe({ error: { code: 'Denied', message: 'no consent' } }), 'status 401 (Denied: no consent)')
  assert.equal(describe('', 'Bearer error="invalid_token", error_description="old"'), 'status 401 (invalid_token: old)')
  assert.equal(describe(null), 'status 401')
  assert.ok(describe({ message: 'word '.repeat(10_000) }).length < 600)
})
