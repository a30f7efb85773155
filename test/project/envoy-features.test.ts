/**
 * Checks that only src/mesh/envoy-features.ts interprets an Envoy's version or the kind of its bootstrap.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readTree } from './checkout.ts'

const EXEMPT = /^src\/mesh\/envoy-(?:features|versions)\.ts$|\.test\.ts$|\/testing\//
/** The files that match for a good reason, with that reason. */
const EXCEPTIONS = {
  'src/xds/delta/wire.ts': 'decodes the node metadata',
  'src/xds/extensions/apply.ts': "evaluates users' EnvoyVersion constraints",
}
const READS = [
  /\bisVersionAtLeast\(/,
  /\bstableListeners\b(?!`)/,
  /\benvoy(?:\.v|V)ersion(?:\.| [!=]==| [<>])/,
  /\bcompareVersions\(.*envoy/i,
  /\bENVOY_VERSIONS\.(?:at|includes|indexOf|some)\(/,
]
const interprets = (text: string) => READS.some((pattern) => pattern.test(text))

test('only one module compares Envoy versions and bootstraps', () => {
  const found = [...readTree('src', ['.ts'])].flatMap(([path, text]) =>
    !EXEMPT.test(path) && interprets(text) ? path : [],
  )
  assert.deepEqual(found.sort(), Object.keys(EXCEPTIONS), 'use a named option of src/mesh/envoy-features.ts')
})

test('the rule finds comparisons, but not messages or named options', () => {
  const comparisons = [
    'isVersionAtLeast(version, [1, 38])',
    'if (node.stableListeners)',
    "envoy.version >= '1.38'",
    "compareVersions(envoy.version, '1.38')",
    'ENVOY_VERSIONS.at(-1)',
  ]
  for (const line of comparisons) assert.ok(interprets(line), line)
  for (const line of ["envoy.version || 'unknown'", 'envoy.lanes']) assert.ok(!interprets(line), line)
})
