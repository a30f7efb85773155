/**
 * Evaluates the chart's NetworkPolicies for the rendered ports, because the test clusters do not enforce them. Needs
 * Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type MeshPod, parseConfigMapSettings } from '#kubernetes'
import { PolicyCluster } from '../../src/k8s-commands/testing/policy-cluster.ts'
import { GATEWAYS, isSelected, type Manifest, podOf, renderAll } from './workloads.ts'

interface Policy {
  readonly podSelector: { readonly matchLabels: object }
  readonly ingress: readonly {
    readonly from?: readonly { readonly namespaceSelector?: object; readonly podSelector?: { matchLabels: object } }[]
    readonly ports?: readonly { readonly port?: number; readonly endPort?: number; readonly protocol?: string }[]
  }[]
}

const VALUES = { global: { defaults: '0.6', networkPolicy: { enabled: true } } }
const COMPONENTS = ['server', 'controller', ...GATEWAYS]
/** `outside` is any address that is no pod, and `application` is a pod in another namespace. */
const SOURCES = ['outside', 'application', 'mesh-gateway', 'server']

/** The first of SOURCES, which go from the widest to the narrowest, that can reach a component's port. */
function widestSource(objects: readonly Manifest[], component: string, port: number, protocol = 'TCP') {
  const policies = objects
    .flatMap(({ kind, spec }) => (kind === 'NetworkPolicy' ? [spec as unknown as Policy] : []))
    .filter(({ podSelector }) => isSelected(podOf(objects, component).metadata.labels, podSelector.matchLabels))
  assert.equal(policies.length, 1, component)
  const rules = policies
    .flatMap(({ ingress }) => ingress)
    .filter(({ ports = [{ protocol }] }) =>
      ports.some(
        (each) =>
          (each.protocol ?? 'TCP') === protocol &&
          port >= (each.port ?? 1) &&
          port <= (each.endPort ?? each.port ?? port),
      ),
    )
  return SOURCES.find((source) =>
    rules.some(
      ({ from }) =>
        from?.some(({ podSelector }) =>
          podSelector
            ? COMPONENTS.includes(source) && isSelected(podOf(objects, source).metadata.labels, podSelector.matchLabels)
            : source !== 'outside',
        ) ?? true,
    ),
  )
}

/** The widest source of each of a component's container ports, by port name. */
const accessTo = (objects: readonly Manifest[], component: string) =>
  Object.fromEntries(
    (podOf(objects, component).spec.containers[0].ports ?? []).map(({ name, containerPort = 0, protocol }) => [
      name,
      widestSource(objects, component, containerPort, protocol),
    ]),
  )

test('each container port admits its clients and no others', async () => {
  const objects = await renderAll(VALUES, { controller: { webhookPort: 10_250 }, meshGateway: { containerPort: 9443 } })
  const observed = { ready: 'outside', metrics: 'application' }
  assert.deepEqual(Object.fromEntries(COMPONENTS.map((each) => [each, accessTo(objects, each)])), {
    server: {
      ...{ https: 'outside', grpc: 'application', server: 'mesh-gateway', 'dns-tcp': 'outside', 'dns-udp': 'outside' },
      ...{ 'serflan-tcp': 'server', 'serflan-udp': 'server', 'serfwan-tcp': 'server', 'serfwan-udp': 'server' },
    },
    controller: { webhook: 'outside' },
    'mesh-gateway': { gateway: 'outside', metrics: 'application' },
    'ingress-gateway': { 'gateway-8080': 'outside', 'gateway-8443': 'outside', ...observed },
    'terminating-gateway': { 'gateway-8443': 'application', ...observed },
    'api-gateway': { ready: 'outside', metrics: 'outside' },
  })
  for (const etcd of [2379, 2380]) assert.equal(widestSource(objects, 'server', etcd), 'server')
  for (const listener of [80, 443, 65_535]) assert.equal(widestSource(objects, 'api-gateway', listener), 'outside')
  assert.equal(widestSource(objects, 'mesh-gateway', 20_600), 'outside')
  assert.equal(widestSource(objects, 'ingress-gateway', 19_000), undefined)
})

test('every port of a Service that is not headless admits load balancers and the API server', async () => {
  const exposed = { server: { exposeService: { enabled: true } }, global: { tls: { httpsOnly: false } } }
  const objects = await renderAll(VALUES, exposed)
  const services = objects.filter(({ kind, spec }) => kind === 'Service' && spec['clusterIP'] !== 'None')
  assert.ok(services.length >= 6)
  for (const { metadata, spec } of services) {
    const component = COMPONENTS.find((each) => isSelected(podOf(objects, each).metadata.labels, spec.selector ?? {}))
    assert.ok(component, metadata.name)
    const declared = podOf(objects, component).spec.containers[0].ports
    for (const { port, targetPort = port, protocol } of spec.ports ?? []) {
      const number = declared?.find(({ name }) => name === targetPort)?.containerPort ?? Number(targetPort)
      assert.equal(widestSource(objects, component, number, protocol), 'outside', `${metadata.name}:${port}`)
    }
  }
})

test('agents and mesh gateways that connect from the addresses of nodes are admitted', async () => {
  const [agents, onHost] = await Promise.all([
    renderAll(VALUES, { server: { exposeGossipAndRPCPorts: true } }),
    renderAll(VALUES, { meshGateway: { hostNetwork: true } }),
  ])
  const gossip = { server: 'outside', 'serflan-udp': 'outside', 'serfwan-tcp': 'outside' }
  assert.partialDeepStrictEqual(accessTo(agents, 'server'), gossip)
  assert.partialDeepStrictEqual(accessTo(onHost, 'server'), { grpc: 'outside', server: 'outside' })
  assert.equal(widestSource(onHost, 'terminating-gateway', 8443), 'outside')
})

test("`k8s check` finds every required connection admitted by the chart's policies, even beside a default deny", async () => {
  const variants = [
    {},
    { controller: { webhookPort: 10_250 }, meshGateway: { containerPort: 9443 }, dns: { enableRedirection: true } },
    { meshGateway: { hostNetwork: true }, server: { exposeGossipAndRPCPorts: true } },
    { client: { enabled: true } },
  ]
  for (const values of variants) {
    const objects = await renderAll(VALUES, values)
    const cluster = new PolicyCluster()
    const config = objects.find(({ data }) => data?.['controller.json'])
    // The fake servers have neither TLS nor ACLs, and injected pods are checked only if the servers respond.
    const settings = { ...(config && parseConfigMapSettings(config)), namespace: 'consul', tls: {}, acls: {} }
    Object.assign(cluster.settings, settings)
    cluster.selected['app=consul,release=consul'] = objects
      .flatMap(({ spec }) => spec?.template ?? [])
      .flatMap(({ metadata, spec }, index) =>
        [0, 1].map((replica) => ({
          metadata: { ...metadata, name: `p${index}-${replica}`, namespace: 'consul' },
          spec,
        })),
      ) as unknown as MeshPod[]
    cluster.deny('consul', 'Ingress')
    assert.match(JSON.stringify(await cluster.check()), /to the controller from.*to the servers from Pod shop/)
    for (const policy of objects.filter(({ kind }) => kind === 'NetworkPolicy'))
      cluster.policies.push({ ...policy, metadata: { ...policy.metadata, namespace: 'consul' } })
    assert.deepEqual(await cluster.check(), [], JSON.stringify(values))
  }
})
