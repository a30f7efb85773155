/**
 * Fair sharing of slots: the holder with the most slots loses one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FairEvictionSet } from './fair-slots.ts'
import { seededRandom } from './random.ts'

test('when all slots are taken, the holder with the most loses its oldest', () => {
  const places = new FairEvictionSet<string>(4)
  for (const item of ['g1', 'g2', 'g3']) assert.equal(places.acquire('greedy', item), undefined)
  assert.equal(places.acquire('modest', 'm1'), undefined)
  assert.equal(places.acquire('modest', 'm2'), 'g1')
  assert.equal(places.acquire('greedy', 'g4'), 'g2')
  assert.equal(places.taken, 4)
  assert.equal(places.release('greedy', 'g1'), false, 'the slot was already evicted')
  assert.equal(places.release('greedy', 'g3'), true)
  assert.equal(places.acquire('third', 't1'), undefined)
})

test('a holder with few slots keeps them, however many the others request', () => {
  const places = new FairEvictionSet<number>(1000)
  const random = seededRandom(7)
  const modest = new Set([1, 2, 3])
  for (const item of modest) places.acquire('modest', item)
  const held = new Map<number, string>()
  for (let item = 10; item < 20_000; item++) {
    const holder = `greedy ${random.int(20)}`
    held.set(item, holder)
    const gone = places.acquire(holder, item)
    if (gone !== undefined) {
      assert.ok(!modest.has(gone))
      held.delete(gone)
    }
    if (random.int(3) === 0) {
      const [[old, owner] = [0, '']] = held
      assert.equal(places.release(owner, old), true)
      held.delete(old)
    }
    assert.equal(places.taken, held.size + modest.size)
    assert.ok(places.taken <= places.limit)
  }
})
