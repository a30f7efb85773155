/**
 * Tests which pod IPs, external addresses and denied addresses a transparent proxy gets.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, silentLogger } from '#base'
import {
  ConnectProxyConfig,
  KubernetesRoute,
  KubernetesService,
  KubernetesServicePort,
  NamespacePolicy,
  Node,
  NodeService,
  ServiceParentRef,
} from '#codec'
import { type AddressPort, decodeEntryValue, POD_MANAGED_BY_META_VALUE } from '#mesh'
import { type State, StoredRoots, type WriteTx } from '#state'
import { assignVirtualIps, federation } from '../endpoints/testing/datacenters-fixture.ts'
import { ADDRESS_LIMITS } from './address-limits.ts'
import { ADDRESS_BATCH_MS, ADDRESS_TOPICS, AddressTable } from './address-table.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

type Change = (tx: WriteTx) => unknown

/** @param ID - the service's name, a hyphen and a number */
const sidecar = (ID: string, Address: string, Meta = {}): Change => {
  const proxy = ConnectProxyConfig.of({
    DestinationServiceName: ID.split('-')[0]!,
    Mode: 'transparent',
    LocalServicePort: 80,
    Config: { additional_proxy_ids: [] },
  })
  return (tx) =>
    tx.putService(
      NODE,
      NodeService.of({ Kind: 'connect-proxy', ID, Service: 'proxy', Address, Port: 20_000, Meta, Proxy: proxy }),
    )
}
const pod = (id: string, address: string, uid = id, namespace = 'default') =>
  sidecar(id, address, { 'managed-by': POD_MANAGED_BY_META_VALUE, 'pod-uid': uid, 'k8s-namespace': namespace })
const Ports = [KubernetesServicePort.of({ Port: 80, Default: true })]
const service =
  (ID: string, address: string, more: Partial<KubernetesService> = {}): Change =>
  (tx) =>
    tx.putKubernetesService(KubernetesService.of({ ID, Service: ID, ClusterIPs: [address], Ports, ...more }))
const entry =
  (Kind: string, Name: string, more: object): Change =>
  (tx) =>
    tx.putConfigEntry(decodeEntryValue({ Kind, Name, ...more }))
const allow = (name: string) =>
  entry('service-intentions', name, { Sources: [{ Name: 'web', Action: 'allow', Precedence: 9 }] })
const permissive = (name: string) => entry('service-defaults', name, { MutualTLSMode: 'permissive' })
const texts = (list: readonly AddressPort[] = []) => list.map(({ Address, Port }) => `${Address}:${Port}`).sort()

/** Applies the changes in order, in a mesh that denies by default. */
async function mesh(context: TestContext, ...changes: readonly Change[]) {
  const all = await federation(['dc1'], { acl: { intentionPolicy: 'deny' } })
  context.after(() => all.close())
  const dc1 = all.of('dc1')
  await dc1.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
    tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
  })
  for (const change of changes) {
    await dc1.state.write((tx) => void change(tx))
    while (await assignVirtualIps(dc1.state)) {}
  }
  /** Returns the rules of the sidecar `web-1`. */
  async function rules() {
    const { proxies } = proxyWatcherFor(dc1, undefined, false)
    const { proxyConfig } = await proxies.get({ id: 'web-1' }, watchOptions()).finally(() => proxies.close())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    const { Pods, Denied, Upstreams, PassesOwnIP } = proxyConfig.Transparent
    const isOther = (text: string) => !(PassesOwnIP && text.includes('10.1.0.1:'))
    return {
      pods: Pods.map(({ Service, AddressPorts }) => `${Service} ${texts(AddressPorts)}`).filter(isOther),
      denied: texts(Denied).filter(isOther),
      routed: Object.fromEntries(Upstreams.map(({ Upstream, AddressPorts }) => [Upstream.ID, texts(AddressPorts)])),
      instances: Upstreams.flatMap(({ InstanceAddresses }) => InstanceAddresses),
    }
  }
  return { state: dc1.state, dc1, rules }
}
const WEB = pod('web-1', '10.1.0.1')

