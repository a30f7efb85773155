/**
 * Exports reach the other datacenter at each step of an upgrade from 0.2.0 and of a rollback, in either order.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { releasedProgram } from './released.ts'

const ROUTE = '/v1/internal/multi-cluster-services'
const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

test('exports pass between 0.2.0 and this release, whichever is the primary', async () => {
  const released = releasedProgram('298de0fd')
  const gateway = await bed.address()
  const both = [await bed.make({ name: 'dc1' }), await bed.make({ name: 'dc2', primaryGateways: [gateway] })] as const
  const [dc1, dc2] = both
  for (const datacenter of both) {
    datacenter.startServer(released)
    await datacenter.ready()
    datacenter.startGateway(datacenter === dc1 ? gateway : await bed.address())
  }
  await readEachOther(both)
  let step = 0
  const expectBothSources = async ({ client }: Datacenter) => {
    const { Imports } = (await client.json('GET', ROUTE)) as { Imports: unknown }
    assert.deepEqual(JSON.stringify(Imports).match(/10\.8\.0\.\d+/g), [`10.8.0.${step}`, `10.8.0.${step}`])
  }
  const changeEndpoints = async () => {
    const Ports = [{ Protocol: 'TCP', Port: 80 }]
    const Slices = [{ AddressType: 'IPv4', Ports, Endpoints: [{ Address: `10.8.0.${++step}` }] }]
    const Put = [{ Namespace: 'shop', Name: 'api', CreatedAt: 1, IPFamilies: ['IPv4'], Ports, Slices }]
    for (const { client } of both) await client.expect('PUT', ROUTE, { body: { Settings: { Enabled: true }, Put } })
    for (const each of both) await eventually(`step ${step} reaches ${each.name}`, () => expectBothSources(each))
  }
  const restart = async (datacenter: Datacenter, program?: string) => {
    await datacenter.server?.stop()
    datacenter.startServer(program)
    await datacenter.ready()
  }
  await changeEndpoints()
  for (const [datacenter, program] of [[dc1], [dc2], [dc1, released], [dc1], [dc2, released], [dc2]] as const) {
    await restart(datacenter, program)
    await eventually(`${datacenter.name} has step ${step} without a further change`, () =>
      expectBothSources(datacenter),
    )
    await changeEndpoints()
  }
  await dc1.server?.stop()
  await restart(dc2)
  await expectBothSources(dc2)
})
