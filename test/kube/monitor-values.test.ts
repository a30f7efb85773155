/**
 * Tests that the chart's monitors match the ports, labels and Secrets of its pods. Needs Helm, but no cluster.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { furtherSettings, GATEWAYS, isSelected, type Manifest, podOf, renderAll } from './workloads.ts'

const PROTECTED = { global: { defaults: '0.6' } }
const MONITORED = { global: { metrics: { serviceMonitor: { enabled: true, labels: { release: 'prometheus' } } } } }

const monitorsOf = (objects: readonly Manifest[]) => objects.filter(({ kind }) => kind.endsWith('Monitor'))
const servesMetrics = (objects: readonly Manifest[], gateway: string) =>
  JSON.stringify(podOf(objects, gateway)).match(
    /-prometheus-port=20200|"containerPort":20200,"name":"metrics"|"name":"metrics","containerPort":20200/g,
  )?.length === 2

test("the servers' monitor has the CA and the controller's token", async () => {
  const objects = await renderAll(PROTECTED, MONITORED)
  const monitor = objects.find(({ kind }) => kind === 'ServiceMonitor')
  assert.partialDeepStrictEqual(monitor, {
    metadata: { labels: { release: 'prometheus' } },
    spec: {
      endpoints: [
        {
          ...{ port: 'https', scheme: 'https', params: { format: ['prometheus'] } },
          tlsConfig: { serverName: 'consul-server.mesh.svc', ca: { secret: { name: 'consul-ca-cert' } } },
          authorization: { credentials: { name: 'consul-metrics-acl-token', key: 'token' } },
        },
      ],
    },
  })
  const service = objects.find(({ kind, metadata }) => kind === 'Service' && metadata.name === 'consul-server')
  const { matchLabels } = (monitor as Manifest).spec.selector as { matchLabels: object }
  assert.ok(isSelected(service?.metadata.labels ?? {}, matchLabels))
  assert.partialDeepStrictEqual(service?.spec.ports, [{ name: 'https' }])
  assert.equal(furtherSettings(objects).metricsToken, true)
})

test('monitors scrape the metrics that are not turned off', async () => {
  const declined = { global: { metrics: { enableAgentMetrics: false, enableGatewayMetrics: false } } }
  const [all, few] = await Promise.all([renderAll(MONITORED), renderAll(PROTECTED, MONITORED, declined)])
  assert.equal(monitorsOf(all).length, 3)
  assert.match(JSON.stringify(all), /prometheus_retention_time/)
  assert.doesNotMatch(JSON.stringify(monitorsOf(all)), /tlsConfig|authorization/)
  assert.equal(furtherSettings(all).injection.metrics.enabled, true)
  for (const gateway of GATEWAYS)
    assert.deepEqual([servesMetrics(all, gateway), servesMetrics(few, gateway)], [true, false])
  assert.deepEqual(
    monitorsOf(few).map(({ metadata }) => metadata.name),
    ['consul-sidecars'],
  )
  assert.equal(furtherSettings(few).metricsToken, undefined)
  assert.match(JSON.stringify(few), /serviceMonitor\.enabled: the servers serve no metrics/)
})

test("default metrics take neither a listener's port, nor a node's port, nor a server setting", async () => {
  const objects = await renderAll(PROTECTED, {
    meshGateway: { hostNetwork: true },
    ingressGateways: { defaults: { service: { ports: [{ port: 20_200 }] } } },
    server: { extraConfig: { telemetry: { prometheus_retention_time: '9m' } } },
  })
  assert.deepEqual(
    GATEWAYS.map((each) => servesMetrics(objects, each)),
    [false, false, true, true],
  )
  assert.equal(JSON.stringify(objects).match(/prometheus_retention_time/g)?.length, 1)
})
