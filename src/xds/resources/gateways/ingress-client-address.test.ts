/**
 * Tests which gateways distrust forwarding headers by default.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveDefaults } from '#base'
import { resolveEnvoyFeatures } from '#mesh'
import { readScenario, replay } from '../../testing/scenario-fixture.ts'

test('only defaults 0.3 remove forwarding headers, and not in an Envoy with an earlier bootstrap', async () => {
  const removes = async (generation: string, stableListeners: boolean) => {
    const context = {
      defaults: resolveDefaults(generation),
      envoy: resolveEnvoyFeatures({ version: '1.40.0', tls: '', stableListeners }),
    }
    return /"use_remote_address":true.*remove_on_match.*forwarded/.test(
      JSON.stringify(await replay(readScenario('ingress-http'), context)),
    )
  }
  assert.deepEqual(
    [await removes('0.3', true), await removes('0.3', false), await removes('0.2', true)],
    [true, false, false],
  )
})
