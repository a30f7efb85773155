/**
 * The only instance of a remote service restarts behind its datacenter's only gateway: real Envoys reach it again
 * immediately, however often it restarts.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { eventually } from '../support/eventually.ts'
import { ChaosWorld } from './chaos-world.ts'

const CALL = 'api web'
const TIMES = 3
const PAUSE_MS = 20
/** If outlier detection ejected the only gateway, the ejection would last a second, and longer each time. */
const OBSERVED_MS = 3_000
const world = new ChaosWorld()
before(() => world.start())
after(() => world.stop())

test('a restarted service is reachable immediately through the only gateway', async () => {
  for (let time = 0; time < TIMES; time++) {
    let isBack = false
    const restart = world.restartSidecar('web').finally(() => {
      isBack = true
    })
    // These calls fail, which could make the gateway look unhealthy.
    while (!isBack) {
      await world.call(CALL)
      await delay(PAUSE_MS)
    }
    await restart
    await eventually('the call succeeds', async () => assert.equal(await world.call(CALL), 'answered'), {
      timeoutMs: 1_000,
    })
    const untilMs = performance.now() + OBSERVED_MS
    while (performance.now() < untilMs) {
      assert.equal(await world.call(CALL), 'answered')
      await delay(PAUSE_MS)
    }
  }
})
