/**
 * Tests what the dry run of an upgrade says about gateways. test/kube/upgrade-command.test.ts has real Helm and kubectl.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ToolRunOptions } from '../cluster/cluster-tools.ts'
import { FakeTools } from '../testing/fake-cluster.ts'
import { checkGatewayEffects, type GatewayDeployment } from './gateway-effects.ts'

function gateway(kind: string, { image = 'a', namespace = 'mesh', servers = 'mesh', spec = {}, pod = {} } = {}) {
  const containers = [{ image, args: [`consul-server.${servers}.svc`], lifecycle: { preStop: {} } }]
  return {
    kind: 'Deployment',
    metadata: { name: kind, namespace, labels: { component: `${kind}-gateway` } },
    spec: { replicas: 2, template: { spec: { terminationGracePeriodSeconds: 60, containers, ...pod } }, ...spec },
  }
}

type Gateways = readonly GatewayDeployment[]

function manifests(gateways: Gateways) {
  const { api = [], chart = [] } = Object.groupBy(gateways, ({ metadata }) =>
    metadata.name === 'api' ? 'api' : 'chart',
  )
  return { settings: { release: 'consul', apiGateways: { manifests: api } }, objects: chart }
}

async function predicted(before: Gateways, after: Gateways | undefined, running = before): Promise<string> {
  class Cluster extends FakeTools {
    override async kubectl([verb]: readonly string[], { input }: ToolRunOptions = {}): Promise<string> {
      return verb === 'get' ? JSON.stringify({ items: running }) : String(input)
    }
  }
  const tools = new Cluster({ context: 'dc1', namespace: 'mesh', signal: new AbortController().signal })
  const findings = await checkGatewayEffects(manifests(before), after && manifests(after), tools)
  return findings.map(({ level, text }) => `${level}: ${text}`).join('\n')
}

test('every kind of gateway is reported with the connections that its replacement cuts', async () => {
  for (const [kind, connections] of [
    ['mesh', /between clusters/],
    ['ingress', /clients'/],
    ['terminating', /external services/],
    ['api', /clients'/],
  ] as const) {
    assert.equal(await predicted([gateway(kind)], [gateway(kind)]), `ok: Deployment "${kind}" keeps its pods`)
    const text = await predicted([gateway(kind)], [gateway(kind, { image: 'b' })])
    assert.match(text, /^warning: .* gets new pods: that cuts .* within 1m0s$/)
    assert.match(text, connections)
  }
})

test('the limit is that of the running pods, also if a failed upgrade has recorded the new ones', async () => {
  const next = [gateway('mesh', { pod: { terminationGracePeriodSeconds: 3_600 } })]
  assert.match(await predicted(next, next, [gateway('mesh')]), /^warning: .* within 1m0s$/)
  assert.match(await predicted(next, [gateway('mesh')]), /the old pods wait up to 1h0m0s/)
})

test('pods are not said to wait if the new strategy is Recreate', async () => {
  const before = [gateway('mesh', { pod: { terminationGracePeriodSeconds: 3_600 } })]
  const text = await predicted(before, [gateway('mesh', { spec: { strategy: { type: 'Recreate' } } })])
  assert.match(text, /gets new pods: that cuts .* between clusters, and all calls through it fail/)
})

test('fewer pods, a deleted gateway, and a host port are reported', async () => {
  const before = [gateway('mesh')]
  assert.match(await predicted(before, [gateway('mesh', { spec: { replicas: 1 } })]), /loses 1 of its 2 pods/)
  assert.match(await predicted(before, []), /is turned off, so all calls through it fail/)
  const spec = { replicas: 1, strategy: { rollingUpdate: { maxSurge: 0 } } }
  assert.match(await predicted(before, [gateway('mesh', { image: 'b', spec })]), /fail until a new pod is ready/)
})

test("an API gateway in another namespace counts, unless it is another release's", async () => {
  const running = [gateway('api', { namespace: 'shop' }), gateway('api', { namespace: 'bank', servers: 'other' })]
  const text = await predicted([gateway('api')], [gateway('api', { image: 'b' })], running)
  assert.match(text, /^warning: Deployment "api" in namespace "shop" gets new pods[^\n]*$/)
})

test("without Helm's dry run, the effect is unknown", async () => {
  assert.match(await predicted([gateway('mesh')], undefined), /^warning: unknown whether/)
})
