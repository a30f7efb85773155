/**
 * Timeouts of calls to another datacenter, and the wait time that is forwarded with them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NS_PER_MS } from '#base'
import { blockingQueryWaitMs, forwardedArgsAndTimeout } from './timeouts.ts'

const waits = { defaultMs: 16_000, maxMs: 32_000, callMs: 5_000 }

test('blockingQueryWaitMs() returns the requested wait or the default, capped at the limit', () => {
  assert.equal(blockingQueryWaitMs(waits, 0), 16_000)
  assert.equal(blockingQueryWaitMs(waits, 2 * NS_PER_MS), 2)
  assert.equal(blockingQueryWaitMs(waits, 64_000 * NS_PER_MS), 32_000)
})

test('forwardedArgsAndTimeout() gives a non-blocking call rpc_client_timeout and leaves its arguments unchanged', () => {
  for (const args of [{}, { MinQueryIndex: 0, MaxQueryTime: 0 }, { MinQueryIndex: 0, MaxQueryTime: NS_PER_MS }]) {
    assert.deepEqual(forwardedArgsAndTimeout(waits, args), { args, timeoutMs: 5_000, blocks: false })
  }
})

test('forwardedArgsAndTimeout() forwards the effective wait, and its timeout covers the wait, jitter and transit', () => {
  for (const [asked, meant] of [
    [0, 16_000],
    [8_000, 8_000],
    [64_000, 32_000],
  ] as const) {
    assert.deepEqual(forwardedArgsAndTimeout(waits, { MinQueryIndex: 7, MaxQueryTime: asked * NS_PER_MS }), {
      args: { MinQueryIndex: 7, MaxQueryTime: meant * NS_PER_MS },
      timeoutMs: meant + meant / 16 + 7_000,
      blocks: true,
    })
  }
})
