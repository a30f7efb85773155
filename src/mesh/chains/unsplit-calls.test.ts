/**
 * Tests which instances get the calls that skip a splitter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { compileFilter, ServiceResolver, ServiceSplit, ServiceSplitter } from '#codec'
import { filterForUnsplitCalls } from './unsplit-calls.ts'

const VERSIONS = { v1: 'V == 1', v2: 'V == 2', v3: 'V == 3' }

/**
 * Returns which of the versions 1 to 4 get calls.
 *
 * @param weights - by subset, or by `@service`
 */
function called(weights: Record<string, number>, filters: Record<string, string> = VERSIONS, DefaultSubset = '') {
  const Splits = Object.entries(weights).map(([name, Weight]) =>
    ServiceSplit.of({ Weight, ...(name.startsWith('@') ? { Service: name.slice(1) } : { ServiceSubset: name }) }),
  )
  const Subsets = Object.fromEntries(
    Object.entries(filters).map(([name, Filter]) => [name, { Filter, OnlyPassing: false }]),
  )
  const entries = [
    ServiceResolver.of({ Name: 'web', DefaultSubset, Subsets }),
    ServiceSplitter.of({ Name: 'web', Splits }),
  ]
  const get = (kind: string) => entries.find(({ Kind }) => Kind === kind) as never
  const matches = compileFilter(filterForUnsplitCalls({ get, all: () => [] }, 'web'), { V: 'number' })
  return [1, 2, 3, 4].filter((V) => matches({ V })).join('')
}

test('filterForUnsplitCalls() leaves out the instances that only subsets without weight select', () => {
  assert.equal(called({ v1: 100, v2: 0 }), '14')
  assert.equal(called({ v1: 50, v2: 50, v3: 0 }), '124')
  assert.equal(called({ v1: 10, '@other': 90 }), '14')
  assert.equal(called({ v1: 100 }, { ...VERSIONS, old: 'V == 1 or V == 2' }), '14')
  assert.equal(called({ v1: 100 }, { ...VERSIONS, all: '' }), '1')
  assert.equal(called({ all: 100 }, { ...VERSIONS, all: ' ' }), '1234')
  for (const weights of [{ v1: 80, v2: 10, v3: 10 }, { v1: 90, '@web': 10 }, { '@other': 100 }, {}] as Record<
    string,
    number
  >[])
    assert.equal(called(weights), '1234', JSON.stringify(weights))
  assert.equal(called({ v1: 100 }, VERSIONS, 'v3'), '1234')
})
