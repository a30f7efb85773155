/**
 * Tests Gateways and route backends with namespaces.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NAMING_MODES, type NamingMode } from '#base'
import { KubernetesRoute, NodeService, ServiceConfigResponse } from '#codec'
import { ConfigEntrySet, createRouteTargetResolver } from '#mesh'
import type { ServiceNaming } from '../definitions/naming.ts'
import { TestCluster, testPod, testService } from '../registration/testing/cluster-fixture.ts'
import type { TrimmedKubeService } from '../registration/trimmed-objects.ts'
import { createBackendResolver } from './backends.ts'
import type { ReferenceGrant } from './objects.ts'
import { planGateways } from './plan.ts'
import type { RouteBackendRef } from './route-objects.ts'

const namingIn = (mode: NamingMode): ServiceNaming => ({
  ...NAMING_MODES[mode],
  releaseNamespace: 'mesh',
  reservedNames: [],
})
const grant: ReferenceGrant = {
  metadata: { name: 'grant', namespace: 'data' },
  spec: {
    from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'shop' }],
    to: [{ group: '', kind: 'Service' }],
  },
}
const services = [{ metadata: { name: 'api', namespace: 'shop' }, spec: { ports: [{ port: 80 }, { port: 90 }] } }]

const resolve = (backend: RouteBackendRef, mode: NamingMode = 'qualified', namespace = 'shop') =>
  createBackendResolver({ grants: [grant], services, naming: namingIn(mode) })(
    'HTTPRoute',
    { metadata: { name: 'route', namespace }, spec: {} },
    backend,
  )

test('backends get qualified names at "switch", and need a ReferenceGrant in another namespace', () => {
  assert.partialDeepStrictEqual(resolve({ name: 'api', port: 80 }, 'prepare').target, {
    Service: 'api',
    Record: 'shop/api/flat',
  })
  assert.partialDeepStrictEqual(resolve({ name: 'api', port: 80 }, 'switch').target, {
    Service: 'shop_api',
    Record: 'shop/api',
  })
  assert.partialDeepStrictEqual(resolve({ name: 'api', namespace: 'data' }).target, {
    Service: 'data_api',
    NotFound: true,
  })
  for (const [{ target, problem }, message] of [
    [resolve({ name: 'api', namespace: 'bank' }), /no ReferenceGrant/],
    [resolve({ name: 'bank_api' }, 'qualified', 'default'), /contains "_"/],
    [resolve({ name: '*' }), /valid name/],
  ] as const) {
    assert.equal(target.Service, '')
    assert.match(problem?.message ?? '', message)
  }
})

test("a route to a Service's second port calls that port, which a config entry cannot express", () => {
  const { target, problem, fitsEntry } = resolve({ name: 'api', port: 90 })
  assert.deepEqual([target.Port, target.PortName, problem, fitsEntry], [90, '90', undefined, false])
  const wrong = resolve({ name: 'api', port: 91 })
  assert.deepEqual([wrong.target.Service, wrong.target.Port, wrong.problem?.reason], ['', 0, 'BackendNotFound'])
})

test("a tenant's Gateway cannot take the identity of a service in the default namespace", () => {
  const problemOf = (namespace: string, mode: NamingMode) => {
    const spec = { gatewayClassName: 'consul', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] }
    return planGateways({
      ...{ datacenter: 'dc1', namespace: 'mesh', naming: namingIn(mode), httpRoutes: [], tcpRoutes: [], grants: [] },
      ...{ labelsOf: () => ({}), rejectionReason: () => undefined },
      gateways: [{ metadata: { name: 'api', namespace }, spec }],
    }).gateways[0]?.problem
  }
  assert.match(problemOf('shop', 'qualified') ?? '', /Create the Gateway in the release's namespace "mesh"/)
  assert.deepEqual([problemOf('shop', 'switch'), problemOf('mesh', 'qualified')], [undefined, undefined])
})

/** Returns the pod port that a route to port 80 of the Service reaches, with flat names. */
function podPortBehind(service: TrimmedKubeService): number | undefined {
  const pod = testPod('shop/web-1', { isFlat: true, ports: { admin: 9000, public: 8080 } })
  const cluster = new TestCluster({}).put(service, pod)
  const [sidecar] = cluster.sidecars('shop/web-1')
  const route = { metadata: { name: 'route', namespace: 'shop' }, spec: {} }
  const { target } = createBackendResolver({ grants: [], services: [service] })('HTTPRoute', route, {
    name: 'web',
    port: 80,
  })
  const proxy = NodeService.of({ Kind: 'api-gateway', Service: 'edge' })
  const context = { datacenter: 'dc1', trustDomain: 'one.consul', defaults: ServiceConfigResponse.of(), proxy }
  const kubernetesServices = { ofService: () => cluster.published.get('shop/web') ?? [] }
  const query = createRouteTargetResolver(
    context,
    { kubernetesServices },
    new ConfigEntrySet(),
    () => undefined,
  )(target, KubernetesRoute.of({ Kind: 'HTTPRoute' }))
  return sidecar?.proxy.LocalServicePorts?.find(({ Name }) => Name === query?.port)?.Port
}

test("with flat names, a backend's port leads to its targetPort and not to the pod's first port", () => {
  const service = testService('shop/web', [{ port: 80, targetPort: 'public' }])
  assert.equal(podPortBehind(service), 8080)
})

test('with flat names, a route reaches a headless Service', () => {
  const service = testService('shop/web', [{ port: 80, targetPort: 'public' }], { clusterIP: 'None' })
  assert.equal(podPortBehind(service), 8080)
})
