/**
 * Rolls a primary datacenter back to the previous release and its snapshot, then upgrades it again. Its
 * secondary keeps replicating throughout.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Datacenter } from '../support/datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { PREVIOUS_INSTALLATIONS } from './installations.ts'
import { releasedProgram } from './released.ts'

const write = (datacenter: Datacenter, Name: string) =>
  datacenter.client.expect('PUT', '/v1/config', { body: { Kind: 'service-defaults', Name, Protocol: 'http' } })

async function names({ client }: Datacenter): Promise<readonly string[]> {
  const entries = (await client.json('GET', '/v1/config/service-defaults')) as { Name: string }[]
  return entries.map(({ Name }) => Name)
}

for (const installation of PREVIOUS_INSTALLATIONS) {
  test(`a secondary keeps replicating while its primary is rolled back to ${installation.name} from a snapshot, and upgraded again`, async (context) => {
    const bed = new TestBed({ defaults: installation.defaults })
    context.after(() => bed.stop())
    const serverProgram = releasedProgram(installation.release)
    const gateway = await bed.address()
    const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway] })
    dc2.startServer()
    let dc1 = await bed.make({ name: 'dc1', serverProgram })
    const { ports } = dc1
    const start = async () => {
      dc1.startServer()
      await dc1.ready()
      dc1.startGateway(gateway)
    }
    const restart = async (options: { readonly label?: string; readonly serverProgram?: string }) => {
      await dc1.gateway?.stop()
      await dc1.server?.stop()
      dc1 = await bed.make({ name: 'dc1', ports, ...options })
      await start()
    }
    const copies = (...all: readonly string[]) =>
      eventually(`dc2 has ${all}`, async () => {
        assert.deepEqual(await names(dc2), all, JSON.stringify(await dc2.problems()))
      })
    await start()
    await dc2.ready()
    await write(dc1, 'first')
    await copies('first')
    const { body: snapshot } = await dc1.client.expect('GET', '/v1/snapshot')

    await restart({})
    await write(dc1, 'upgraded')
    await copies('first', 'upgraded')

    await restart({ label: 'back', serverProgram })
    await dc1.client.expect('PUT', '/v1/snapshot', { body: snapshot })
    await write(dc1, 'restored')
    await copies('first', 'restored')

    await restart({ label: 'back' })
    await write(dc1, 'upgraded')
    await copies('first', 'restored', 'upgraded')
    await eventually('dc2 has no problem', async () => assert.deepEqual(await dc2.problems(), []))
  })
}
