/**
 * Tests `global.peering.enabled`. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConfigMapSettings } from '#kubernetes'
import { render, withoutEffect } from './rendering.ts'

const values = (enabled: boolean, hasGateways: boolean, defaults?: string) => ({
  global: { name: 'consul', defaults, peering: { enabled } },
  meshGateway: { enabled: hasGateways },
})

test('peering adds its CRDs and tells the controller', async () => {
  for (const enabled of [true, false]) {
    const objects = await render(values(enabled, true, '0.6'))
    const config = objects.find(({ metadata }) => metadata.name === 'consul-controller-config')
    assert.equal(config && parseConfigMapSettings(config)?.peering, enabled)
    assert.equal(
      objects.filter(({ metadata }) => /^peering(acceptor|dialer)s\./.test(metadata.name)).length,
      enabled ? 2 : 0,
    )
  }
})

test('peering without mesh gateways is an error, or a note with the defaults that ignored the value', async () => {
  const text = /global.peering.enabled: requires meshGateway.enabled/
  await assert.rejects(render(values(true, false, '0.6')), text)
  assert.match((await withoutEffect(values(true, false))).join(), text)
})
