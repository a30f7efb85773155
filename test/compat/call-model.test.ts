/**
 * Tests for the model that checks requests in the chaos test: it is strict outside changes, and a disturbance never
 * excuses a denied call that succeeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CallModel, type Outcome, SETTLE_MS } from './call-model.ts'

const CALL = 'web api'

function modelAt0() {
  let nowMs = 0
  const model = new CallModel([CALL], () => nowMs)
  const lasting = (ms: number) => async () => {
    nowMs += ms
  }
  const isWrong = (outcome: Outcome, fromMs: number, untilMs = fromMs) =>
    model.isWrong({ call: CALL, outcome, fromMs, untilMs })
  return { model, lasting, isWrong }
}

test('a denied call may succeed until one second after the change, but not later', async () => {
  const { model, lasting, isWrong } = modelAt0()
  await lasting(10)()
  await model.become(new Map([[CALL, 'failed']]), lasting(100))
  const settledMs = 110 + SETTLE_MS
  assert.deepEqual([isWrong('failed', 5), isWrong('failed', 5, 20), isWrong('failed', 20)], [true, false, false])
  assert.deepEqual([isWrong('answered', settledMs), isWrong('answered', settledMs + 1)], [false, true])
  assert.equal(isWrong('answered', settledMs + 1, settledMs + 9_000), true)
})

test('during a disturbance a call may fail, but a denied call never succeeds', async () => {
  const { model, lasting, isWrong } = modelAt0()
  await model.disturb([CALL], lasting(100))
  assert.deepEqual([isWrong('failed', 50), isWrong('failed', 101 + SETTLE_MS)], [false, true])
  await model.become(new Map([[CALL, 'failed']]), lasting(0))
  await lasting(5_000)()
  await model.disturb([CALL], lasting(100))
  assert.equal(isWrong('answered', 5_150), true)
})
