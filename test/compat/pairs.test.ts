/**
 * A federation with all options at once, and the proof that the table's rows cover each supported pair of options.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testRow } from './pairs/story.ts'
import { COLUMNS, cellsOf, FULLEST_ROW, OTHER_ROWS, UNSUPPORTED } from './pairs/table.ts'

const columns = Object.entries(COLUMNS).map(([name, values]) => values.map((value) => `${name}=${value}`))

test('the rows cover every pair of values, except the unsupported ones', () => {
  const rows = [FULLEST_ROW, ...OTHER_ROWS].map(cellsOf)
  const pairs = columns.flatMap((cells, at) => {
    const later = columns.slice(at + 1).flat()
    return cells.flatMap((one) => later.map((other) => [one, other]))
  })
  const missing = pairs.filter((pair) => !rows.some((row) => pair.every((cell) => row.includes(cell))))
  const sorted = (list: readonly string[][]) => list.map((pair) => pair.toSorted().join(' ')).sort()
  assert.deepEqual(sorted(missing), sorted(UNSUPPORTED.map(({ pair }) => cellsOf(pair))))
})

test('no row has more options than the one in every run', () => {
  const count = (cells: readonly string[]) => cells.filter((cell) => columns.every(([plain]) => cell !== plain)).length
  for (const row of OTHER_ROWS.map(cellsOf)) assert.ok(count(row) <= count(cellsOf(FULLEST_ROW)), row.join(' '))
})

testRow(FULLEST_ROW)
