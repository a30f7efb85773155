/**
 * One server that serves reads from three threads, as clients see it: revoked permissions, blocking queries, DNS
 * changes, port conflicts, metrics and heap sizes.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { after, before, test } from 'node:test'
import { get, open } from '../../src/api/http/testing/raw-client-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { ServerProcess } from './server-process.ts'

const MANAGEMENT = '3b6e41c8-26ef-4a7b-9c3e-3f2d1a8b6c50'
const CONNECTIONS = 12

const dnsPacket: { encode(packet: object): Buffer; decode(message: Buffer): { answers: { data: string }[] } } =
  createRequire(import.meta.url)('dns-packet')

const OLD_GENERATION_MIB = 500
/** Makes each thread print how much of its heap limit is for the young generation, which is three semi-spaces. */
const PRINT_YOUNG_GENERATION = `import { writeSync } from 'node:fs'
  import { getHeapStatistics } from 'node:v8'
  import { isMainThread } from 'node:worker_threads'
  const mib = getHeapStatistics().heap_size_limit / 2 ** 20 - ${OLD_GENERATION_MIB}
  writeSync(1, 'young generation: ' + (isMainThread ? 'main ' : 'worker ') + mib + '\\n')`

let server: ServerProcess

before(async () => {
  const preload = `data:text/javascript,${encodeURIComponent(PRINT_YOUNG_GENERATION)}`
  server = await ServerProcess.start(
    {
      performance: { reader_threads: 2 },
      acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } },
    },
    { NODE_OPTIONS: `--max-old-space-size=${OLD_GENERATION_MIB} --import=${preload}` },
  )
})
after(() => server.stop())

test("the main thread's young generation is limited, and the worker threads keep their smaller ones", () => {
  const sizes = new Set(server.output.match(/(?<=young generation: ).+/g))
  assert.deepEqual(sizes, new Set(['main 24', 'worker 3']))
})

const asManagement = `X-Consul-Token: ${MANAGEMENT}\r\n`

async function write(path: string, body: object | string): Promise<string> {
  const text = typeof body === 'string' ? body : JSON.stringify(body)
  const reply = await server.ask('PUT', path, { body: text, headers: { 'X-Consul-Token': MANAGEMENT } })
  assert.equal(reply.status, 200, reply.text)
  return reply.text
}

/** Opens enough connections to reach every thread. */
async function connections() {
  return Promise.all(Array.from({ length: CONNECTIONS }, () => open(server.httpPort)))
}

test('a token that is deleted or loses its policy is denied in every thread', async () => {
  await write('/v1/kv/secret', 'x')
  const rules = 'key_prefix "" { policy = "read" }'
  await write('/v1/acl/policy', { Name: 'reads', Rules: rules })
  const { AccessorID, SecretID } = JSON.parse(await write('/v1/acl/token', { Policies: [{ Name: 'reads' }] }))
  const all = await connections()
  const statuses = async () => {
    const heads = await Promise.all(all.map(({ ask }) => ask(get('/v1/kv/secret', `X-Consul-Token: ${SecretID}\r\n`))))
    return [...new Set(heads.map(({ head }) => head.slice(9, 12)))]
  }
  for (let round = 0; round < 4; round++) assert.deepEqual(await statuses(), ['200'])
  await write(`/v1/acl/token/${AccessorID}`, { AccessorID, Policies: [] })
  assert.deepEqual(await statuses(), ['403'])
  await write(`/v1/acl/token/${AccessorID}`, { AccessorID, Policies: [{ Name: 'reads' }] })
  for (let round = 0; round < 4; round++) assert.deepEqual(await statuses(), ['200'])
  await server.ask('DELETE', `/v1/acl/token/${AccessorID}`, { headers: { 'X-Consul-Token': MANAGEMENT } })
  assert.deepEqual(await statuses(), ['403'])
  for (const { socket } of all) socket.destroy()
})

test('a change of the default token takes effect immediately in every thread', async () => {
  await write('/v1/kv/open', 'x')
  const all = await connections()
  const statuses = async () => {
    const heads = await Promise.all(all.map(({ ask }) => ask(get('/v1/kv/open?raw'))))
    return [...new Set(heads.map(({ head }) => head.slice(9, 12)))]
  }
  for (let round = 0; round < 3; round++) {
    await write('/v1/agent/token/default', { Token: MANAGEMENT })
    for (let again = 0; again < 4; again++) assert.deepEqual(await statuses(), ['200'])
    await write('/v1/agent/token/default', { Token: '' })
    for (let again = 0; again < 4; again++) assert.deepEqual(await statuses(), ['403'])
  }
  for (const { socket } of all) socket.destroy()
})

