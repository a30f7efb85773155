/**
 * Tests the commit queue: limits on count and bytes, and batching in order.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCodeOf } from '#base'
import { CommitQueue, MAX_QUEUED_BYTES, MAX_QUEUED_TRANSACTIONS } from './commit-queue.ts'

const waiting = (bytes: number, reject: (error: unknown) => void = () => {}) => ({
  transaction: { writes: [] },
  bytes,
  resolve: () => {},
  reject,
})

function fill(queue: CommitQueue, bytes: number): string | undefined {
  try {
    for (let count = 0; count <= MAX_QUEUED_TRANSACTIONS; count++) queue.add(waiting(bytes))
  } catch (error) {
    return errorCodeOf(error)
  }
  return undefined
}

test('add() rejects transactions beyond the count and byte limits, and accepts them again when there is room', () => {
  const many = new CommitQueue()
  assert.equal(fill(many, 1), 'STORE_BUSY')
  assert.equal(many.length, MAX_QUEUED_TRANSACTIONS)
  const large = new CommitQueue()
  assert.equal(fill(large, 1_000_000), 'STORE_BUSY')
  assert.equal(large.length, Math.floor(MAX_QUEUED_BYTES / 1_000_000))
  large.take()
  large.add(waiting(1_000_000))
})

test('take() batches in order within its limits, and a large transaction is its own batch', () => {
  const queue = new CommitQueue()
  const large = waiting(9_000_000)
  const small = Array.from({ length: 600 }, () => waiting(10))
  queue.add(large)
  for (const queued of small) queue.add(queued)
  assert.deepEqual(queue.take(), { batch: [large], bytes: 9_000_000 })
  assert.deepEqual(queue.take(), { batch: small.slice(0, 512), bytes: 5_120 })
  assert.deepEqual(queue.take(), { batch: small.slice(512), bytes: 880 })
  assert.deepEqual(queue.take(), { batch: [], bytes: 0 })
})

test('fail() rejects all queued transactions', () => {
  const queue = new CommitQueue()
  const refused: unknown[] = []
  for (let count = 0; count < 3; count++) queue.add(waiting(1, (error) => refused.push(error)))
  queue.fail('broken')
  assert.deepEqual(refused, ['broken', 'broken', 'broken'])
  assert.equal(queue.length, 0)
})
