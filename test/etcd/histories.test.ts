/**
 * A federation recovers after random histories (../recovery/README.md). They are in this suite because some need etcd.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeOutcome, play } from '../recovery/play.ts'
import { drawHistory } from '../recovery/sequence.ts'
import { LONG } from '../support/long.ts'

/** Short histories that together have every operation, both stores, and both ways to join. */
const SHORT_SEEDS = [28, 40, 51, 58]
const SEEDS = LONG ? Array.from({ length: 100 }, (_, index) => index + 1) : SHORT_SEEDS

for (const seed of SEEDS) {
  test(`the federation recovers from the history of seed ${seed}`, async () => {
    const words = drawHistory(seed)
    const outcome = await play(words)
    assert.ok(outcome.failure === undefined, describeOutcome(words, outcome))
  })
}
