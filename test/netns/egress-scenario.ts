/**
 * Takes a namespace from audit mode to enforcement, with each form of Destination. egress.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { after, before, test } from 'node:test'
import { TrafficSummary } from '#codec'
import { runCommand } from '../../src/cli/testing/run-command.ts'
import { eventually } from '../support/eventually.ts'
import {
  CA_FILE,
  call,
  callAll,
  configured,
  declare,
  dial,
  envoys,
  firstData,
  NAME_SERVER,
  type Namespace,
  PODS,
  serveGreeting,
  serveHttps,
  setEgress,
  startEgressWorld,
  statOf,
  stopEgressWorld,
  withoutDns,
  zone,
} from './egress-world.ts'
import { publish, put, startPlainServer, startPod, world, write } from './service-ports-world.ts'

const DECLARED = {
  'tcp://db1.example.test:3306': 'db1',
  'tcp://db2.example.test:3306': 'db2',
  'https://a.api.example.test:443': 'a a.api.example.test',
  'https://b.eu.api.example.test:443': 'b b.eu.api.example.test',
  'tcp://10.7.3.9:4222': 'subnet',
  'tcp://fd00:7::9:4222': 'subnet6',
}
const UNDECLARED = {
  'tcp://db3.example.test:3306': 'db3',
  // It shares its address with a declared host.
  'https://other.test:443': 'a other.test',
  'tcp://10.7.4.9:4222': 'outside the subnet',
}
const closed = (calls: object) => Object.fromEntries(Object.keys(calls).map((url) => [url, 'closed']))

const expectCalls = (from: Namespace, expected: Readonly<Record<string, string>>) =>
  eventually(
    `the calls of ${from}`,
    async () => assert.deepEqual(await callAll(from, Object.keys(expected)), expected),
    {
      timeoutMs: 20_000,
    },
  )

/** Waits until the traffic report has these calls, and checks that all of its calls come from `shop`. */
const reported = (...wanted: readonly string[]) =>
  eventually(`the report has ${wanted}`, async () => {
    const { Egress } = await world.dc1.client.get({ path: '/v1/internal/traffic?window=5m', kind: TrafficSummary })
    const rows = Egress?.map(
      (each) =>
        `${each.RouteBackend || each.ServerName || each.Address} ${each.Port} ${each.IsBlocked ? 'blocked' : 'passed'}`,
    )
    assert.deepEqual(
      wanted.filter((each) => !rows?.includes(each)),
      [],
    )
    assert.ok(Egress?.every(({ Service }) => Service === 'shop_web'))
  })

const hanse = async (...words: string[]) =>
  (await runCommand(words, { env: { CONSUL_HTTP_ADDR: world.dc1.client.address } })).both

const gatewayConnections = () => statOf(envoys.gateway, String.raw`^cluster\.exit_.*upstream_cx_total$`)

before(async () => {
  await startEgressWorld()
  for (const index of [1, 2, 3]) {
    zone[`db${index}.example.test`] = `10.7.1.${index}`
    await serveGreeting(`db${index}`, `10.7.1.${index}`, 3306)
  }
  Object.assign(zone, {
    'a.api.example.test': '10.7.2.1',
    'other.test': '10.7.2.1',
    'b.eu.api.example.test': '10.7.2.2',
  })
  await serveHttps('a', '10.7.2.1', 443, ['a.api.example.test', 'other.test'])
  await serveHttps('b', '10.7.2.2', 443, ['b.eu.api.example.test'])
  await serveGreeting('subnet', '10.7.3.9', 4222)
  await serveGreeting('subnet6', 'fd00:7::9', 4222)
  await serveGreeting('outside the subnet', '10.7.4.9', 4222)
})
after(stopEgressWorld)

