/**
 * Tests the Lifeguard local health score: its bounds and how it scales timeouts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LocalHealthScore } from './awareness.ts'

test('Awareness stays between 0 and 7 and scales timeouts by its score', () => {
  const awareness = new LocalHealthScore(8)
  awareness.apply(-1)
  assert.equal(awareness.scale(500), 500)
  awareness.apply(3)
  assert.equal(awareness.scale(500), 2000)
  awareness.apply(100)
  assert.equal(awareness.score, 7)
})
