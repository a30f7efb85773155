/**
 * Tests which gateways distrust forwarding headers by default.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveEnvoyFeatures } from '#mesh'
import { readScenario, replay } from '../../testing/scenario-fixture.ts'

test('a gateway removes forwarding headers, unless Consul started its Envoy', async () => {
  const removes = async (stableListeners: boolean) => {
    const context = {
      envoy: resolveEnvoyFeatures({ version: '1.40.0', tls: '', stableListeners }),
    }
    return /"use_remote_address":true.*remove_on_match.*forwarded/.test(
      JSON.stringify(await replay(readScenario('ingress-http'), context)),
    )
  }
  assert.deepEqual([await removes(true), await removes(false)], [true, false])
})
