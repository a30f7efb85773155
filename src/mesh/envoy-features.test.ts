/**
 * Tests which Envoys get which options. A changed threshold would replace the filter chains of running proxies.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ENVOY_PROFILES, type EnvoyBuild, resolveEnvoyFeatures } from './envoy-features.ts'

const optionsOf = (build: EnvoyBuild) =>
  Object.entries(resolveEnvoyFeatures(build)).flatMap(([name, value]) => (value === true ? name : []))

test('each option begins with its Envoy version', () => {
  const at = (version: string) => optionsOf({ version, tls: 'BoringSSL', stableListeners: true })
  const added = (before: string, version: string) => at(version).filter((name) => !at(before).includes(name))
  assert.deepEqual(added('1.35.9', '1.36.0'), [
    'addressTables',
    'dialsCallersAddress',
    'retryListeners',
    'keyedRateLimits',
    'celHeaders',
    'acceptsInstanceSni',
  ])
  assert.deepEqual(added('1.36.1', '1.36.2'), ['hybridKeyExchange'])
  assert.deepEqual(added('1.36.9', '1.37.0'), [
    'flatOtelConfig',
    'handshakeFilters',
    'gracefulReconnect',
    'defaultsToNghttp2',
  ])
  assert.deepEqual(added('1.37.9', '1.38.0'), [
    'acceptsBootstrap',
    'lanes',
    'holdsChecks',
    'selectsInstances',
    'formatsSpanTags',
  ])
  assert.deepEqual(added('1.38.9', '1.39.0'), ['wasm'])
  assert.deepEqual(added('1.39.9', '1.40.0'), [
    'filtersResolvedAddresses',
    'restrictsWasmVm',
    'cachesSessionsBySni',
    'http2Limits',
    'watchedDirectory',
  ])
  assert.deepEqual(added('1.41.0', '1.40.9'), ['flushesBeforeReset'])
  assert.deepEqual(at('2.0.0'), at('1.41.0'))
})

test('an Envoy that reports nothing is only assumed to flush before a reset, watch directories and bind any loopback address', () => {
  assert.deepEqual(optionsOf({ version: '' }), ['flushesBeforeReset', 'watchedDirectory', 'hasLoopbackRange'])
})

test('all profiles are supported, and lanes need both the version and the bootstrap', () => {
  const having = (option: string) => ENVOY_PROFILES.filter(({ build }) => optionsOf(build).includes(option))
  for (const { build } of ENVOY_PROFILES) assert.equal(resolveEnvoyFeatures(build).unsupportedReason, '')
  assert.deepEqual(
    having('lanes').map(({ name }) => name),
    ['1.40', '1.39', '1.38'],
  )
})

test("a node's identity does not reach the options, by which proxies share resources", () => {
  const node = { version: '1.40.0', id: 'web-1', nodeName: 'n1' }
  assert.deepEqual(resolveEnvoyFeatures(node), resolveEnvoyFeatures({ version: '1.40.0' }))
})
