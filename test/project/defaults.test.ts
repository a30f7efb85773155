/**
 * Checks that only src/base/naming.ts interprets a naming mode, and that the shorthand has one reader in the program
 * and one in the chart.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'

const EXEMPT = /^src\/base\/(?:naming|shorthand)\.ts$|^src\/upgrade-checks\/|\.test\.ts$|\/testing\//
const READS = [
  /(?:[=<>]|case) '0\.\d+'/,
  /\bnameMigration\b(?!:)/,
  /\b(?:injection|settings)\.qualifiedNames\b/,
  /[{,] qualifiedNames[, ]/,
  /[!=]== NAMING_MODES/,
]
const interprets = (line: string) => READS.some((pattern) => pattern.test(line))

test('only one module compares naming modes, and only one the values of the shorthand', () => {
  const found = [...readTree('src', ['.ts'])]
    .filter(([path]) => !EXEMPT.test(path))
    .flatMap(([path, text]) => text.split('\n').flatMap((line, at) => (interprets(line) ? `${path}:${at + 1}` : [])))
  assert.deepEqual(found, [], 'use resolveNaming() or isShorthandOn()')
})

test('the rule finds comparisons, but not declarations or named options', () => {
  for (const line of ["defaults === '0.6'", "nameMigration !== ''", 'const { qualifiedNames } = injection'])
    assert.ok(interprets(line), line)
  for (const line of ['nameMigration: string,', 'resolveNaming(injection).hasQualifiedNames'])
    assert.ok(!interprets(line), line)
})

test('only one template reads the shorthand', () => {
  const readers = [...readTree('charts/hanse/templates', ['.tpl', '.yaml', '.txt'])]
    .flatMap(([, text]) => text.split('{{- define '))
    .filter((template) => /[$.]global\)?\.defaults\b/.test(template))
  assert.deepEqual(
    readers.map((template) => template.split(' ')[0]),
    ['"hanse.isShorthandOn"'],
  )
})
