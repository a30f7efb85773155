/**
 * Tests when terminating pods receive calls.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withTerminatingFallback } from './endpoints.ts'
import type { ResolvedEndpoint } from './types.ts'

test('a terminating pod serves only if neither its target nor a failover target has a healthy endpoint', () => {
  const failing = { Address: '10.0.0.1', Port: 1, Weight: 1, Healthy: false }
  const healthy = { ...failing, Healthy: true }
  const terminating = { ...failing, Terminating: true } as const
  const healthOf = (...targets: ResolvedEndpoint[][]) =>
    withTerminatingFallback(targets.map((Endpoints) => ({ Endpoints }))).flatMap(({ Endpoints }) =>
      Endpoints.map(({ Healthy }) => Healthy),
    )
  assert.deepEqual(healthOf([terminating, healthy]), [false, true])
  assert.deepEqual(healthOf([terminating], [healthy]), [false, true])
  assert.deepEqual(healthOf([terminating, failing], [failing]), [true, false, false])
})
