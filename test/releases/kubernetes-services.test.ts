/**
 * KubernetesService records in a federation with 1fa59881, which does not know them, and across a rollback.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { askDns } from '../support/dns.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { NO_DEFAULTS } from '../support/server-defaults.ts'
import { releasedProgram } from './released.ts'

const ROUTE = '/v1/internal/kubernetes-services'
const bed = new TestBed({ defaults: NO_DEFAULTS })
after(() => bed.stop())

test('1fa59881 ignores the records, keeps them in its store, and learns the pods after its upgrade', async () => {
  const serverProgram = releasedProgram('1fa59881')
  const gateway = await bed.address()
  const secondary = { name: 'dc2', primaryGateways: [gateway] }
  const dc1 = await bed.make({ name: 'dc1' })
  let dc2 = await bed.make({ ...secondary, serverProgram })
  for (const [datacenter, address] of [
    [dc1, gateway],
    [dc2, await bed.address()],
  ] as const) {
    datacenter.startServer()
    await datacenter.ready()
    datacenter.startGateway(address)
  }
  await readEachOther([dc1, dc2])
  const restartSecondary = async (how: { readonly serverProgram?: string }) => {
    await dc2.server?.stop()
    dc2 = await bed.make({ ...secondary, ports: dc2.ports, ...how })
    dc2.startServer()
    await dc2.ready()
  }
  const publish = async ({ client }: Datacenter) => {
    const Service = { Service: 'prod_redis', Port: 6379, Connect: { Native: true } }
    await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } })
    const names = { ID: 'prod/redis', Namespace: 'prod', Name: 'redis', Service: 'prod_redis' }
    await client.expect('PUT', ROUTE, { body: { Put: [{ ...names, AppliesToVirtualIPs: true, Hosts: ['redis-0'] }] } })
  }
  const resolves = ({ ports }: Datacenter, name: string) =>
    eventually(`${name} resolves`, async () => assert.match(String(await askDns(ports.dns, name, 'A')), /^240\./))

  await publish(dc1)
  await resolves(dc1, 'redis-0.redis.virtual.prod.ns.consul')
  await resolves(dc2, 'prod_redis.virtual.dc1.consul')

  await restartSecondary({})
  await resolves(dc2, 'redis-0.redis.virtual.prod.ns.dc1.dc.consul')
  await publish(dc2)
  await resolves(dc1, 'redis-0.redis.virtual.prod.dc2.consul')

  const records = await dc2.client.json('GET', ROUTE)
  await restartSecondary({ serverProgram })
  await resolves(dc2, 'prod_redis.virtual.consul')
  await restartSecondary({})
  assert.deepEqual(await dc2.client.json('GET', ROUTE), records)
})
