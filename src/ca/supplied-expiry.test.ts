/**
 * Tests when a certificate that a user has supplied counts as expiring.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAY_MS, HOUR_MS } from '#base'
import { SuppliedExpiryTracker } from './supplied-expiry.ts'

const file = (notAfterMs: number) => ({ gateway: 'edge', name: 'shop', notAfterMs })

test("a file's lifetime counts from when it was first seen, so a short-lived one is no problem at once", () => {
  const tracker = new SuppliedExpiryTracker()
  const states = Array.from({ length: 25 }, (_, hours) => tracker.list([file(DAY_MS)], hours * HOUR_MS)[0]?.state)
  assert.deepEqual(states, [...Array(22).fill('ok'), 'soon', 'soon', 'expired'])
})

test('the instance whose certificate expires first counts, and an unknown one does not', () => {
  const unknown = { gateway: 'edge', name: 'other', unknownReason: 'no reports' }
  const listed = new SuppliedExpiryTracker().list([file(DAY_MS), file(HOUR_MS), file(2 * DAY_MS), unknown], 0)
  assert.deepEqual(
    listed.map(({ name, notAfterMs }) => [name, notAfterMs]),
    [['edge/shop', HOUR_MS]],
  )
})
