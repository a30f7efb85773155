/**
 * The metrics registry: retention of timing samples, and behavior when it is full.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MAX_METRIC_SERIES, Metrics } from './metrics.ts'

test('quantile() covers the most recent values', () => {
  const metrics = new Metrics()
  const series = metrics.samplesOf('t')
  assert.ok(series !== undefined)
  assert.ok(Number.isNaN(series.quantile(0.5)))
  for (let ms = 1; ms <= 100; ms++) series.add(ms)
  assert.deepEqual([series.quantile(0), series.quantile(0.5), series.quantile(0.99)], [1, 50, 99])
  for (let round = 0; round < 200; round++) metrics.sample('t', 7)
  assert.deepEqual([series.quantile(0.5), series.quantile(1), series.max, series.count], [7, 7, 100, 300])
})

test('after() returns the new values that are still retained', () => {
  const series = new Metrics().samplesOf('t')
  assert.ok(series !== undefined)
  for (let ms = 0; ms < 300; ms++) series.add(ms)
  assert.deepEqual([series.after(298), series.after(300), series.after(400)], [[298, 299], [], []])
  const kept = series.after(0)
  assert.deepEqual([kept.length, kept[0], kept.at(-1)], [128, 172, 299])
})

test('a full registry drops new series and keeps updating existing series', () => {
  const metrics = new Metrics()
  metrics.sample('known', 1)
  for (let at = 1; at < MAX_METRIC_SERIES; at++) metrics.gauge('g', 1, { at: String(at) })
  metrics.sample('new', 1)
  metrics.sample('known', 1)
  assert.deepEqual([metrics.samplesOf('new'), metrics.samplesOf('known')?.count, metrics.dropped], [undefined, 2, 2])
})
