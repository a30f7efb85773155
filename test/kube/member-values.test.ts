/**
 * Tests the chart's list of declared members. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseConfigMapSettings } from '#kubernetes'
import { render } from './rendering.ts'

const renderWith = (federation: object, meshGateway: object = {}) =>
  render({
    global: { name: 'consul', defaults: '0.6', federation: { enabled: true, ...federation } },
    meshGateway: { enabled: true, ...meshGateway },
  })

test('the controller gets the members, also in a secondary, and the same values render the same objects', async () => {
  const members = [
    { name: 'DC_2', configWrite: ['shop_', ''] },
    { name: 'edge', outboundOnly: 'true', configWrite: null },
  ]
  const [primary, again, secondary] = await Promise.all([
    renderWith({ members }, { acceptTunnels: true }),
    renderWith({ members }, { acceptTunnels: true }),
    renderWith({ members, invitation: { secretName: 'invitation' } }),
  ])
  assert.deepEqual(again, primary)
  for (const objects of [primary, secondary]) {
    const config = objects.find(({ metadata }) => metadata.name === 'consul-controller-config')
    assert.deepEqual(JSON.parse(JSON.stringify(config && parseConfigMapSettings(config)?.members)), [
      { name: 'dc_2', outboundOnly: false, configWrite: ['shop_', ''] },
      { name: 'edge', outboundOnly: true, configWrite: [] },
    ])
  }
})

test('the chart names every invalid entry', async () => {
  const cases = [
    ['dc2', 'must be a map'],
    [{ configWrite: [] }, 'must be a map whose name'],
    [{ name: 'a.b' }, '.name is "a.b"'],
    [{ name: 'eu_1', grants: [] }, '.grants is unknown'],
    [{ name: 'EU-1' }, '.name is "eu-1", but "eu_1" is listed already'],
    [{ name: 'a', outboundOnly: 'maybe' }, '.outboundOnly is "maybe"'],
    [{ name: 'b', outboundOnly: true }, '.outboundOnly requires meshGateway.acceptTunnels'],
    [{ name: 'c', configWrite: 'shop_' }, '.configWrite must be a list'],
    [{ name: 'd', configWrite: ['shop_*'] }, '.configWrite has "shop_*"'],
    [{ name: 'e', configWrite: [null] }, '.configWrite has null'],
  ] as const
  await assert.rejects(renderWith({ enabled: false, members: cases.map(([entry]) => entry) }), ({ message }: Error) => {
    assert.match(message, /members requires global\.federation\.enabled/)
    for (const [at, [, reason]] of cases.entries())
      assert.ok(message.includes(`members[${at}]${reason.startsWith('.') ? '' : ' '}${reason}`), message)
    return true
  })
  const many = Array.from({ length: 101 }, (_, at) => ({ name: `dc${at}` }))
  await assert.rejects(renderWith({ members: many }), /at most 100/)
})
