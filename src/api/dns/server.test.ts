/**
 * The DNS server over real sockets: load distribution, catalog changes, other datacenters, malformed input, TCP and
 * recursors.
 */
import assert from 'node:assert/strict'
import { createSocket, Socket } from 'node:dgram'
import { createRequire } from 'node:module'
import { connect, Server } from 'node:net'
import { after, before, test } from 'node:test'
import { ManualClock, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { NodeService, RegisterRequest, ServiceVirtualIp } from '#codec'
import { catalog } from '#endpoints'
import { type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'
import { DnsResponder } from './responder.ts'
import { DnsServer } from './server.ts'
import { DEFAULT_DNS_SETTINGS } from './settings.ts'

const oracle: {
  encode(packet: object): Buffer
  decode(message: Buffer): { id: number; rcode: string; flag_ra: boolean; answers: { data: unknown }[] }
} = createRequire(import.meta.url)('dns-packet')

let federation: TwoDatacenters
let server: DnsServer
const metrics = new Metrics()
let port = 0

before(async () => {
  federation = await twoDatacenters()
  for (let n = 1; n <= 9; n++) await register('web', n)
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics }
  server = new DnsServer({ ...base, endpoints: federation.dc1.endpoints })
  port = (await server.listen({ host: '127.0.0.1', port: 0 })).port
})

after(async () => {
  await server.close()
  await federation.close()
})

async function register(name: string, n: number): Promise<void> {
  const Service = NodeService.of({ ID: name, Service: name, Port: 80, Weights: { Passing: 1, Warning: 1 } })
  const args = RegisterRequest.of({ Node: `n${n}`, Address: `10.0.0.${n}`, Service })
  await federation.dc1.endpoints.call(catalog.register, args)
}

function send(message: Buffer, to = port): Promise<Buffer> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4')
    socket.once('message', (answer) => {
      socket.close()
      resolve(answer)
    })
    socket.send(message, to, '127.0.0.1')
  })
}

const query = (name: string, type: string, id = 1) => oracle.encode({ id, flags: 0x100, questions: [{ type, name }] })
const askName = async (name: string, type = 'A', id = 1) => oracle.decode(await send(query(name, type, id)))

test('DnsServer returns every instance over many questions', async () => {
  const seen = new Map<string, number>()
  for (let round = 0; round < 300; round++) {
    const { id, answers } = await askName('web.service.consul', 'A', round)
    assert.equal(id, round)
    assert.equal(answers.length, 3)
    for (const { data } of answers) seen.set(String(data), (seen.get(String(data)) ?? 0) + 1)
  }
  assert.equal(seen.size, 9)
})

test('DnsServer answers from the current catalog, even after it cached an answer', async () => {
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++)
    assert.equal((await askName('later.service.consul')).rcode, 'NXDOMAIN')
  await register('later', 1)
  assert.equal((await askName('later.service.consul')).rcode, 'NOERROR')
})

test('a named port has a virtual name, and an unknown port has no address', async () => {
  await federation.dc1.state.write((tx) => {
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'shop', Address: '240.0.0.8' }))
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'shop?port=admin', Address: '240.0.0.9' }))
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'shop?port=admin?dc=dc2', Address: '240.0.0.10' }))
  })
  const found = async (name: string) => (await askName(name)).answers.map(({ data }) => data)
  assert.deepEqual(await found('shop.virtual.consul'), ['240.0.0.8'])
  assert.deepEqual(await found('Admin.shop.virtual.consul'), ['240.0.0.9'])
  assert.deepEqual(await found('admin.shop.virtual.dc2.consul'), ['240.0.0.10'])
  assert.deepEqual(await found('other.shop.virtual.consul'), [])
})

test('a virtual name has records in the configured IP families', async (context) => {
  await federation.dc1.state.write((tx) =>
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'cart', Address: '240.0.0.11' })),
  )
  context.after(() => server.configure(DEFAULT_DNS_SETTINGS))
  const found = (...Default: string[]) => {
    server.configure({ ...DEFAULT_DNS_SETTINGS, virtualIpFamilies: { Default, WithIPv6Export: Default } })
    const ask = async (type: string) => (await askName('cart.virtual.consul', type)).answers.map(({ data }) => data)
    return ask('A').then(async (ipv4) => [ipv4, await ask('AAAA')])
  }
  assert.deepEqual(await found('IPv4'), [['240.0.0.11'], ['240.0.0.11']])
  assert.deepEqual(await found('IPv4', 'IPv6'), [['240.0.0.11'], ['fd68:616e:7365::f000:b']])
  assert.deepEqual(await found('IPv6'), [[], ['fd68:616e:7365::f000:b']])
})

