/** A primary whose settings name its cluster is lost, begins with no data, and gets its snapshot: its secondary misses nothing meanwhile. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const bed = new TestBed()
after(() => bed.stop())

const connect = {
  enabled: true,
  enable_mesh_gateway_wan_federation: true,
  ca_config: { cluster_id: '11111111-1111-1111-1111-111111111111' },
}

const write = (datacenter: Datacenter, Name: string) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol: 'http' } })

async function names({ client }: Datacenter): Promise<readonly string[]> {
  const entries = (await client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
  return entries.map(({ Name }) => Name)
}

test('a secondary keeps its copies while its primary is empty, and goes on copying once that is restored', async () => {
  const primaryGateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1', settings: { connect } })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [primaryGateway] })
  for (const each of [dc1, dc2]) {
    each.startServer()
    await each.ready()
  }
  const gateway = dc1.startGateway(primaryGateway)
  await write(dc1, 'one')
  await eventually('dc2 has a copy', async () => assert.deepEqual(await names(dc2), ['one']))
  const { body: snapshot } = await dc1.client.expect('GET', '/v1/snapshot')
  await gateway.stop()
  await dc1.server?.stop()

  const anew = await bed.make({ name: 'dc1', label: 'anew', ports: dc1.ports, settings: { connect } })
  anew.startServer()
  await anew.ready()
  anew.startGateway(primaryGateway)
  await eventually('dc2 says so', async () => {
    const problem = (await dc2.problems()).find(({ Code }) => Code === 'PRIMARY_REPLACED')
    assert.match(problem?.Message ?? '', /with data that began anew/)
  })
  assert.deepEqual([await names(anew), await names(dc2)], [[], ['one']])

  await anew.client.expect('PUT', '/v1/snapshot', { body: snapshot })
  await write(anew, 'two')
  await eventually('dc2 copies again', async () => assert.deepEqual(await names(dc2), ['one', 'two']))
  await eventually('dc2 has no problem', async () => assert.deepEqual(await dc2.problems(), []))
})
