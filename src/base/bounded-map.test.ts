/**
 * Tests the eviction order of a bounded map, and its accounting of weights.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BoundedMap } from './bounded-map.ts'
import { ManualClock } from './clock.ts'

test('touch() and set() protect an entry from eviction, and get() does not', () => {
  const keysAfter = (use: (map: BoundedMap<string, number>) => unknown) => {
    const map = new BoundedMap<string, number>({ maxEntries: 2 }).set('a', 0).set('b', 1)
    use(map)
    return [...map.set('c', 2).keys()].join('')
  }
  const keys = [
    keysAfter((map) => map.get('a')),
    keysAfter((map) => map.touch('a')),
    keysAfter((map) => map.touchOrCreate('a', assert.fail)),
    keysAfter((map) => map.set('a', 3)),
  ]
  assert.deepEqual(keys, ['bc', 'ac', 'ac', 'ac'])
})

test('a bounded map stays within its weight, and reports each removed value once', () => {
  const removed: number[] = []
  const map = new BoundedMap<string, { bytes: number }>({
    maxWeight: 10,
    weigh: ({ bytes }) => bytes,
    onRemoved: ({ bytes }) => removed.push(bytes),
  })
  const growing = { bytes: 3 }
  map.set('a', { bytes: 1 }).set('a', { bytes: 2 }).set('b', growing).touch('b')
  assert.deepEqual([map.weight, removed], [5, [1]])
  growing.bytes += 6
  map.addWeight(6)
  assert.deepEqual([map.weight, removed], [9, [1, 2]])
  map.setMaxWeight(5)
  assert.equal(map.size, 0)
  assert.equal(map.set('too large', { bytes: 6 }).size, 0)
  map.set('c', { bytes: 4 }).clear()
  assert.deepEqual([map.weight, removed], [0, [1, 2, 9, 6, 4]])
})

test('set() evicts the entries that have been idle for too long', () => {
  const clock = new ManualClock()
  const map = new BoundedMap<string, number>({ maxIdle: { ms: 10, clock } }).set('a', 0).set('b', 1)
  clock.advance(9)
  map.set('c', 2).touch('a')
  clock.advance(1)
  assert.deepEqual([...map.set('d', 3).keys()], ['c', 'a', 'd'])
  clock.advance(10)
  assert.deepEqual([...map.set('e', 4).keys()], ['e'])
})
