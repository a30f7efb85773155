/**
 * Tests the chart's values for outbound-only datacenters and hubs. Needs Helm, but no cluster.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TUNNEL_AGENT_PORT } from '#mesh'
import { type Rendered, render } from './rendering.ts'

const GATEWAY = 'consul-mesh-gateway'
const OUTBOUND = { outboundOnly: true, invitation: { secretName: 'invitation' } }

const renderWith = (federation: object, meshGateway: object = {}) =>
  render({
    global: {
      name: 'consul',
      defaults: '0.6',
      networkPolicy: { enabled: true },
      federation: { enabled: true, ...federation },
    },
    meshGateway: { enabled: true, ...meshGateway },
  })

const jsonOf = (objects: readonly Rendered[], kind: string, name = GATEWAY) =>
  JSON.stringify(objects.find((each) => each.kind === kind && each.metadata.name === name) ?? null)

test('a federation has no tunnels unless it asks for them', async () => {
  const objects = await renderWith(
    { outboundOnly: '' },
    { acceptTunnels: '', extraLabels: { 'hanse-tunnel': 'accept' } },
  )
  // Every gateway's hook has the same pattern for open calls.
  assert.doesNotMatch(JSON.stringify(objects).replaceAll('|tunnel_agent)', ')'), /tunnel|outbound_only/i)
})

test("a hub keeps its load balancer, and its gateways wait for the agent's connections", async () => {
  const objects = await renderWith({}, { acceptTunnels: true })
  assert.match(jsonOf(objects, 'Service'), /LoadBalancer/)
  const deployment = jsonOf(objects, 'Deployment')
  assert.match(deployment, /"hanse-tunnel":"accept".*preStop.*tunnel_agent/)
  const [envoy, agent] = JSON.parse(deployment).spec.template.spec.containers
  assert.ok(agent.args.includes(`-port=${TUNNEL_AGENT_PORT}`))
  assert.deepEqual(agent.securityContext, envoy.securityContext)
  assert.ok(jsonOf(objects, 'NetworkPolicy').includes(`"port":${agent.readinessProbe.httpGet.port}`))
})

test('an outbound-only member has no Service, and its servers and agents get the proxy', async () => {
  const objects = await renderWith({ ...OUTBOUND, httpsProxy: { secretName: 'proxy' } }, { hostNetwork: true })
  assert.equal(jsonOf(objects, 'Service'), 'null')
  assert.match(jsonOf(objects, 'ConfigMap', 'consul-server-config'), /outbound_only\W+true/)
  const deployment = jsonOf(objects, 'Deployment')
  assert.match(deployment, /"hanse-tunnel":"outbound".*-ready-bind=127\.0\.0\.1:.*"host":"127\.0\.0\.1"/)
  for (const workload of [deployment, jsonOf(objects, 'StatefulSet', 'consul-server')])
    assert.match(workload, /"HTTPS_PROXY","valueFrom":\{"secretKeyRef":\{"name":"proxy","key":"url"/)
})

test("the chart rejects what cannot work, and never prints a proxy's password", async () => {
  for (const [federation, gateway, reason] of [
    [OUTBOUND, { proxy: 'BuiltIn', acceptTunnels: true }, /requires meshGateway\.proxy.*mutually exclusive/s],
    [{ outboundOnly: true }, {}, /not valid in the primary/],
    [{ outboundOnly: true, primaryDatacenter: 'hub' }, {}, /requires global\.federation\.invitation/],
    [{ httpsProxy: { url: 'http://me:hush@proxy' } }, {}, /^(?!.*hush).*httpsProxy requires.*in a Secret/s],
  ] as const)
    await assert.rejects(renderWith(federation, gateway), reason)
})
