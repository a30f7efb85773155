/**
 * Tests from which address an Envoy on a machine connects to its application.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures } from '#mesh'
import { readScenario, replay } from '../../testing/scenario-fixture.ts'

const SIDECAR = '10.1.0.10'

async function sourceOf(stableListeners: boolean, local_source_address?: string) {
  const scenario = readScenario('inbound-l7-permissions')
  const body = { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http', local_source_address } }
  const inputs = [...scenario.inputs, ...(local_source_address ? [{ api: 'PUT /v1/config', body }] : [])]
  const envoy = resolveEnvoyFeatures({ version: '1.40.0', stableListeners, ...(stableListeners && { linux: '6.8' }) })
  const { clusters } = await replay({ ...scenario, inputs }, { envoy })
  const application = clusters.find(({ name }) => name === 'local_app')
  assert.ok(application)
  return application.upstream_bind_config?.source_address?.address
}

test("with Hanse's bootstrap, callers do not arrive from 127.0.0.1, unless that is configured", async () => {
  assert.deepEqual([await sourceOf(true), await sourceOf(true, 'none')], [SIDECAR, undefined])
})

test('an Envoy that Consul started keeps its source address, unless another is configured', async () => {
  assert.deepEqual(
    [await sourceOf(false), await sourceOf(false, 'auto'), await sourceOf(false, '127.0.0.9')],
    [undefined, SIDECAR, '127.0.0.9'],
  )
})