test('the virtual name of a remote service resolves to its virtual IP in this datacenter', async () => {
  const { dc1, dc2 } = federation
  await dc2.state.write((tx) => tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'api', Address: '240.0.0.1' })))
  assert.deepEqual(
    (await askName('api.virtual.dc2.consul')).answers,
    [],
    'a virtual IP of dc2 belongs to a different service in dc1',
  )
  await dc1.state.write((tx) => {
    tx.putVirtualAddress(ServiceVirtualIp.of({ Service: 'api?dc=dc2', Address: '240.0.0.7' }))
  })
  for (const name of ['api.virtual.dc2.consul', 'API.virtual.dc2.dc.consul']) {
    assert.deepEqual(
      (await askName(name)).answers.map(({ data }) => data),
      ['240.0.0.7'],
    )
  }
})

test('the SRV target of an external service is its host name, not an alias', async () => {
  const Service = NodeService.of({ ID: 'shop', Service: 'shop', Port: 443 })
  const args = RegisterRequest.of({ Node: 'outside', Address: 'shop.example.com', Service })
  await federation.dc1.endpoints.call(catalog.register, args)
  const { answers } = await askName('shop.service.consul', 'SRV')
  assert.deepEqual(
    answers.map(({ data }) => data),
    [{ priority: 1, weight: 1, port: 443, target: 'shop.example.com' }],
  )
})

test('DnsServer returns SERVFAIL for an unreachable datacenter and NXDOMAIN for an unknown datacenter', async () => {
  federation.fail('dc2', 'unreachable')
  assert.equal((await askName('web.service.dc2.consul')).rcode, 'SERVFAIL')
  assert.equal((await askName('web.service.dc9.consul')).rcode, 'NXDOMAIN')
})

test('a query to a hanging datacenter gets SERVFAIL after 4 s', async () => {
  const clock = new ManualClock()
  const base = { clock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const responder = new DnsResponder({ ...base, endpoints: federation.dc1.endpoints }, DEFAULT_DNS_SETTINGS)
  federation.fail('dc2', 'hang')
  const answer = responder.respond(query('web.service.dc2.consul', 'A'), 'udp')
  assert.ok(answer instanceof Promise)
  await new Promise(setImmediate)
  clock.advance(4000)
  assert.equal(oracle.decode(await answer).rcode, 'SERVFAIL')
})

test('DnsServer answers a malformed message with FORMERR and counts it, and drops messages that are not questions', async () => {
  const counted = () => metrics.counters.get('hanse.dns.malformed')?.count ?? 0
  const before = counted()
  const broken = query('web.service.consul', 'A')
  broken.writeUInt16BE(2, 4)
  assert.equal(oracle.decode(await send(broken)).rcode, 'FORMERR')
  const answer = query('web.service.consul', 'A')
  answer[2] = 0x80
  const silent = createSocket('udp4')
  silent.send(answer, port, '127.0.0.1')
  silent.send(Buffer.from('short'), port, '127.0.0.1')
  await askName('web.service.consul')
  await askName('web.service.consul')
  silent.close()
  assert.equal(counted(), before + 3)
})

test('DnsServer answers several questions on one TCP connection and closes it on an oversized message', async () => {
  const framed = (message: Buffer) =>
    Buffer.concat([Buffer.from([message.length >> 8, message.length & 0xff]), message])
  const socket = connect(port, '127.0.0.1')
  const received: Buffer[] = []
  socket.on('data', (chunk: Buffer) => received.push(chunk))
  const closed = new Promise((resolve) => socket.once('close', resolve))
  socket.write(framed(query('web.service.consul', 'A', 1)))
  socket.write(framed(query('web.service.consul', 'SRV', 2)))
  socket.write(Buffer.from([0xff, 0xff, 0, 0]))
  await closed
  const all = Buffer.concat(received)
  const firstLength = all.readUInt16BE(0)
  assert.equal(oracle.decode(all.subarray(2, 2 + firstLength)).answers.length, 9)
  assert.equal(oracle.decode(all.subarray(4 + firstLength)).answers.length, 9)
})

test('DnsServer tries the next recursor when one is silent, and relays the answer with the original ID', async () => {
  const upstream: Socket = createSocket('udp4')
  upstream.on('message', (message, from) => {
    const { id } = oracle.decode(message)
    const answers = [{ type: 'A', name: 'www.example.com', ttl: 1, data: '192.0.2.7' }]
    const reply = oracle.encode({ type: 'response', id, questions: [], answers })
    upstream.send(reply, from.port, from.address)
  })
  await new Promise<void>((resolve) => upstream.bind(0, '127.0.0.1', resolve))
  const dead = createSocket('udp4')
  await new Promise<void>((resolve) => dead.bind(0, '127.0.0.1', resolve))
  const recursors = [`127.0.0.1:${dead.address().port}`, `127.0.0.1:${upstream.address().port}`]
  server.configure({ recursors, recursorTimeoutMs: 50 })
  const found = await askName('www.example.com', 'A', 77)
  assert.equal(found.id, 77)
  assert.equal(found.answers[0]?.data, '192.0.2.7')
  assert.equal((await askName('web.service.consul')).flag_ra, true)
  upstream.close()
  assert.equal((await askName('other.example.com')).rcode, 'SERVFAIL')
  dead.close()
  server.configure({})
})

test('recursor_strategy "random" varies the first recursor, and "sequential" always starts with the first', async () => {
  const upstreams = await Promise.all(
    [1, 2].map(async (last) => {
      const socket: Socket = createSocket('udp4')
      socket.on('message', (message, from) => {
        const { id } = oracle.decode(message)
        const answers = [{ type: 'A', name: 'www.example.com', ttl: 1, data: `192.0.2.${last}` }]
        socket.send(oracle.encode({ type: 'response', id, questions: [], answers }), from.port, from.address)
      })
      await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve))
      return socket
    }),
  )
  const recursors = upstreams.map((socket) => `127.0.0.1:${socket.address().port}`)
  const answeredBy = async (recursorStrategy: 'sequential' | 'random') => {
    server.configure({ recursors, recursorStrategy, recursorTimeoutMs: 10_000 })
    const seen = new Set<string>()
    for (let asked = 0; asked < 40; asked++) {
      seen.add(String((await askName('www.example.com', 'A', asked)).answers[0]?.data))
    }
    return [...seen].sort()
  }
  assert.deepEqual(await answeredBy('sequential'), ['192.0.2.1'])
  assert.deepEqual(await answeredBy('random'), ['192.0.2.1', '192.0.2.2'])
  for (const socket of upstreams) socket.close()
  server.configure({})
})

