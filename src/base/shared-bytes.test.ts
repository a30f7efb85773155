/**
 * A shared memory budget that evicts its largest holder.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FairMemoryBudget } from './shared-bytes.ts'

test('when the budget is full, the largest holder is evicted, even if it is the requester', () => {
  const shared = new FairMemoryBudget<string>(100)
  assert.equal(shared.hold('small', 10), undefined)
  assert.equal(shared.hold('large', 60), undefined)
  assert.equal(shared.hold('medium', 30), undefined)
  assert.equal(shared.hold('small', 20), 'large')
  assert.equal(shared.totalBytes, 50)
  assert.equal(shared.hold('large', 0), undefined)
  assert.equal(shared.hold('medium', 90), 'medium')
  assert.equal(shared.hold('small', 0), undefined)
  assert.equal(shared.totalBytes, 0)
})
