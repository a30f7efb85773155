/**
 * KubernetesService records: validation, and their effect on virtual IPs and implicit upstreams.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ManualClock, Metrics, silentLogger } from '#base'
import {
  ConnectProxyConfig,
  DCSpecificRequest,
  FederatedKubernetesService,
  FederationState,
  KubernetesService,
  KubernetesServicePort,
  KubernetesServicesRequest,
  Node,
  NodeService,
  ServiceDefaults,
  ServiceSpecificRequest,
} from '#codec'
import { eventually } from '../../../test/support/eventually.ts'
import { catalog, startVirtualIpReconciler } from '../index.ts'
import { federation } from '../testing/fixture.ts'
import { limitProblem } from './kubernetes-services.ts'
import {
  MAX_POD_VIRTUAL_IPS_PER_NAMESPACE,
  selectPodsForVirtualIps,
  VIRTUAL_IP_RETENTION_MS,
} from './kubernetes-virtual-ips.ts'

const port = KubernetesServicePort.of
const PORTS = [port({ Port: 6379, Default: true }), port({ Port: 9121, Name: 'metrics', Protocol: 'http' })]
const redis = (fields: Partial<KubernetesService> = {}) =>
  KubernetesService.of({
    ...{ ID: 'prod/redis', Namespace: 'prod', Name: 'redis', Service: 'prod_redis', ClusterIPs: ['10.96.0.7'] },
    ...{ Ports: PORTS, AppliesToVirtualIPs: true, Hosts: ['redis-0'], ...fields },
  })
const REDIS_NAMES = ['prod_redis', 'prod_redis?host=redis-0', 'prod_redis?port=metrics']
const numbered = (count: number) => Array.from({ length: count }, (_, index) => `h${index}`)

async function datacenter(context: TestContext) {
  const all = await federation(['dc1'])
  const { state, endpoints } = all.of('dc1')
  const clock = new ManualClock()
  const metrics = new Metrics()
  const stop = startVirtualIpReconciler(state, { clock, log: silentLogger, metrics })
  context.after(() => {
    stop()
    return all.close()
  })
  await state.write((tx) => tx.putNode(Node.of({ Node: 'n1', Address: '10.0.0.1' })))
  const addresses = () => state.read((tx) => tx.virtualAddresses.all()).value
  return {
    state,
    clock,
    metrics,
    addresses,
    apply: (request: Partial<KubernetesServicesRequest>) =>
      endpoints.call(catalog.applyKubernetesServices, KubernetesServicesRequest.of(request)),
    list: async () => (await endpoints.call(catalog.listKubernetesServices, DCSpecificRequest.of())).Services,
    upstreams: () => endpoints.call(catalog.listImplicitUpstreams, ServiceSpecificRequest.of({ ServiceName: 'web' })),
    addressOf: (ServiceName: string) =>
      endpoints.call(catalog.virtualIpForService, ServiceSpecificRequest.of({ ServiceName })),
    addPod: (ID: string, DestinationServiceName = 'prod_redis') => {
      const sidecar = {
        Kind: 'connect-proxy',
        ID,
        Service: ID,
        Proxy: ConnectProxyConfig.of({ DestinationServiceName }),
      }
      return state.write((tx) => tx.putService('n1', NodeService.of(sidecar)))
    },
    /** Lets the leader's debounce expire until exactly these names have a virtual IP. */
    allocated: (expected: readonly string[]) =>
      eventually('virtual IPs are allocated', () => {
        clock.advance(1_000)
        assert.deepEqual(
          addresses().map(({ Service }) => Service),
          expected,
        )
      }),
  }
}

test('records are put and deleted atomically, and an unchanged record writes nothing', async (context) => {
  const { apply, list, state } = await datacenter(context)
  await apply({ Put: [redis()] })
  const { index } = state
  await apply({ Put: [redis()], Delete: ['missing'] })
  assert.equal(state.index, index)
  await assert.rejects(apply({ Delete: ['prod/redis'], Put: [redis({ ID: '' })] }), /ID is required/)
  assert.deepEqual(await list(), [redis()])
  await apply({ Delete: ['prod/redis'], Put: [redis({ ID: 'other' })] })
  assert.deepEqual(await list(), [redis({ ID: 'other' })])
})

test('both names of a renamed port resolve to its virtual IP', async (context) => {
  const { apply, addPod, allocated, addressOf } = await datacenter(context)
  await apply({ Put: [redis({ Ports: [PORTS[0]!, { ...PORTS[1]!, PortName: 'stats' }] })] })
  await addPod('redis-0')
  await allocated(REDIS_NAMES)
  assert.match(await addressOf('prod_redis?port=stats'), /^240\./)
  assert.equal(await addressOf('prod_redis?port=stats'), await addressOf('prod_redis?port=metrics'))
  assert.equal(await addressOf('prod_redis?port=other'), '')
})

