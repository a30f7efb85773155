/**
 * The settings and warnings that depend on which generation a configuration names, if any.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { loadConfig } from './load.ts'

const load = (generation: string, hcl = '') =>
  loadConfig({ args: ['-dev', `-hcl=${generation && `defaults="${generation}"`} ${hcl}`] })

test('a released generation gets neither HTTP/2 nor gauges with the host name', () => {
  const expected = { '': [true, true], '0.2': [false, false], '0.3': [false, false], '0.4': [true, false] }
  for (const [generation, options] of Object.entries(expected)) {
    const { enableHttp2, telemetry } = load(generation).config
    assert.deepEqual([enableHttp2, telemetry.naming.hostname !== ''], options, generation)
  }
  assert.ok(load('0.3', 'http_config { enable_http2 = true }').config.enableHttp2)
})

test('settings that remove the names of metrics cause a warning about alerts', () => {
  assert.doesNotMatch(load('0.4').warnings.join(), /alerts/)
  for (const setting of ['metrics_prefix="a"', 'filter_default=false', 'prefix_filter=["-consul"]']) {
    assert.match(load('0.4', `telemetry { ${setting} }`).warnings.join(), /alerts/)
    assert.doesNotMatch(load('0.3', `telemetry { ${setting} }`).warnings.join(), /alerts/)
  }
})