test('blocking queries wake on every thread, and their indexes never decrease', async () => {
  const all = await connections()
  await write('/v1/kv/watched', '0')
  const indexOf = (head: string) => Number(/X-Consul-Index: (\d+)/.exec(head)?.[1])
  const first = await Promise.all(all.map(({ ask }) => ask(get('/v1/kv/watched', asManagement))))
  let indexes = first.map(({ head }) => indexOf(head))
  for (let version = 1; version <= 10; version++) {
    const path = (at: number) => `/v1/kv/watched?raw&index=${indexes[at]}`
    const waiting = Promise.all(all.map(({ ask }, at) => ask(get(path(at), asManagement))))
    await write('/v1/kv/watched', `${version}`)
    const answers = await waiting
    assert.deepEqual(new Set(answers.map(({ body }) => body)), new Set([`${version}`]))
    const next = answers.map(({ head }) => indexOf(head))
    assert.ok(next.every((index, at) => index > (indexes[at] ?? 0)))
    indexes = next
  }
  for (const { socket } of all) socket.destroy()
})

test("every thread answers DNS queries with a service's new address", async () => {
  const sockets = await Promise.all(
    Array.from({ length: CONNECTIONS }, async () => {
      const socket = createSocket('udp4')
      socket.bind(0, '127.0.0.1')
      await once(socket, 'listening')
      return socket
    }),
  )
  await write('/v1/agent/token/dns', { Token: MANAGEMENT })
  const questions = [{ type: 'A', name: 'moving.service.consul' }]
  for (let address = 1; address <= 10; address++) {
    const Service = { ID: 'm', Service: 'moving', Port: 80, Address: `10.9.0.${address}` }
    await write('/v1/catalog/register', { Node: 'elsewhere', Address: '10.9.0.0', Service })
    for (let round = 0; round < 3; round++) {
      const answers = sockets.map(async (socket, id) => {
        const answer = once(socket, 'message')
        socket.send(dnsPacket.encode({ type: 'query', id: id + 1, questions }), server.dnsPort, '127.0.0.1')
        const [message] = await answer
        assert.equal(message.readUInt16BE(0), id + 1)
        return dnsPacket
          .decode(message)
          .answers.map(({ data }) => data)
          .join()
      })
      assert.deepEqual(new Set(await Promise.all(answers)), new Set([`10.9.0.${address}`]))
    }
  }
  for (const socket of sockets) socket.close()
})

test('every thread passes on traffic reports, and gives no outdated traffic', async () => {
  const sidecar = { Name: 'web-proxy', Kind: 'connect-proxy', Port: 1, Proxy: { DestinationServiceName: 'web' } }
  await write('/v1/agent/service/register', sidecar)
  const all = await connections()
  const requests = async (token: string) => {
    const replies = await Promise.all(all.map(({ ask }) => ask(get('/v1/internal/traffic', token))))
    return [...new Set(replies.map(({ body }) => JSON.parse(String(body)).Edges?.[0]?.Figures.Requests ?? 0))]
  }
  for (let round = 0; round < 4; round++) assert.deepEqual(await requests(asManagement), [0])
  const report = JSON.stringify({ Samples: [{ Peer: 'api', Requests: 1 }] })
  const headers = `Host: test\r\n${asManagement}Content-Length: ${report.length}\r\n`
  const put = `PUT /v1/internal/proxy-traffic/web-proxy HTTP/1.1\r\n${headers}\r\n${report}`
  for (const { ask } of all) assert.match((await ask(put)).head, /^HTTP\/1.1 200/)
  await eventually('every report counts', async () => assert.deepEqual(await requests(asManagement), [CONNECTIONS]))
  assert.deepEqual(await requests(''), [0])
  for (const { socket } of all) socket.destroy()
})

test('a second server cannot bind a port that the first shares with its worker threads', async () => {
  const ports = { http: server.httpPort, dns: -1, server: 0, serf_lan: 0, serf_wan: -1, grpc_tls: -1 }
  await assert.rejects(ServerProcess.start({ ports, performance: { reader_threads: 2 } }), /in use/)
  const names = { ...ports, http: 0, dns: server.dnsPort }
  await assert.rejects(ServerProcess.start({ ports: names, performance: { reader_threads: 2 } }), /in use/)
})

test('request metrics include the requests that worker threads served', async () => {
  const { ask, socket } = await open(server.httpPort)
  const count = async () => {
    const { text } = await server.ask('GET', '/v1/agent/metrics', { headers: { 'X-Consul-Token': MANAGEMENT } })
    const samples: { Name: string; Count: number; Labels: { path?: string } }[] = JSON.parse(text).Samples
    return (
      samples.find(({ Name, Labels }) => Name === 'consul.api.http' && Labels.path === 'v1_status_leader')?.Count ?? 0
    )
  }
  for (let times = 0; times < 40; times++) await ask(get('/v1/status/leader', asManagement))
  while ((await count()) < 40) await new Promise((resolve) => setTimeout(resolve, 50))
  socket.destroy()
})