test('an invalid record is rejected with its ID and the field', async (context) => {
  const { apply, list } = await datacenter(context)
  const cases: [Partial<KubernetesService>, string][] = [
    [{ Namespace: 'a_b' }, 'Namespace "a_b" is not a DNS label'],
    [{ Name: '' }, 'Name "" is not a DNS label'],
    [{ Service: 'x'.repeat(257) }, 'Service has 257 characters; the limit is 256'],
    [{ Service: 'a\0' }, 'Service contains a control character'],
    [{ Service: 'api?dc=dc2' }, 'Service "api?dc=dc2" contains "?" or "*"'],
    [{ ClusterIPs: ['None'] }, 'ClusterIPs: "None" is not an IP address'],
    [{ ClusterIPs: ['fe80::1%eth0'] }, 'ClusterIPs: "fe80::1%eth0" is not an IP address'],
    [{ ClusterIPs: ['::'] }, 'ClusterIPs: "::" is the unspecified address'],
    [{ ClusterIPs: ['10.0.0.1', '10.0.0.2', '10.0.0.3'] }, 'ClusterIPs has 3 entries; the limit is 2'],
    [{ Ports: [port({ Port: 65_536 })] }, 'Ports: 65536 is not between 1 and 65535'],
    [{ Ports: [port({ Port: 80 }), port({ Port: 80 })] }, 'Ports: 80 is listed twice'],
    [{ Ports: [port({ Port: 80, Name: 'a.b' })] }, 'Ports: name "a.b" is not a lowercase DNS label'],
    [{ Ports: [port({ Port: 80, Protocol: 'udp' })] }, 'Ports: protocol "udp" is not tcp, http, http2 or grpc'],
    [{ Ports: numbered(257).map((_, at) => port({ Port: at + 1 })) }, 'Ports has 257 entries; the limit is 256'],
    [{ Hosts: ['Redis-0'] }, 'Hosts: "Redis-0" is not a lowercase DNS label'],
    [{ Hosts: ['a', 'a'] }, 'Hosts: "a" is listed twice'],
    [{ Hosts: numbered(513) }, 'Hosts has 513 entries; the limit is 512'],
  ]
  for (const [fields, problem] of cases) {
    const message = `Cannot write Kubernetes Services: Put[0] ("prod/redis"): ${problem}`
    await assert.rejects(apply({ Put: [redis(fields)] }), { code: 'KUBERNETES_SERVICE_INVALID', message })
  }
  await assert.rejects(apply({ Put: [redis(), redis()] }), /Put\[1\] \("prod\/redis"\): the ID is listed twice/)
  await assert.rejects(apply({ Delete: numbered(65) }), /65 operations; the limit is 64/)
  await assert.rejects(apply({ Delete: ['a\0'] }), /Delete\[0\]: ID contains a control character/)
  assert.deepEqual(await list(), [])
})

test('a record counts only while the mesh knows its service, with or without instances', async (context) => {
  const { apply, state, allocated, upstreams, addPod } = await datacenter(context)
  await apply({ Put: [redis()] })
  await addPod('web-1', 'web')
  await allocated(['web'])
  await state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Name: 'prod_redis' })))
  await allocated([...REDIS_NAMES, 'web'])
  const short = [redis({ ClusterIPs: null, Hosts: null })]
  assert.deepEqual(
    (await upstreams()).Upstreams?.map(({ Service, Host, Port, Kubernetes }) => [Service, Host, Port, Kubernetes]),
    [
      ['prod_redis', '', '', [redis()]],
      ['prod_redis', 'redis-0', '', short],
      ['prod_redis', '', 'metrics', short],
    ],
  )
  await state.write((tx) => tx.deleteConfigEntry('service-defaults', 'prod_redis'))
  await allocated(['web'])
})

test('a service and a pod keep their virtual IPs across a restart, and the upstreams do not change', async (context) => {
  const { apply, state, allocated, upstreams, addPod, addresses, clock } = await datacenter(context)
  await apply({ Put: [redis()] })
  await addPod('redis-0')
  await allocated(REDIS_NAMES)
  const [before, { Index }] = [addresses(), await upstreams()]
  await addPod('redis-1')
  await state.write((tx) => ['redis-0', 'redis-1'].map((id) => tx.deleteService('n1', id)))
  assert.equal((await upstreams()).Index, Index)
  await apply({ Put: [redis({ Hosts: null })] })
  await addPod('web-1', 'web')
  await allocated([...REDIS_NAMES, 'web'])
  assert.deepEqual(addresses().slice(0, 3), before)

  clock.advance(VIRTUAL_IP_RETENTION_MS)
  await allocated(['web'])
})

