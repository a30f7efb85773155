/**
 * Checks that the chart's generated files are up to date.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { chartFiles } from '../../scripts/chart.ts'

test('the CRDs, values schema and README of the chart are up to date (npm run chart)', () => {
  for (const [path, text] of chartFiles()) {
    assert.equal(readFileSync(new URL(`../../charts/hanse/${path}`, import.meta.url), 'utf8'), text, path)
  }
})