test('a sidecar knows allowed pods, denied Services and denied pods, but never closes its own IP', async (context) => {
  const { rules } = await mesh(
    context,
    WEB,
    permissive('web'),
    pod('api-1', '10.1.0.2'),
    allow('api'),
    pod('open-1', '10.1.0.3'),
    permissive('open'),
    pod('strict-1', '10.1.0.4'),
    service('strict', '10.96.0.4'),
  )
  const now = await rules()
  assert.deepEqual([now.pods, now.denied], [['api 10.1.0.2:80'], ['10.1.0.3:80', '10.1.0.4:80', '10.96.0.4:0']])
})

test('when audit mode ends, no version of a config closes an excepted port that the pod does not declare', async (context) => {
  const policy =
    (Audit: boolean): Change =>
    (tx) =>
      tx.putNamespacePolicy(
        NamespacePolicy.of({ Namespace: 'default', Audit, Exceptions: [{ Service: 'db', Port: 81 }] }),
      )
  const { state, dc1 } = await mesh(
    context,
    pod('web-1', '10.1.0.1', 'web', 'other'),
    allow('web'),
    pod('db-1', '10.1.0.2'),
    policy(true),
  )
  const { proxies } = proxyWatcherFor(dc1, undefined, false)
  context.after(() => proxies.close())
  let hash = ''
  async function nextDenied() {
    const next = await proxies.get({ id: 'web-1' }, watchOptions('', hash))
    hash = next.hash
    assert.ok(next.proxyConfig.Kind === 'connect-proxy')
    return texts(next.proxyConfig.Transparent.Denied)
  }
  assert.deepEqual(await nextDenied(), [])
  await state.write((tx) => void policy(false)(tx))
  assert.deepEqual(await nextDenied(), ['10.1.0.2:80'])
})

test("a renamed pod's plaintext ports refuse the pods that its earlier name denies", async (context) => {
  const rename: Change = (tx) => {
    const held = tx.services.get(NODE, 'db-1')!
    tx.putService(NODE, { ...held, Proxy: { ...held.Proxy, Config: { earlier_destinations: ['old'] } } })
  }
  const { dc1 } = await mesh(
    context,
    ...[WEB, pod('db-1', '10.1.0.2'), pod('db-2', '10.1.0.3'), rename],
    entry('service-intentions', 'old', { Sources: [{ Name: 'web', Action: 'deny', Precedence: 9 }] }),
    (tx) =>
      tx.putNamespacePolicy(NamespacePolicy.of({ Namespace: 'default', Exceptions: [{ Service: 'db', Port: 80 }] })),
  )
  const { proxies } = proxyWatcherFor(dc1, undefined, false)
  context.after(() => proxies.close())
  const refusedBy = async (id: string) => {
    const { proxyConfig } = await proxies.get({ id }, watchOptions())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    return proxyConfig.Plaintext?.Denied
  }
  assert.deepEqual(await refusedBy('db-1'), [{ Port: 80, Addresses: ['10.1.0.1'] }])
  assert.deepEqual(await refusedBy('db-2'), [])
})

/** Opens a table. `change` returns the notified topics, and how many services were read. */
function tableOf(context: TestContext, state: State, topics: readonly string[] = []) {
  const clock = new ManualClock()
  let [notified, reads] = [[] as string[], 0]
  const table = new AddressTable({ state, clock, log: silentLogger, metrics: { count: () => void reads++ } })
  context.after(() => table.end())
  for (const topic of topics) table.subscribe([topic], () => notified.push(topic))
  async function change(write: Change) {
    ;[notified, reads] = [[], 0]
    await state.write((tx) => void write(tx))
    await clock.advance(ADDRESS_BATCH_MS)
    return [notified, reads]
  }
  return { table, change }
}

