/**
 * Clients of HTTP and DNS cannot make the server log at the rate of their requests.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { after, before, test } from 'node:test'
import { type LogFields, ManualClock, Metrics, seededRandom, silentLogger } from '#base'
import { DnsServer } from './dns/server.ts'
import type { UncachedHandler } from './http/route.ts'
import { HttpServer } from './http/server.ts'
import { get, open } from './http/testing/raw-client-fixture.ts'
import { type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const dnsPacket: { encode(packet: object): Buffer } = createRequire(import.meta.url)('dns-packet')

let federation: TwoDatacenters
before(async () => {
  federation = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
})
after(() => federation.close())

function recording() {
  const lines: LogFields[] = []
  const write = (message: string, fields?: LogFields) => void lines.push({ message, ...fields })
  const log = { ...silentLogger, warn: write, error: write }
  return { lines, base: { log, clock: new ManualClock(), random: seededRandom(1), metrics: new Metrics() } }
}

test('DNS queries with an unknown token log one line per interval, which names the setting', async () => {
  const { lines, base } = recording()
  const token = () => '22222222-2222-4222-8222-222222222222'
  const server = new DnsServer({ ...base, endpoints: federation.dc1.endpoints, token })
  const query = (n: number) =>
    server.respond(dnsPacket.encode({ id: 1, questions: [{ type: 'A', name: `web${n}.service.consul` }] }), 'udp')
  for (let n = 0; n < 50; n++) await query(n)
  assert.equal(lines.length, 1)
  assert.match(String(lines[0]?.remedy), /acl\.tokens\.dns/)
  await base.clock.advance(10_000)
  await query(0)
  assert.equal(lines[1]?.suppressed, 49)
})

test('a client that disconnects during its body logs nothing, and a failing handler logs one line per interval', async () => {
  const { lines, base } = recording()
  const started = Promise.withResolvers<void>()
  const ended = Promise.withResolvers<void>()
  const reads: UncachedHandler = {
    kind: 'call',
    run: async (asked) => {
      started.resolve()
      const body = await asked.body(1_000, () => assert.fail('too large')).finally(() => setImmediate(ended.resolve))
      return { status: 200, headers: [], body }
    },
  }
  const fails: UncachedHandler = { kind: 'call', run: () => Promise.reject(new Error('a bug')) }
  const server = new HttpServer({ ...base, routes: [{ pattern: '/v1/x', methods: { PUT: reads, GET: fails } }] })
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const leaving = connect(port, '127.0.0.1')
  await once(leaving, 'connect')
  leaving.write('PUT /v1/x HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nsome')
  await started.promise
  leaving.destroy()
  await ended.promise
  assert.equal(lines.length, 0)
  const { socket, ask } = await open(port)
  for (let times = 0; times < 20; times++) assert.match((await ask(get('/v1/x'))).head, / 500 /)
  socket.destroy()
  await server.close()
  assert.equal(lines.length, 1)
})
