/**
 * Tests which callers two versions of a destination's intentions treat differently.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServiceIntentions, SourceIntention } from '#codec'
import { findCallerDifferences } from './differences.ts'

const entry = (sources: Readonly<Record<string, string>>) =>
  ServiceIntentions.of({
    Sources: Object.entries(sources).map(([Name, Action]) => SourceIntention.of({ Name, Action })),
  })

test('a wildcard hides the removal of an allow, but not a deny that both versions have', () => {
  const [own, federation] = [entry({ '*': 'allow', bad: 'deny' }), entry({ bad: 'deny' })]
  assert.deepEqual(findCallerDifferences([own], [federation], false, ['web']), [{ name: 'web', isMoreOpen: true }])
  assert.deepEqual(findCallerDifferences([own], [federation], false, ['bad']), [])
  assert.deepEqual(findCallerDifferences([own], [federation], true), [])
})

test('a wider destination decides the callers that an entry omits', () => {
  const [omitting, naming, wider] = [entry({}), entry({ web: 'allow' }), entry({ web: 'allow' })]
  assert.deepEqual(findCallerDifferences([omitting, wider], [naming, wider], false), [])
  assert.deepEqual(findCallerDifferences([omitting], [naming], false), [{ name: 'web', isMoreOpen: false }])
})
