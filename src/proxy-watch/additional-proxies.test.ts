/**
 * Tests which additional registrations a sidecar serves, with a pod-bound token whose permissions follow the catalog.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import {
  ACLToken,
  ConnectProxyConfig,
  LocalEntry,
  Node,
  NodeService,
  ProxyDefaults,
  ServiceDefaults,
  ServicePort,
} from '#codec'
import {
  decodeEntryValue,
  MAX_ADDITIONAL_PROXIES,
  normalizeAndHashEntry,
  POD_MANAGED_BY_META_VALUE,
  type ProxyConfig,
} from '#mesh'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const TOKEN = 'aaaaaaaa-0000-4000-8000-00000000000a'
const NODE = 'n1-virtual'
const PRIMARY = { id: 'primary', node: NODE }

const sidecar = (ID: string, service: string, proxy: Partial<ConnectProxyConfig> = {}, uid = 'uid-1') =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID, Service: `${service}-sidecar-proxy`, Address: '10.0.0.2', Port: 20_000 },
    Meta: { 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': uid, 'k8s-namespace': 'default' },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, LocalServicePort: 80, ...proxy }),
  })
const listing = (...ids: readonly string[]) => ({ Config: { additional_proxy_ids: [...ids] } })

function sidecarConfig(proxyConfig: ProxyConfig) {
  assert.ok(proxyConfig.Kind === 'connect-proxy')
  return proxyConfig
}
const servicesOf = (proxyConfig: ProxyConfig) => sidecarConfig(proxyConfig).Services.map(({ Service }) => Service)

async function pod(context: TestContext) {
  const datacenters = await federation(['dc1'], { acl: { enabled: true, defaultPolicy: 'deny' } })
  const datacenter = datacenters.of('dc1')
  const { state, endpoints } = datacenter
  const KubernetesPod = { Namespace: 'default', Name: 'pod', UID: 'uid-1', Node: 'n1' }
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
    tx.putAclToken(ACLToken.of({ AccessorID: TOKEN, SecretID: TOKEN, Local: true, KubernetesPod }))
  })
  const { proxies, beforeLeaf } = proxyWatcherFor(datacenter)
  context.after(() => {
    proxies.close()
    return datacenters.close()
  })
  const register = (...all: readonly NodeService[]) =>
    state.write((tx) => {
      for (const each of all) tx.putService(NODE, each)
    })
  const current = async () => sidecarConfig((await proxies.get(PRIMARY, watchOptions(TOKEN))).proxyConfig)
  /** Writes config entries in one transaction. */
  const configure = (...entries: readonly Parameters<typeof decodeEntryValue>[0][]) =>
    state.write((tx) => {
      for (const entry of entries) tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
    })
  /** Runs `write` when the first build has nothing left to wait for but the service's certificate. */
  const duringBuild = (service: string, write: () => Promise<unknown>) =>
    beforeLeaf.set(service, () => setImmediate().then(write))
  return { state, endpoints, proxies, register, current, configure, duringBuild }
}

test('a missing, denied, misplaced or repeated registration is reported, and the others are served', async (context) => {
  const { register, current } = await pod(context)
  await register(
    sidecar('primary', 'api', listing('missing', 'foreign', 'elsewhere', 'again', 'own', 'primary')),
    sidecar('foreign', 'payroll', {}, 'uid-2'),
    { ...sidecar('elsewhere', 'admin'), Port: 21_000 },
    sidecar('again', 'API'),
    sidecar('own', 'shop'),
  )
  const config = await current()
  assert.deepEqual(servicesOf(config), ['api', 'shop'])
  assert.equal(config.Services[1]?.Leaf.CertPEM, 'of shop')
  assert.doesNotMatch(JSON.stringify(config), /payroll/)
  const reported = config.Unsupported.map((text) => /"(.*?)"/.exec(text)?.[1])
  assert.deepEqual(reported, ['missing', 'foreign', 'elsewhere', 'again'])
})

test("a local entry's limit follows the service's pods, and a further replica rebuilds nothing", async (context) => {
  const { state, register, current, configure } = await pod(context)
  const Entry = normalizeAndHashEntry(
    decodeEntryValue({ Kind: 'service-defaults', Name: 'shop', MutualTLSMode: 'permissive' }),
  )
  await state.write((tx) => tx.putLocalEntry(LocalEntry.of({ Entry })))
  await configure({ Kind: 'service-intentions', Name: 'admin', Sources: [{ Name: 'web', Action: 'deny' }] })
  const Mode = 'transparent'
  await register(sidecar('primary', 'api', { Mode, ...listing('own') }), sidecar('own', 'shop', { Mode }))
  const before = await current()
  assert.match(JSON.stringify(before), /"Permissive":true/)
  await register(sidecar('replica', 'shop', {}, 'uid-2'))
  assert.equal(await current(), before)
  await register(sidecar('guarded', 'admin', {}, 'uid-2'))
  await eventually('the port is strict', async () =>
    assert.doesNotMatch(JSON.stringify(await current()), /"Permissive":true/),
  )
})

