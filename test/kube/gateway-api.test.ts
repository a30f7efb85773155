/**
 * Tests Gateway API support in a real cluster: Gateways are deployed, route requests, and are cleaned up when deleted.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { configure, deploy } from './applications.ts'
import { Clusters, IMAGE } from './clusters.ts'
import { installGatewayApi, removeGatewayApi } from './gateway-api.ts'
import { Installation, primaryValues } from './installation.ts'

const GROUP = 'gateway.networking.k8s.io/v1'
const OFF = primaryValues({ connectInject: { enabled: true } })
const ON = primaryValues({ connectInject: { enabled: true, apiGateway: { manageExternalCRDs: true } } })

let clusters: Clusters
let dc1: Installation

before(() => {
  clusters = new Clusters()
  removeGatewayApi(clusters, 'dc1')
  dc1 = new Installation(clusters, 'dc1')
})
after(() => {
  if (clusters === undefined) return
  clusters.clean(['dc1'])
  removeGatewayApi(clusters, 'dc1')
  clusters.end()
})

function apply(...objects: readonly object[]): void {
  clusters.write('objects.json', { apiVersion: 'v1', kind: 'List', items: objects })
  clusters.sh('kubectl --context dc1 apply --filename objects.json')
}

const listener = { port: 443, protocol: 'HTTPS', allowedRoutes: { namespaces: { from: 'All' } } }
const httpRoute = (name: string, rule: object) => ({
  ...{ apiVersion: GROUP, kind: 'HTTPRoute', metadata: { name, namespace: 'default' } },
  spec: { parentRefs: [{ name: 'shop', namespace: dc1.namespace }], rules: [rule] },
})

/** Calls the gateway from a pod outside the mesh. */
const call = (path: string) =>
  `kubectl --context dc1 exec deployment/outside --container main -- node -e "require('https').get('https://consul-shop.consul.svc${path}', { rejectUnauthorized: false }, (r) => { console.log(r.statusCode); r.pipe(process.stdout) })"`

test('the chart installs without the Gateway API CRDs, and the GatewayClass appears with them', async () => {
  dc1.apply(ON)
  installGatewayApi(clusters, 'dc1')
  await clusters.until('the class is accepted', dc1.kubectl('wait --for=condition=Accepted gatewayclass/consul'))
})

test('a Gateway serves the certificate from its Secret, and routes requests by its HTTPRoutes', async () => {
  deploy(clusters, 'dc1', 'web')
  deploy(clusters, 'dc1', 'outside', { isInMesh: false })
  const tls = { certificateRefs: [{ name: 'consul-server-cert' }] }
  const listeners = [{ ...listener, name: 'https', tls }]
  apply(
    {
      ...{ apiVersion: GROUP, kind: 'Gateway', metadata: { name: 'shop', namespace: dc1.namespace } },
      spec: { gatewayClassName: 'consul', listeners },
    },
    httpRoute('web', {
      matches: [{ path: { type: 'PathPrefix', value: '/web' } }],
      backendRefs: [{ name: 'web', port: 80 }],
    }),
    httpRoute('moved', {
      matches: [{ path: { type: 'PathPrefix', value: '/moved' } }],
      filters: [{ type: 'RequestRedirect', requestRedirect: { statusCode: 301 } }],
    }),
    httpRoute('pattern', { matches: [{ path: { type: 'RegularExpression', value: '/(?!admin)' } }] }),
  )
  await clusters.until(
    'the Gateway is there',
    dc1.kubectl('wait --for=condition=Programmed gateway/shop --timeout=60s'),
  )
  await configure(clusters, 'ServiceIntentions', 'web', {
    destination: { name: 'web' },
    sources: [{ name: 'shop', action: 'allow' }],
  })
  await clusters.until('web answers', call('/web/cart'), (text) => text === '200\nweb in dc1')
  assert.match(clusters.sh(call('/website')), /^404\n/)
  await clusters.until('the redirect is served', call('/moved'), (text) => text.startsWith('301'))
})

test('hanse k8s status reports a route that is not served, with the reason', () => {
  const status = clusters.sh('hanse k8s status -context dc1 || true')
  assert.match(status, /^ok +Gateway consul\/shop: listening on [\d.]+$/m)
  assert.match(status, /^PROBLEM +HTTPRoute default\/pattern: .*RE2/m)
})

test("neither a route nor a pod in another namespace can take over a team's service", async () => {
  const marks = { 'consul.hashicorp.com/connect-inject-status': 'injected' }
  const metadata = { name: 'web', namespace: dc1.namespace }
  const annotations = { ...marks, 'consul.hashicorp.com/connect-service': 'web' }
  const containers = [{ name: 'main', image: IMAGE, command: ['sleep', 'infinity'] }]
  apply(
    { ...httpRoute('web', { backendRefs: [{ name: 'web', port: 80 }] }), metadata },
    {
      ...{ apiVersion: 'v1', kind: 'Pod', metadata: { ...metadata, labels: marks, annotations } },
      spec: { containers, terminationGracePeriodSeconds: 0 },
    },
  )
  const events = dc1.kubectl('get events --field-selector reason=PodServiceDenied')
  await clusters.until('the pod has an Event', events, (text) => /"default" has no write permission/.test(text))
  const route = dc1.kubectl('get httproute web --output json')
  await clusters.until('the route is not resolved', route, (text) => text.includes('BackendNotFound'))
  clusters.sh(dc1.kubectl('delete pod/web httproute/web'))
})

test("a Gateway's workload is deleted with the Gateway, and when API gateways are disabled", async () => {
  const left = dc1.kubectl('get deployments,services,serviceaccounts --output name')
  const isGone = (text: string) => !text.includes('consul-shop')
  const object = clusters.sh(dc1.kubectl('get gateway shop --output json'))
  const policies = dc1.consulAsManager('acl policy list')
  assert.match(clusters.sh(policies), /shop-policy/)
  clusters.sh(dc1.kubectl('delete gateway shop'))
  await clusters.until('its policy is deleted', policies, (text) => !text.includes('shop-policy'))
  await clusters.until('nothing runs it', left, isGone)
  const services = dc1.consulAsManager('catalog services')
  await clusters.until('it is no service any more', services, (text) => !/^shop$/m.test(text))
  const { apiVersion, kind, metadata, spec } = JSON.parse(object)
  apply({ apiVersion, kind, metadata: { name: metadata.name, namespace: metadata.namespace }, spec })
  await clusters.until('it is back', left, (text) => !isGone(text))
  dc1.apply(OFF)
  await clusters.until('nothing runs it', left, isGone)
})