test('in a large mesh, a change reads one service, and reaches denied callers only if it accepts plaintext', async (context) => {
  const pods = Array.from({ length: ADDRESS_LIMITS.smallMesh.services + 1 }, (_, at) => pod(`s${at}-1`, `10.2.0.${at}`))
  const { state } = await mesh(context, ...pods)
  const { table, change } = tableOf(context, state, ['s1', ADDRESS_TOPICS.guarded, ADDRESS_TOPICS.nodes])
  assert.deepEqual(await change(service('new', '10.96.0.1')), [[], 0])
  assert.deepEqual(await change(pod('new-1', '10.1.0.1')), [[], 1])
  assert.deepEqual(await change(pod('s1-2', '10.1.0.2')), [['s1'], 1])
  assert.deepEqual(await change(permissive('new')), [[ADDRESS_TOPICS.guarded], 1])
  assert.deepEqual(texts(table.guarded.map(({ value }) => value)), ['10.1.0.1:80', '10.96.0.1:0'])
  assert.deepEqual(await change(pod('s2-2', '10.1.0.2')), [['s1'], 2], 'a reused IP leaves its earlier service')
  assert.deepEqual(await change((tx) => tx.deleteService(NODE, 'new-1')), [[ADDRESS_TOPICS.guarded], 1])
  assert.deepEqual([table.guarded, table.services], [[], tableOf(context, state).table.services])
})

test('an older service that gains a running pod does not take over calls to its IP', async (context) => {
  const { rules } = await mesh(
    context,
    WEB,
    allow('*'),
    allow('api'),
    pod('preview-1', '10.1.0.2', 'uid'),
    pod('api-1', '10.1.0.2', 'uid'),
  )
  assert.deepEqual((await rules()).pods, ['preview 10.1.0.2:80'])
})

test('a reused pod IP belongs to the newer pod', async (context) => {
  const { rules } = await mesh(context, WEB, allow('*'), pod('old-1', '10.1.0.2'), pod('new-1', '10.1.0.2'))
  assert.deepEqual((await rules()).pods, ['new 10.1.0.2:80'])
})

test('an external IP captures no ClusterIP, pod IP, virtual IP or external destination', async (context) => {
  const ExternalIPs = ['10.96.0.2', '10.96.0.3', '10.1.0.2', '240.0.0.99', '192.0.2.1', '192.0.2.2']
  const outside = entry('service-defaults', 'outside', { Destination: { Addresses: ['192.0.2.1'], Port: 80 } })
  const { rules } = await mesh(
    context,
    WEB,
    service('evil', '10.96.0.9', { ExternalIPs }),
    ...['evil', 'api', 'outside'].map(allow),
    outside,
    pod('api-1', '10.1.0.2'),
    service('api', '10.96.0.2'),
    pod('db-1', '10.1.0.3'),
    service('db', '10.96.0.3'),
  )
  assert.deepEqual((await rules()).routed['evil'], ['10.96.0.9:80', '192.0.2.2:80'])
})

test('peers on machines dial each other through the mesh', async (context) => {
  const direct = entry('service-defaults', 'web', { TransparentProxy: { DialedDirectly: true } })
  const { rules } = await mesh(context, sidecar('web-1', ''), sidecar('web-2', '10.0.0.2'), allow('web'), direct)
  assert.deepEqual((await rules()).instances, ['10.0.0.2'])
})

test("a route's parent is an upstream without pods or config entries", async (context) => {
  const Services = [ServiceParentRef.of({ Service: 'api', Record: 'api', Port: 80 })]
  const route: Change = (tx) => tx.putKubernetesRoute(KubernetesRoute.of({ ID: 'r', Kind: 'HTTPRoute', Services }))
  const { rules } = await mesh(
    context,
    WEB,
    allow('*'),
    service('api', '10.96.0.2', { AppliesToVirtualIPs: true }),
    route,
  )
  assert.ok((await rules()).routed['api']?.includes('10.96.0.2:80'))
})

