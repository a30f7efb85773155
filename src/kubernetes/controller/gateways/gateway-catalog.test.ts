/**
 * Tests registering gateway pods as service instances, with the WAN address that other datacenters dial.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { serviceInstancesResource } from '#client'
import { testServers } from '../../../../test/support/servers.ts'
import type { Pod, Service } from '../../api/resources.ts'
import { PodCatalogCache } from '../../registration/pod-catalog.ts'
import { buildEdgeGatewayInstances, buildMeshGatewayInstances, reconcileGatewayInstances } from './gateway-catalog.ts'

const pod = (name: string, ready: boolean, more: Partial<Pod['metadata']> = {}): Pod => ({
  metadata: { name, ...more },
  spec: { nodeName: 'node-1' },
  status: {
    podIP: '10.1.0.5',
    hostIP: '172.30.0.11',
    conditions: [{ type: 'Ready', status: ready ? 'True' : 'False' }],
  },
})
const service = (type: string, more: object = {}): Service => ({
  metadata: { name: 'consul-mesh-gateway' },
  spec: { type, clusterIP: '10.96.0.9', ports: [{ port: 443, nodePort: 30443 }] },
  ...more,
})
const settings = (source = 'Service', more: object = {}) => ({
  tunnelRole: '',
  meshGateway: {
    enabled: true,
    service: 'mesh-gateway',
    port: 8443,
    wanAddress: { source, port: 443, static: '', ...more },
  },
})
const wanOf = (...args: Parameters<typeof buildMeshGatewayInstances>) => {
  const [instance] = buildMeshGatewayInstances(...args)
  return `${instance?.wan.host}:${instance?.wan.port}`
}

test('during a rollout, each gateway has the tunnel role of its own pod, and outbound ones need no Service', () => {
  const during = (tunnelRole: string, label: string, found?: Service) => {
    const pods = [pod('a', true), pod('b', true, { labels: { 'hanse-tunnel': label } })]
    return buildMeshGatewayInstances({ ...settings(), tunnelRole }, pods, found).map(
      (each) => `${each.tunnelRole ?? 'none'} ${each.wan.host}`,
    )
  }
  assert.deepEqual(during('accept', 'accept', service('ClusterIP')), ['none 10.96.0.9', 'accept 10.96.0.9'])
  assert.deepEqual(during('outbound', 'outbound'), ['none 10.1.0.5', 'outbound 10.1.0.5'])
  assert.deepEqual(during('', 'outbound', service('ClusterIP')), ['none 10.96.0.9', 'outbound 10.1.0.5'])
})

test('buildMeshGatewayInstances() returns the WAN address for each configured source', () => {
  const pods = [pod('a', true)]
  const balanced = service('LoadBalancer', { status: { loadBalancer: { ingress: [{ ip: '192.0.2.7' }] } } })
  const named = service('LoadBalancer', { status: { loadBalancer: { ingress: [{ hostname: 'lb.example' }] } } })
  assert.equal(wanOf(settings(), pods, balanced), '192.0.2.7:443')
  assert.equal(wanOf(settings(), pods, named), 'lb.example:443')
  assert.equal(wanOf(settings(), pods, service('NodePort')), '172.30.0.11:30443')
  assert.equal(wanOf(settings(), pods, service('ClusterIP')), '10.96.0.9:443')
  assert.equal(wanOf(settings('NodeIP', { port: 8443 }), pods, undefined), '172.30.0.11:8443')
  assert.equal(wanOf(settings('NodeName'), pods, undefined), 'node-1:443')
  assert.equal(wanOf(settings('Static', { static: 'gw.example' }), pods, undefined), 'gw.example:443')
})

test('buildMeshGatewayInstances() returns the other addresses of a Service, in both families', () => {
  const ips = (...all: string[]) => all.map((ip) => ({ ip }))
  const single = pod('a', true)
  const status = { ...single.status, podIPs: ips('10.1.0.5', 'fd01::5'), hostIPs: ips('172.30.0.11', 'fd02::11') }
  const nodes = Array.from({ length: 20 }, (_, at) => `192.0.2.${at}`)
  const furtherOf = (type: string, ...clusterIPs: string[]) => {
    const loadBalancer = { ingress: ips(...nodes, '2001:db8::1') }
    const own = service(type, { spec: { ...service(type).spec, clusterIPs }, status: { loadBalancer } })
    const { further } = buildMeshGatewayInstances(settings(), [{ ...single, status }], own)[0]!
    return further && [further.lan, further.wan].map((all) => all.map(({ host }) => host))
  }
  assert.deepEqual(furtherOf('LoadBalancer', '10.96.0.9', 'fd03::9'), [
    ['fd01::5'],
    [...nodes.slice(1, 8), '2001:db8::1'],
  ])
  assert.deepEqual(furtherOf('NodePort', '10.96.0.9', 'fd03::9'), [['fd01::5'], ['fd02::11']])
  assert.equal(furtherOf('NodePort', '10.96.0.9'), undefined)
})

test('further addresses are private only if the first is', () => {
  const furtherOf = (...ips: string[]) => {
    const own = service('LoadBalancer', { status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } })
    const [instance] = buildMeshGatewayInstances(settings(), [pod('a', true)], own)
    return instance?.further?.wan.map(({ host }) => host)
  }
  const others = ['10.0.0.2', '100.64.0.1', 'fd00::1', '2001:db8::1']
  assert.deepEqual(furtherOf('192.0.2.1', ...others), ['2001:db8::1'])
  assert.deepEqual(furtherOf('10.0.0.1', ...others), others)
})

test('buildMeshGatewayInstances() reports a missing Service or load balancer address', () => {
  assert.throws(
    () => buildMeshGatewayInstances(settings(), [pod('a', true)], service('LoadBalancer')),
    /Service "consul-mesh-gateway": its load balancer address is not known yet/,
  )
  assert.throws(() => buildMeshGatewayInstances(settings(), [pod('a', true)], undefined), /it does not exist/)
})

test('buildMeshGatewayInstances() skips pods without an IP, and keeps a terminating pod ready only until another is ready', () => {
  const starting: Pod = { metadata: { name: 'new' }, status: { phase: 'Pending' } }
  const ending = pod('old', true, { deletionTimestamp: '2026-01-01T00:00:00Z' })
  const found = buildMeshGatewayInstances(
    settings(),
    [starting, ending, pod('a', true), pod('b', false)],
    service('ClusterIP'),
  )
  assert.deepEqual(
    found.map(({ id, ready, node }) => [id, ready, node]),
    [
      ['old', false, 'node-1'],
      ['a', true, 'node-1'],
      ['b', false, 'node-1'],
    ],
  )
  const [last] = buildMeshGatewayInstances(settings(), [ending, pod('b', false)], service('ClusterIP'))
  assert.equal(last?.ready, true)
})

test("buildEdgeGatewayInstances() uses an ingress gateway's first port, and its Service's external address once that is known", () => {
  const gateway = { kind: 'ingress-gateway', name: 'ingress-gateway', ports: [8080, 8443] }
  const balanced = service('LoadBalancer', { status: { loadBalancer: { ingress: [{ ip: '192.0.2.7' }] } } })
  const placesOf = (found: Service | undefined) => buildEdgeGatewayInstances(gateway, [pod('a', true)], found)
  const lan = { host: '10.1.0.5', port: 8080 }
  const places = [balanced, service('LoadBalancer'), undefined].map((each) => placesOf(each)[0])
  assert.deepEqual(
    places.map((place) => [place?.lan, place?.wan]),
    [
      [lan, { host: '192.0.2.7', port: 443 }],
      [lan, lan],
      [lan, lan],
    ],
  )
})

test("a service that takes a gateway's name does not block the registration of its new pods", async (context) => {
  const { client } = await (await testServers(context)).start('s1')
  const register = (Service: string) =>
    client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n9', Address: '10.0.0.9', Service: { Service } } })
  const keep = (kind: string, name: string, id: string) =>
    reconcileGatewayInstances(
      client,
      { kind, name },
      buildEdgeGatewayInstances({ kind, name, ports: [8443] }, [pod(id, true)], undefined),
      '',
    )
  const idsOf = async (name: string) =>
    (await client.get(serviceInstancesResource(name))).map(({ ServiceID }) => ServiceID).sort()

  await register('mesh-gateway')
  await keep('mesh-gateway', 'mesh-gateway', 'm-1')
  assert.deepEqual(await idsOf('mesh-gateway'), ['m-1', 'mesh-gateway'])

  await keep('ingress-gateway', 'edge', 'e-1')
  await register('edge')
  await keep('ingress-gateway', 'edge', 'e-2')
  assert.deepEqual(await idsOf('edge'), ['e-2', 'edge'])

  await register('web')
  await assert.rejects(keep('ingress-gateway', 'web', 'w-1'), { code: 'GATEWAY_NAME_TAKEN' })
})

test("a gateway outside the release's namespace is registered for its pod, under an ID that no other pod can have", async (context) => {
  const { client } = await (await testServers(context)).start('s1')
  const keep = async (namespace: string, uid: string) => {
    const gateway = { kind: 'api-gateway', name: `${namespace}_edge`, ports: [80] }
    const instances = buildEdgeGatewayInstances(gateway, [pod('edge-1', true, { namespace, uid })], undefined, true)
    await reconcileGatewayInstances(client, gateway, instances, '')
  }
  await keep('shop', 'first')
  await keep('shop', 'second')
  await keep('blog', 'third')
  assert.partialDeepStrictEqual(await client.get(serviceInstancesResource('shop_edge')), [
    { ServiceID: 'shop:edge-1', ServiceMeta: { 'pod-uid': 'second', 'k8s-namespace': 'shop' } },
  ])
  // The pod catalog sync must not mistake a gateway instance for an injected pod's instance and delete it.
  assert.deepEqual(await new PodCatalogCache('consul').read(client), [])
})

test('only a mesh gateway is registered with the setting for fast statistics tags', async (context) => {
  const { client } = await (await testServers(context)).start('s1')
  const instances = buildMeshGatewayInstances(settings(), [pod('a', true)], service('ClusterIP'))
  for (const kind of ['mesh-gateway', 'terminating-gateway']) {
    const name = `own-${kind}`
    await reconcileGatewayInstances(client, { kind, name }, instances, '')
    const [found] = await client.get(serviceInstancesResource(name))
    assert.deepEqual({ ...found!.ServiceProxy?.Config }, kind === 'mesh-gateway' ? { envoy_fast_stats_tags: true } : {})
  }
})
