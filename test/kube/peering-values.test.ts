/**
 * Tests `global.peering.enabled`. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConfigMapSettings } from '#kubernetes'
import { render, withoutEffect } from './rendering.ts'

const values = (enabled: boolean, hasGateways: boolean) => ({
  global: { name: 'consul', peering: { enabled } },
  meshGateway: { enabled: hasGateways },
})

test('peering adds its CRDs and tells the controller', async () => {
  for (const enabled of [true, false]) {
    const objects = await render(values(enabled, true))
    const config = objects.find(({ metadata }) => metadata.name === 'consul-controller-config')
    assert.equal(config && parseConfigMapSettings(config)?.peering, enabled)
    assert.equal(
      objects.filter(({ metadata }) => /^peering(acceptor|dialer)s\./.test(metadata.name)).length,
      enabled ? 2 : 0,
    )
  }
})

test('peering without mesh gateways is a warning', async () => {
  const text = /global.peering.enabled: requires meshGateway.enabled/
  assert.match((await withoutEffect(values(true, false))).join(), text)
})