test('audit mode closes no connection, and a namespace reaches enforcement without a failed call', async () => {
  const held = dial('shop', 'db3.example.test', 3306)
  assert.equal(await firstData(held), 'db3')
  await setEgress('shop', 'audit')
  await configured(envoys.shop, /"tag": "egress"/)
  await expectCalls('shop', { ...DECLARED, ...UNDECLARED })
  assert.equal(await statOf(envoys.shop, 'total_filter_chains_draining|total_listeners_draining'), 0)
  await reported(
    '10.7.1.1 3306 passed',
    'a.api.example.test 443 passed',
    'other.test 443 passed',
    'fd00:7::9 4222 passed',
  )

  let isDone = false
  const load = (async () => {
    while (!isDone) assert.deepEqual(await callAll('shop', Object.keys(DECLARED)), DECLARED)
  })()
  const adoption = (async () => {
    await declare('db1', { Addresses: ['db1.example.test'], Port: 3306 })
    await declare('db2', { Addresses: ['db2.example.test'], Port: 3306 })
    await declare('api', { Addresses: ['*.api.example.test'], Port: 443 })
    await declare('subnet', { Addresses: ['10.7.3.0/24', 'fd00:7::/64'], Port: 4222 })
    await eventually('all five targets have connections', async () => {
      const { body } = await envoys.gateway.admin.expect('GET', '/stats?filter=exit_.*upstream_cx_total')
      return String(body).match(/: [1-9]/g)?.length === 5
    })
    assert.deepEqual(await callAll('shop', Object.keys(UNDECLARED)), UNDECLARED)
    assert.ok(!held.closed)
    await setEgress('shop', 'enforce')
    await expectCalls('shop', closed(UNDECLARED))
  })().finally(() => (isDone = true))
  await Promise.all([load, adoption])
  if (!held.closed) await once(held, 'close')
  await reported('10.7.1.3 3306 blocked', 'other.test 443 blocked', '10.7.4.9 4222 blocked')
  // This client speaks first, without TLS, on the port of a declared host name.
  assert.equal(await call('shop', 'http://10.7.1.4:3306'), 'closed')
  await reported('10.7.1.4 3306 blocked')
})

test("a tenant's Destinations and enforcement leave another namespace alone, although it is allowed", async () => {
  const before = await gatewayConnections()
  // Only `shop` has an IPv6 address.
  const { 'tcp://fd00:7::9:4222': _, ...all } = { ...DECLARED, ...UNDECLARED }
  assert.deepEqual(await callAll('blog', Object.keys(all)), all)
  assert.equal(await gatewayConnections(), before)
  assert.doesNotMatch(String((await envoys.blog.admin.expect('GET', '/config_dump')).body), /shop_db|"tag": "egress"/)
})

test('a forged server name reaches only the host that it names', async () => {
  await serveHttps('hidden', '10.7.2.3', 443, ['a.api.example.test', 'none.api.example.test'])
  assert.equal(await call('shop', 'https://a.api.example.test:443#10.7.2.3'), 'a a.api.example.test')
  assert.equal(await call('shop', 'https://none.api.example.test:443#10.7.2.3'), 'closed')
})

test('a changed DNS record moves new connections, and two databases that swap addresses are not confused', async () => {
  const held = dial('shop', 'db1.example.test', 3306)
  assert.equal(await firstData(held), 'db1')
  await serveGreeting('db1 moved', '10.7.1.11', 3306)
  zone['db1.example.test'] = '10.7.1.11'
  await expectCalls('shop', { 'tcp://db1.example.test:3306': 'db1 moved' })
  held.write('still open')
  assert.equal(await firstData(held), 'still open')
  Object.assign(zone, { 'db1.example.test': '10.7.1.2', 'db2.example.test': '10.7.1.11' })
  const swapped = { 'tcp://db1.example.test:3306': 'db2', 'tcp://db2.example.test:3306': 'db1 moved' }
  assert.deepEqual(await callAll('shop', Object.keys(swapped)), swapped)
})

test('a server that restarts while DNS fails still has the addresses', () =>
  withoutDns(async () => {
    await world.dc1.server?.stop()
    world.dc1.startServer()
    await world.dc1.ready()
    await serveGreeting('after the restart', '10.7.1.20', 3307)
    await declare('later', { Addresses: ['10.7.1.20'], Port: 3307 })
    await expectCalls('shop', { 'tcp://10.7.1.20:3307': 'after the restart' })
    assert.equal(await call('shop', 'tcp://db2.example.test:3306'), 'db1 moved')
  }))

test('an unresolvable name is a problem of its Destination, and not of the proxies', async () => {
  const read = async (path: string) => String((await world.dc1.client.expect('GET', path)).body)
  const isReported = async () =>
    (await read('/v1/effective-config/service-defaults/shop_typo')).includes('cannot resolve')
  await declare('typo', { Addresses: ['typo.example.test'], Port: 3306 })
  await configured(envoys.shop, /typo\.example\.test/)
  await eventually('the Destination has the problem', isReported)
  const status = await hanse('connect', 'status')
  assert.match(status, /shop[_/]web/)
  assert.doesNotMatch(status, /reject|typo/i)
  zone['typo.example.test'] = '10.7.1.21'
  await eventually('the problem is gone', async () => !(await isReported()))
})

