/**
 * Tests how the controller learns of the config entries that take precedence over routes, against a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubernetesService } from '#codec'
import { eventually } from '../../../../test/support/eventually.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { ServiceParentRefTracker } from './service-parents.ts'

const PARENT = { group: '', kind: 'Service', name: 'api' }
const ROUTE = { metadata: { name: 'route', namespace: 'shop' }, spec: { parentRefs: [PARENT] } }
const SERVICE = { metadata: { name: 'api', namespace: 'shop' }, spec: { ports: [{ port: 80 }] } }

test("a route's status waits for the first read, and then follows its parent's router", async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const write = (body: object) => client.expect('PUT', '/v1/config', { body: { Name: 'api', ...body } })
  await eventually('the server is ready', () => write({ Kind: 'service-defaults', Protocol: 'http' }))
  const parents = new ServiceParentRefTracker()
  parents.setRecords((ID) => [KubernetesService.of({ ID, Service: 'api', ClusterIPs: ['10.96.0.1'] })])
  const status = () => {
    const found = parents.attacher({ routes: {}, services: [SERVICE] })('HTTPRoute', ROUTE, PARENT)
    return found?.isPending ? 'pending' : found?.accepted?.reason
  }
  const next = async () => [await parents.readEntries(client), status()]
  assert.equal(status(), 'pending')
  assert.deepEqual(await next(), [true, 'Accepted'])
  assert.deepEqual(await next(), [false, 'Accepted'])
  await write({ Kind: 'service-router' })
  assert.deepEqual(await next(), [true, 'Conflicted'])
  await client.expect('DELETE', '/v1/config/service-router/api')
  assert.deepEqual(await next(), [true, 'Accepted'])
})
