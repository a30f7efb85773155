/**
 * Tests the implicit upstreams of a transparent proxy: every service that it may call, at that service's own addresses,
 * as soon as intentions allow it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ConnectProxyConfig,
  FederationState,
  KubernetesService,
  KubernetesServicePort,
  Node,
  NodeService,
  ServiceAddress,
  ServiceDefaults,
  ServicePort,
} from '#codec'
import { decodeEntryValue, POD_UID_META_KEY, podConfigOf, type SidecarConfig } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import {
  assignVirtualIps,
  type Datacenter,
  type FederationOptions,
  federation,
} from '../endpoints/testing/datacenters-fixture.ts'
import type { ProxyConfigWatcher } from './proxy-config-watcher.ts'
import { NODE, proxyWatcherFor, watchOptions } from './testing/watcher-fixture.ts'

const DENIED = { acl: { intentionPolicy: 'deny' } } as const

interface World {
  readonly dc1: Datacenter
  readonly proxies: ProxyConfigWatcher
  /** Writes to dc1 and assigns any missing virtual IPs. */
  write(change: Parameters<Datacenter['state']['write']>[0]): Promise<void>
  /** The config of web's sidecar; with `hash`, blocks until the config changes. */
  told(hash?: string): Promise<{ readonly proxyConfig: SidecarConfig; readonly hash: string }>
}

async function world(options: FederationOptions, run: (world: World) => Promise<void>): Promise<void> {
  const all = await federation(['dc1', 'dc2'], options)
  const dc1 = all.of('dc1')
  const { proxies } = proxyWatcherFor(dc1, undefined, options.acl === undefined)
  const write: World['write'] = async (change) => {
    await dc1.state.write(change)
    while (await assignVirtualIps(dc1.state)) {}
  }
  const told: World['told'] = async (hash = '') => {
    const answer = await proxies.get({ id: 'web-proxy' }, watchOptions('', hash))
    assert.ok(answer.proxyConfig.Kind === 'connect-proxy')
    return { proxyConfig: answer.proxyConfig, hash: answer.hash }
  }
  try {
    await write((tx) => {
      tx.putCaRoots(StoredRoots.of({ ClusterID: 'c' }))
      tx.putNode(Node.of({ Node: NODE, Address: '10.0.0.1' }))
      tx.putService(NODE, sidecar('web', { Mode: 'transparent' }))
    })
    await run({ dc1, proxies, write, told })
  } finally {
    proxies.close()
    await all.close()
  }
}

const sidecar = (service: string, proxy: Partial<ConnectProxyConfig> = {}, more: Partial<NodeService> = {}) =>
  NodeService.of({
    ...{ Kind: 'connect-proxy', ID: `${service}-proxy`, Service: `${service}-proxy`, Port: 20_000 },
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: service, ...proxy }),
    ...more,
  })
const intention = (Name: string, Action: string) =>
  decodeEntryValue({ Kind: 'service-intentions', Name, Sources: [{ Name: 'web', Action, Precedence: 9 }] })

const called = ({ Transparent }: SidecarConfig) =>
  Object.fromEntries(Transparent.Upstreams.map(({ Upstream, Addresses }) => [Upstream.ID, Addresses.join()]))

test('with default deny, a service is an upstream only while an intention allows it', async () => {
  await world(DENIED, async ({ write, told }) => {
    await write((tx) => {
      for (const service of ['api', 'hidden']) tx.putService(NODE, sidecar(service))
    })
    const first = await told()
    assert.deepEqual(called(first.proxyConfig), {})
    assert.deepEqual(first.proxyConfig.Clusters, [])
    assert.equal(first.proxyConfig.Transparent.Port, 15_001)

    await write((tx) => tx.putConfigEntry(intention('api', 'allow')))
    const second = await told(first.hash)
    assert.deepEqual(called(second.proxyConfig), { api: '240.0.0.2' })
    assert.doesNotMatch(JSON.stringify(second.proxyConfig), /hidden/)

    await write((tx) => tx.putConfigEntry(intention('api', 'deny')))
    assert.deepEqual(called((await told(second.hash)).proxyConfig), {})
  })
})

