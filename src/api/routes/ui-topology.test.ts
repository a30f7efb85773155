/**
 * Service topology as recorded from Consul (test/vectors/http-topology.json), and upstreams derived from intentions.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { ConnectProxyConfig, HealthCheck, Node, NodeService, ServiceSpecificRequest, Upstream } from '#codec'
import { internal } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { httpRequest, type ServedApi, serveApi, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'

interface Exchange {
  readonly request: { readonly method: string; readonly path: string }
  readonly response: { readonly status: number; readonly body: string }
}
const { exchanges }: { exchanges: readonly Exchange[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/http-topology.json', import.meta.url), 'utf8'),
)

let all: TwoDatacenters
let server: ServedApi
let port = 0

before(async () => {
  all = await twoDatacenters()
  server = await serveApi(all.dc1.endpoints)
  port = server.port
  const Upstreams = [
    Upstream.of({ DestinationType: 'service', DestinationName: 'web', LocalBindPort: 5000 }),
    Upstream.of({ DestinationType: 'service', DestinationName: 'db', Datacenter: 'dc2', LocalBindPort: 5001 }),
  ]
  const sidecar = (service: string, proxy: Partial<ConnectProxyConfig>) =>
    NodeService.of({
      ...{ Kind: 'connect-proxy', ID: `${service}-sidecar-proxy`, Service: `${service}-sidecar-proxy`, Port: 21_000 },
      Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, ...proxy }),
    })
  await all.dc1.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'a1', Address: '127.10.1.2', Datacenter: 'dc1' }))
    tx.putCheck(HealthCheck.of({ Node: 'a1', CheckID: 'serfHealth', Status: 'passing' }))
    tx.putService('a1', NodeService.of({ ID: 'api', Service: 'api', Port: 9090 }))
    tx.putService('a1', NodeService.of({ ID: 'web', Service: 'web', Port: 80 }))
    tx.putService('a1', sidecar('api', { Mode: 'transparent', Upstreams }))
    tx.putService('a1', sidecar('web', {}))
    for (const [index, ServiceID] of ['api', 'api', 'api-sidecar-proxy', 'api-sidecar-proxy'].entries()) {
      tx.putCheck(HealthCheck.of({ Node: 'a1', CheckID: `c${index}`, Status: 'critical', ServiceID }))
    }
    const Sources = [{ Name: 'api', Action: 'allow', Precedence: 9, Type: 'consul' }]
    const entries = [
      { Kind: 'service-defaults', Name: 'web', Protocol: 'http' },
      { Kind: 'service-intentions', Name: 'web', Sources },
    ]
    for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
  })
})
after(async () => {
  await server.close()
  await all.close()
})

test('service topology responses and errors match the recording', async () => {
  assert.ok(exchanges.length >= 6)
  for (const { request, response } of exchanges) {
    const { status, body } = await httpRequest(port, request.method, request.path)
    // The recorded servers deny by default; these servers allow by default.
    const expected = response.body.replace('"DefaultAllow":false', '"DefaultAllow":true')
    assert.deepEqual([status, body.toString().trim()], [response.status, expected], request.path)
  }
})

test('Internal.ServiceTopology lists local upstreams, and Internal.IntentionUpstreams lists the services that intentions allow', async () => {
  const { endpoints, state } = all.dc1
  const args = ServiceSpecificRequest.of({ ServiceName: 'API' })
  const { ServiceTopology: found } = await endpoints.call(internal.serviceTopology, args)
  const ids = found?.Upstreams?.map(({ Service }) => Service?.ID)
  assert.deepEqual(ids, ['web', 'web-sidecar-proxy'])
  assert.deepEqual(found?.UpstreamSources, { web: 'proxy-registration' })

  const callable = async () =>
    (await endpoints.call(internal.intentionUpstreams, args)).Services?.map(({ Name }) => Name)
  assert.deepEqual(await callable(), ['api', 'web'])
  const Sources = [{ Name: '*', Action: 'deny', Precedence: 8, Type: 'consul' }]
  const denied = decodeEntryValue({ Kind: 'service-intentions', Name: 'web', Sources })
  await state.write((tx) => tx.putConfigEntry(normalizeAndHashEntry(denied)))
  assert.deepEqual(await callable(), ['api'])
})
