/**
 * A primary with a configured cluster ID loses its data, starts empty, and is restored from a snapshot. Its secondary
 * loses nothing in the meantime.
 */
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

test('a secondary retains replicated data while its primary is empty, and resumes replication after the restore', async () => {
  const primaryGateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1', settings: { connect } })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [primaryGateway] })
  for (const each of [dc1, dc2]) {
    each.startServer()
    await each.ready()
  }
  const gateway = dc1.startGateway(primaryGateway)
  await write(dc1, 'one')
  await eventually('dc2 has replicated the entry', async () => assert.deepEqual(await names(dc2), ['one']))
  const { body: snapshot } = await dc1.client.expect('GET', '/v1/snapshot')
  await gateway.stop()
  await dc1.server?.stop()

  const emptied = await bed.make({ name: 'dc1', label: 'emptied', ports: dc1.ports, settings: { connect } })
  emptied.startServer()
  await emptied.ready()
  emptied.startGateway(primaryGateway)
  await eventually('dc2 reports the problem', async () => {
    const problem = (await dc2.problems()).find(({ Code }) => Code === 'PRIMARY_REPLACED')
    assert.match(problem?.Message ?? '', /with a reinitialized data store/)
  })
  assert.deepEqual([await names(emptied), await names(dc2)], [[], ['one']])

  await emptied.client.expect('PUT', '/v1/snapshot', { body: snapshot })
  await write(emptied, 'two')
  await eventually('dc2 replicates again', async () => assert.deepEqual(await names(dc2), ['one', 'two']))
  await eventually('dc2 has no problem', async () => assert.deepEqual(await dc2.problems(), []))
})
