/**
 * Checks that only src/base/defaults.ts interprets a generation of defaults or a naming mode, and that the
 * chart's templates read its named options.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEWEST_DEFAULTS, resolveChartOptions } from '#base'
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

const TEMPLATES = [...readTree('charts/hanse/templates', ['.tpl', '.yaml', '.txt'])]
/** These files resolve the generation, and order it against an installed one. */
const KNOWS_GENERATION = /\/_(?:defaults|guards)\.tpl$/
const TEMPLATE_COMPARISONS = [
  /(?<!\\)["`][<>=!~^ ]*0\.\d+["`]/,
  /^(?!.*define "hanse\.isOlderGeneration").*\bsemver(?:Compare)?\b(?! "[^"]+" (?:\S*\.KubeVersion\.Version|\$version)\b)/,
  /\b(?:eq|ne|lt|le|gt|ge|has) \(?(?:toString )?(?:\S*Defaults\)?\.generation|\S*global\.defaults)\b/,
]
const compares = (path: string, line: string) =>
  TEMPLATE_COMPARISONS.some((pattern) => pattern.test(line)) ||
  (!KNOWS_GENERATION.test(path) && /Defaults\)?\.generation|Files\.Get "defaults\.json"|isOlderGeneration/.test(line))

test("the chart's templates compare no generations", () => {
  const found = TEMPLATES.flatMap(([path, text]) =>
    text.split('\n').flatMap((line, at) => (compares(path, line) ? `${path}:${at + 1}` : [])),
  )
  assert.deepEqual(found, [], 'add an option to resolveChartOptions(), and read it from .Defaults.options')
  for (const line of [
    'semverCompare $first $generation',
    'has $generation (list "0.2" "0.3")',
    'eq .Defaults.generation $oldest',
    'ge (toString $global.defaults) $first',
  ])
    assert.ok(compares('/_defaults.tpl', line), line)
  assert.ok(compares('/server.yaml', '$generation := .Defaults.generation'))
})

// Helm takes a misspelled option for false.
test("the chart's templates read exactly the options that exist", () => {
  const text = TEMPLATES.map(([, each]) => each).join('\n')
  const namesAfter = (pattern: RegExp) => new Set([...text.matchAll(pattern)].map(([, name]) => name))
  const { offers, ...options } = resolveChartOptions(NEWEST_DEFAULTS)
  assert.deepEqual(namesAfter(/Defaults\)?\.options\)?\.(\w+)/g), new Set(Object.keys(options)))
  assert.deepEqual(namesAfter(/"hanse\.(?:offers|optsIn)" \(list \S+ "(\w+)"/g), new Set(Object.keys(offers)))
})