test("audit mode lists a route's backend without sidecars, which enforcement denies", async () => {
  await setEgress('shop', 'audit')
  await startPlainServer('10.7.8.1', 8080)
  await startPod({ name: 'cart', address: '10.7.8.2', services: { shop_cart: { '': 8080 } } })
  const Ports = [{ Port: 80, Protocol: 'http', Default: true }]
  await publish('cart', { Namespace: 'shop', Service: 'shop_cart', ClusterIPs: ['10.96.0.8'], Ports })
  for (const name of ['shop_cart', 'shop_old'])
    await write('service-intentions', name, { Sources: [{ Name: 'shop_web', Action: 'allow' }] })
  const route = {
    ...{ ID: 'HTTPRoute/shop/cart', Kind: 'HTTPRoute', Namespace: 'shop', Name: 'cart' },
    Services: [{ Service: 'shop_cart', Record: 'cart', Port: 80 }],
    Rules: [{ Backends: [{ Target: { Service: 'shop_old', Record: 'shop/old', Port: 80 }, Weight: 1 }] }],
    Plaintext: [{ Record: 'shop/old', Port: 80, Endpoints: [{ Address: '10.7.8.1', Port: 8080 }] }],
  }
  await put('/v1/internal/gateway-api', { PutRoutes: [route] })
  await expectCalls('shop', { 'http://10.96.0.8:80': 'plain' })
  await reported('shop_old 0 passed')
  assert.match(await hanse('traffic', '-egress'), /^shop\/web +dc1 +route:shop\/old +- +\d+ +passed/m)
  await setEgress('shop', 'enforce')
  await expectCalls('shop', { 'http://10.96.0.8:80': '403' })
})

test('cluster DNS over TCP, the own IP and mesh pods within a CIDR keep working', async () => {
  await serveGreeting('dns', NAME_SERVER, 53)
  await serveGreeting('other dns', '10.53.0.2', 53)
  await serveGreeting('itself', PODS.shop, 7000)
  await write('service-intentions', 'queue', { Sources: [{ Name: 'shop_web', Action: 'allow' }] })
  await startPod({ name: 'queue', address: '10.7.3.50', services: { queue: { '': 4222 } } })
  await expectCalls('shop', {
    [`tcp://${NAME_SERVER}:53`]: 'dns',
    'tcp://10.53.0.2:53': 'closed',
    'http://10.7.3.50:4222': 'queue queue',
  })
  assert.equal(await call('shop', `tcp://${PODS.shop}:7000`), 'itself')
})

test("no form opens the gateway's loopback or link-local addresses", async () => {
  for (const address of ['127.0.0.9', '169.254.77.1', '10.7.5.1']) {
    await serveGreeting('reached', address, 7001)
    await serveHttps('reached', address, 7443, ['*.guard.test'])
  }
  const hosts = { 'loop.guard.test': '127.0.0.9', 'link.guard.test': '169.254.77.1', 'ok.guard.test': '10.7.5.1' }
  Object.assign(zone, hosts, { 'mapped.guard.test': '::ffff:127.0.0.9' })
  await declare('names', { Addresses: Object.keys(hosts), Port: 7001 })
  await declare('wild', { Addresses: ['*.guard.test'], Port: 7443 })
  await declare('exact', { Addresses: Object.keys(hosts), Port: 443, TargetPort: 7443 })
  await declare('all', { Addresses: ['0.0.0.0/0'], Port: 7002, TargetPort: 7001 })
  const reached = 'reached ok.guard.test'
  await expectCalls('shop', {
    ...{ 'tcp://ok.guard.test:7001': 'reached', 'tcp://10.7.5.1:7002': 'reached' },
    ...{ 'https://ok.guard.test:7443': reached, 'https://ok.guard.test:443': reached },
  })
  const refused = ['loop', 'link', 'mapped'].flatMap((name) => [
    `https://${name}.guard.test:7443#10.7.5.1`,
    `https://${name}.guard.test:443#10.7.5.1`,
  ])
  for (const address of ['127.0.0.9', '169.254.77.1']) refused.push(`tcp://${address}:7001`, `tcp://${address}:7002`)
  assert.deepEqual(new Set(Object.values(await callAll('shop', refused))), new Set(['closed']))
})

