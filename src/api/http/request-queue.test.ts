/**
 * Batching of concurrent writes. See fast-path-exchange.test.ts for the behavior on connections.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WriteBatcher } from './request-queue.ts'

test('a write that throws does not block the rest of its batch', (context) => {
  context.mock.timers.enable({ apis: ['setImmediate'] })
  const gathering = new WriteBatcher()
  const begun: string[] = []
  for (const name of ['before', 'throws', 'after']) {
    gathering.add(() => {
      begun.push(name)
      if (name === 'throws') throw new Error('of one connection')
    })
  }
  assert.deepEqual(begun, [])
  assert.throws(() => context.mock.timers.tick(0), /of one connection/)
  context.mock.timers.tick(0)
  assert.deepEqual(begun, ['before', 'throws', 'after'])
})
