/**
 * Tests the standard settings of the chart's workloads, and their defaults. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NEWEST_DEFAULTS } from '#base'
import { render, renderUpgrade, withoutEffect } from './rendering.ts'
import { findOf, forGateways, GATEWAYS, isSelected, type Manifest, podOf, renderAll } from './workloads.ts'

const RAISED = { global: { defaults: NEWEST_DEFAULTS } }
const SPREAD = ['server', 'controller', ...GATEWAYS]
const BUDGET = /^PodDisruptionBudget$/
const AUTOSCALER = /^HorizontalPodAutoscaler$/

const SETTINGS = {
  nodeSelector: 'pool: mesh',
  tolerations: [{ key: 'mesh', operator: 'Exists' }],
  affinity: 'nodeAffinity: {}',
  priorityClassName: 'high',
  annotations: 'owner: "{{ .Release.Name }}"',
  extraLabels: { tier: 1, component: 'other' },
  serviceAccount: { annotations: 'role: reader' },
}
const CONSTRAINT = { maxSkew: 2, topologyKey: 'rack', whenUnsatisfiable: 'DoNotSchedule' }

test('every workload takes the standard settings, and no label changes a selector', async () => {
  const own = { ...SETTINGS, readinessProbe: { timeoutSeconds: 17 } }
  const spread = { ...own, topologySpreadConstraints: JSON.stringify([CONSTRAINT]) }
  const global = { extraLabels: { team: 'mesh', tier: 'overridden', app: 'other', gateway: 'other' } }
  const values = { global, server: spread, controller: spread, connectInject: { cni: own } }
  const [plain, objects] = await Promise.all([renderAll(), renderAll(values, forGateways(spread))])
  for (const component of [...SPREAD, 'redirector']) {
    const { metadata, spec } = podOf(objects, component)
    const { matchLabels } = (findOf(objects, component) as Manifest).spec.selector as { matchLabels: object }
    assert.deepEqual(findOf(plain, component)?.spec.selector, { matchLabels })
    assert.ok(isSelected(metadata.labels, matchLabels), component)
    const labels = { team: 'mesh', tier: '1', 'app.kubernetes.io/component': component }
    assert.partialDeepStrictEqual(metadata, { labels, annotations: { owner: 'consul' } })
    assert.partialDeepStrictEqual(spec, {
      ...{ nodeSelector: { pool: 'mesh' }, tolerations: SETTINGS.tolerations, priorityClassName: 'high' },
      affinity: { nodeAffinity: {} },
      containers: [{ readinessProbe: { timeoutSeconds: 17 } }],
      ...(component !== 'redirector' && {
        topologySpreadConstraints: [{ ...CONSTRAINT, labelSelector: { matchLabels: { component } } }],
      }),
    })
    assert.equal(findOf(objects, component, /^ServiceAccount$/)?.metadata.annotations?.['role'], 'reader')
  }
})

test("the injector's values apply to the controller, unless the controller has its own", async () => {
  const connectInject = { ...SETTINGS, replicas: 3, disruptionBudget: { minAvailable: '50%' } }
  const objects = await renderAll({ connectInject, controller: { priorityClassName: 'own' } })
  assert.partialDeepStrictEqual(findOf(objects, 'controller')?.spec, {
    replicas: 3,
    template: {
      metadata: { labels: { tier: '1' } },
      spec: { nodeSelector: { pool: 'mesh' }, priorityClassName: 'own' },
    },
  })
  assert.equal(findOf(objects, 'controller', BUDGET)?.spec['minAvailable'], '50%')
  assert.deepEqual(await withoutEffect({ connectInject: { ...connectInject, enabled: true } }), [])
  const single = await renderAll({
    connectInject: { replicas: 3, disruptionBudget: { enabled: true, minAvailable: 1 } },
    controller: { replicas: 1 },
  })
  assert.deepEqual([findOf(single, 'controller')?.spec.replicas, findOf(single, 'controller', BUDGET)], [1, undefined])
  const off = await renderAll({ connectInject: { ...connectInject, enabled: false } })
  assert.doesNotMatch(JSON.stringify(findOf(off, 'controller')), /"replicas":3|nodeSelector|priorityClassName/)
})

test('injection by default without the injector is an error, but does not block an upgrade', async () => {
  await assert.rejects(render({ connectInject: { default: true } }), /connectInject\.enabled is unset/)
  await render({ connectInject: { default: true, enabled: false } })
  const upgraded = await renderUpgrade({ connectInject: { default: true } }, [])
  assert.ok(upgraded.every(({ kind }) => kind !== 'MutatingWebhookConfiguration'))
})

test('defaults 0.3 are highly available on any number of nodes, and defaults 0.2 stay as they were', async () => {
  const [old, raised] = await Promise.all([renderAll(), renderAll(RAISED)])
  const replicas = (objects: readonly Manifest[]) => SPREAD.map((each) => findOf(objects, each)?.spec.replicas)
  assert.deepEqual(replicas(old), [3, 1, 2, 2, 2, 1])
  assert.deepEqual(replicas(raised), [3, 2, 2, 2, 2, 2])
  const soft = (topologyKey: string) => ({ topologyKey, whenUnsatisfiable: 'ScheduleAnyway' })
  for (const component of SPREAD) {
    const constraints = [soft('topology.kubernetes.io/zone'), soft('kubernetes.io/hostname')]
    assert.partialDeepStrictEqual(podOf(raised, component).spec['topologySpreadConstraints'], constraints)
    assert.equal(findOf(raised, component, BUDGET)?.spec['maxUnavailable'], 1)
    assert.equal(
      podOf(raised, component).metadata.annotations?.['prometheus.io/scrape'],
      GATEWAYS.includes(component) ? 'true' : undefined,
    )
  }
  assert.equal(
    podOf(raised, 'controller').spec['priorityClassName'],
    raised.find(({ kind }) => kind === 'PriorityClass')?.metadata.name ?? '',
  )
  assert.doesNotMatch(JSON.stringify(old), /[pP]riorityClass|topologySpreadConstraints|--concurrency|prometheus\.io/)
  for (const gateway of GATEWAYS)
    assert.deepEqual(podOf(raised, gateway).spec.containers[0].command?.slice(-2), ['--concurrency', '2'])
})

test("a gateway's own values win over defaults 0.3, and can only confine its pods further", async () => {
  const seLinuxOptions = { level: 's0:c1' }
  const objects = await renderAll(
    RAISED,
    forGateways({
      ...{ topologySpreadConstraints: [], concurrency: 0, disruptionBudget: { enabled: false } },
      ...{ livenessProbe: { enabled: false }, securityContext: { runAsUser: 0, seLinuxOptions } },
    }),
  )
  for (const gateway of GATEWAYS) {
    const { spec } = podOf(objects, gateway)
    assert.doesNotMatch(JSON.stringify(spec), /topologySpreadConstraints|--concurrency|livenessProbe/)
    assert.partialDeepStrictEqual(spec['securityContext'], { runAsUser: 1000, seLinuxOptions })
    assert.equal(findOf(objects, gateway, BUDGET), undefined)
  }
})

test('an autoscaled gateway has no number of replicas, unless its installed Deployment has had one', async () => {
  const autoscaling = { enabled: true, maxReplicas: 7 }
  const objects = await renderAll(RAISED, forGateways({ autoscaling }))
  for (const gateway of GATEWAYS) {
    const deployment = findOf(objects, gateway)
    assert.equal(deployment?.spec.replicas, undefined)
    const expected = { minReplicas: 2, maxReplicas: 7, scaleTargetRef: { name: deployment?.metadata.name } }
    assert.partialDeepStrictEqual(findOf(objects, gateway, AUTOSCALER)?.spec, expected)
  }
  const values = { global: { name: 'consul' }, meshGateway: { enabled: true, autoscaling } }
  const replicasAfter = async (installed: Manifest | undefined) => {
    assert.ok(installed)
    const scaled = { ...installed, spec: { ...installed.spec, replicas: 5 } }
    return findOf((await renderUpgrade(values, [scaled])) as readonly Manifest[], 'mesh-gateway')?.spec.replicas
  }
  assert.equal(await replicasAfter(findOf(await renderAll(), 'mesh-gateway')), 5)
  assert.equal(await replicasAfter(findOf(objects, 'mesh-gateway')), undefined)
  await assert.rejects(renderAll({ meshGateway: { replicas: 8, autoscaling } }), /maxReplicas of the mesh-gateway is 7/)
})

test('with defaults 0.3, mesh gateways with a host port roll one pod at a time, and drain unless they are alone', async () => {
  const gatewayWith = async (meshGateway: object) =>
    findOf(await renderAll(RAISED, { meshGateway }), 'mesh-gateway')?.spec
  const earlier = await renderAll({ meshGateway: { hostPort: 8443 } })
  assert.deepEqual(findOf(earlier, 'mesh-gateway')?.spec['strategy'], { type: 'Recreate' })
  const all = await Promise.all(
    [{ hostPort: 8443 }, { hostNetwork: true }, { hostPort: 8443, replicas: 1 }].map(gatewayWith),
  )
  for (const spec of all)
    assert.deepEqual(spec?.['strategy'], { type: 'RollingUpdate', rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } })
  const hooks = all.map((spec) => JSON.stringify(spec).match(/drain_listeners|"sleep":/)?.[0])
  assert.deepEqual(hooks, ['drain_listeners', '"sleep":', undefined])
})

test("meshGateway.drainSeconds extends each of the gateway's waits, and the pod's grace period", async () => {
  const waitsWith = async (meshGateway: object, global: object = {}) => {
    const spec = JSON.stringify(findOf(await renderAll(RAISED, { meshGateway, global }), 'mesh-gateway')?.spec)
    const waits = /(?:GracePeriodSeconds":|SECONDS < |drain-timeout=|"seconds":)(\d+)/g
    return [...spec.matchAll(waits)].map(([, seconds]) => Number(seconds)).sort((a, b) => a - b)
  }
  const distroless = { imageEnvoy: 'envoyproxy/envoy:distroless-v1.40.2' }
  for (const [drainSeconds, long, short] of [
    [null, 55, 40],
    [3_600, 3_600, 3_600],
  ] as const) {
    assert.deepEqual(await waitsWith({ drainSeconds, acceptTunnels: true }, { federation: { enabled: true } }), [
      long,
      long + 3,
      long + 5,
    ])
    assert.deepEqual(await waitsWith({ drainSeconds }, distroless), [short, long + 5])
    assert.deepEqual(await waitsWith({ drainSeconds, proxy: 'BuiltIn' }), [short - 5, long + 5])
  }
  await assert.rejects(waitsWith({ drainSeconds: 10 }), /meshGateway.drainSeconds is 10: it must be from 55/)
})

test('the Ingress routes to the UI Service with its scheme, and an upgrade adds none without ACLs unasked', async () => {
  const ingress = { enabled: true, hosts: [{ host: 'ui.example.com' }] }
  const backend = { service: { name: 'consul-ui', port: { name: 'https' } } }
  assert.partialDeepStrictEqual(findOf(await renderAll(RAISED, { ui: { ingress } }), 'ui', /^Ingress$/)?.spec, {
    rules: [{ host: 'ui.example.com', http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }],
  })
  const hasIngress = async (more: object) =>
    (await renderUpgrade({ ui: { ingress: { ...ingress, ...more } } }, [])).some(({ kind }) => kind === 'Ingress')
  assert.deepEqual([await hasIngress({}), await hasIngress({ withoutACLs: true })], [false, true])
})

test('invalid values that earlier charts ignored are listed with defaults 0.2, and rejected with 0.3', async () => {
  const values = {
    ui: { ingress: { enabled: true, host: 'ui.example.com' } },
    meshGateway: { enabled: true, disruptionBudget: true },
    ingressGateways: { enabled: true, gateways: [{ name: 'edge', autoscaling: null, concurrency: 'many' }] },
  }
  const paths = (await withoutEffect(values)).map((line) => line.split(':')[0])
  const invalid = ['ingressGateways.gateways[0].concurrency', 'meshGateway.disruptionBudget']
  assert.deepEqual(paths.sort(), [...invalid, 'ui.ingress.enabled', 'ui.ingress.host'])
  await assert.rejects(render({ ...values, ...RAISED }), /did you mean "ui\.ingress\.hosts"/)
})

test('a controller in the host network reserves its port, and rolls without a spare node', async () => {
  const connectInject = { hostNetwork: true }
  const objects = await renderAll({ connectInject, controller: { webhookPort: 9555 } })
  assert.partialDeepStrictEqual(findOf(objects, 'controller')?.spec, {
    strategy: { rollingUpdate: { maxUnavailable: 1 } },
  })
  assert.partialDeepStrictEqual(podOf(objects, 'controller').spec, {
    hostNetwork: true,
    dnsPolicy: 'ClusterFirstWithHostNet',
    containers: [{ ports: [{ containerPort: 9555, hostPort: 9555 }] }],
  })
  await assert.rejects(render({ connectInject, controller: { webhookPort: 10250 } }), /which the kubelet uses/)
})

test("every workload selects Linux nodes, besides the user's selector", async () => {
  const objects = await renderAll(RAISED, { server: { nodeSelector: 'pool: mesh' } })
  for (const component of [...SPREAD, 'redirector']) {
    const nodeSelector = { 'kubernetes.io/os': 'linux', ...(component === 'server' && { pool: 'mesh' }) }
    assert.partialDeepStrictEqual(podOf(objects, component).spec, { nodeSelector }, component)
  }
})
