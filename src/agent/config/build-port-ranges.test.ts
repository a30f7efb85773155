/**
 * The settings for the ports that an agent assigns to sidecars and exposed checks.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DEFAULT_PORT_RANGES } from '../services/port-ranges.ts'
import { loadConfig } from './load.ts'

const RANGES = 'ports { sidecar_min_port = 30000\nsidecar_max_port = 30010\nexpose_min_port = 0\nexpose_max_port = 0 }'
const load = (hcl: string, ...flags: string[]) =>
  loadConfig({ args: ['-data-dir', '/nonexistent/data', '-bind', '127.0.0.1', '-hcl', hcl, ...flags] })

test('a client agent uses the configured ranges, and rejects one that ends before it starts', () => {
  assert.deepEqual(load(RANGES).config.portRanges, {
    sidecar: { first: 30_000, last: 30_010 },
    expose: { first: 0, last: 0 },
  })
  assert.throws(() => load('ports { sidecar_min_port = 30000 }'), /30000 to 21255 is not a range of ports/)
})

test('a server uses them too, but starts with a warning if one is invalid', () => {
  assert.deepEqual(load(RANGES, '-server').config.portRanges, load(RANGES).config.portRanges)
  const { config, warnings } = load('ports { sidecar_min_port = 30000 }', '-server')
  assert.deepEqual(config.portRanges, DEFAULT_PORT_RANGES)
  assert.match(warnings.join('\n'), /"ports.sidecar_min_port" .* is ignored: 30000 to 21255 is not a range/)
})