test('the list is bounded, and is never taken from proxy-defaults', async (context) => {
  const { state, register, current } = await pod(context)
  const ids = Array.from({ length: MAX_ADDITIONAL_PROXIES + 1 }, (_, index) => `extra-${index}`)
  await state.write((tx) =>
    tx.putConfigEntry(ProxyDefaults.of({ Kind: 'proxy-defaults', Name: 'global', ...listing(...ids) })),
  )
  await register(sidecar('primary', 'api'), ...ids.map((id) => sidecar(id, id)))
  assert.deepEqual(servicesOf(await current()), ['api'])
  await register(sidecar('primary', 'api', listing(...ids)))
  const { Services, Unsupported } = await current()
  assert.equal(Services.length, 1 + MAX_ADDITIONAL_PROXIES)
  assert.deepEqual(Unsupported, [`more than ${MAX_ADDITIONAL_PROXIES} additional proxies`])
})

test('the stream survives renames and swaps, and every config has the service that stays', async (context) => {
  const { proxies, register } = await pod(context)
  const ROUNDS = 60
  const round = (index: number) => {
    const [first, second] = index % 3 === 0 ? ['stays', `v${index}`] : [`v${index}`, 'stays']
    return register(sidecar('primary', first, listing('other')), sidecar('other', second))
  }
  await round(0)
  const writing = (async () => {
    for (let index = 1; index <= ROUNDS; index++) await round(index)
  })()
  const { signal } = new AbortController()
  for await (const { proxyConfig } of proxies.follow(PRIMARY, { signal, token: TOKEN }, () => 60_000)) {
    const services = servicesOf(proxyConfig)
    assert.ok(services.length === 2 && services.includes('stays'), String(services))
    if (services.includes(`v${ROUNDS}`)) break
  }
  await writing
})

test('a change of the primary while its permissions are checked does not deny the stream', async (context) => {
  const { endpoints, register, current } = await pod(context)
  await register(sidecar('primary', 'blue', listing()))
  const resolve = endpoints.permissionsOf.bind(endpoints)
  const delayed = async (token: string) => {
    await register(sidecar('primary', 'green', listing()))
    return resolve(token)
  }
  context.mock.method(endpoints, 'permissionsOf', delayed, { times: 1 })
  assert.equal((await current()).Service, 'green')
})

test('a main port takes its protocol from service-defaults, else its own, else proxy-defaults', async (context) => {
  const { state, register, current } = await pod(context)
  const ports = (Protocol: string) => ({
    LocalServicePorts: [
      ServicePort.of({ Name: 'main', Port: 80, Default: true, Protocol }),
      ServicePort.of({ Name: 'other', Port: 81 }),
    ],
  })
  const protocols = async () =>
    (await current()).Services.map(({ Public }) => [Public, ...Public.Ports].map((each) => each.Protocol).join())
  await state.write((tx) =>
    tx.putConfigEntry(ProxyDefaults.of({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })),
  )
  await register(
    sidecar('primary', 'a', { ...ports('grpc'), ...listing('b', 'c') }),
    sidecar('b', 'b', ports('tcp')),
    sidecar('c', 'c', ports('')),
  )
  assert.deepEqual(await protocols(), ['grpc,grpc,tcp', 'tcp,tcp,tcp', 'http,http,tcp'])
  await state.write((tx) => {
    for (const Name of ['a', 'b']) {
      tx.putConfigEntry(ServiceDefaults.of({ Kind: 'service-defaults', Name, Protocol: 'http2' }))
    }
  })
  assert.deepEqual(await protocols(), ['http2,http2,tcp', 'http2,http2,tcp', 'http,http,tcp'])
})

test('L7 intentions that are written during a build come with their protocol', async (context) => {
  const { register, current, configure, duringBuild } = await pod(context)
  await register(sidecar('primary', 'api'))
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/public' } }]
  duringBuild('api', () =>
    configure(
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
      { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] },
    ),
  )
  const [api] = (await current()).Services
  assert.deepEqual([api?.Public.Protocol, JSON.stringify(api).includes('/public')], ['http', true])
})

test('a deny that moves to an additional service during a build is not lost', async (context) => {
  const { register, current, configure, duringBuild } = await pod(context)
  const denying = (Name: string, caller: string) => ({
    Kind: 'service-intentions',
    Name,
    Sources: [{ Name: caller, Action: 'deny' }],
  })
  await register(sidecar('primary', 'api', listing('other')), sidecar('other', 'shop'))
  await configure(denying('api', 'guest'))
  duringBuild('api', () => configure(denying('api', 'crawler'), denying('shop', 'guest')))
  const { Services } = await current()
  assert.deepEqual(
    Services.map((service) => JSON.stringify(service).includes('guest')),
    [false, true],
  )
})

test("a renamed pod enforces its earlier name's restrictions, and none of its allows", async (context) => {
  const { register, current, configure } = await pod(context)
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/public' } }]
  const Sources = [
    { Name: 'job', Action: 'deny' },
    { Name: 'web', Permissions },
    { Name: 'cron', Action: 'allow' },
  ]
  await configure(
    { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
    { Kind: 'service-intentions', Name: 'old', Sources },
    { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: '*', Action: 'allow' }] },
  )
  await register(sidecar('primary', 'api', { Config: { earlier_destinations: ['old'] } }))
  const rules = async () =>
    (await current()).Services[0].Public.Rules.map(({ Source, Action }) => `${Source} ${Action || 'L7'}`).sort()
  assert.deepEqual(await rules(), ['* allow', 'job deny', 'web L7'])
  await configure({ Kind: 'service-intentions', Name: 'api', Sources: [{ Name: '*', Action: 'deny' }] })
  await eventually('the new name denies all callers', async () => assert.deepEqual(await rules(), ['* deny']))
})