test('a service in another datacenter is reached through gateways at a local virtual IP, without a local registration', async () => {
  await world(DENIED, async ({ write, told }) => {
    const gateway = NodeService.of({
      Kind: 'mesh-gateway',
      ID: 'g',
      Service: 'mesh-gateway',
      Address: '10.0.0.9',
      Port: 8443,
    })
    const MeshGateways = [{ Node: Node.of({ Node: 'g' }), Service: gateway, Checks: [] }]
    await write((tx) => {
      tx.putService(NODE, gateway)
      tx.putFederationState(FederationState.of({ Datacenter: 'dc1', MeshGateways }))
      tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['api', 'hidden'] }))
      tx.putConfigEntry(intention('api', 'allow'))
    })
    const { proxyConfig } = await told()
    assert.deepEqual(Object.keys(called(proxyConfig)), ['api', 'api?dc=dc2'])
    const cluster = proxyConfig.Clusters.find(({ Name }) => Name.includes('dc2'))
    const [target] = cluster?.Targets ?? []
    assert.deepEqual([target?.Gateway, target?.SNI], ['local', 'api.default.dc2.internal.c.consul'])
    assert.deepEqual(target?.Endpoints, [{ Address: '10.0.0.9', Port: 8443, Healthy: true, Weight: 1 }])

    // The gateway is replaced while the primary is unreachable, so the federation state still has the old address.
    await write((tx) => tx.putService(NODE, { ...gateway, Address: '10.0.0.10' }))
    const updated = (await told()).proxyConfig.Clusters.find(({ Name }) => Name.includes('dc2'))
    assert.deepEqual(updated?.Targets[0]?.Endpoints, [{ Address: '10.0.0.10', Port: 8443, Healthy: true, Weight: 1 }])
  })
})

test('a named port has its own virtual IP and routes to the instances with that port, bypassing the discovery chain', async () => {
  await world({}, async ({ write, told }) => {
    const port = (Name: string, Port: number) => ServicePort.of({ Name, Port })
    const at = (ID: string, Address: string, ...LocalServicePorts: readonly ServicePort[]) =>
      sidecar('api', { LocalServicePorts }, { ID, Address })
    await write((tx) => {
      tx.putService(NODE, at('one', '10.0.0.2', port('admin', 90), port('No Label', 91)))
      tx.putService(NODE, at('two', '10.0.0.3'))
      tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['api?port=admin'] }))
      tx.putConfigEntry(ServiceDefaults.of({ Name: 'api', Protocol: 'http' }))
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-resolver', Name: 'api', Redirect: { Datacenter: 'dc2' } }))
    })
    const { proxyConfig } = await told()
    const addresses = called(proxyConfig)
    assert.deepEqual(Object.keys(addresses), ['api', 'api?port=admin', 'api?port=admin?dc=dc2'])
    assert.equal(new Set(Object.values(addresses)).size, 3)
    const SNI = 'admin.port.api.default.dc1.internal.c.consul'
    const [target] = proxyConfig.Clusters.find(({ Name }) => Name === SNI)?.Targets ?? []
    assert.equal(target?.SNI, SNI)
    assert.deepEqual(
      target.Endpoints.map(({ Address }) => Address),
      ['10.0.0.2'],
    )
    const upstream = proxyConfig.Transparent.Upstreams.find(({ Upstream }) => Upstream.ID === 'api?port=admin')
    assert.equal(upstream?.Upstream.Protocol, 'tcp')
  })
})

