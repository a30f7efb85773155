/**
 * A service of another datacenter whose only instance comes back, behind its only gateway: real Envoys call it at once, however
 * often that happens.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { ChaosWorld } from './chaos-world.ts'

const CALL = 'api web'
const TIMES = 3
const PAUSE_MS = 20
/** Callers that leave their only gateway out do so for a second, and longer each time. */
const OBSERVED_MS = 3_000
const world = new ChaosWorld()
before(() => world.start())
after(() => world.stop())

test('a service that is back is called at once through the only gateway', async () => {
  for (let time = 0; time < TIMES; time++) {
    let isBack = false
    const restart = world.restartSidecar('web').finally(() => {
      isBack = true
    })
    // Calls fail meanwhile, by which a gateway may seem to be the one that is gone.
    while (!isBack) {
      await world.call(CALL)
      await delay(PAUSE_MS)
    }
    await restart
    await eventually('it is called', async () => assert.equal(await world.call(CALL), 'answered'), { timeoutMs: 1_000 })
    const untilMs = performance.now() + OBSERVED_MS
    while (performance.now() < untilMs) {
      assert.equal(await world.call(CALL), 'answered')
      await delay(PAUSE_MS)
    }
  }
})
