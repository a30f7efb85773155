/**
 * Tests Gateways and route backends with namespaces.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Naming } from '../definitions/naming.ts'
import { backendResolver } from './backends.ts'
import { planGateways } from './plan.ts'
import type { ReferenceGrant } from './objects.ts'
import type { Backend } from './route-objects.ts'

const namingIn = (mode: Naming['mode']): Naming => ({ mode, releaseNamespace: 'mesh', reservedNames: [] })
const grant: ReferenceGrant = {
  metadata: { name: 'grant', namespace: 'data' },
  spec: {
    from: [{ group: 'gateway.networking.k8s.io', kind: 'HTTPRoute', namespace: 'shop' }],
    to: [{ group: '', kind: 'Service' }],
  },
}
const services = [{ metadata: { name: 'api', namespace: 'shop' }, spec: { ports: [{ port: 80 }, { port: 90 }] } }]

const resolve = (backend: Backend, mode: Naming['mode'] = 'qualified', namespace = 'shop') =>
  backendResolver({ grants: [grant], services, naming: namingIn(mode) })(
    'HTTPRoute',
    { metadata: { name: 'route', namespace }, spec: {} },
    backend,
  )

test('backends get qualified names at "switch", and need a ReferenceGrant in another namespace', () => {
  assert.deepEqual(resolve({ name: 'api', port: 80 }, 'prepare'), { name: 'api' })
  assert.deepEqual(resolve({ name: 'api', port: 80 }, 'switch'), { name: 'shop_api' })
  assert.deepEqual(resolve({ name: 'api', namespace: 'data' }), { name: 'data_api' })
  assert.throws(() => resolve({ name: 'api', namespace: 'bank' }), /no ReferenceGrant/)
  assert.throws(() => resolve({ name: 'bank_api' }, 'qualified', 'default'), /contains "_"/)
})

test("a route to a Service's second port is not sent to its first", () => {
  assert.throws(() => resolve({ name: 'api', port: 90 }), /create a Service whose first port is 90/)
  assert.equal(resolve({ name: 'api', port: 90 }, 'switch').warning?.status, 'False')
})

test("a tenant's Gateway cannot take the identity of a service in the default namespace", () => {
  const problemOf = (namespace: string, mode: Naming['mode']) => {
    const spec = { gatewayClassName: 'consul', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] }
    return planGateways({
      ...{ datacenter: 'dc1', namespace: 'mesh', naming: namingIn(mode), httpRoutes: [], tcpRoutes: [], grants: [] },
      ...{ labelsOf: () => ({}), hasCertificate: () => false, rejectionReason: () => undefined },
      gateways: [{ metadata: { name: 'api', namespace }, spec }],
    }).gateways[0]?.problem
  }
  assert.match(problemOf('shop', 'qualified') ?? '', /create it in the release's namespace "mesh"/)
  assert.deepEqual([problemOf('shop', 'switch'), problemOf('mesh', 'qualified')], [undefined, undefined])
})