test("a service cannot hijack another service's traffic by registering its address", async () => {
  await world({}, async ({ write, told }) => {
    const virtual = (Address: string) => ({ TaggedAddresses: { virtual: ServiceAddress.of({ Address, Port: 80 }) } })
    await write((tx) => tx.putService(NODE, sidecar('payroll')))
    await write((tx) => {
      tx.putService(NODE, sidecar('evil', {}, virtual('240.0.0.2')))
      tx.putService(NODE, sidecar('other', {}, virtual('10.96.0.1')))
      tx.putService(NODE, sidecar('second', {}, virtual('10.96.0.1')))
    })
    assert.deepEqual(called((await told()).proxyConfig), {
      evil: '240.0.0.3',
      other: '10.96.0.1,240.0.0.4',
      payroll: '240.0.0.2',
      second: '240.0.0.5',
    })
  })
})

test('a service cannot claim the virtual IP of a denied service, or one that is not assigned yet', async () => {
  await world(DENIED, async ({ write, told }) => {
    await write((tx) => tx.putService(NODE, sidecar('payroll')))
    const claimed = ['240.0.0.2', '240.0.9.9']
    await write((tx) => {
      for (const Address of claimed) {
        tx.putService(
          NODE,
          sidecar('evil', {}, { ID: Address, TaggedAddresses: { virtual: ServiceAddress.of({ Address }) } }),
        )
      }
      const Destination = { Addresses: [...claimed, '192.0.2.1'], Port: 80 }
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'outside', Destination }))
      for (const name of ['evil', 'outside']) tx.putConfigEntry(intention(name, 'allow'))
    })
    const { proxyConfig } = await told()
    assert.deepEqual(called(proxyConfig), { evil: '240.0.0.3' })
    assert.deepEqual(
      proxyConfig.Transparent.Destinations.map(({ Address }) => Address),
      ['192.0.2.1'],
    )
  })
})

test('a service keeps its cluster IP when a redirect or an empty subset routes its requests elsewhere', async () => {
  await world({}, async ({ write, told }) => {
    const TaggedAddresses = { virtual: ServiceAddress.of({ Address: '10.96.0.1', Port: 80 }) }
    await write((tx) => tx.putService(NODE, sidecar('api', {}, { TaggedAddresses })))
    const Subsets = { v2: { Filter: 'Service.Meta.version == v2' } }
    for (const [resolver, cluster] of [
      [{ Redirect: { Service: 'next' } }, 'next.'],
      [{ Subsets, DefaultSubset: 'v2' }, 'v2.api.'],
    ] as const) {
      await write((tx) => tx.putConfigEntry(decodeEntryValue({ Kind: 'service-resolver', Name: 'api', ...resolver })))
      await eventually(`requests go to ${cluster}`, async () =>
        (await told()).proxyConfig.Clusters.some(({ Name }) => Name.startsWith(cluster)),
      )
      assert.equal(called((await told()).proxyConfig)['api'], '10.96.0.1,240.0.0.2')
    }
  })
})

const PEER = '10.1.0.2'
/** Registers web's sidecar as a pod's sidecar, plus a second web pod and their Kubernetes Service. */
const putPeers = (write: World['write'], record: Partial<KubernetesService>, Config = {}) =>
  write((tx) => {
    const proxy = { Mode: 'transparent', LocalServicePort: 8080, Config } as const
    tx.putService(NODE, sidecar('web', proxy, { Address: '10.1.0.1', Meta: { [POD_UID_META_KEY]: 'uid' } }))
    tx.putService(NODE, sidecar('web', proxy, { ID: 'peer', Address: PEER }))
    tx.putKubernetesService(KubernetesService.of({ ID: 'web', Service: 'web', AnyPort: true, ...record }))
  })
const podsOf = ({ Transparent }: SidecarConfig) =>
  Transparent.Pods.flatMap(({ AddressPorts }) => AddressPorts.map(({ Address }) => Address)).sort()

test("DialedDirectly in config entries does not capture the plaintext ports of the proxy's own peers", async () => {
  await world({}, async ({ write, told }) => {
    await putPeers(write, { ClusterIPs: ['10.96.0.1'] })
    const defaults = { Kind: 'service-defaults', Name: 'web', TransparentProxy: { DialedDirectly: true } }
    await write((tx) => tx.putConfigEntry(decodeEntryValue(defaults)))
    const { proxyConfig } = await told()
    assert.deepEqual(called(proxyConfig), { web: '10.96.0.1,240.0.0.1' })
    assert.deepEqual([proxyConfig.Transparent.Upstreams[0]?.InstanceAddresses, podsOf(proxyConfig)], [[], []])
  })
})

