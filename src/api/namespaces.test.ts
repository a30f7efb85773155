/**
 * Namespaced names in DNS and in the HTTP API's service lookups.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { after, before, test } from 'node:test'
import { Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { NodeService, RegisterRequest, ServiceConnect, ServiceVirtualIp } from '#codec'
import { catalog } from '#endpoints'
import { parseDnsLookup } from './dns/lookup.ts'
import { DnsResponder } from './dns/responder.ts'
import { DEFAULT_DNS_SETTINGS } from './dns/settings.ts'
import { createHttpApi } from './http-api.ts'
import { emptyAgent, httpRequest, type TwoDatacenters, twoDatacenters } from './testing/fixture.ts'

const oracle: {
  encode(packet: object): Buffer
  decode(message: Buffer): { rcode: string; answers: { data: string | { port: number } }[] }
} = createRequire(import.meta.url)('dns-packet')

let federation: TwoDatacenters
let responder: DnsResponder

async function register(datacenter: 'dc1' | 'dc2', name: string, n: number): Promise<void> {
  const Service = NodeService.of({ Service: name, Port: n, Tags: ['v1'], Connect: ServiceConnect.of({ Native: true }) })
  const args = RegisterRequest.of({ Node: `n${n}`, Address: `10.0.0.${n}`, Service })
  await federation[datacenter].endpoints.call(catalog.register, args)
}

before(async () => {
  federation = await twoDatacenters()
  await register('dc1', 'api', 1)
  await register('dc1', 'prod_api', 2)
  await register('dc2', 'prod_api', 3)
  await register('dc1', 'ingress_api', 4)
  const base = { clock: systemClock, random: seededRandom(5), log: silentLogger, metrics: new Metrics() }
  responder = new DnsResponder({ ...base, endpoints: federation.dc1.endpoints }, DEFAULT_DNS_SETTINGS)
})
after(() => federation.close())

const query = (name: string, type = 'A') => oracle.encode({ id: 1, questions: [{ type, name: `${name}.consul` }] })

/** Returns the addresses or SRV ports of the answer, or its error code. */
async function ask(name: string, type = 'A'): Promise<string> {
  const response = await responder.respond(query(name, type), 'udp')
  assert.ok(response)
  const { rcode, answers } = oracle.decode(response)
  return rcode === 'NOERROR' ? answers.map(({ data }) => (typeof data === 'string' ? data : data.port)).join() : rcode
}

async function expectAnswers(expected: Readonly<Record<string, string>>, type = 'A'): Promise<void> {
  for (const [name, answer] of Object.entries(expected)) assert.equal(await ask(name, type), answer, name)
}

test('service lookups accept a namespace, with or without labels', async () => {
  await expectAnswers({
    'api.service.default.ns': '10.0.0.1',
    'api.service.default.ap': '10.0.0.1',
    'api.service.default.dc1': '10.0.0.1',
    'API.service.Prod.NS': '10.0.0.2',
    'prod_api.service': '10.0.0.2',
    'v1.api.service.prod.ns.default.ap': '10.0.0.2',
    'api.connect.prod.ns': '10.0.0.2',
    'api.service.prod.ns.dc2.dc': '10.0.0.3',
    'api.service.prod.ns.default.ap.dc2.dc': '10.0.0.3',
    'api.service.prod.dc2': '10.0.0.3',
    'api.service.ingress.ns': '10.0.0.4',
    'n1.node.default.ap.dc1.dc': '10.0.0.1',
    'v2.api.service.prod.ns': 'NXDOMAIN',
    'api.service.staging.ns': 'NXDOMAIN',
    'api.service.prod.ns.other.ap': 'NXDOMAIN',
    'api.service.prod.ns.dc3.dc': 'NXDOMAIN',
    'api.service.prod': 'NXDOMAIN',
    'n1.node.prod.ns': 'NXDOMAIN',
  })
  await expectAnswers(
    { 'api.service.prod.ns': '2', '_api._tcp.service.prod.ns': '2', '_api._v1.prod.ns.dc2.dc': '3' },
    'SRV',
  )
})

