/**
 * An upgraded secondary datacenter keeps replicating, also after a snapshot restore: it treats its stored data as replicated,
 * not as local.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { defaultsOf, RELEASES, releasedProgram } from './released.ts'

const bed = new TestBed()
after(() => bed.stop())

const write = (datacenter: Datacenter, Name: string) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol: 'http' } })

/** Waits until the datacenter has exactly these service-defaults entries. */
async function holds(datacenter: Datacenter, names: readonly string[]): Promise<void> {
  await eventually(`${datacenter.name} has ${names}`, async () => {
    const entries = (await datacenter.client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
    assert.deepEqual(
      entries.map(({ Name }) => Name),
      names,
      JSON.stringify(await datacenter.problems()),
    )
  })
}

for (const release of RELEASES) {
  test(`a secondary with data from ${release} keeps replicating in this release, also after a snapshot restore`, async (context) => {
    const serverProgram = releasedProgram(release)
    const defaults = defaultsOf(release)
    const primaryGateway = await bed.address()
    const dc1 = await bed.make({ name: 'dc1', label: `${release}-dc1`, defaults, serverProgram })
    const secondary = { name: 'dc2', label: `${release}-dc2`, defaults, primaryGateways: [primaryGateway] }
    const before = await bed.make({ ...secondary, serverProgram })
    context.after(() => bed.programs.stop())
    dc1.startServer()
    await dc1.ready()
    dc1.startGateway(primaryGateway)
    await write(dc1, 'one')
    const earlier = before.startServer()
    await before.ready()
    await holds(before, ['one'])
    const { body: snapshot } = await before.client.expect('GET', '/v1/snapshot')
    await earlier.stop()

    await write(dc1, 'two')
    const dc2 = await bed.make({ ...secondary, ports: before.ports })
    dc2.startServer()
    await dc2.ready()
    await holds(dc2, ['one', 'two'])

    await dc2.client.expect('PUT', '/v1/snapshot', { body: snapshot })
    await write(dc1, 'three')
    await holds(dc2, ['one', 'three', 'two'])
  })
}