test('DnsServer reports a port that is already in use', async () => {
  await assert.rejects(server.listen({ host: '127.0.0.1', port }), {
    code: 'LISTEN_IN_USE',
    message: `cannot listen on "127.0.0.1:${port}" (ports.dns): the address is in use`,
  })
})

test('DnsServer can close while a recursor query is in flight, and discards the late answer', async () => {
  const upstream: Socket = createSocket('udp4')
  await new Promise<void>((resolve) => upstream.bind(0, '127.0.0.1', resolve))
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const closing = new DnsServer({ ...base, endpoints: federation.dc1.endpoints })
  closing.configure({ recursors: [`127.0.0.1:${upstream.address().port}`], recursorTimeoutMs: 10_000 })
  const { port: at } = await closing.listen({ host: '127.0.0.1', port: 0 })
  const client = createSocket('udp4')
  const asked = new Promise<[Buffer, number]>((resolve) =>
    upstream.once('message', (message, from) => resolve([message, from.port])),
  )
  client.send(query('www.example.com', 'A'), at, '127.0.0.1')
  const [question, from] = await asked
  await closing.close()
  const answer = oracle.encode({ type: 'response', id: oracle.decode(question).id, questions: [], answers: [] })
  await new Promise((resolve) => upstream.send(answer, from, '127.0.0.1', resolve))
  // A failed send of the late answer would have surfaced by the time this answer arrives.
  await askName('web.service.consul')
  client.close()
  upstream.close()
})

test('DnsServer opens its port on systems without IPv6 or SO_REUSEPORT', async (context) => {
  const { bind } = Socket.prototype
  const { listen } = Server.prototype
  const refuse = <T extends Server | Socket>(socket: T, code: string): T => {
    process.nextTick(() => socket.emit('error', Object.assign(new Error(code), { code })))
    return socket
  }
  context.mock.method(Server.prototype, 'listen', function (this: Server, options: { host: string }) {
    return options.host === '::' ? refuse(this, 'EAFNOSUPPORT') : listen.call(this, options)
  })
  const binds = context.mock.method(
    Socket.prototype,
    'bind',
    function (this: Socket, ...where: Parameters<typeof bind>) {
      return binds.mock.callCount() === 0 ? refuse(this, 'ENOTSUP') : bind.apply(this, where)
    },
  )
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const shared = new DnsServer({ ...base, endpoints: federation.dc1.endpoints, isShared: true })
  const opened = await shared.listen({ host: '::', port: 0 })
  assert.deepEqual(shared.sharedPorts, [{ host: '0.0.0.0', port: opened.port }])
  assert.equal(oracle.decode(await send(query('web.service.consul', 'A'), opened.port)).rcode, 'NOERROR')
  await shared.close()
})

test('a large answer cached for TCP is never sent over UDP', async () => {
  const question = query('web.service.consul', 'SRV')
  for (let times = 0; times < CACHE_ADMISSION_THRESHOLD; times++) await server.respond(question, 'tcp')
  const long = await server.respond(question, 'tcp')
  const answer = await send(Buffer.concat([question.subarray(0, 2), Buffer.from('tcp'), question.subarray(2)]))
  assert.ok(long instanceof Buffer && long.length > 512)
  assert.ok(answer.length <= 512, `${answer.length} bytes`)
})