test('virtual names select a namespace, a port or a pod, and a datacenter wins over a namespace', async () => {
  const names = ['prod_db', 'prod_db?dc=dc2', 'prod_db?host=db-0', 'prod_db?host=db-0?dc=dc2', 'prod_db?port=both']
  names.push('prod_db?host=both', 'dc2_db', 'dc1_db', 'db?dc=away', 'away_db')
  await federation.dc1.state.write((tx) => {
    for (const [n, Service] of names.entries())
      tx.putVirtualAddress(ServiceVirtualIp.of({ Service, Address: `240.0.1.${n}` }))
  })
  await expectAnswers({
    'db.virtual.prod.ns': '240.0.1.0',
    'db.virtual.prod': '240.0.1.0',
    'db.virtual.prod.ns.dc2.dc': '240.0.1.1',
    'db.virtual.prod.dc2': '240.0.1.1',
    'db-0.db.virtual.prod': '240.0.1.2',
    'db-0.db.virtual.prod.ns.dc2.dc': '240.0.1.3',
    'both.db.virtual.prod.ns': '240.0.1.4',
    'db-1.db.virtual.prod.ns': '',
    'db.virtual.dc2': '',
    'db.virtual.dc1': '',
    'db.virtual.dc2.ns': '240.0.1.6',
    'db.virtual.away': '240.0.1.8',
    'db.virtual.prod.dc': '',
  })
})

test('a cached namespaced answer is invalidated, also for worker threads, and an ambiguous name is not cached', async () => {
  for (let times = 0; times <= CACHE_ADMISSION_THRESHOLD; times++)
    await expectAnswers({ 'later.service.prod.ns': 'NXDOMAIN', 'api.service.ingress.ns': '10.0.0.4' })
  const shared = responder.share(query('later.service.prod.ns'))
  assert.ok(shared)
  const invalidated = new Promise<void>((resolve) => shared.onInvalidated(resolve))
  assert.equal(responder.share(query('api.service.ingress.ns')), undefined)
  await register('dc1', 'prod_later', 5)
  await invalidated
  assert.equal(await ask('later.service.prod.ns'), '10.0.0.5')
})

test('?ns= selects the namespace of a service lookup, and is still rejected where it would have no effect', async (t) => {
  const base = { clock: systemClock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
  const server = createHttpApi({ ...base, endpoints: federation.dc1.endpoints, agent: emptyAgent() })
  t.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const get = async (path: string, headers = {}) => {
    const { status, body } = await httpRequest(port, 'GET', `/v1/${path}`, { headers })
    return status === 200 ? /10\.0\.0\.\d+/.exec(body.toString())?.[0] : status
  }
  for (const route of ['catalog/service', 'catalog/connect', 'health/service', 'health/connect']) {
    assert.equal(await get(`${route}/api?ns=prod`), '10.0.0.2')
    assert.equal(await get(`${route}/api?ns=default`), '10.0.0.1')
    assert.equal(await get(`${route}/api?ns=prod&dc=dc2`), '10.0.0.3')
    assert.equal(await get(`${route}/api?ns=*`), 400)
    assert.equal(await get(`${route}/api`, { 'X-Consul-Namespace': 'prod' }), 400)
  }
  assert.equal(await get('catalog/services?ns=prod'), 400)
})

test('parseDnsLookup() reads every name of the form <name>.<kind>[.<datacenter>] without a namespace first', () => {
  const random = seededRandom(36)
  const zone = { domain: 'consul', altDomain: '', datacenter: 'dc1' }
  const kinds = ['service', 'connect', 'ingress', 'virtual']
  const datacenters = ['dc1', 'dc2', 'ns', 'ap', 'default', 'prod']
  const words = [...kinds, ...datacenters, 'node', 'api']
  const pick = (from: readonly string[]) => from[random.int(from.length)] ?? ''
  for (let run = 0; run < 5_000; run++) {
    const [service, datacenter] = [pick(words), pick(datacenters)]
    const prefix = Array.from({ length: random.int(5) }, () => pick(words))
    const labels = [...prefix, service, pick(kinds), datacenter, ...(random.int(2) ? ['dc'] : []), 'consul']
    assert.partialDeepStrictEqual(parseDnsLookup(labels, zone), { service, datacenter }, labels.join('.'))
  }
})
