/**
 * A few seeds of the scenarios that `npm run simulate` runs by the thousand.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { simulate } from './scenarios.ts'

const SEEDS = [1, 2, 3, 4, 5, 6]

test('gossip pools and federations converge after random faults', async () => {
  for (const seed of SEEDS) assert.equal(await simulate(seed), undefined, `npm run simulate -- --seed ${seed}`)
})