test("the main port's name has a virtual IP without local pods, so that it can fail over", async (context) => {
  const { apply, allocated, state } = await datacenter(context)
  const Ports = [port({ Port: 9000, Default: true, PortName: 'grpc', Protocol: 'grpc' })]
  await apply({ Put: [redis({ Ports, Hosts: null })] })
  await state.write((tx) => tx.putConfigEntry(ServiceDefaults.of({ Name: 'prod_redis' })))
  await allocated(['prod_redis', 'prod_redis?port=grpc'])
})

test('deleting a record releases the virtual IPs of its pods at once', async (context) => {
  const { apply, allocated, addPod } = await datacenter(context)
  await apply({ Put: [redis(), redis({ ID: 'flat', AppliesToVirtualIPs: false, Hosts: ['ignored'] })] })
  await addPod('redis-0')
  await allocated(REDIS_NAMES)
  await apply({ Delete: ['prod/redis', 'flat'] })
  await allocated(['prod_redis'])
})

test("another datacenter's valid records give its pods virtual IPs and its services ports", async (context) => {
  const { state, allocated, upstreams } = await datacenter(context)
  const KubernetesServices = [
    { Service: 'prod_redis', Ports: PORTS, Hosts: ['redis-0'] },
    { Service: 'invalid', Hosts: ['a?dc=dc3'] },
    { Service: 'unreadable', Ports: [port({ Port: 80, Name: 'a', Protocol: 'quic' })] },
  ].map((each) => FederatedKubernetesService.of(each))
  const Services = ['invalid']
  await state.write((tx) =>
    tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services, KubernetesServices })),
  )
  await allocated(['invalid?dc=dc2', 'prod_redis?dc=dc2', 'prod_redis?host=redis-0?dc=dc2'])
  const short = [redis({ ID: 'prod_redis', ClusterIPs: null, Hosts: null })]
  assert.deepEqual(
    (await upstreams()).Upstreams?.map(({ Host, Datacenter, Kubernetes }) => [Host, Datacenter, Kubernetes]),
    [
      ['', 'dc2', null],
      ['', 'dc2', short],
      ['redis-0', 'dc2', short],
    ],
  )
  // Until the leader releases the virtual IPs, traffic to them must not be routed to the default port.
  await state.write((tx) => tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services })))
  assert.deepEqual(
    (await upstreams()).Upstreams?.map(({ Service }) => Service),
    ['invalid'],
  )
})

test('a namespace with too many pods displaces neither its running pods nor other namespaces', () => {
  const greedy = ['a', 'b', 'c'].map((Service) => redis({ Namespace: 'greedy', Service, Hosts: numbered(512) }))
  const { names, overLimit } = selectPodsForVirtualIps([...greedy, redis()], (name) => name === 'c?host=h511')
  assert.deepEqual([names.length, overLimit], [MAX_POD_VIRTUAL_IPS_PER_NAMESPACE + 1, ['greedy']])
  assert.ok(names.includes('c?host=h511') && names.includes('prod_redis?host=redis-0'))
})

test('pods beyond the limit of their namespace increment a metric', async (context) => {
  const { apply, addPod, clock, metrics } = await datacenter(context)
  for (const Service of ['a', 'b', 'c']) {
    await apply({ Put: [redis({ ID: Service, Service, Hosts: numbered(342) })] })
    await addPod(Service, Service)
  }
  await eventually('the limit is counted', () => {
    clock.advance(1_000)
    assert.deepEqual(
      [...metrics.counters.values()]
        .filter(({ name }) => name === 'hanse.catalog.limit_reached')
        .map(({ labels }) => labels),
      [{ limit: 'pod_virtual_ips' }],
    )
  })
})

test('a full datacenter still accepts records of a small namespace', () => {
  const full = ['a', 'b', 'c', 'd', 'e'].flatMap((Namespace) =>
    Array<KubernetesService>(4_000).fill(redis({ Namespace })),
  )
  const adding = (record: KubernetesService) => limitProblem(full, [...full, record], [record])
  assert.equal(adding(redis({ Namespace: 'small' })), undefined)
  assert.equal(adding(redis({ Namespace: 'a' })), 'the datacenter has reached the limit of 20000 records')
})
