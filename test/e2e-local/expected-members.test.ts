/**
 * Tests what `hanse federation status` reports after a restart has emptied the server's memory.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

test('a restarted primary reports a member that is down, and admits that it may not know all leaves', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const gateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway] })
  for (const each of [dc1, dc2]) each.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  dc1.startGateway(gateway)
  dc2.startGateway(await bed.address())
  await readEachOther([dc1, dc2])
  await eventually('dc2 is a member', async () =>
    assert.match(JSON.stringify(await dc1.client.json('GET', '/v1/federation/members')), /"Datacenter":"dc2"/),
  )
  const gateways = async () =>
    (await dc1.client.get(FEDERATION_STATUS_RESOURCE)).Datacenters[1]?.Gateways.map(({ Unknown }) => Unknown)
  await eventually('its gateway is known', async () => assert.deepEqual(await gateways(), [[]]))
  for (const each of [dc2, dc1]) await each.server?.stop('SIGKILL')
  dc1.startServer()
  await dc1.ready()

  const status = () => dc1.client.get(FEDERATION_STATUS_RESOURCE)
  const { Datacenters, Runway } = await status()
  assert.deepEqual([Datacenters[1]?.State, Datacenters[1]?.Problems.length, Runway], ['unreachable', 1, null])
  assert.deepEqual(await gateways(), [['Healthy']])
  await dc1.client.expect('GET', '/v1/agent/connect/ca/leaf/web')
  const { Seconds = 0, IsComplete } = (await status()).Runway ?? {}
  assert.deepEqual([Math.round(Seconds / 3_600), IsComplete], [72, false])
  await eventually('the gauges agree', async () => {
    const metrics = JSON.stringify(await dc1.client.json('GET', '/v1/agent/metrics'))
    assert.match(metrics, /"hanse.federation.reachable","Value":0/)
    assert.match(metrics, /"hanse.mesh.runway_seconds","Value":259/)
  })
})
