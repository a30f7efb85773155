/**
 * Chunk-wise memoization of derived lists: correctness, and how little is recomputed.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChunkedListMemo, TARGET_ITEMS_PER_CHUNK } from './chunked-memo.ts'
import { seededRandom } from './random.ts'

interface Item {
  readonly value: number
}

const items = (count: number): Item[] => Array.from({ length: count }, (_, value) => ({ value }))

test('the memoized list equals the per-item results, however the input list changes', () => {
  const random = seededRandom(1)
  // Each item maps to zero, one or two results.
  const doubled = new ChunkedListMemo((all: readonly Item[]) =>
    all.flatMap(({ value }) => Array.from({ length: value % 3 }, () => ({ value: value * 2 }))),
  )
  const text = new ChunkedListMemo((all: readonly Item[]) => [{ text: all.map(({ value }) => `${value};`).join('') }])
  let list = items(1_000)
  for (let change = 0; change < 500; change++) {
    const at = random.int(list.length + 1)
    const removed = random.int(3) === 0 ? random.int(100) : random.int(2)
    list = list.toSpliced(at, removed, ...items(random.int(removed + 2)))
    if (change % 100 === 50) list = [...list].reverse()
    const asked = change % 5 === 0 ? list.filter(({ value }) => value % 2 === 0) : list
    const values = asked.flatMap(({ value }) => Array.from({ length: value % 3 }, () => value * 2))
    const made = doubled.get(asked)
    assert.deepEqual(
      made.map(({ value }) => value),
      values,
    )
    const joined = text.get(made).map((each) => each.text)
    assert.equal(joined.join(''), values.map((value) => `${value};`).join(''))
  }
})

test('a change at any position recomputes only a few chunks, also in a chained memo', () => {
  let looked = 0
  const copied = new ChunkedListMemo((all: readonly Item[]) => {
    looked += all.length
    return all.map(({ value }) => ({ value }))
  })
  const again = new ChunkedListMemo((all: readonly Item[]) => {
    looked += all.length
    return [...all]
  })
  const random = seededRandom(2)
  let list = items(10_000)
  again.get(copied.get(list))
  for (let change = 0; change < 1_000; change++) {
    looked = 0
    list = list.toSpliced(random.int(list.length), random.int(2), ...items(random.int(2)))
    again.get(copied.get(list))
    assert.ok(looked <= 2 * 3 * TARGET_ITEMS_PER_CHUNK, `${looked} items at change ${change}`)
  }
})
