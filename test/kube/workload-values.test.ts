/**
 * Tests the standard settings of the chart's workloads, and their defaults. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { render, renderUpgrade, withoutEffect } from './rendering.ts'
import {
  findOf,
  forGateways,
  furtherSettings,
  GATEWAYS,
  isSelected,
  type Manifest,
  podOf,
  renderAll,
} from './workloads.ts'

const PROTECTED = { global: { defaults: '0.6' } }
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
  assert.doesNotMatch(JSON.stringify(findOf(off, 'controller')), /"replicas":3|"pool"|"high"/)
})

test('injection by default needs no other value', async () => {
  const { injection } = furtherSettings(await render({ connectInject: { default: true } }))
  assert.partialDeepStrictEqual(injection, { enabled: true, byDefault: true })
})

test('the defaults are highly available on any number of nodes', async () => {
  const installed = await renderAll(PROTECTED)
  const replicas = (objects: readonly Manifest[]) => SPREAD.map((each) => findOf(objects, each)?.spec.replicas)
  assert.deepEqual(replicas(installed), [3, 2, 2, 2, 2, 2])
  const soft = (topologyKey: string) => ({ topologyKey, whenUnsatisfiable: 'ScheduleAnyway' })
  for (const component of SPREAD) {
    const constraints = [soft('topology.kubernetes.io/zone'), soft('kubernetes.io/hostname')]
    assert.partialDeepStrictEqual(podOf(installed, component).spec['topologySpreadConstraints'], constraints)
    assert.equal(findOf(installed, component, BUDGET)?.spec['maxUnavailable'], 1)
    assert.equal(
      podOf(installed, component).metadata.annotations?.['prometheus.io/scrape'],
      GATEWAYS.includes(component) ? 'true' : undefined,
    )
  }
  assert.equal(
    podOf(installed, 'controller').spec['priorityClassName'],
    installed.find(({ kind }) => kind === 'PriorityClass')?.metadata.name ?? '',
  )
  for (const gateway of GATEWAYS)
    assert.deepEqual(podOf(installed, gateway).spec.containers[0].command?.slice(-2), ['--concurrency', '2'])
})

test("a gateway's own values win over the defaults, and can only confine its pods further", async () => {
  const seLinuxOptions = { level: 's0:c1' }
  const objects = await renderAll(
    PROTECTED,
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
  const objects = await renderAll(PROTECTED, forGateways({ autoscaling }))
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

test('mesh gateways with a host port roll one pod at a time, and drain unless they are alone', async () => {
  const gatewayWith = async (meshGateway: object) =>
    findOf(await renderAll(PROTECTED, { meshGateway }), 'mesh-gateway')?.spec
  const recreated = await gatewayWith({ hostPort: 8443, hostPortStrategy: 'Recreate' })
  assert.deepEqual(recreated?.['strategy'], { type: 'Recreate' })
  const all = await Promise.all(
    [{ hostPort: 8443 }, { hostNetwork: true }, { hostPort: 8443, replicas: 1 }].map(gatewayWith),
  )
  for (const spec of all)
    assert.deepEqual(spec?.['strategy'], { type: 'RollingUpdate', rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } })
  const hooks = all.map((spec) => JSON.stringify(spec).match(/drain_listeners|"sleep":/)?.[0])
  assert.deepEqual(hooks, ['drain_listeners', '"sleep":', undefined])
})

test('a gateway that can see its connections may wait for drainSeconds, and any other only drains longer', async () => {
  const timesOf = async (name: string, values: object) => {
    const spec = JSON.stringify(findOf(await renderAll(PROTECTED, values), name)?.spec)
    const times = /(Seconds(?<=PeriodSeconds)|drains|limit|wait-timeout|drain-timeout|seconds)(?:=|":)(\d+)/g
    return [...spec.matchAll(times)].map(([, what, seconds]) => `${what === 'Seconds' ? 'grace' : what} ${seconds}`)
  }
  const waitsWith = async (meshGateway: object, global: object = {}) =>
    (await timesOf('mesh-gateway', { meshGateway, global })).sort().join(', ')
  const distroless = { imageEnvoy: 'envoyproxy/envoy:distroless-v1.40.2' }
  assert.equal(await waitsWith({}), 'drains 35, grace 86405, limit 86400')
  assert.equal(
    await waitsWith({ drainSeconds: 3_600, acceptTunnels: true }, { federation: { enabled: true } }),
    'drain-timeout 38, drains 35, grace 3605, limit 3600, wait-timeout 3565',
  )
  assert.equal(await waitsWith({ proxy: 'BuiltIn' }), 'drain-timeout 35, grace 86405, wait-timeout 86360')
  assert.equal(await waitsWith({ hostPort: 8443 }), 'drains 35, grace 60, limit 0')
  assert.equal(await waitsWith({ hostPort: 8443, drainSeconds: 100 }), 'drains 80, grace 105, limit 0')
  assert.equal(await waitsWith({}, distroless), 'grace 60, seconds 40')
  assert.equal(await waitsWith({ drainSeconds: 3_600 }, distroless), 'grace 3605, seconds 3600')
  const ingressWith = async (defaults: object, global: object = {}) =>
    (await timesOf('ingress-gateway', { ingressGateways: { enabled: true, defaults }, global })).sort().join(', ')
  assert.equal(await ingressWith({}), 'drains 8, grace 86402, limit 86400')
  assert.equal(await ingressWith({ drainSeconds: 0 }), 'drains 8, grace 30, limit 0')
  assert.equal(await ingressWith({}, distroless), 'grace 30, seconds 20')
  await assert.rejects(waitsWith({ drainSeconds: 10 }), /meshGateway.drainSeconds is 10: it must be from 55/)
})

test('the Ingress routes to the UI Service with its scheme, and an upgrade adds none without ACLs unasked', async () => {
  const ingress = { enabled: true, hosts: [{ host: 'ui.example.com' }] }
  const backend = { service: { name: 'consul-ui', port: { name: 'https' } } }
  assert.partialDeepStrictEqual(findOf(await renderAll(PROTECTED, { ui: { ingress } }), 'ui', /^Ingress$/)?.spec, {
    rules: [{ host: 'ui.example.com', http: { paths: [{ path: '/', pathType: 'Prefix', backend }] } }],
  })
  const hasIngress = async (more: object) =>
    (await renderUpgrade({ ui: { ingress: { ...ingress, ...more } } }, [])).some(({ kind }) => kind === 'Ingress')
  assert.deepEqual([await hasIngress({}), await hasIngress({ withoutACLs: true })], [false, true])
})

test('an invalid value that only tunes a workload is a warning, unless it asks for a protection', async () => {
  const values = {
    ui: { ingress: { enabled: true, host: 'ui.example.com' } },
    meshGateway: { enabled: true, disruptionBudget: true },
    ingressGateways: { enabled: true, gateways: [{ name: 'edge', autoscaling: null, concurrency: 'many' }] },
  }
  const paths = (await withoutEffect(values)).map((line) => line.split(':')[0])
  const invalid = ['ingressGateways.gateways[0].concurrency', 'meshGateway.disruptionBudget']
  assert.deepEqual(paths.sort(), [...invalid, 'ui.ingress.enabled', 'ui.ingress.host'])
  await assert.rejects(render({ global: { networkPolicy: { enable: true } } }), /did you mean/)
  await assert.rejects(render({ ui: { ingress: { tls: { secretName: 'ui' } } } }), /ui\.ingress\.tls is/)
  assert.match(String(await withoutEffect({ global: { networkPolicy: false } })), /^global\.networkPolicy: /)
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
  const objects = await renderAll(PROTECTED, { server: { nodeSelector: 'pool: mesh' } })
  for (const component of [...SPREAD, 'redirector']) {
    const nodeSelector = { 'kubernetes.io/os': 'linux', ...(component === 'server' && { pool: 'mesh' }) }
    assert.partialDeepStrictEqual(podOf(objects, component).spec, { nodeSelector }, component)
  }
})
