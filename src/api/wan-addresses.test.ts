/**
 * `translate_wan_addrs`: HTTP and DNS return WAN addresses for remote datacenters, but not for the local datacenter.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { Node, NodeService } from '#codec'
import { DnsServer } from './dns/server.ts'
import type { HttpServer } from './http/server.ts'
import { createHttpApi } from './http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

let all: TwoDatacenters
const servers: (HttpServer | DnsServer)[] = []
/** Ports of a server that translates, and of one that does not. */
const ports = { on: 0, off: 0, dns: 0 }

before(async () => {
  all = await twoDatacenters()
  const base = { clock: systemClock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
  const host = { host: '127.0.0.1', port: 0 }
  const { endpoints } = all.dc1
  for (const translateWanAddresses of [true, false]) {
    const server = createHttpApi({ ...base, endpoints, agent: emptyAgent(), translateWanAddresses })
    servers.push(server)
    ports[translateWanAddresses ? 'on' : 'off'] = (await server.listen(host)).port
  }
  const dns = new DnsServer({ ...base, endpoints, translateWanAddresses: true })
  servers.push(dns)
  ports.dns = (await dns.listen(host)).port
  for (const { name, state } of [all.dc1, all.dc2]) {
    await state.write((tx) => {
      const TaggedAddresses = { lan: '10.0.0.1', wan: '198.51.100.1' }
      tx.putNode(Node.of({ Node: 'n', Address: '10.0.0.1', Datacenter: name, TaggedAddresses }))
      tx.putService('n', NodeService.of({ ID: 'web', Service: 'web', Port: 80 }))
      const wan = { Address: '198.51.100.2', Port: 8080 }
      tx.putService(
        'n',
        NodeService.of({ ID: 'api', Service: 'api', Address: '10.0.0.2', Port: 80, TaggedAddresses: { wan } }),
      )
    })
  }
})
after(async () => {
  for (const server of servers) await server.close()
  await all.close()
})

const LAN = ['10.0.0.1', '10.0.0.2:80']
const OVER_WAN = ['198.51.100.1', '198.51.100.2:8080']

/** Extracts the node address and the address and port of the service "api" from each kind of response. */
const ANSWERS: Readonly<Record<string, (json: never) => readonly string[]>> = {
  '/v1/catalog/service/api': ([one]: { Address: string; ServiceAddress: string; ServicePort: number }[]) => [
    one?.Address ?? '',
    `${one?.ServiceAddress}:${one?.ServicePort}`,
  ],
  '/v1/health/service/api': ([one]: Instance[]) => placeOf(one?.Node, one?.Service),
  '/v1/catalog/node/n': (found: { Node: Place; Services: { api: Place } }) => placeOf(found.Node, found.Services.api),
  '/v1/catalog/node-services/n': (found: { Node: Place; Services: (Place & { ID: string })[] }) =>
    placeOf(
      found.Node,
      found.Services.find(({ ID }) => ID === 'api'),
    ),
}
interface Place {
  readonly Address: string
  readonly Port: number
}
interface Instance {
  readonly Node: Place
  readonly Service: Place
}
const placeOf = (node: Place | undefined, service: Place | undefined) => [
  node?.Address ?? '',
  `${service?.Address}:${service?.Port}`,
]

test('HTTP returns WAN addresses for remote nodes and services, and sets X-Consul-Translate-Addresses', async () => {
  const shown = async (port: number, path: string, read: (json: never) => readonly string[]) => {
    const { body, headers } = await httpRequest(port, 'GET', path)
    assert.equal(headers['x-consul-translate-addresses'], port === ports.on ? 'true' : undefined)
    return read(JSON.parse(body.toString()) as never)
  }
  for (const [path, read] of Object.entries(ANSWERS)) {
    assert.deepEqual(await shown(ports.on, `${path}?dc=dc2`, read), OVER_WAN, path)
    for (const dc of ['', '?dc=dc1']) assert.deepEqual(await shown(ports.on, `${path}${dc}`, read), LAN, path + dc)
    assert.deepEqual(await shown(ports.off, `${path}?dc=dc2`, read), LAN, path)
  }
  const nodes = (json: readonly Place[]) => [json[0]?.Address ?? '']
  assert.deepEqual(await shown(ports.on, '/v1/catalog/nodes?dc=dc2', nodes as never), ['198.51.100.1'])
})

test('a prepared query that fails over returns WAN addresses', async () => {
  await all.dc1.state.write((tx) => tx.deleteService('n', 'api'))
  const body = JSON.stringify({ Name: 'q', Service: { Service: 'api', Failover: { Datacenters: ['dc2'] } } })
  await httpRequest(ports.on, 'POST', '/v1/query', { body })
  const { Nodes } = JSON.parse((await httpRequest(ports.on, 'GET', '/v1/query/q/execute')).body.toString())
  assert.deepEqual(placeOf(Nodes[0].Node, Nodes[0].Service), OVER_WAN)
})

test('DNS answers with WAN addresses only for remote datacenters', async () => {
  const resolve = async (name: string) => {
    const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)])
    const socket = createSocket('udp4')
    socket.send(Buffer.from([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1]), ports.dns, '127.0.0.1')
    const [answer]: Buffer[] = await once(socket, 'message')
    socket.close()
    // The answer follows the question: a pointer, type, class, TTL and length, then the address.
    const at = 12 + labels.length + 5 + 12
    return [...(answer?.subarray(at, at + 4) ?? [])].join('.')
  }
  assert.equal(await resolve('n.node.dc2.consul'), '198.51.100.1')
  assert.equal(await resolve('n.node.dc1.consul'), '10.0.0.1')
  assert.equal(await resolve('web.service.dc2.consul'), '198.51.100.1')
  assert.equal(await resolve('api.service.dc2.consul'), '198.51.100.2')
  assert.equal(await resolve('web.service.consul'), '10.0.0.1')
})
