/**
 * Tests which values turn API gateways on. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { render } from './rendering.ts'

/** Returns the class, Service type and replicas of API gateways, or "off". */
async function gatewayOf(values: object): Promise<string> {
  const objects = await render(values, ['--api-versions=gateway.networking.k8s.io/v1/GatewayClass'])
  assert.doesNotMatch(JSON.stringify(objects), /"kind":"GatewayClass"|"group":"gateway.networking.k8s.io"/)
  const text = objects.flatMap(({ data = {} }) => Object.values(data)).find((each) => each.includes('"apiGateways"'))
  const { enabled, className, manifests } = JSON.parse(text ?? '').apiGateways
  const specOf = (wanted: string) => manifests.find(({ kind }: { kind: string }) => kind === wanted).spec
  return enabled ? `${className} ${specOf('Service').type} ${specOf('Deployment').replicas}` : 'off'
}

const section = (apiGateway: object) => ({ connectInject: { enabled: true, apiGateway } })
const older = { apiGateway: { enabled: true, managedGatewayClass: { serviceType: 'NodePort', deployment: null } } }

test("values that configure an API gateway in Consul's chart turn it on, unless it is switched off", async () => {
  const cases: readonly (readonly [object, string])[] = [
    [{ connectInject: { enabled: true } }, 'off'],
    [section({ manageExternalCRDs: false }), 'consul LoadBalancer 2'],
    [section({ managedGatewayClass: { serviceType: 'LoadBalancer' } }), 'consul LoadBalancer 2'],
    [
      section({ managedGatewayClass: { deployment: { defaultInstances: 0, maxInstances: 3 } } }),
      'consul LoadBalancer 0',
    ],
    [section({ managedGatewayClass: { resources: { limits: { cpu: 1 } } } }), 'consul LoadBalancer 2'],
    [section({ className: 'hanse' }), 'hanse LoadBalancer 2'],
    [older, 'consul-api-gateway NodePort 2'],
    [{ ...older, ...section({ enabled: true }) }, 'consul LoadBalancer 2'],
    [{ ...older, ...section({ enabled: false, manageExternalCRDs: true }) }, 'off'],
  ]
  for (const [values, expected] of cases) assert.equal(await gatewayOf(values), expected, JSON.stringify(values))
  await assert.rejects(render(section({ className: 'a,b' })), /className is "a,b"/)
})