test('TLS origination verifies each host, at the target port, with the parameters of curl', async () => {
  const names = ['one', 'two', 'wrong', 'old', 'curve'].map((each) => `${each}.tls.test`)
  const options = [
    {},
    { minVersion: 'TLSv1.3' },
    {},
    { maxVersion: 'TLSv1.2', ciphers: 'ECDHE-ECDSA-AES128-SHA' },
    { ecdhCurve: 'P-384' },
  ] as const
  for (const [index, name] of names.entries()) {
    zone[name] = `10.7.6.${index + 1}`
    await serveHttps(String(index), zone[name], 443, [index === 2 ? 'one.tls.test' : name], options[index])
  }
  const link = { CAFile: 'system' }
  await declare('listed', { Addresses: names, Port: 80, TargetPort: 443 }, { Protocol: 'http', link })
  // Envoy limits the size of the patterns for long domains.
  const long = [11, 12, 63].map((length) => `*.${'k'.repeat(63)}.${'s'.repeat(length - 1)}.test`)
  await declare('any', { Addresses: ['*.tls.test', ...long], Port: 81, TargetPort: 443 }, { Protocol: 'http', link })
  await declare('stream', { Addresses: names, Port: 82, TargetPort: 443 }, { link: { CAFile: CA_FILE } })
  for (const port of [80, 81, 82]) {
    const failure = port === 82 ? 'closed' : '503'
    const expected = names.map((name, index) => [`http://${name}:${port}`, index === 2 ? failure : `${index} ${name}`])
    await expectCalls('shop', Object.fromEntries(expected))
  }
  assert.match(await call('shop', 'http://One.TLS.Test:81#10.7.6.1'), /^0 one\.tls\.test$/i)
  assert.equal(await call('shop', 'http://Wrong.TLS.Test:81#10.7.6.3'), '503')
  assert.match(await call('shop', 'https://A.API.Example.Test:443#10.7.2.1'), /^a /)
  assert.equal(await call('shop', 'http://other.test:81'), '404')
  await reported('10.7.2.1 81 blocked')
})

test('TLS origination sends no connection to another host on the same address', async () => {
  Object.assign(zone, {
    'left.shared.test': '10.7.7.1',
    'right.shared.test': '10.7.7.1',
    'own.shared.test': '10.7.7.2',
  })
  for (const address of ['10.7.7.1', '10.7.7.2']) await serveHttps('shared', address, 83, ['*.shared.test'])
  const Addresses = ['left', 'right', 'own'].map((each) => `${each}.shared.test`)
  await declare('shared', { Addresses, Port: 83 }, { link: { CAFile: CA_FILE } })
  await expectCalls('shop', { 'http://own.shared.test:83': 'shared own.shared.test' })
  assert.equal(await call('shop', 'http://left.shared.test:83'), 'closed')
  assert.equal(await call('shop', 'http://right.shared.test:83'), 'closed')
})

test('a deny closes the open connections to a Destination', async () => {
  const held = dial('shop', '10.7.3.9', 4222)
  assert.equal(await firstData(held), 'subnet')
  await write('service-intentions', 'shop_subnet', { Sources: [{ Name: '*', Action: 'deny' }] })
  await once(held, 'close')
})

test('without enforcement, a deny or a block closes the direct way', async () => {
  await setEgress('shop', '')
  await serveGreeting('direct', '10.7.9.1', 7100)
  const [plain, subnet] = ['tcp://10.7.9.1:7100', 'tcp://10.7.3.9:4222']
  await expectCalls('shop', { [plain]: 'direct', [subnet]: 'closed' })
  await declare('direct', { Addresses: ['10.7.9.1'], Port: 7100 })
  await write('service-intentions', 'shop_direct', { Sources: [{ Name: 'shop_web', Action: 'deny' }] })
  await expectCalls('shop', { [plain]: 'closed' })
  await write('service-intentions', 'shop_direct', { Sources: [{ Name: 'shop_web', Action: 'allow' }] })
  await expectCalls('shop', { [plain]: 'direct' })
  assert.match(
    await hanse('intention', 'block', '-wait', 'shop_web', 'shop_direct'),
    /Acknowledged by all.*without its gateway, that connection stays open/s,
  )
  assert.equal(await call('shop', plain), 'closed')
  assert.match(await hanse('intention', 'unblock', 'shop_web', 'shop_direct'), /Unblocked/)
})

test('a namespace cannot weaken the mesh-wide switch', async () => {
  await setEgress('blog', 'audit')
  await put('/v1/config', { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
  await expectCalls('blog', { ...closed(UNDECLARED), [`tcp://${NAME_SERVER}:53`]: 'dns' })
  for (const envoy of Object.values(envoys)) assert.equal(await statOf(envoy, 'update_rejected'), 0)
})