test('namespaces that fill the address table take nothing from a small one', async (context) => {
  const large = {
    ExternalIPs: Array.from({ length: 16 }, (_, at) => `192.0.2.${at}`),
    Ports: Array.from({ length: 100 }, (_, at) => KubernetesServicePort.of({ Port: at + 1 })),
  }
  const greedy = ['a', 'b', 'c', 'd', 'e']
  const { state } = await mesh(
    context,
    ...greedy.map((Namespace) => service(Namespace, '10.96.0.1', { ...large, Namespace })),
    service('small', '10.96.0.2'),
    ...[...greedy, 'small'].map((name, at) => pod(`${name}-1`, `10.1.0.${at}`, name, name)),
  )
  const { guarded } = tableOf(context, state).table
  const small = guarded.flatMap(({ service, value }) => (service === 'small' ? value : []))
  assert.deepEqual([texts(small), guarded.length], [['10.1.0.5:80', '10.96.0.2:0'], ADDRESS_LIMITS.guarded.total])
})

/** Starts an allow-all mesh in which sidecars have just got a pod IP, and wait for the next one. */
async function busyMesh(context: TestContext, ...changes: readonly Change[]) {
  const many: Change = (tx) => {
    for (let at = 0; at < 700; at++) pod(`api-${at}`, `10.2.${at >> 8}.${at & 255}`)(tx)
  }
  const allowAll = entry('service-intentions', '*', { Sources: [{ Name: '*', Action: 'allow', Precedence: 5 }] })
  const { state, dc1 } = await mesh(
    context,
    WEB,
    pod('job-1', '10.1.0.2'),
    allowAll,
    many,
    service('api', '10.96.0.1'),
    ...changes,
  )
  const clock = new ManualClock()
  const { proxies } = proxyWatcherFor(dc1, clock, false)
  context.after(() => proxies.close())
  const ownersOf = (address: string) =>
    Promise.all(
      ['web-1', 'job-1'].map(async (id) => {
        const { proxyConfig } = await proxies.get({ id }, watchOptions())
        assert.ok(proxyConfig.Kind === 'connect-proxy')
        return proxyConfig.Transparent.Pods.find(({ AddressPorts }) => texts(AddressPorts).includes(`${address}:80`))
          ?.Service
      }),
    )
  /** Registers a pod. Returns the service to which `web` and `job` each route its IP 400 ms later. */
  async function start(id: string, address: string) {
    await state.write((tx) => void pod(id, address)(tx))
    for (let ms = 0; ms < 400; ms += 10) {
      clock.advance(10)
      await setImmediate()
    }
    return ownersOf(address)
  }
  await ownersOf('')
  assert.deepEqual(await start('api-a', '10.3.0.1'), ['api', 'api'])
  assert.deepEqual(await start('api-b', '10.3.0.2'), [undefined, undefined])
  return start
}

test("no caller waits for a headless Service's pod, even if its IP was another pod's", async (context) => {
  const headless = service('db', '', { ClusterIPs: null, DialedDirectly: true })
  const start = await busyMesh(context, pod('db-0', '10.4.0.1'), headless)
  assert.deepEqual(await start('db-1', '10.4.0.2'), ['db', 'db'])
  assert.deepEqual(await start('db-2', '10.3.0.1'), ['db', 'db'])
})

test('a pod follows the vacant Services of its namespace, and those whose own intentions allow it', async (context) => {
  const vacant = (name: string, Namespace: string) => service(name, '10.96.0.1', { Namespace, IsVacant: true })
  const { dc1, state } = await mesh(context, WEB, vacant('own', 'default'), vacant('other_db', 'other'), allow('*'))
  const { proxies } = proxyWatcherFor(dc1, undefined, false)
  context.after(() => proxies.close())
  const names = async () => {
    await setImmediate()
    const { proxyConfig } = await proxies.get({ id: 'web-1' }, watchOptions())
    return proxyConfig.Kind === 'connect-proxy' && proxyConfig.Vacant?.map(({ Service }) => Service).sort()
  }
  assert.deepEqual(await names(), ['own'])
  await state.write((tx) => void allow('other_db')(tx))
  assert.deepEqual(await names(), ['other_db', 'own'])
  await state.write((tx) => void service('own', '10.96.0.1')(tx))
  assert.deepEqual(await names(), ['other_db'])
})
