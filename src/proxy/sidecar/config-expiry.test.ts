/**
 * Tests when the last proxy config expires: the grace period starts at the first denial or outage, and later failures
 * do not extend it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type LogFields, type Logger, ManualClock, silentLogger } from '#base'
import { ProxyConfigExpiry } from './config-expiry.ts'

function control() {
  const clock = new ManualClock()
  const reasons: unknown[] = []
  const log: Logger = { ...silentLogger, warn: (_, fields?: LogFields) => void reasons.push(fields?.['reason']) }
  let over = 0
  const made = new ProxyConfigExpiry({ refused: 60_000, unreachable: 3_600_000 }, { clock, log }, () => over++)
  return { made, clock, reasons, over: () => over }
}

test('ProxyConfigExpiry counts from the first denial, and a later outage does not extend the deadline', () => {
  const { made, clock, reasons, over } = control()
  made.renewed()
  made.failed('unreachable', 'connection refused')
  clock.advance(3_000_000)
  made.failed('refused', 'ACL not found')
  clock.advance(30_000)
  made.failed('unreachable', 'connection refused')
  made.failed('refused', 'Permission denied')
  made.failed('refused', 'Permission denied')
  clock.advance(29_999)
  assert.equal(over(), 0)
  clock.advance(1)
  assert.equal(over(), 1)
  made.failed('refused', 'Permission denied')
  clock.advance(3_600_000)
  assert.equal(over(), 1)
  assert.deepEqual(reasons, ['connection refused', 'ACL not found', 'connection refused', 'Permission denied'])
})

test('ProxyConfigExpiry resets when the config is renewed, and never expires before the first config', () => {
  const { made, clock, over } = control()
  made.failed('refused', 'ACL not found')
  clock.advance(3_600_000)
  assert.equal(over(), 0)
  made.renewed()
  made.failed('refused', 'ACL not found')
  clock.advance(59_000)
  made.renewed()
  clock.advance(59_000)
  made.failed('refused', 'ACL not found')
  clock.advance(59_000)
  assert.equal(over(), 0)
  clock.advance(1_000)
  assert.equal(over(), 1)
})
