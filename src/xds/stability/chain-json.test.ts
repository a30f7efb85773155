/**
 * Versions hash the JSON of listeners, so it must not depend on how it was assembled.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { jsonWithChains } from './chain-json.ts'

test('jsonWithChains() equals JSON.stringify()', () => {
  const chain = { name: 'ä"', filters: undefined }
  const large = { name: 'a'.repeat(5 * 1024 * 1024) }
  for (const filter_chains of [undefined, [], [chain, chain], [null, 1], [chain, large, chain]]) {
    for (const listener of [{ filter_chains }, { address: undefined, name: 'a', filter_chains, 1: [chain] }])
      assert.ok(jsonWithChains(listener, 'filter_chains') === JSON.stringify(listener))
  }
})
