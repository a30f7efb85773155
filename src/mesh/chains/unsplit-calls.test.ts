/**
 * Tests which subset gets the calls that skip a splitter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServiceResolver, ServiceSplit, ServiceSplitter } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'
import { resolverForUnsplitCalls } from './unsplit-calls.ts'

const ALL = { Filter: '', OnlyPassing: false }

/** @param weights - by subset, or by `@service` */
function sourceOf(weights: Record<string, number>, DefaultSubset = ''): ConfigEntrySource {
  const Splits = Object.entries(weights).map(([name, Weight]) =>
    ServiceSplit.of({ Weight, ...(name.startsWith('@') ? { Service: name.slice(1) } : { ServiceSubset: name }) }),
  )
  const entries = [
    ServiceResolver.of({ Name: 'web', DefaultSubset, Subsets: { v1: ALL, v2: ALL, v3: ALL } }),
    ServiceSplitter.of({ Name: 'web', Splits }),
  ]
  return { get: (kind) => entries.find(({ Kind }) => Kind === kind) as never, all: () => [] }
}

test('resolverForUnsplitCalls() keeps calls away from a subset without weight', () => {
  for (const [weights, subset] of [
    [{ v1: 100, v2: 0 }, 'v1'],
    [{ v1: 40, v2: 60 }, 'v2'],
    [{ v1: 10, '@other': 90 }, 'v1'],
    [{ v1: 80, v2: 10, v3: 10 }, ''],
    [{ v1: 90, '@web': 10 }, ''],
    [{ '@other': 100 }, ''],
    [{}, ''],
  ] as const)
    assert.equal(resolverForUnsplitCalls(sourceOf(weights), 'web')?.DefaultSubset, subset, JSON.stringify(weights))
  assert.equal(resolverForUnsplitCalls(sourceOf({ v1: 100 }, 'v3'), 'web')?.DefaultSubset, 'v3')
})