test('a flat pod with excluded inbound ports calls its own ClusterIP outside the mesh', async () => {
  await world({}, async ({ write, told }) => {
    await putPeers(write, { ClusterIPs: ['10.96.0.1'] }, { bypass_own_service: true })
    const { Upstreams, ClusterIPs } = (await told()).proxyConfig.Transparent
    assert.deepEqual([Upstreams, ClusterIPs], [[], []])
  })
})

test('a pod reaches its own IP without the mesh, unless only mesh destinations are allowed', async () => {
  await world({}, async ({ write, told }) => {
    await putPeers(write, { DialedDirectly: true })
    const first = await told()
    assert.equal(first.proxyConfig.Transparent.PassesOwnIP, true)
    const mesh = { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } }
    await write((tx) => tx.putConfigEntry(decodeEntryValue(mesh)))
    const { proxyConfig } = await told(first.hash)
    assert.deepEqual([proxyConfig.Transparent.PassesOwnIP, podsOf(proxyConfig)], [undefined, ['10.1.0.1', PEER]])
  })
})

test('a pod IP is dialed as a service with a ClusterIP rather than as an older headless one', async () => {
  await world({}, async ({ write, told }) => {
    const put = (Service: string, ClusterIPs: readonly string[], LocalServicePorts: readonly ServicePort[]) =>
      write((tx) => {
        tx.putService(NODE, sidecar(Service, { LocalServicePort: 2379, LocalServicePorts }, { Address: PEER }))
        tx.putKubernetesService(KubernetesService.of({ ID: Service, Service, ClusterIPs, DialedDirectly: true }))
      })
    await put('etcd-headless', [], [ServicePort.of({ Name: 'peer', Port: 2380 })])
    await put('etcd', ['10.96.0.1'], [])
    const { Pods } = (await told()).proxyConfig.Transparent
    assert.deepEqual(
      Pods.map(({ Service, AddressPorts }) => `${Service}:${AddressPorts.map(({ Port }) => Port)}`),
      ['etcd:2379', 'etcd-headless:2380'],
    )
  })
})

test('a listed port without a usable upstream is refused, and does not lead to the main port', async () => {
  await world({}, async ({ write, told }) => {
    // The SNI of the main port fits Envoy's limit of 255 bytes, but that of the named port does not.
    const Service = 'a'.repeat(200)
    const Ports = [
      KubernetesServicePort.of({ Port: 80, Default: true }),
      KubernetesServicePort.of({ Port: 81, Name: 'b'.repeat(60) }),
    ]
    await write((tx) => {
      tx.putService(NODE, sidecar(Service))
      const reach = { ClusterIPs: ['10.96.0.1'], AnyPort: true, AppliesToVirtualIPs: true }
      tx.putKubernetesService(KubernetesService.of({ ID: 'long', Service, Ports, ...reach }))
    })
    const { Upstreams, RefusedPorts } = (await told()).proxyConfig.Transparent
    const addresses = ['10.96.0.1', '240.0.0.2']
    const routes = Upstreams.filter(({ Upstream }) => Upstream.Name === Service)
    assert.deepEqual(
      routes.map(({ Addresses, AddressPorts }) => [Addresses, AddressPorts]),
      [[addresses, []]],
    )
    assert.deepEqual(
      RefusedPorts.map(({ Address, Port }) => `${Address}:${Port}`).sort(),
      addresses.map((each) => `${each}:81`),
    )
  })
})

