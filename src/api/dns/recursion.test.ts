/**
 * DNS recursion over real sockets: the order of recursors, and address lookups for services registered with a host
 * name.
 */
import assert from 'node:assert/strict'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { createRequire } from 'node:module'
import { after, before, beforeEach, test } from 'node:test'
import { type Clock, ManualClock, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { ACLToken, NodeService, PreparedQuery, PreparedQueryRequest, RegisterRequest, ServiceQuery } from '#codec'
import { catalog, preparedQuery } from '#endpoints'
import { type TwoDatacenters, twoDatacenters } from '../testing/fixture.ts'
import { DnsResponder, MAX_PENDING_DNS_QUERIES } from './responder.ts'
import { DEFAULT_DNS_SETTINGS, type DnsSettings } from './settings.ts'

interface Decoded {
  readonly name: string
  readonly type: string
  readonly ttl: number
  readonly data: unknown
}
interface Packet {
  readonly id: number
  readonly rcode: string
  readonly questions: readonly Decoded[]
  readonly answers: readonly Decoded[]
  readonly additionals: readonly Decoded[]
}
const other: { encode(packet: object): Buffer; decode(message: Buffer): Packet } = createRequire(import.meta.url)(
  'dns-packet',
)

const REFUSED = 5
const KNOWN: readonly Decoded[] = [
  { name: 'db1.example.com', type: 'A', ttl: 77, data: '10.9.9.1' },
  { name: 'db1.example.com', type: 'AAAA', ttl: 77, data: '2001:db8::9' },
  { name: 'www.example.org', type: 'A', ttl: 5, data: '192.0.2.1' },
]

/** A fake recursor that answers from KNOWN, returns REFUSED or stays silent. */
class Upstream {
  readonly socket: Socket = createSocket('udp4')
  readonly asked: string[] = []
  does: 'answer' | 'refuse' | 'nothing' = 'answer'

  async start(): Promise<this> {
    this.socket.on('message', (message, from) => {
      const { id, questions } = other.decode(message)
      const [question] = questions
      this.asked.push(`${question?.name} ${question?.type}`)
      if (this.does === 'nothing') return
      const answers = KNOWN.filter(({ name, type }) => name === question?.name && type === question.type)
      const flags = this.does === 'refuse' ? REFUSED : 0
      const answer = { type: 'response', id, flags, questions, answers: flags === 0 ? answers : [] }
      this.socket.send(other.encode(answer), from.port, from.address)
    })
    this.socket.bind(0, '127.0.0.1')
    await once(this.socket, 'listening')
    return this
  }

  get address(): string {
    return `127.0.0.1:${this.socket.address().port}`
  }
}

let federation: TwoDatacenters
let first: Upstream
let second: Upstream

before(async () => {
  federation = await twoDatacenters()
  first = await new Upstream().start()
  second = await new Upstream().start()
  await register('ext', 'db1.example.com', { Service: 'db', Port: 5432 })
  await register('web1.example.com', '10.1.1.2', { Service: 'web', Port: 80 })
  await register('n1', '10.1.1.3', { Service: 'inner', Port: 80, Address: 'web.service.consul' })
  await register('n1', '10.1.1.3', { Service: 'itself', Port: 80, Address: 'itself.service.consul' })
  await register('n1', '10.1.1.3', { Service: 'left', Port: 80, Address: 'right.service.consul' })
  await register('n1', '10.1.1.3', { Service: 'right', Port: 80, Address: 'left.service.consul' })
  await register('n1', '10.1.1.3', { Service: 'mixed', ID: 'm1', Port: 80, Address: 'db1.example.com' })
  await register('n1', '10.1.1.3', { Service: 'mixed', ID: 'm2', Port: 80, Address: '10.1.1.8' })
  const Query = PreparedQuery.of({ Name: 'far', Service: ServiceQuery.of({ Service: 'db' }), DNS: { TTL: '13s' } })
  await federation.dc1.endpoints.call(preparedQuery.apply, PreparedQueryRequest.of({ Op: 'create', Query }))
})

beforeEach(() => {
  for (const upstream of [first, second]) {
    upstream.does = 'answer'
    upstream.asked.length = 0
  }
})

after(async () => {
  first.socket.close()
  second.socket.close()
  await federation.close()
})

async function register(Node: string, Address: string, service: Partial<NodeService>): Promise<void> {
  const Service = NodeService.of({ ID: service.Service, Weights: { Passing: 1, Warning: 1 }, ...service })
  await federation.dc1.endpoints.call(catalog.register, RegisterRequest.of({ Node, Address, Service }))
}

function responder(settings: Partial<DnsSettings> = {}, clock: Clock = systemClock): DnsResponder {
  const base = { clock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const recursors = [first.address, second.address]
  const own = { ...DEFAULT_DNS_SETTINGS, recursors, recursorTimeoutMs: 10_000, serviceTtlSeconds: { '*': 9 } }
  return new DnsResponder({ ...base, endpoints: federation.dc1.endpoints }, { ...own, ...settings })
}

async function ask(name: string, type = 'A', by = responder()): Promise<Packet> {
  const answer = await by.respond(other.encode({ id: 3, flags: 0x100, questions: [{ type, name }] }), 'udp', '10.0.0.1')
  assert.ok(answer)
  return other.decode(answer)
}
const shown = (records: readonly Decoded[]) => records.map(({ name, type, ttl, data }) => [name, ttl, type, data])

test('after REFUSED the next recursor is tried; if all fail the answer is SERVFAIL', async () => {
  first.does = 'refuse'
  const { rcode, answers } = await ask('www.example.org')
  assert.equal(rcode, 'NOERROR')
  assert.equal(answers[0]?.data, '192.0.2.1')
  second.does = 'refuse'
  assert.equal((await ask('www.example.org')).rcode, 'SERVFAIL')
})

test('a query to a silent recursor is hedged to the next after a quarter of the timeout', async () => {
  first.does = 'nothing'
  const clock = new ManualClock()
  const asked = once(first.socket, 'message')
  const server = responder({ recursorTimeoutMs: 2000 }, clock)
  const answer = ask('www.example.org', 'A', server)
  await asked
  assert.deepEqual(second.asked, [])
  clock.advance(500)
  assert.equal((await answer).answers[0]?.data, '192.0.2.1')
  first.asked.length = 0
  await ask('www.example.org', 'A', server)
  assert.deepEqual(first.asked, [], 'the other recursor is tried first for a while')
  clock.advance(10_000)
  first.does = 'answer'
  await ask('www.example.org', 'A', server)
  assert.equal(first.asked.length, 1)
})

test('a client that floods a hanging datacenter leaves slots for other clients', async () => {
  const server = responder({}, new ManualClock())
  federation.fail('dc2', 'hang')
  const question = other.encode({ id: 3, questions: [{ type: 'A', name: 'web.service.dc2.consul' }] })
  const greedy = Array.from({ length: MAX_PENDING_DNS_QUERIES }, () => server.respond(question, 'udp', '10.0.0.1'))
  const modest = server.respond(question, 'udp', '10.0.0.2')
  const [lost] = greedy
  assert.ok(lost instanceof Promise && modest instanceof Promise)
  assert.equal(other.decode(await lost).rcode, 'SERVFAIL')
  const later = new Promise((resolve) => setImmediate(resolve, 'later'))
  assert.equal(await Promise.race([modest, greedy[1], later]), 'later')
})

test('a service registered with a host name resolves to the addresses of that host, of the requested type', async () => {
  const alias = ['db.service.consul', 9, 'CNAME', 'db1.example.com']
  const address = ['db1.example.com', 9, 'A', '10.9.9.1']
  assert.deepEqual(shown((await ask('db.service.consul')).answers), [alias, address])
  assert.deepEqual(shown((await ask('db.service.consul', 'ANY')).answers), [alias, address])
  const six = ['db1.example.com', 9, 'AAAA', '2001:db8::9']
  assert.deepEqual(shown((await ask('db.service.consul', 'AAAA')).answers), [alias, six])
  assert.deepEqual(shown((await ask('far.query.consul')).answers), [
    ['far.query.consul', 13, 'CNAME', 'db1.example.com'],
    ['db1.example.com', 13, 'A', '10.9.9.1'],
  ])
  assert.equal((await ask('ext.node.consul')).answers[1]?.data, '10.9.9.1')
})

test('the SRV target of an external service has its addresses in the additional section', async () => {
  const { answers, additionals } = await ask('db.service.consul', 'SRV')
  assert.deepEqual(answers[0]?.data, { priority: 1, weight: 1, port: 5432, target: 'db1.example.com' })
  assert.deepEqual(shown(additionals), [['db1.example.com', 9, 'A', '10.9.9.1']])
})

test('if no recursor resolves the host, the answer is the CNAME alone', async () => {
  first.does = 'refuse'
  second.does = 'refuse'
  const alias = [['db.service.consul', 9, 'CNAME', 'db1.example.com']]
  for (const settings of [{}, { recursors: [] }]) {
    const { rcode, answers } = await ask('db.service.consul', 'A', responder(settings))
    assert.equal(rcode, 'NOERROR')
    assert.deepEqual(shown(answers), alias)
  }
})

test('a CNAME into our own domain is resolved locally, also without recursors, and loops terminate', async () => {
  const alone = responder({ recursors: [] })
  assert.deepEqual(shown((await ask('inner.service.consul', 'A', alone)).answers), [
    ['inner.service.consul', 9, 'CNAME', 'web.service.consul'],
    ['web.service.consul', 9, 'A', '10.1.1.2'],
  ])
  const { answers } = await ask('left.service.consul', 'A', alone)
  assert.equal(answers.length, 4)
  assert.ok(answers.every(({ type }) => type === 'CNAME'))
  assert.equal((await ask('itself.service.consul', 'A', alone)).answers[0]?.data, '10.1.1.3')
  assert.deepEqual(first.asked, [])
})

test('a CNAME is never mixed with address records', async () => {
  assert.deepEqual(shown((await ask('mixed.service.consul')).answers), [['mixed.service.consul', 9, 'A', '10.1.1.8']])
})

test('a record type that a service lacks gets an empty answer with an SOA for negative caching', async () => {
  for (const type of ['MX', 'CNAME', 'PTR', 'CAA', 'UNKNOWN_65']) {
    const answer = responder().respond(
      other.encode({ id: 1, questions: [{ type, name: 'web.service.consul' }] }),
      'udp',
    )
    assert.ok(Buffer.isBuffer(answer))
    const { rcode, answers, authorities }: Packet & { authorities?: readonly Decoded[] } = other.decode(answer)
    assert.equal(rcode, 'NOERROR', type)
    assert.deepEqual(answers, [], type)
    assert.equal(authorities?.[0]?.type, 'SOA', type)
  }
})

test('a node name with dots resolves, and SRV and PTR records point to it', async () => {
  for (const name of ['web1.example.com.node.consul', 'web1.example.com.node.dc1.consul']) {
    assert.equal((await ask(name)).answers[0]?.data, '10.1.1.2')
  }
  const { answers, additionals } = await ask('web.service.consul', 'SRV')
  const target = 'web1.example.com.node.dc1.consul'
  assert.deepEqual(answers[0]?.data, { priority: 1, weight: 1, port: 80, target })
  assert.equal(additionals[0]?.name, target)
  assert.equal((await ask(target)).answers[0]?.data, '10.1.1.2')
  assert.equal((await ask('2.1.1.10.in-addr.arpa', 'PTR')).answers[0]?.data, target)
})

test('reverse lookups of unknown addresses reach the recursors when the DNS token is fetched from the primary, even if that fails', async (t) => {
  const guarded = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  t.after(() => guarded.close())
  const token = 'aaaaaaaa-0000-4000-8000-00000000000a'
  await guarded.dc1.state.write((tx) => tx.putAclToken(ACLToken.of({ AccessorID: token, SecretID: token })))
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  const settings = { ...DEFAULT_DNS_SETTINGS, recursors: [first.address], recursorTimeoutMs: 10_000 }
  const secondary = new DnsResponder({ ...base, endpoints: guarded.dc2.endpoints }, settings)
  const question = other.encode({ id: 1, flags: 0x100, questions: [{ type: 'PTR', name: '1.2.0.192.in-addr.arpa' }] })
  await secondary.respond(question, 'udp', '', token)
  guarded.fail('dc1', 'unreachable')
  await secondary.respond(question, 'udp', '', token.replace('a', 'b'))
  assert.deepEqual(first.asked, ['1.2.0.192.in-addr.arpa PTR', '1.2.0.192.in-addr.arpa PTR'])
})
