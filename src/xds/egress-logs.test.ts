/**
 * Tests which outbound listeners have a place for the TLS inspector.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures } from '#mesh'
import { readScenario, replay } from './testing/scenario-fixture.ts'

async function hasPlace(stableListeners: boolean, Config: object = {}) {
  const scenario = readScenario('tproxy-destination')
  const optOut = { api: 'PUT /v1/config', body: { Kind: 'proxy-defaults', Name: 'global', Config } }
  const envoy = resolveEnvoyFeatures({ version: '1.40.0', stableListeners })
  const { listeners } = await replay({ ...scenario, inputs: [...scenario.inputs, optOut] }, { envoy })
  return listeners.some(({ listener_filters = [] }) =>
    listener_filters.some(({ name }) => name?.includes('server_names')),
  )
}

test("egress control can read server names with Hanse's bootstrap, unless the proxy opts out", async () => {
  assert.deepEqual(
    [await hasPlace(true), await hasPlace(true, { envoy_reads_server_names: false }), await hasPlace(false)],
    [true, false, false],
  )
})
