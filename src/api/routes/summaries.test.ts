/**
 * /v1/internal/summary over a socket: the counts shown in service and node lists.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ConnectProxyConfig, HealthCheck, Node, NodeService, Upstream } from '#codec'
import { STANDBY_CHECK_NOTES } from '#mesh'
import { httpRequest, serveApi, twoDatacenters } from '../testing/fixture.ts'

test('services and nodes are summarized for the local and a remote datacenter', async (t) => {
  const all = await twoDatacenters()
  t.after(() => all.close())
  const server = await serveApi(all.dc1.endpoints)
  t.after(() => server.close())
  const { port } = server
  await all.dc2.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' }))
    const proxy = ConnectProxyConfig.of({
      DestinationServiceName: 'web',
      Upstreams: ['dc1', ''].map((Datacenter) => Upstream.of({ DestinationName: 'db', Datacenter })),
    })
    const Meta = { 'external-source': 'kubernetes' }
    tx.putService('n1', NodeService.of({ ID: 'web-1', Service: 'web', Tags: ['b', 'a'], Meta }))
    tx.putService('n1', NodeService.of({ ID: 'web-2', Service: 'web', Tags: ['a'] }))
    tx.putService('n1', NodeService.of({ ID: 'p', Service: 'p', Kind: 'connect-proxy', Proxy: proxy }))
    tx.putService('n1', NodeService.of({ ID: 'consul', Service: 'consul', Port: 8300 }))
    for (const [ServiceID, Status] of Object.entries({ 'web-1': 'passing', 'web-2': 'critical', p: 'warning' })) {
      tx.putCheck(HealthCheck.of({ Node: 'n1', CheckID: ServiceID, Status, ServiceID }))
    }
  })
  const get = async (path: string) => JSON.parse((await httpRequest(port, 'GET', path)).body.toString())

  const services: { Name: string }[] = await get('/v1/internal/summary/services?dc=dc2')
  assert.deepEqual(
    services.find(({ Name }) => Name === 'web'),
    {
      Name: 'web',
      Kind: '',
      Tags: ['a', 'b'],
      ExternalSources: ['kubernetes'],
      InstanceCount: 2,
      ConnectedWithProxy: true,
      Calls: [
        { Name: 'db', Datacenter: 'dc1' },
        { Name: 'db', Datacenter: '' },
      ],
      ChecksPassing: 1,
      ChecksWarning: 0,
      ChecksCritical: 1,
    },
  )
  const namesAbout = async (names: string) => {
    const found: { Name: string }[] = await get(`/v1/internal/summary/services?dc=dc2&${names}`)
    return found.map(({ Name }) => Name)
  }
  assert.deepEqual(await namesAbout('about=db'), ['web'])
  assert.deepEqual(await namesAbout('about=db&about=consul'), ['consul', 'web'])
  assert.deepEqual(await namesAbout('about=none'), [])
  const instances: { ID: string }[] = await get('/v1/internal/summary/instances/web?dc=dc2')
  assert.deepEqual(
    instances.find(({ ID }) => ID === 'web-2'),
    {
      ID: 'web-2',
      Node: 'n1',
      Address: '10.0.0.1',
      Port: 0,
      Failing: ['web-2'],
      ChecksPassing: 0,
      ChecksWarning: 0,
      ChecksCritical: 1,
    },
  )
  assert.deepEqual(await get('/v1/internal/summary/nodes?dc=dc2'), [
    {
      ID: '',
      Node: 'n1',
      Address: '10.0.0.1',
      ServerPort: 8300,
      ServiceCount: 4,
      SidecarCount: 1,
      ChecksPassing: 1,
      ChecksWarning: 1,
      ChecksCritical: 1,
    },
  ])
  assert.deepEqual(await get('/v1/internal/summary/services'), [])

  await all.dc2.state.write((tx) => {
    for (const CheckID of ['disk', 'memory']) tx.putCheck(HealthCheck.of({ Node: 'n1', CheckID, Status: 'critical' }))
  })
  assert.deepEqual(await get('/v1/internal/summary/failing?dc=dc2'), [
    { Service: '', Node: 'n1', ChecksCritical: 2 },
    { Service: 'web', Node: '', ChecksCritical: 1 },
  ])
  assert.deepEqual(await get('/v1/internal/summary/failing'), [])
})

test('pods have their Kubernetes names, and an unready pod counts once, but a standby pod not at all', async (t) => {
  const all = await twoDatacenters()
  t.after(() => all.close())
  const server = await serveApi(all.dc1.endpoints)
  t.after(() => server.close())
  const node = 'worker-virtual'
  await all.dc1.state.write((tx) => {
    tx.putNode(Node.of({ Node: node, Address: '10.0.0.1', Meta: { 'synthetic-node': 'true' } }))
    const register = (pod: string, Service: string, statuses: readonly [string, string], Notes = '') => {
      const Meta = { 'pod-name': pod, 'k8s-namespace': 'prod' }
      for (const [index, Status] of statuses.entries()) {
        const [suffix, Kind] = index === 0 ? ['', ''] : ['-sidecar-proxy', 'connect-proxy']
        const ID = `${pod}-id${suffix}`
        tx.putService(node, NodeService.of({ ID, Service: Service + suffix, Kind, Meta }))
        tx.putCheck(HealthCheck.of({ Node: node, CheckID: `prod/${ID}`, ServiceID: ID, Status, Notes }))
      }
    }
    register('orders-1', 'prod_orders', ['critical', 'critical'])
    register('orders-2', 'prod_orders', ['critical', 'critical'])
    register('stock-0', 'stock', ['critical', 'critical'], STANDBY_CHECK_NOTES)
    register('stock-1', 'stock', ['passing', 'critical'])
  })
  const get = async (path: string) =>
    JSON.parse((await httpRequest(server.port, 'GET', `/v1/internal/summary/${path}`)).body.toString())

  assert.deepEqual(await get('failing'), [
    { Service: 'prod_orders', Namespace: 'prod', Node: '', ChecksCritical: 2 },
    { Service: 'stock-sidecar-proxy', SidecarOf: 'stock', Node: '', ChecksCritical: 1 },
  ])
  const [instance] = await get('instances/stock')
  assert.deepEqual([instance.Pod, instance.IsSyntheticNode], [{ Name: 'stock-1', Namespace: 'prod' }, true])
  const [{ ServiceCount, SidecarCount, IsSyntheticNode, ChecksCritical }] = await get('nodes')
  assert.deepEqual([ServiceCount, SidecarCount, IsSyntheticNode, ChecksCritical], [8, 4, true, 3])
})
