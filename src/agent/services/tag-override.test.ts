/** Tags that others write into the catalog for a service that lets them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeService, RegisterRequest } from '#codec'
import { catalog } from '#endpoints'
import { type Fixture, fixture, held, keep, NODE, serviceOf, until } from './testing/fixture.ts'

const body = { Name: 'db', Port: 1, Tags: ['starting'], EnableTagOverride: true, Check: { TTL: '1h' } }
const inCatalog = (data: Fixture) => held(data).services.find(({ ID }) => ID === 'db')

/** What a failover tool does: the catalog says who is primary. */
async function override(data: Fixture): Promise<void> {
  const Service = NodeService.of({ ...inCatalog(data), Tags: ['primary'] })
  const request = RegisterRequest.of({ Node: NODE, SkipNodeUpdate: true, Service })
  await data.endpoints.call(catalog.register, request, { internal: true })
}

test('tags that others wrote outlive a restart of the agent, until the service is registered again', async (context) => {
  const data = await fixture(context)
  const first = await data.start()
  await first.registerService(serviceOf(body), keep)
  await override(data)
  await first.stop()
  const second = await data.start()
  assert.deepEqual([inCatalog(data)?.Tags, second.service('db')?.Tags], [['primary'], ['primary']])
  await second.registerService(serviceOf(body), keep)
  assert.deepEqual(inCatalog(data)?.Tags, ['starting'])
})

test('tags that others wrote outlive a reload, unless it brings other ones', async (context) => {
  const data = await fixture(context)
  const agent = await data.start({ services: [body] })
  const reload = async (service: typeof body) => {
    await agent.prepareDefinitions({ services: [service], checks: [] })()
    // Its port tells when the catalog has what the reload changed.
    await until('the catalog has it', () => inCatalog(data)?.Port === service.Port)
    return inCatalog(data)?.Tags
  }
  await override(data)
  assert.deepEqual(await reload({ ...body, Port: 2 }), ['primary'])
  assert.deepEqual(await reload({ ...body, Port: 3 }), ['primary'])
  assert.deepEqual(await reload({ ...body, Port: 4, Tags: ['other'] }), ['other'])
})
