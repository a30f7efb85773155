/**
 * Tests that the change log never returns an incomplete list.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChangeLog } from './change-log.ts'

test('ChangeLog.since() knows nothing from before a load, or of a transaction that it has partly dropped', () => {
  const log = new ChangeLog<number>()
  log.startAt(10)
  assert.deepEqual([log.since(9), log.since(10)], [undefined, []])
  for (let key = 0; key < 9_000; key++) log.add(11 + Math.floor(key / 1_000), key)
  assert.deepEqual([log.since(14), log.since(15)?.length, log.since(19)], [undefined, 4_000, []])
})
