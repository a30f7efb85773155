/**
 * An upgraded secondary datacenter keeps replicating, also after a snapshot restore: it treats its stored data as replicated,
 * not as local. Until its upgrade, the primary rejects the entries that it would misread.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { installationsOf } from './installations.ts'
import { defaultsOf, PREVIOUS_RELEASE, RELEASES, releasedProgram } from './released.ts'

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

for (const installation of installationsOf(RELEASES)) {
  test(`a secondary with data from ${installation.name} keeps replicating in this release, also after a snapshot restore`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const serverProgram = releasedProgram(installation.release)
    const primaryGateway = await bed.address()
    let dc1 = await bed.make({ name: 'dc1', serverProgram, proxyProgram: serverProgram })
    const secondary = { name: 'dc2', primaryGateways: [primaryGateway] }
    const before = await bed.make({ ...secondary, serverProgram })
    dc1.startServer()
    await dc1.ready()
    dc1.startGateway(primaryGateway)
    await write(dc1, 'one')
    const earlier = before.startServer()
    await before.ready()
    await holds(before, ['one'])
    const { body: snapshot } = await before.client.expect('GET', '/v1/snapshot')
    await earlier.stop()

    if (!installation.isRolling) {
      await bed.programs.stop()
      dc1 = await bed.make({ name: 'dc1', ports: dc1.ports })
      dc1.startServer()
      await dc1.ready()
      dc1.startGateway(primaryGateway)
    }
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

test('a write that needs an inherited protocol is rejected until the secondary is known to be upgraded', async (context) => {
  const bed = new TestBed({ defaults: defaultsOf(PREVIOUS_RELEASE) })
  context.after(() => bed.stop())
  const primaryGateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const secondary = { name: 'dc2', primaryGateways: [primaryGateway] }
  const before = await bed.make({ ...secondary, serverProgram: releasedProgram(PREVIOUS_RELEASE) })
  const primary = dc1.startServer()
  await dc1.ready()
  dc1.startGateway(primaryGateway)
  const earlier = before.startServer()
  await before.ready()
  const secondaryGateway = await bed.address()
  before.startGateway(secondaryGateway)
  await eventually('dc1 calls dc2', () => dc1.client.expect('GET', '/v1/catalog/nodes?dc=dc2'))
  const put = (body: object) => dc1.client.expect('PUT', '/v1/config', { body })
  const route = () => put({ Kind: 'service-router', Name: 'api', Routes: [{ Match: { HTTP: { PathPrefix: '/a' } } }] })
  await put({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await put({ Kind: 'service-defaults', Name: 'api' })
  await assert.rejects(route, /"dc2".* without Protocol/)

  await earlier.stop('SIGKILL')
  await primary.stop()
  dc1.startServer()
  await dc1.ready()
  await assert.rejects(route, /"dc2".* without Protocol/)

  const dc2 = await bed.make({ ...secondary, ports: before.ports })
  dc2.startServer()
  await dc2.ready()
  await eventually('the router is accepted', route)
  await eventually('dc2 has the router', () => dc2.client.expect('GET', '/v1/config/service-router/api'))
})
