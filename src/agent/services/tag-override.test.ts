/**
 * Tests tags written directly to the catalog for a service with EnableTagOverride.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeService, RegisterRequest } from '#codec'
import { catalog } from '#endpoints'
import { type Fixture, fixture, held, keep, NODE, serviceOf, until } from './testing/fixture.ts'

const body = { Name: 'db', Port: 1, Tags: ['starting'], EnableTagOverride: true, Check: { TTL: '1h' } }
const inCatalog = (data: Fixture) => held(data).services.find(({ ID }) => ID === 'db')

/** Tags the service as primary in the catalog, as a failover tool would. */
async function override(data: Fixture): Promise<void> {
  const Service = NodeService.of({ ...inCatalog(data), Tags: ['primary'] })
  const request = RegisterRequest.of({ Node: NODE, SkipNodeUpdate: true, Service })
  await data.endpoints.call(catalog.register, request, { internal: true })
}

test('overridden tags survive an agent restart, until the service is registered again', async (context) => {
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

test('overridden tags survive a reload, unless the reload changes the tags', async (context) => {
  const data = await fixture(context)
  const agent = await data.start({ services: [body] })
  const reload = async (service: typeof body) => {
    await agent.prepareDefinitions({ services: [service], checks: [] })()
    // The port shows when the reload has reached the catalog.
    await until('the catalog has the new port', () => inCatalog(data)?.Port === service.Port)
    return inCatalog(data)?.Tags
  }
  await override(data)
  assert.deepEqual(await reload({ ...body, Port: 2 }), ['primary'])
  assert.deepEqual(await reload({ ...body, Port: 3 }), ['primary'])
  assert.deepEqual(await reload({ ...body, Port: 4, Tags: ['other'] }), ['other'])
})
