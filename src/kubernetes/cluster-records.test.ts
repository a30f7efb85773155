/**
 * Tests that a real server keeps the routes, policies and exports of each cluster apart, and applies them to its proxies.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { HttpClient } from '#client'
import { ServiceExport } from '#codec'
import { testServers } from '../../test/support/servers.ts'
import { GatewayApiController } from './controller/gateway-api/api-gateways.ts'
import { startGatewayApiCluster } from './controller/gateway-api/testing/gateway-api-cluster.ts'
import { diffServiceExports, withdrawServiceExports, writeServiceExports } from './multi-cluster/export-writes.ts'
import { RECORD_APIS } from './record-apis.ts'

function clientOf(context: TestContext, { address }: HttpClient, cluster: string): HttpClient {
  const client = new HttpClient({ address, queryFor: () => ({ cluster }) })
  context.after(() => client.close())
  return client
}

test("a named cluster publishes the same Gateways as the servers' cluster, and deletes only its own", async (context) => {
  const cluster = await startGatewayApiCluster(context, { allNamespaces: false })
  await cluster.reset()
  const stored = async () => (await cluster.facts()).filter((fact) => !fact.startsWith('workload'))
  const before = await stored()
  for (const path of [...cluster.kube.objects.keys()]) if (path.includes('/deployments/')) cluster.delete(path)
  const blue = clientOf(context, cluster.client, 'blue')
  const publish = async () => {
    const controller = new GatewayApiController({ ...cluster.settings, cluster: 'blue' }, cluster.forbid(''), () => {})
    await controller.loadLastGood(blue)
    await controller.read()
    await controller.publish(blue)
    await controller.write(blue, { datacenter: 'dc1', primaryDatacenter: 'dc1' })
    return (await blue.get(RECORD_APIS.gatewayApi)).Gateways
  }
  assert.deepEqual(await publish(), (await cluster.client.get(RECORD_APIS.gatewayApi)).Gateways)
  cluster.delete('gateways/plain')
  assert.deepEqual(
    (await publish())?.map(({ Name }) => Name),
    ['mutual', 'secure', 'sets'],
  )
  assert.deepEqual(await stored(), before)
})

test('the records of two clusters', async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const [blue, green] = [clientOf(context, client, 'blue'), clientOf(context, client, 'green')]

  await context.test('a write needs the name of one cluster', async () => {
    for (const cluster of ['*', 'Blue', 'a\0b']) {
      for (const api of [RECORD_APIS.gatewayApi, RECORD_APIS.namespacePolicies, RECORD_APIS.multiClusterServices])
        await assert.rejects(client.expect('PUT', api.path, { body: {}, query: { cluster } }), /must be a DNS label/)
    }
  })

  await context.test('audit mode opens only the pods of its cluster', async () => {
    await client.expect('PUT', '/v1/config', {
      body: { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] },
    })
    await blue.expect('PUT', RECORD_APIS.namespacePolicies.path, { body: { Namespace: 'shop', Audit: true } })
    await green.expect('PUT', RECORD_APIS.namespacePolicies.path, { body: { Namespace: 'shop' } })
    assert.deepEqual(await client.get(RECORD_APIS.namespacePolicies), [])
    assert.equal((await blue.get(RECORD_APIS.namespacePolicies)).length, 1)
    for (const cluster of ['blue', 'green']) {
      const Meta = { 'k8s-namespace': 'shop', 'hanse-cluster': cluster }
      const Service = {
        Kind: 'connect-proxy',
        Service: 'proxy',
        Port: 20_000,
        Meta,
        Proxy: { DestinationServiceName: 'shop_api' },
      }
      await client.expect('PUT', '/v1/catalog/register', { body: { Node: cluster, Address: '127.0.0.1', Service } })
      const query = { source: 'web', destination: 'shop_api' }
      assert.deepEqual(await client.json('GET', '/v1/connect/intentions/check', { query }), {
        Allowed: cluster === 'blue',
      })
    }
  })

  await context.test('an import has the endpoints of both exports, and outlives one of them', async () => {
    const read = (from: HttpClient) => from.get(RECORD_APIS.multiClusterServices)
    const publish = async (from: HttpClient, CreatedAt: number, SessionAffinitySeconds = 0) => {
      const Ports = [{ Name: '', Protocol: 'TCP', Port: 80, AppProtocol: '' }]
      const Slices = [
        { AddressType: 'IPv4', Ports, Endpoints: [{ Address: `10.0.0.${CreatedAt}`, Hostname: '', Zone: '' }] },
      ]
      const wanted = [
        ServiceExport.of({
          Namespace: 'shop',
          Name: 'api',
          IPFamilies: ['IPv4'],
          CreatedAt,
          Ports,
          Slices,
          SessionAffinitySeconds,
        }),
      ]
      await writeServiceExports(from, diffServiceExports(await read(from), wanted))
      assert.equal(diffServiceExports(await read(from), wanted).isUrgent, false)
    }
    const imported = async () => JSON.stringify((await read(green)).Imports).match(/10\.0\.0\.\d|\w+Conflict\b/g)
    await publish(blue, 1)
    await publish(green, 2)
    await withdrawServiceExports(client, true)
    assert.deepEqual(await imported(), ['10.0.0.1', '10.0.0.2'])
    await publish(green, 2, 60)
    assert.deepEqual(await imported(), ['SessionAffinityConflict', '10.0.0.1', '10.0.0.2'])
    await withdrawServiceExports(blue, true)
    assert.deepEqual(await imported(), ['10.0.0.2'])
  })
})
