/**
 * Catalog endpoints of the web interface, recorded from Consul (test/vectors/http-ui.json): the recorded nodes produce
 * the recorded responses, also across datacenters.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { IntentionQueryRequest, Node, NodeInfo, NodeService, ServiceSpecificRequest, ServiceVirtualIp } from '#codec'
import { internal } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import type { HttpServer } from '../http/server.ts'
import { createHttpApi } from '../http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'

interface Exchange {
  readonly request: {
    readonly method: string
    readonly path: string
    readonly headers?: Readonly<Record<string, string>>
    readonly body?: string
  }
  readonly response: { readonly status: number; readonly body: string }
}
const { exchanges }: { exchanges: readonly Exchange[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/http-ui.json', import.meta.url), 'utf8'),
)
// Skip the anonymous requests, whose recorded responses were emptied by ACLs.
const recorded = exchanges.filter(({ request }) => request.headers !== undefined)

let all: TwoDatacenters
const servers: HttpServer[] = []
const ports: number[] = []

/** The config entries of both recorded gateways. */
const GATEWAYS = [
  {
    Kind: 'ingress-gateway',
    Name: 'ig',
    Listeners: [
      { Port: 8080, Protocol: 'http', Services: [{ Name: 'web', Hosts: ['web.example.com'] }, { Name: 'api' }] },
      { Port: 9000, Protocol: 'tcp', Services: [{ Name: 'redis' }] },
    ],
  },
  { Kind: 'terminating-gateway', Name: 'tg', Services: [{ Name: 'redis' }] },
]

before(async () => {
  all = await twoDatacenters()
  for (const { endpoints } of [all.dc1, all.dc2]) {
    const base = { clock: systemClock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
    const server = createHttpApi({ ...base, endpoints, agent: emptyAgent() })
    servers.push(server)
    ports.push((await server.listen({ host: '127.0.0.1', port: 0 })).port)
  }
  const nodes = recorded.find(({ request }) => request.path === '/v1/internal/ui/nodes')
  const infos: unknown[] = JSON.parse(nodes?.response.body ?? '[]')
  await all.dc1.state.write((tx) => {
    for (const info of infos.map((json) => NodeInfo.fromJson(json, '', { unknownKeys: 'refuse' }))) {
      const { ID, Node: name, Address, TaggedAddresses, Meta } = info
      tx.putNode(Node.of({ ID, Node: name, Address, TaggedAddresses, Meta, Datacenter: 'dc1' }))
      for (const service of info.Services ?? []) tx.putService(name, service)
      for (const check of info.Checks ?? []) tx.putCheck(check)
    }
    for (const entry of GATEWAYS) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'web', Address: '240.0.0.1' }))
  })
})
after(async () => {
  for (const server of servers) await server.close()
  await all.close()
})

/** Removes indexes, which differ per server, and the prefix of errors from another datacenter. */
const plain = (text: string) =>
  text
    .replace(/^rpc error making call: /, '')
    .replace(/"(Create|Modify)Index":\d+/g, '"$1Index":0')
    .trim()

test('web interface responses match the recording, for the local and a remote datacenter', async () => {
  assert.ok(recorded.length >= 9)
  for (const { request, response } of recorded) {
    if (request.path.startsWith('/v1/health/ingress/')) await registerGateway(INGRESS)
    if (request.path.startsWith('/v1/health/connect/')) await registerGateway(TERMINATING)
    // The recording was made before there were gateways; here their config entries exist from the start.
    const expected = response.body.replaceAll(/("Name":"(?:api|redis|web)".*?"ConnectedWithGateway":)false/g, '$1true')
    for (const [index, port] of ports.entries()) {
      const { status, body } = await httpRequest(
        port,
        request.method,
        `${request.path}${index === 0 ? '' : '?dc=dc1'}`,
        request,
      )
      assert.deepEqual([status, plain(body.toString())], [response.status, plain(expected)], request.path)
    }
  }
})

const INGRESS = { Kind: 'ingress-gateway', ID: 'ig1', Service: 'ig', Address: '10.3.0.2', Port: 8443 }
const TERMINATING = {
  ...{ Kind: 'terminating-gateway', ID: 'tg1', Service: 'tg', Port: 8444 },
  TaggedAddresses: { 'consul-virtual:redis': { Address: '240.0.0.8', Port: 0 } },
}

function registerGateway(gateway: typeof INGRESS | typeof TERMINATING): Promise<unknown> {
  return all.dc1.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'gwnode', Address: '10.3.0.1', Datacenter: 'dc1' }))
    tx.putService('gwnode', NodeService.of({ ...gateway, Tags: [], Weights: { Passing: 1, Warning: 1 } }))
  })
}

test('other datacenters can read the services linked to a gateway, and their intentions', async () => {
  const { state } = all.dc1
  const entries = [
    { Kind: 'service-defaults', Name: 'mail', Destination: { Addresses: ['mail.example.com'], Port: 25 } },
    { Kind: 'terminating-gateway', Name: 'tg', Services: [{ Name: 'mail' }, { Name: '*', SNI: 'x' }] },
    { Kind: 'service-intentions', Name: 'redis', Sources: [{ Name: 'web', Action: 'deny', Precedence: 9 }] },
    { Kind: 'service-intentions', Name: 'mail', Sources: [{ Name: 'web', Action: 'deny', Precedence: 9 }] },
  ]
  const gateway = { Kind: 'terminating-gateway', ID: 'tg1', Service: 'tg', Port: 8444 }
  await state.write((tx) => {
    for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    tx.putService('gwnode', NodeService.of(gateway))
  })
  const { endpoints } = all.dc2
  const of = (ServiceName: string) => ServiceSpecificRequest.of({ Datacenter: 'dc1', ServiceName })
  const { Dump } = await endpoints.call(internal.gatewayServiceDump, of('tg'))
  assert.deepEqual(
    Dump?.map(({ Service, GatewayService }) => [Service?.Service, GatewayService?.FromWildcard, GatewayService?.SNI]),
    ['api', 'redis', 'w', 'web'].map((name) => [name, true, 'x']),
  )
  const { Nodes } = await endpoints.call(internal.serviceGateways, of('redis'))
  assert.deepEqual(
    Nodes?.map(({ Service }) => Service?.ID),
    ['tg1'],
  )
  assert.deepEqual((await endpoints.call(internal.serviceGateways, of('consul'))).Nodes, [])

  const Match = {
    Type: 'destination',
    Entries: [{ Name: 'tg', Namespace: '', Partition: '' }],
    WithSamenessGroups: false,
  }
  const args = IntentionQueryRequest.of({ Datacenter: 'dc1', Match })
  const { Intentions } = await endpoints.call(internal.gatewayIntentions, args)
  assert.deepEqual(
    Intentions?.map((one) => `${one?.SourceName} ${one?.DestinationName}`),
    ['web mail', 'web redis'],
  )

  const callable = async (name: string) =>
    (await endpoints.call(internal.intentionUpstreamsDestination, of(name))).Services?.map(({ Name }) => Name)
  assert.deepEqual([await callable('api'), await callable('web')], [['mail'], []])
})
