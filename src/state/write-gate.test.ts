/**
 * Tests that writers which need several keys make progress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as commit } from 'node:timers/promises'
import { WriteGate } from './write-gate.ts'

test('writers that wait in the queues of two keys do not keep yielding to each other', async () => {
  const gate = new WriteGate()
  let attempts = 0
  // The loop of State.write().
  const write = async (keys: readonly string[]) => {
    let waited: string | undefined
    for (;;) {
      assert.ok(++attempts < 1_000, 'no writer gets its keys')
      const blockedBy = gate.blockedBy(keys, waited)
      if (blockedBy === undefined) gate.hold(keys)
      if (waited !== undefined) gate.wakeNext(waited)
      if (blockedBy === undefined) break
      await gate.waitFor(blockedBy)
      waited = blockedBy
    }
    await commit()
    gate.release(keys)
  }
  await Promise.all(Array.from({ length: 12 }, (_, at) => write(at % 2 === 0 ? ['a', 'b'] : ['b', 'a'])))
  assert.equal(gate.blockedBy(['a', 'b']), undefined)
})
