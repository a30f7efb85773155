/**
 * Checks that only src/base/defaults.ts interprets a generation of defaults or a naming mode.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'

const EXEMPT = /^src\/base\/defaults\.ts$|\.test\.ts$|\/testing\//
const READS = [
  /(?:[=<>]|case) '0\.\d+'/,
  /\bnameMigration\b(?!:)/,
  /\b(?:injection|settings)\.qualifiedNames\b/,
  /[{,] qualifiedNames[, ]/,
  /[!=]== (?:NAMING_MODES|DEFAULTS_GENERATIONS)/,
]
const interprets = (line: string) => READS.some((pattern) => pattern.test(line))

test('only one module compares generations and naming modes', () => {
  const found = [...readTree('src', ['.ts'])]
    .filter(([path]) => !EXEMPT.test(path))
    .flatMap(([path, text]) => text.split('\n').flatMap((line, at) => (interprets(line) ? `${path}:${at + 1}` : [])))
  assert.deepEqual(found, [], 'use a named option of src/base/defaults.ts')
})

test('the rule finds comparisons, but not declarations or named options', () => {
  for (const line of ["defaults === '0.3'", "nameMigration !== ''", 'const { qualifiedNames } = injection'])
    assert.ok(interprets(line), line)
  for (const line of ['nameMigration: string,', 'resolveDefaults(generation).qualifiedNames'])
    assert.ok(!interprets(line), line)
})
