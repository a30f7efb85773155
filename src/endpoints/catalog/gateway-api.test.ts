/**
 * The operations on Gateway API records: storage, lookups, validation and limits.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  DCSpecificRequest,
  GatewayApiRequest,
  GatewayBackend,
  GatewayCertificate,
  GatewayRule,
  GatewayTarget,
  KubernetesGateway,
  KubernetesListener,
  KubernetesRoute,
  ServiceParentRef,
} from '#codec'
import { GATEWAY_API_LIMITS } from '#mesh'
import { catalog } from '../index.ts'
import { federation } from '../testing/fixture.ts'

const gateway = (fields: Partial<KubernetesGateway> = {}) =>
  KubernetesGateway.of({ Service: 'shop_edge', Namespace: 'shop', Name: 'edge', ...fields })
const route = (fields: Partial<KubernetesRoute> = {}) =>
  KubernetesRoute.of({ ID: 'HTTPRoute/shop/api', Kind: 'HTTPRoute', Namespace: 'shop', Name: 'api', ...fields })

async function datacenter(context: TestContext) {
  const all = await federation(['dc1'])
  context.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  return {
    state,
    apply: (request: Partial<GatewayApiRequest>) =>
      endpoints.call(catalog.applyGatewayApi, GatewayApiRequest.of(request)),
    list: () => endpoints.call(catalog.listGatewayApi, DCSpecificRequest.of()),
  }
}

test('routes are found by their parents until they are deleted', async (t) => {
  const { state, apply, list } = await datacenter(t)
  const Gateways = ['http', 'https'].map((Listener) => ({ Gateway: 'shop_edge', Listener }))
  const put = route({ Gateways, Services: [ServiceParentRef.of({ Service: 'shop_api' })] })
  await apply({ PutGateways: [gateway()], PutRoutes: [put] })
  const found = () =>
    state.read(({ kubernetesRoutes: routes }) =>
      [routes.ofGateway('SHOP_edge'), routes.ofService('shop_api'), routes.ofGateway('shop_api')].map(
        (all) => all.length,
      ),
    ).value
  assert.deepEqual(found(), [1, 1, 0])
  await apply({ DeleteGateways: ['shop_edge'], DeleteRoutes: [put.ID] })
  assert.deepEqual(found(), [0, 0, 0])
  assert.deepEqual((await list()).Gateways, [])
})

test('the list has the paths of key files, but no PEM key', async (t) => {
  const { state, list } = await datacenter(t)
  const Certificates = [
    GatewayCertificate.of({ Name: 'inline', PrivateKey: 'secret' }),
    GatewayCertificate.of({ Name: 'file', AreFiles: true, PrivateKey: '/tls.key' }),
  ]
  await state.write((tx) => tx.putKubernetesGateway(gateway({ Certificates })))
  const listed = (await list()).Gateways?.[0]?.Certificates
  assert.deepEqual(
    listed?.map(({ PrivateKey }) => PrivateKey),
    ['', '/tls.key'],
  )
})

test('an invalid record fails the whole request, and the error names it', async (t) => {
  const { apply, list } = await datacenter(t)
  const listener = KubernetesListener.of({ Name: 'http', Port: 80, Protocol: 'HTTP' })
  const Backends = [GatewayBackend.of({ Target: GatewayTarget.of({ Service: 'api?dc=dc2' }) })]
  const cases: [Partial<GatewayApiRequest>, RegExp][] = [
    [{ PutGateways: [gateway({ Service: '' })] }, /PutGateways\[0\].*Service is required/],
    [{ PutGateways: [gateway(), gateway({ Service: 'SHOP_edge' })] }, /PutGateways\[1\].*listed twice/],
    [{ PutGateways: [gateway({ Listeners: [listener, listener] })] }, /Listeners: "http" is listed twice/],
    [{ PutGateways: [gateway({ Listeners: [{ ...listener, Port: 0 }] })] }, /port 0 is not between/],
    [{ PutRoutes: [route({ Namespace: 'other' })] }, /ID is not <Kind>/],
    [{ PutRoutes: [route({ Rules: [GatewayRule.of({ Backends })] })] }, /contains "\?"/],
    [{ PutRoutes: [route({ Hostnames: ['a'.repeat(GATEWAY_API_LIMITS.routeBytes)] })] }, /bytes; the limit is/],
    [{ DeleteRoutes: Array.from({ length: 65 }, (_, at) => `r${at}`) }, /operations; the limit is 64/],
  ]
  for (const [request, message] of cases) {
    await assert.rejects(apply({ PutGateways: [gateway()], ...request }), message)
  }
  assert.deepEqual((await list()).Gateways, [])
})

test('a full namespace can update its gateways, and does not affect other namespaces', async (t) => {
  const { state, apply } = await datacenter(t)
  await state.write((tx) => {
    for (let at = 0; at < GATEWAY_API_LIMITS.gatewaysPerNamespace; at++) {
      tx.putKubernetesGateway(gateway({ Service: `shop_g${at}` }))
    }
  })
  await assert.rejects(apply({ PutGateways: [gateway()] }), /namespace "shop" has reached the limit of 250 gateways/)
  const others = [gateway({ Service: 'shop_g0', Name: 'g0' }), gateway({ Service: 'hr_edge', Namespace: 'hr' })]
  assert.equal(await apply({ PutGateways: others }), true)
})
