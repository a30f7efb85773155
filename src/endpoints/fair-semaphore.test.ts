/**
 * FairSemaphore: limits, ordering among clients, and release of slots whether a task succeeds or fails.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FairSemaphore } from './fair-semaphore.ts'

function turnsOf(limits: { readonly running: number; readonly waiting: number }) {
  const turns = new FairSemaphore(limits, () => new Error('refused'))
  const begun: string[] = []
  const ends = new Map<string, PromiseWithResolvers<void>>()
  return {
    begun,
    take(name: string): Promise<void> {
      const end = Promise.withResolvers<void>()
      ends.set(name, end)
      const task = turns.run(name.slice(0, 1), () => {
        begun.push(name)
        return end.promise
      })
      task.catch(() => {})
      return task
    },
    end: (name: string) => ends.get(name)?.resolve(),
    fail: (name: string) => ends.get(name)?.reject(new Error('failed')),
  }
}

test('FairSemaphore serves clients round-robin, however many tasks one client queues', async () => {
  const { take, end, fail, begun } = turnsOf({ running: 1, waiting: 9 })
  const [first, ...others] = ['a1', 'a2', 'a3', 'b1', 'c1', 'b2'].map(take)
  fail('a1')
  await assert.rejects(Promise.resolve(first), /failed/)
  for (const name of ['a2', 'a3', 'b1', 'c1', 'b2']) end(name)
  await Promise.all(others)
  assert.deepEqual(begun, ['a1', 'a2', 'b1', 'c1', 'a3', 'b2'])
  end('d1')
  const last = take('d1')
  end('d1')
  await last
})

test('FairSemaphore rejects the client with the most queued tasks when the queue is full', async () => {
  const { take, end } = turnsOf({ running: 1, waiting: 3 })
  const [, , , greedy, modest] = ['a1', 'a2', 'a3', 'a4', 'b1'].map(take)
  await assert.rejects(Promise.resolve(greedy), /refused/)
  for (const name of ['a1', 'a2', 'a3', 'b1']) end(name)
  await modest
})
