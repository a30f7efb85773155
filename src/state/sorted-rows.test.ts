/**
 * Tests SortedRows and the sort order of keys.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { copyStringSuffix, toUtf8SortKey } from './keys.ts'
import { MAX_CHUNK_ROWS, SortedRows } from './sorted-rows.ts'

test('SortedRows keeps order over random puts and deletes of several chunks', () => {
  const random = seededRandom(1)
  const rows = new SortedRows<{ order: string; at: number }>()
  const model = new Map<string, number>()
  for (let at = 0; at < MAX_CHUNK_ROWS * 12; at++) {
    const order = `k${random.int(3000)}`
    if (random.int(3) === 0) {
      rows.delete(order)
      model.delete(order)
    } else {
      rows.put({ order, at })
      model.set(order, at)
    }
  }
  const expected = [...model].sort(([a], [b]) => (a < b ? -1 : 1))
  assert.deepEqual(
    rows.map(({ order, at }) => [order, at]),
    expected,
  )
  assert.equal(rows.size, model.size)
  for (const prefix of ['', 'k1', 'k12', 'k299', 'a', 'z']) {
    const found: string[] = []
    rows.visit(prefix, ({ order }) => found.push(order) > 0)
    assert.deepEqual(
      found,
      expected.map(([order]) => order).filter((order) => order.startsWith(prefix)),
    )
  }
  for (const [order] of expected) rows.delete(order)
  assert.deepEqual([...rows], [])
})

test('SortedRows finds its rows while whole chunks are added and removed, starting from a single row', () => {
  const random = seededRandom(3)
  const orderAt = (at: number) => String(at).padStart(5, '0')
  const rows = new SortedRows({ order: orderAt(0), round: -1 })
  const model = new Map([[orderAt(0), -1]])
  for (let round = 0; round < 300; round++) {
    // The first rounds touch only the initial row and its neighbour.
    const [from, count] = round < 10 ? [0, random.int(3)] : [random.int(1000), random.int(4 * MAX_CHUNK_ROWS)]
    const range = Array.from({ length: count }, (_, at) => orderAt(from + at))
    const deletes = round > 0 && random.int(2) === 0
    for (const order of random.int(2) === 0 ? range : range.reverse()) {
      if (deletes) rows.delete(order)
      else rows.put({ order, round })
      if (deletes) model.delete(order)
      else model.set(order, round)
    }
    const expected = [...model].sort(([a], [b]) => (a < b ? -1 : 1)).map(([order, round]) => ({ order, round }))
    assert.deepEqual([rows.size, [...rows]], [expected.length, expected])
    const prefix = orderAt(random.int(1500)).slice(0, 4)
    const found: unknown[] = []
    rows.visit(prefix, (row) => found.push(row) > 0)
    assert.deepEqual(
      found,
      expected.filter(({ order }) => order.startsWith(prefix)),
    )
  }
})

test('copyStringSuffix() equals slice(), even within a surrogate pair and past the end', () => {
  const text = 'kv/\u{1f600}a/long/enough/for/a/view'
  for (let start = 0; start <= text.length + 1; start++) assert.equal(copyStringSuffix(text, start), text.slice(start))
})

test('toUtf8SortKey() orders as UTF-8 bytes do, and keeps prefixes', () => {
  const random = seededRandom(2)
  const alphabet = ['a', '/', 'é', '\ud7ff', '\ue000', '\uffee', '\u{1f600}', '\u{10ffff}']
  const word = () => Array.from({ length: random.int(5) }, () => alphabet[random.int(alphabet.length)]).join('')
  for (let round = 0; round < 2000; round++) {
    const [a, b] = [word(), word()]
    const bytes = Math.sign(Buffer.compare(Buffer.from(a), Buffer.from(b)))
    const orders = toUtf8SortKey(a) < toUtf8SortKey(b) ? -1 : toUtf8SortKey(a) > toUtf8SortKey(b) ? 1 : 0
    assert.equal(orders, bytes)
    assert.ok(toUtf8SortKey(a + b).startsWith(toUtf8SortKey(a)))
  }
})
