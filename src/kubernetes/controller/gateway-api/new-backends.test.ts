/**
 * Tests that routes wait for the endpoints of a new backend, once and for a limited time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock } from '#base'
import { GatewayBackend, GatewayRule, GatewayTarget, KubernetesRoute } from '#codec'
import { NewBackendGate } from './new-backends.ts'

test('a route waits until its new backend is published, or the wait times out', async ({ signal }) => {
  const clock = new ManualClock(0, 0)
  const gate = new NewBackendGate()
  gate.isPublished = (key) => key === 'a/canary' && clock.nowMs() >= 300
  async function waitedMs(Record: string): Promise<number> {
    const Backends = [GatewayBackend.of({ Target: GatewayTarget.of({ Record }) })]
    const startMs = clock.nowMs()
    const waiting = gate.wait(() => [KubernetesRoute.of({ Rules: [GatewayRule.of({ Backends })] })], { clock, signal })
    while (await Promise.race([waiting, setImmediate(true)])) clock.advance(100)
    return clock.nowMs() - startMs
  }
  assert.deepEqual([await waitedMs('a/canary'), await waitedMs('a/stuck'), await waitedMs('a/stuck')], [300, 5_000, 0])
})
