/**
 * The size limits of config entries: what a write may not exceed, and what proxies get of larger stored entries.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntryValue, ENVOY_PROFILES, resolveEnvoyFeatures } from '#mesh'
import { EnvoyMessageCodec } from './messages.ts'
import { renderResources } from './pipeline.ts'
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

test('a stored route that alone exceeds the limit leaves its port open for the other hosts', async () => {
  await using world = await open()
  await world.store({ 'service-splitter': splitter, 'http-route': httpRoute('large', 100, 2_000, 'web') })
  await world.store({ 'http-route': httpRoute('small', 1, 1) })
  const { resources } = await world.render('api-gateway')
  const hosts = resources.routes.flatMap(({ virtual_hosts = [] }) => virtual_hosts)
  const failing = hosts.filter(({ routes }) => routes?.[0]?.direct_response?.status === 500)
  assert.equal(failing.length, 100)
  assert.ok(hosts.some(({ domains, routes }) => domains?.includes('small0') && routes?.[0]?.route))
})

test("a stored ingress gateway's largest hosts respond with 500", async () => {
  await using world = await open()
  await world.store({ 'ingress-gateway': ingress(3), 'service-splitter': splitter, 'service-router': router(500) })
  const { resources } = await world.render('ingress-gateway')
  const hosts = resources.routes.flatMap(({ virtual_hosts = [] }) => virtual_hosts)
  const failing = hosts.filter(({ routes }) => routes?.[0]?.direct_response?.status === 500)
  assert.deepEqual(
    failing.map(({ domains }) => domains?.[0]),
    ['web.ingress.*'],
  )
})

test('logs and extensions that are too large for all upstreams are left out, and a required one closes them', async () => {
  await using world = await open()
  const options = { messages: await EnvoyMessageCodec.load(), envoy: resolveEnvoyFeatures(ENVOY_PROFILES[0]!.build) }
  const large = `-- marker${'a'.repeat(400_000)}`
  async function rendered(upstreams: number, settings: object) {
    await world.store({ 'proxy-defaults': { Name: 'global', Config: { protocol: 'http' }, ...settings } })
    const { proxyConfig } = await world.render('caller')
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    const first = proxyConfig.Upstreams[0]!
    const Upstreams = times(upstreams, (n) => ({
      ...first,
      Listener: { ...first.Listener, Name: `upstream${n}`, Port: 10_000 + n },
    }))
    const problems: string[] = []
    const onProblem = ({ reason }: { reason: string }) => void problems.push(reason)
    const { listeners } = renderResources({ ...proxyConfig, Upstreams }, { ...options, onProblem })
    const outbound = listeners.filter(({ name }) => name?.startsWith('upstream'))
    const copies = outbound.filter((each) => JSON.stringify(each).includes('-- marker'))
    return { listeners: outbound.length, copies: copies.length, problems }
  }
  const lua = (Required: boolean, count = 1) => ({
    EnvoyExtensions: times(count, (n) => ({
      Name: 'builtin/lua',
      Required,
      Arguments: { Listener: 'outbound', Script: large + n },
    })),
  })
  const logs = { AccessLogs: { Enabled: true, TextFormat: large } }
  const reason = 'the copies in all filter chains would take more than 64 MiB'
  const problems = [`extension "builtin/lua": ${reason}`]
  assert.deepEqual(await rendered(3, { ...logs, ...lua(true) }), { listeners: 3, copies: 3, problems: [] })
  assert.deepEqual(await rendered(200, lua(false)), { listeners: 200, copies: 0, problems })
  assert.deepEqual(await rendered(200, lua(true)), { listeners: 0, copies: 0, problems })
  assert.deepEqual(await rendered(90, lua(true, 2)), { listeners: 0, copies: 0, problems })
  const withoutLogs = { listeners: 200, copies: 0, problems: [`no access logs or tracing: ${reason}`] }
  assert.deepEqual(await rendered(200, logs), withoutLogs)
})