test('a manual virtual IP that is reassigned routes to its new service', async () => {
  await world({}, async ({ write, told }) => {
    await write((tx) => {
      for (const service of ['api', 'db']) tx.putService(NODE, sidecar(service))
    })
    const give = async (service: string) => {
      await write((tx) => {
        for (const each of tx.virtualAddresses.all()) {
          tx.putVirtualAddress({ ...each, Manual: each.Service === service ? ['10.96.0.7'] : [] })
        }
      })
      const isTold = async () => called((await told()).proxyConfig)[service]?.startsWith('10.96.0.7')
      await eventually(`the address routes to ${service}`, isTold, { timeoutMs: 2_000 })
      return called((await told()).proxyConfig)
    }
    assert.deepEqual(await give('api'), { api: '10.96.0.7,240.0.0.2', db: '240.0.0.3' })
    assert.deepEqual(await give('db'), { api: '240.0.0.2', db: '10.96.0.7,240.0.0.3' })
  })
})

test('an invalid chain for one service does not block other services', async () => {
  await world({}, async ({ write, told }) => {
    await write((tx) => {
      for (const service of ['api', 'broken']) tx.putService(NODE, sidecar(service))
      // A splitter requires an L7 protocol, but earlier releases accepted this entry.
      tx.putConfigEntry(ServiceDefaults.of({ Name: 'broken', Protocol: 'tcp' }))
      const Splits = [{ Weight: 100, Service: 'api' }]
      tx.putConfigEntry(decodeEntryValue({ Kind: 'service-splitter', Name: 'broken', Splits }))
    })
    assert.deepEqual(Object.keys(called((await told()).proxyConfig)), ['api'])
  })
})

test('a change to one of 500 services rebuilds only its cluster', async () => {
  await world({}, async ({ write, told }) => {
    await write((tx) => {
      for (let n = 0; n < 500; n++) tx.putService(NODE, sidecar(`s${n}`))
    })
    const before = await told()
    assert.equal(before.proxyConfig.Transparent.Upstreams.length, 500)
    await write((tx) => tx.putService(NODE, sidecar('s7', {}, { Port: 20_007 })))
    const after = await told(before.hash)
    assert.equal(after.proxyConfig.Transparent, before.proxyConfig.Transparent)
    const old = new Set(before.proxyConfig.Clusters)
    const made = after.proxyConfig.Clusters.filter((cluster) => !old.has(cluster))
    assert.deepEqual(
      made.map(({ Name }) => Name.split('.')[0]),
      ['s7'],
    )
  })
})

test('with default allow, pods without a Service reach each other through the mesh', async () => {
  await world({}, async ({ dc1, write }) => {
    await write((tx) =>
      tx.putService(NODE, sidecar('web', { Mode: 'transparent' }, { Meta: { [POD_UID_META_KEY]: 'uid' } })),
    )
    const { proxies } = proxyWatcherFor(dc1, undefined, true)
    const { proxyConfig } = await proxies.get({ id: 'web-proxy' }, watchOptions()).finally(() => proxies.close())
    assert.ok(proxyConfig.Kind === 'connect-proxy')
    assert.deepEqual(Object.keys(called(proxyConfig)), ['web'])
  })
})

test('upstreams get aliases only while the sidecar is in a name migration', async () => {
  await world({}, async ({ write, told }) => {
    await write((tx) => {
      const Ports = [KubernetesServicePort.of({ Port: 80, Default: true })]
      for (const Service of ['api', 'shop_api']) {
        tx.putService(NODE, sidecar(Service))
        tx.putKubernetesService(KubernetesService.of({ ID: Service, Service, Namespace: 'shop', Name: 'api', Ports }))
      }
    })
    const rulesWhile = async (isMigrating: boolean) => {
      await write((tx) =>
        tx.putService(NODE, sidecar('web', { Mode: 'transparent', Config: podConfigOf({ isMigrating }) })),
      )
      return (await told()).proxyConfig.Transparent
    }
    const [before, during, after] = [await rulesWhile(false), await rulesWhile(true), await rulesWhile(false)]
    assert.equal(before.Aliases, undefined)
    assert.deepEqual(during.Aliases, [
      { ID: 'api', Alias: 'shop_api' },
      { ID: 'shop_api', Alias: 'api' },
    ])
    assert.equal(after, before, 'the shared rules are not rebuilt')
  })
})
