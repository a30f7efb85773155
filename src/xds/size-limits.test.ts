/**
 * The size limits of config entries: what a write may not exceed, and what proxies get of larger stored entries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntryValue } from '#mesh'
import { EntryWorld } from './testing/entry-cost-fixture.ts'

const times = <T>(length: number, item: (n: number) => T) => Array.from({ length }, (_, n) => item(n))
const open = () => EntryWorld.open({ kinds: [] })

const splitter = { Name: 'web', Splits: times(100, (n) => ({ Service: `s${n}`, Weight: 1 })) }
const router = (routes: number) => ({
  Name: 'web',
  Routes: times(routes, (n) => ({ Match: { HTTP: { PathPrefix: `/${n}` } } })),
})
const httpRoute = (Name: string, hosts: number, rules: number, backend = 'other') => ({
  Name,
  Parents: [{ Name: 'api-gateway' }],
  Hostnames: times(hosts, (n) => `${Name}${n}`),
  Rules: times(rules, () => ({ Services: [{ Name: backend }] })),
})
const ingress = (listeners: number) => ({
  Name: 'ingress-gateway',
  Listeners: times(listeners, (n) => ({
    Port: 1_000 + n,
    Protocol: 'http',
    Services: [{ Name: 'web' }, { Name: 'other' }],
  })),
})

test('an entry that a client agent could not pass on is rejected, unless it is already stored', async () => {
  await using world = await open()
  const entry = (consumers: number) => ({
    'exported-services': {
      Name: 'default',
      Services: [{ Name: 'web', Consumers: times(consumers, () => ({ Peer: 'p' })) }],
    },
  })
  assert.match((await world.problemOf(entry(17_000))) ?? '', /exceeds the limit of 16000 objects/)
  await world.store(entry(17_000))
  assert.equal(await world.problemOf(entry(17_001)), undefined)
})

test('a list of nulls is rejected before it is decoded to structs', () => {
  const Sources = [{ Permissions: times(70_000, () => null) }]
  assert.throws(() => decodeEntryValue({ Kind: 'service-intentions', Sources }), /exceeds the limit of 65536 objects/)
})

test('a chain beyond the limit is rejected; a stored one can be changed, and fails closed at twice the limit', async () => {
  await using world = await open()
  await world.store({ 'service-splitter': splitter })
  assert.equal(await world.problemOf({ 'service-router': router(200) }), undefined)
  assert.match((await world.problemOf({ 'service-router': router(400) })) ?? '', /"web": more than 16 MiB/)
  await world.store({ 'service-router': router(400) })
  assert.equal(await world.problemOf({ 'service-router': router(401) }), undefined)
  await world.store({ 'service-router': router(4_000) })
  const { proxyConfig } = await world.render('caller')
  assert.ok(proxyConfig.Kind === 'connect-proxy')
  assert.deepEqual(proxyConfig.Unsupported, ['upstream "web": its discovery chain is invalid'])
  assert.deepEqual(
    proxyConfig.Clusters.flatMap(({ Targets }) => Targets.flatMap(({ Endpoints }) => Endpoints)),
    [],
  )
})

test('a write behind a gateway cannot take it beyond the limit, and a stored one fails only its own hosts', async () => {
  await using world = await open()
  await world.store({ 'ingress-gateway': ingress(2), 'service-splitter': splitter })
  await world.store({ 'http-route': httpRoute('large', 2, 2_000, 'web') })
  await world.store({ 'http-route': httpRoute('small', 1, 1) })
  const { proxyConfig, resources } = await world.render('api-gateway')
  assert.match('Unsupported' in proxyConfig ? proxyConfig.Unsupported.join() : '', /hosts respond with 500.*64 MiB/)
  const hosts = resources.routes.flatMap(({ virtual_hosts = [] }) => virtual_hosts)
  const routeOf = (domain: string) => hosts.find(({ domains }) => domains?.includes(domain))?.routes?.[0]
  assert.equal(routeOf('large1')?.direct_response?.status, 500)
  assert.match(routeOf('small0')?.route?.cluster ?? '', /^other\./)

  await world.store({ 'ingress-gateway': ingress(50) })
  assert.match(
    (await world.problemOf({ 'service-router': router(100) })) ?? '',
    /"ingress-gateway" would take more than 32 MiB/,
  )
})

test('a port whose stored routes alone exceed the limit is closed', async () => {
  await using world = await open()
  await world.store({ 'http-route': httpRoute('large', 4_000, 2_000) })
  const { proxyConfig, resources } = await world.render('api-gateway')
  assert.match('Unsupported' in proxyConfig ? proxyConfig.Unsupported.join() : '', /port 80 is closed: .*64 MiB/)
  assert.deepEqual(resources.routes, [])
})
