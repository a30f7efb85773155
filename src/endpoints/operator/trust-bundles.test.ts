/**
 * Peer trust bundle requests, which client agents repeat in a loop.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '#base'
import { TRUST_BUNDLE_REPEAT_DELAY_MS, TrustBundleHandler } from './trust-bundles.ts'

test('TrustBundleHandler responds to a first request immediately, and delays a repeated request', async () => {
  const clock = new ManualClock()
  const bundles = new TrustBundleHandler(clock)
  const ended = new AbortController()
  const ask = (service: string) => bundles.serve({ message: Buffer.from(service), signal: ended.signal }).next()
  assert.deepEqual(await ask('mesh-gateway'), { value: Buffer.alloc(0), done: false })
  assert.equal((await ask('web')).done, false)
  const again = ask('mesh-gateway')
  const later = new Promise((resolve) => setImmediate(resolve, 'later'))
  assert.equal(await Promise.race([again, later]), 'later')
  clock.advance(TRUST_BUNDLE_REPEAT_DELAY_MS)
  assert.equal((await again).done, false)
  const cancelled = ask('web')
  ended.abort()
  await assert.rejects(cancelled)
})
