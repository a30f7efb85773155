/**
 * The size of the rendered rate limits. test/compat/envoy-caller-limits.test.ts tests their effect.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { singleClusterRoutes } from '../http-manager.ts'
import { withRateLimits } from './rate-limits.ts'

function renderedBytes(paths: number, callers: number): number {
  const Callers = Array.from({ length: callers }, (_, at) => ({ Name: `caller-${at}`, PerSecond: 1 + at, Burst: 100 }))
  const total = { PathExact: '', PathPrefix: '', PathRegex: '', PerSecond: 500, Burst: 500 }
  const instance = { ...total, PerCaller: null, Callers, PerAddress: null }
  const ofPaths = Array.from({ length: paths }, (_, at) => ({ ...instance, PathExact: `/${at}` }))
  return JSON.stringify(withRateLimits(singleClusterRoutes('in', 'in', 'app', {}), [...ofPaths, instance])).length
}

test('ten times the paths and the callers give at most ten times the configuration', () => {
  const [small, large] = [renderedBytes(10, 6), renderedBytes(100, 60)]
  assert.ok(large <= 10 * small, `${small} and ${large} bytes`)
})
