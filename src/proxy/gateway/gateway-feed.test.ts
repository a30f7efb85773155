/**
 * Tests the blocking queries with which a mesh gateway watches its config.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '#base'
import { MeshGatewayProxyConfig } from '#mesh'
import { BlockingServer } from '../../client/testing/blocking-fixture.ts'
import { createGatewayConfigSource } from './gateway-feed.ts'

test('createGatewayConfigSource() yields the current config, then each change, until a request fails', async () => {
  const server = await BlockingServer.start()
  const tell = (Datacenter: string, hash: string) =>
    server.set(JSON.stringify(MeshGatewayProxyConfig.toJson(MeshGatewayProxyConfig.of({ Datacenter }))), {
      'X-Consul-Contenthash': hash,
    })
  tell('dc1', 'a')
  const source = createGatewayConfigSource('mesh-gateway', server.client, { clock: systemClock })
  const feed = source(new AbortController().signal)[Symbol.asyncIterator]()
  assert.equal((await feed.next()).value.Datacenter, 'dc1')
  const second = feed.next()
  await server.waitForRequests(2)
  tell('dc2', 'b')
  assert.equal((await second).value.Datacenter, 'dc2')
  assert.deepEqual(server.requests, [
    '/v1/internal/proxy-snapshot/mesh-gateway?kind=mesh-gateway',
    '/v1/internal/proxy-snapshot/mesh-gateway?kind=mesh-gateway&hash=a&wait=1m',
  ])
  const third = feed.next()
  await server.waitForRequests(3)
  server.set('Permission denied', { 'X-Consul-Contenthash': 'c' }, 403)
  await assert.rejects(third, /Permission denied/)
  await server.close()
})
