/**
 * Prepared queries over /v1/query and DNS: request bodies, responses, status codes and sorting by distance.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { Node, NodeService } from '#codec'
import { DnsServer } from '../dns/server.ts'
import type { HttpServer } from '../http/server.ts'
import { createHttpApi } from '../http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'

let all: TwoDatacenters
let server: HttpServer
let dns: DnsServer
let [port, dnsPort] = [0, 0]

before(async () => {
  all = await twoDatacenters()
  const base = { clock: systemClock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
  server = createHttpApi({ ...base, endpoints: all.dc1.endpoints, agent: emptyAgent() })
  port = (await server.listen({ host: '127.0.0.1', port: 0 })).port
  dns = new DnsServer({ ...base, endpoints: all.dc1.endpoints, agentNode: 's1' })
  dnsPort = (await dns.listen({ host: '127.0.0.1', port: 0 })).port
  const place = (node: string, x: number) => ({
    Node: node,
    Segment: '',
    Partition: '',
    Coord: { Vec: [x, 0, 0, 0, 0, 0, 0, 0], Error: 1, Adjustment: 0, Height: 0.001 },
  })
  await all.dc1.state.write((tx) => {
    for (const [name, address, x] of [
      ['s1', '127.0.0.1', 0],
      ['n2', '10.0.0.2', 1],
    ] as const) {
      tx.putNode(Node.of({ Node: name, Address: address }))
      tx.putService(name, NodeService.of({ ID: `web-${name}`, Service: 'web', Port: 80 }))
      tx.putCoordinate(place(name, x))
    }
  })
  await all.dc2.state.write((tx) => {
    tx.putNode(Node.of({ Node: 'far', Address: '10.2.0.1' }))
    tx.putService('far', NodeService.of({ ID: 'api', Service: 'api', Port: 80 }))
  })
})
after(async () => {
  await server.close()
  await dns.close()
  await all.close()
})

async function json(method: string, path: string, body?: object): Promise<[status: number, value: unknown]> {
  const reply = await httpRequest(port, method, path, body === undefined ? {} : { body: JSON.stringify(body) })
  const text = reply.body.toString()
  return [reply.status, /^[[{]/.test(text) ? JSON.parse(text) : text]
}

async function created(body: object): Promise<string> {
  const [status, value] = await json('POST', '/v1/query', body)
  assert.equal(status, 200, String(value))
  return Object(value).ID
}

/** Returns the last byte of each A record in order, or the rcode if there are none. */
async function resolve(name: string): Promise<readonly number[] | string> {
  const labels = name.split('.').flatMap((label) => [label.length, ...Buffer.from(label)])
  const query = Buffer.from([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, ...labels, 0, 0, 1, 0, 1])
  const socket = createSocket('udp4')
  socket.send(query, dnsPort, '127.0.0.1')
  const [answer]: Buffer[] = await once(socket, 'message')
  socket.close()
  const count = answer?.readUInt16BE(6) ?? 0
  if (!answer || count === 0) return `rcode ${(answer?.[3] ?? 0) & 15}`
  return Array.from({ length: count }, (_, index) => answer[query.length + 16 * (index + 1) - 1] ?? -1)
}

test('a query is created, read, updated, explained, executed and deleted', async () => {
  const Service = { Service: 'web', Near: '_agent', Namespace: '', Failover: { Datacenters: ['dc2'] } }
  const ID = await created({ Name: 'web-q', Service, DNS: { TTL: '5s' } })
  const [, read] = await json('GET', `/v1/query/${ID}`)
  assert.deepEqual(Object(read)[0].Service.Failover.Datacenters, ['dc2'])
  const [, list] = await json('GET', '/v1/query')
  assert.deepEqual(list, read)
  const [, executed] = await json('GET', '/v1/query/web-q/execute?limit=1')
  const { Nodes, Datacenter, Failovers } = Object(executed)
  assert.deepEqual([Datacenter, Failovers], ['dc1', 0])
  assert.deepEqual([Nodes.length, Nodes[0].Node.Node, Nodes[0].Service.Tags, Nodes[0].Checks], [1, 's1', null, null])
  const [, near] = await json('GET', `/v1/query/${ID}/execute?near=n2`)
  assert.equal(Object(near).Nodes[0].Node.Node, 'n2')
  assert.deepEqual(await json('PUT', `/v1/query/${ID}`, { Name: 'api-q', Service: { ...Service, Service: 'api' } }), [
    200,
    '',
  ])
  const [, failedOver] = await json('GET', '/v1/query/api-q/execute')
  assert.deepEqual([Object(failedOver).Datacenter, Object(failedOver).Failovers], ['dc2', 1])
  const [, explained] = await json('GET', '/v1/query/api-q/explain')
  assert.equal(Object(explained).Query.ID, ID)
  assert.deepEqual(await json('DELETE', `/v1/query/${ID}`), [200, ''])
  for (const path of [ID, `${ID}/execute`, 'api-q/explain']) {
    assert.deepEqual(await json('GET', `/v1/query/${path}`), [404, 'Query not found'])
  }
  assert.deepEqual(await json('GET', '/v1/query'), [200, []])
})

test('invalid requests are rejected with the reason', async () => {
  const cases: [method: string, path: string, body: object | undefined, status: number, text: RegExp][] = [
    ['POST', '/v1/query', { Nme: 'x' }, 400, /unknown field "Nme"/],
    ['POST', '/v1/query', { Name: 'x' }, 500, /Must provide a Service name/],
    ['GET', '/v1/query/', undefined, 400, /Missing query ID/],
    ['GET', '/v1/query/x/execute?limit=many', undefined, 400, /Bad limit/],
    ['GET', '/v1/query/x/execute?dc=nowhere', undefined, 500, /No path to datacenter/],
  ]
  for (const [method, path, body, status, text] of cases) {
    const [got, message] = await json(method, path, body)
    assert.equal(got, status, `${method} ${path}: ${message}`)
    assert.match(String(message), text)
  }
})

test('queries resolve over DNS: by name, nearest to the client first, and with failover', async () => {
  const near = await created({ Name: 'near.web', Service: { Service: 'web', Near: '_ip' } })
  const far = await created({ Name: 'api', Service: { Service: 'api', Failover: { NearestN: 1 } } })
  for (let round = 0; round < 4; round++) {
    assert.deepEqual(await resolve('near.web.query.consul'), [1, 2])
    assert.deepEqual(await resolve('_API._tcp.query.dc1.consul'), [1])
  }
  assert.deepEqual(await resolve(`${far}.query.consul`), [1])
  assert.equal(await resolve('none.query.consul'), 'rcode 3')
  assert.equal(await resolve('api.query.dc2.consul'), 'rcode 3')
  for (const id of [near, far]) await json('DELETE', `/v1/query/${id}`)
  assert.equal(await resolve('api.query.consul'), 'rcode 3')
})
