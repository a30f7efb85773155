/**
 * Tests that writers which need several keys make progress.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as commit } from 'node:timers/promises'
import { KeyWriteLocks } from './write-gate.ts'

/** Returns a function that runs the loop of State.write(). */
function writerOf(gate: KeyWriteLocks) {
  let attempts = 0
  return async (keys: readonly string[]) => {
    const turn = gate.nextTurn()
    let waited: string | undefined
    for (;;) {
      assert.ok(++attempts < 1_000, 'no writer gets its keys')
      const blockedBy = gate.blockedBy(keys, waited)
      if (blockedBy === undefined) gate.hold(keys)
      if (waited !== undefined) gate.wakeNext(waited)
      if (blockedBy === undefined) break
      await gate.waitFor(blockedBy, turn)
      waited = blockedBy
    }
    await commit()
    gate.release(keys)
  }
}

test('writers that wait in the queues of two keys do not keep yielding to each other', async () => {
  const gate = new KeyWriteLocks()
  const write = writerOf(gate)
  await Promise.all(Array.from({ length: 12 }, (_, at) => write(at % 2 === 0 ? ['a', 'b'] : ['b', 'a'])))
  assert.equal(gate.blockedBy(['a', 'b']), undefined)
})

test('a stream of writers that queue for another key does not starve the writers of a key that they share', async () => {
  const write = writerOf(new KeyWriteLocks())
  let written = 0
  const stream = Array.from({ length: 3 }, async () => {
    for (; written < 100; written++) await write(['a', 'b'])
  })
  await Promise.all([write(['b']), write(['b'])])
  const overtaking = written
  await Promise.all(stream)
  assert.ok(overtaking < 10, `${overtaking} writes came first`)
})
