/**
 * Tests the values of the setting `defaults`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isShorthandOn, rejectShorthandOff } from './shorthand.ts'

test('isShorthandOn() accepts every value that a release has documented, and no other', () => {
  for (const value of ['0.3', '0.4', '0.5', '0.6']) assert.equal(isShorthandOn(value), true, value)
  for (const value of [undefined, '', '0.2']) assert.equal(isShorthandOn(value), false, value)
  for (const value of ['0.7', '0.1', '0.60', 'true'])
    assert.throws(() => isShorthandOn(value), { code: 'DEFAULTS_UNKNOWN' }, value)
})

test('rejectShorthandOff() names the switches for the value that would leave them off', () => {
  for (const value of [undefined, '', '0.3', '0.6']) rejectShorthandOff(value, 'set a switch')
  assert.throws(() => rejectShorthandOff('0.2', 'set a switch'), {
    code: 'DEFAULTS_UNPROTECTED',
    message: /TLS, ACLs, gossip encryption and namespaces/,
    hint: 'omit -defaults, and set a switch',
  })
  assert.throws(() => rejectShorthandOff('0.7', 'set a switch'), { code: 'DEFAULTS_UNKNOWN' })
})
