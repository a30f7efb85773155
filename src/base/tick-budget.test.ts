/**
 * The per-tick budget delays a client with many tasks, but not other clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { PerTickTaskLimiter } from './tick-budget.ts'

test('tasks beyond the budget of one tick wait, and clients are served round-robin', async () => {
  const turns = new PerTickTaskLimiter(4)
  const done: string[] = []
  const ask = (client: string) => {
    const wait = turns.wait(client)
    if (wait === undefined) done.push(client)
    else void wait.then(() => done.push(client))
  }
  for (let each = 0; each < 100; each++) ask('greedy')
  assert.equal(done.length, 4)
  ask('modest')
  await turn()
  assert.deepEqual(done.slice(4), ['greedy', 'modest', 'greedy', 'greedy'])
  while (done.length < 101) await turn()
  await turn()
  await turn()
  ask('modest')
  assert.equal(done.length, 102, 'runs immediately when the queue is empty')
})
