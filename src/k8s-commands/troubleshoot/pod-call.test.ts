/**
 * Tests `hanse k8s troubleshoot` with a fake kubectl, and a real server that has the controller's registrations.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '#base'
import { testServers } from '../../../test/support/servers.ts'
import { TestCluster, testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { parseDialedAddress } from './call-destination.ts'
import { troubleshootPodCall } from './pod-call.ts'

test('a call is followed through the pod, the Service and the mesh, with advice for Kubernetes', async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const cluster = new FakeCluster({ qualifiedNames: true })
  const redis = { spec: { hostname: 'redis-0', subdomain: 'redis-headless' }, podIP: '10.1.0.2' }
  cluster.pods = [podIn('Running', 'a/redis-0', redis), podIn('Running', 'shop/api-1'), podIn('Pending', 'a/new-1')]
  const services = [
    testService('a/redis', [{ port: 6379 }]),
    testService('a/redis-headless', [{ port: 6379 }], { clusterIP: 'None' }),
    testService('a/outside', [], { type: 'ExternalName' }),
    testService('shop/api', [
      { name: 'web', port: 80, targetPort: 8080 },
      { name: 'admin', port: 9090 },
    ]),
  ]
  cluster.objects['services'] = services
  cluster.proxies = [{ ID: 'redis-0-redis-sidecar-proxy', Service: 'a_redis' }]
  const controller = new TestCluster({ qualifiedNames: true }).put(...cluster.pods, ...services)
  controller.sync()
  for (const body of [...controller.registered.values()].flat())
    await client.expect('PUT', '/v1/catalog/register', { body })
  await client.expect('PUT', '/v1/config', {
    body: { Kind: 'service-intentions', Name: '*', Sources: [{ Name: '*', Action: 'deny' }] },
  })
  const api: FakeCluster['api'] = ({ path, query }) => client.json('GET', path, { query })
  cluster.api = api
  const trace = async (service: string, pod = 'a/redis-0') => {
    const { Hops } = await troubleshootPodCall({ pod, service, datacenter: undefined, release: undefined }, cluster)
    return Hops.map(({ State, Text, Hint, Command }) => `${State} ${Text} | ${Hint} | ${Command}`).join('\n')
  }

  assert.match(await trace('redis', 'a/new-1'), /^broken the pod is stuck in Init[^\n]*$/)
  const offline = { metadata: { name: 'offline', namespace: 'a' }, spec: { containers: [], podNetwork: 'Isolated' } }
  cluster.pods.push(offline)
  assert.match(await trace('redis', 'a/offline'), /^broken the pod has no network \| remove podNetwork/)
  cluster.pods.pop()
  const ofWorkload = (pod: string, kind: string, name: string, labels = {}) => {
    const { metadata, ...rest } = podIn('Pending', pod)
    cluster.pods.push({
      ...rest,
      metadata: {
        ...metadata,
        creationTimestamp: '2099-01-01T00:00:00Z',
        ownerReferences: [{ kind, name }],
        labels: { ...metadata.labels, ...labels },
      },
    })
  }
  ofWorkload('a/web-5d8f-x', 'ReplicaSet', 'web-5d8f', { 'pod-template-hash': '5d8f' })
  ofWorkload('a/log-agent-x', 'DaemonSet', 'log-agent')
  for (const workload of ['a/web', 'a/log-agent']) assert.match(await trace('redis', workload), /stuck in Init/)
  await assert.rejects(trace('redis', 'a/log'), /Pod "a\/log" does not exist/)
  const [running] = cluster.pods
  assert.ok(running)
  const ownerReferences = [{ kind: 'StatefulSet', name: 'redis' }]
  cluster.pods[0] = { ...running, metadata: { ...running.metadata, ownerReferences } }
  assert.match(await trace('shop/api', 'a/redis'), /^works the caller is the pod a\/redis-0 /)
  ofWorkload('a/redis-1', 'StatefulSet', 'redis')
  assert.match(await trace('shop/api', 'a/redis'), /stuck in Init/)
  cluster.pods.splice(-3)
  for (const name of ['shop/api', 'api.shop', 'api.shop.svc.cluster.local:80'])
    assert.match(await trace(name), /^works port 80 of the Service shop\/api leads to shop_api, on port 8080/)
  assert.match(await trace('api.shop:admin'), /^works port 9090 /)
  assert.match(await trace('api.shop:81'), /^broken the Service shop\/api has no port 81 .*\(80, 9090\)/)
  assert.match(await trace('api'), /^broken a_api is not registered.*NAMESPACE\/NAME.*hanse k8s check -context dc1$/m)
  assert.match(await trace('redis-0.redis-headless'), /leads to a_redis-headless or a_redis, on port 6379 of redis-0/)
  assert.match(await trace('redis-1.redis-headless'), /^broken .* has no pod "redis-1"/)
  assert.match(await trace('outside'), /^unknown the Service a\/outside is outside the mesh/)

  assert.match(
    await trace('api.example.com:443'),
    /^unknown no Destination that a_redis may call has api.example.com:443/m,
  )
  await client.expect('PUT', '/v1/internal/namespace-policies', { body: { Namespace: 'a', Egress: 'enforce' } })
  for (const outside of ['example.com', 'x.y.example.com:443', '192.0.2.1:443'])
    assert.match(await trace(outside), /^broken the label hanse\/egress=enforce of namespace "a" blocks/m)

  const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': 'dc2' }
  await client.expect('PUT', '/v1/config', { body: { Kind: 'service-resolver', Name: 'shop_api', Meta } })
  const call = { pod: 'a/redis-0', service: 'shop/api', datacenter: undefined, release: undefined }
  assert.deepEqual(
    (await troubleshootPodCall(call, cluster)).ForeignEntries.map(({ Entry, From }) => [Entry, From]),
    [['service-resolver/shop_api', 'a Kubernetes resource in dc2']],
  )

  const denied = await trace('shop/api')
  assert.doesNotMatch(denied, /hanse (?:intention|connect|services)/)
  const resource = JSON.parse(/echo '(.*)' \| kubectl --context dc1 create/.exec(denied)?.[1] ?? '')
  assert.deepEqual(resource.metadata, { name: 'api', namespace: 'shop' })
  assert.deepEqual(resource.spec.sources, [{ name: 'redis', namespace: 'a', action: 'allow' }])
  cluster.objects['serviceintentions.consul.hashicorp.com'] = [resource]
  assert.match(await trace('shop/api'), /kubectl --context dc1 edit \S+ api --namespace shop$/m)
  resource.spec.sources[0].namespace = 'b'
  assert.match(await trace('shop/api'), /kubectl --context dc1 patch \S+ api --namespace shop .*"namespace":"a"/)
})

test("a port's protocol is the one that sidecars use, in the diagnosis and in config explain", async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })
  const sidecar = (name: string, more: object) => ({
    ...{ Node: 'n1', Address: '10.1.0.1' },
    Service: {
      Kind: 'connect-proxy',
      Service: `${name}-proxy`,
      Port: 1,
      Proxy: { DestinationServiceName: name, ...more },
    },
  })
  await put('catalog/register', sidecar('web', { Mode: 'transparent' }))
  const LocalServicePorts = [{ Name: 'http', Port: 80, Protocol: 'http', Default: true }]
  await put('catalog/register', sidecar('api', { LocalServicePort: 80, LocalServicePorts }))
  const Ports = [
    { Port: 80, Name: 'http', Protocol: 'http', ProtocolSource: 'name', Default: true },
    { Port: 9090, Name: 'admin', ProtocolSource: 'none' },
  ]
  const record = {
    ID: 'default/api',
    Namespace: 'default',
    Name: 'api',
    Service: 'api',
    Ports,
    AppliesToVirtualIPs: true,
  }
  await put('internal/kubernetes-services', { Put: [record] })
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/' } }]
  await put('config', { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Permissions }] })
  const get = async (path: string, port?: string) => {
    const query = { source: 'web', destination: 'api', port }
    return String((await client.expect('GET', `/v1/internal/troubleshoot/${path}`, { query })).body)
  }

  assert.match(await get('call'), /uses protocol http in dc1 on port 80, because the port's name.*which allow GET/s)
  assert.match(await get('chain/api'), /api uses protocol http on port 80/)
  assert.match(await get('call', '9090'), /uses protocol tcp in dc1 on port 9090.*but api uses protocol tcp/s)
  assert.match(await get('call', '81'), /is known to have port 81/)
  await assert.rejects(get('call', '65536'), /port number/)
  await put('config', { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'allow' }] })
  await put('config', { Kind: 'service-defaults', Name: 'api', Protocol: 'tcp' })
  assert.match(await get('call'), /uses protocol tcp in dc1"/)
  assert.match(await get('chain/api'), /api uses protocol tcp"/)
})

test('any dialed address has a reading, whose namespace is safe as a kubectl argument', () => {
  const random = seededRandom(36)
  const parts = ['api', 'shop', 'svc', '.', '.', '/', ':', '80', '_', '-', ' ', "'", '\n']
  for (let run = 0; run < 2_000; run++) {
    const address = Array.from({ length: run % 9 }, () => parts[random.int(parts.length)]).join('')
    const { text, port, readings } = parseDialedAddress(address, 'own')
    assert.equal(port === '' ? text : `${text}:${port}`, address)
    assert.ok(readings.length > 0 && readings.every(({ namespace }) => /^[a-z0-9-]+$/.test(namespace)), address)
  }
})
