/**
 * A server that does not collect traffic tells new Envoys not to report.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { testServers } from '../support/servers.ts'

test('without collection, the sources of a bootstrap turn reports off unless the user turns them on', async (context) => {
  const servers = await testServers(context)
  const { client } = await servers.start('off', { traffic: { enabled: false } })
  const proxy = { Kind: 'connect-proxy', Name: 'web-proxy', Port: 21_000, Proxy: { DestinationServiceName: 'web' } }
  await client.expect('PUT', '/v1/agent/service/register', { body: proxy })
  const read = async (path: string) => JSON.parse((await client.expect('GET', path)).body.toString())
  const settings = async () => {
    const { Services } = await read('/v1/catalog/node-services/off?merge-central-config')
    const sources = [
      await read('/v1/agent/service/web-proxy'),
      Services.find(({ ID }: { ID: string }) => ID === proxy.Name),
    ]
    return sources.map((service) => service.Proxy.Config.envoy_traffic_reports)
  }
  await eventually('reports are off', async () => assert.deepEqual(await settings(), [false, false]))
  const Config = { envoy_traffic_reports: true }
  await client.expect('PUT', '/v1/config', { body: { Kind: 'proxy-defaults', Name: 'global', Config } })
  assert.deepEqual(await settings(), [true, true])
})
