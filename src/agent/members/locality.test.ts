/**
 * Tests that the `locality` of an agent and of a service definition reach the catalog.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serviceHealthResource } from '#client'
import { eventually } from '../../../test/support/eventually.ts'
import { testServers } from '../../../test/support/servers.ts'

test("a node has its agent's locality, and a sidecar that of its service", { timeout: 60_000 }, async (context) => {
  const servers = await testServers(context, { bootstrap_expect: 1, locality: { region: 'eu', zone: 'a' } })
  const { client } = await servers.start('s1')
  const Locality = { Region: 'eu', Zone: 'b' }
  await eventually('the catalog has both', async () => {
    const body = { Name: 'api', Port: 1, Locality, Connect: { SidecarService: { Check: { TTL: '1h' } } } }
    await client.expect('PUT', '/v1/agent/service/register', { body })
    const [sidecar] = await client.get(serviceHealthResource('api-sidecar-proxy'))
    assert.deepEqual([sidecar?.Node?.Locality, sidecar?.Service?.Locality], [{ Region: 'eu', Zone: 'a' }, Locality])
  })
})
