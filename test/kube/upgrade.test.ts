/**
 * Upgrades a datacenter with three servers and two mesh gateways under load. No local or cross-datacenter request may
 * fail.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { SHORTHAND } from '#base'
import { seconds } from '../support/eventually.ts'
import { Clusters, IMAGE } from './clusters.ts'
import { federated, Installation, primaryValues, secondaryValues } from './installation.ts'

const LOAD = fileURLToPath(new URL('load.ts', import.meta.url))
const global = { defaults: SHORTHAND }
const SEVERAL = { global, server: { replicas: 3 }, meshGateway: { replicas: 2 } }

let clusters: Clusters
let dc1: Installation
let dc2: Installation

/** A pod that sends requests through the API's Service, as an application would. */
function loadPod(): object {
  const secretKeyRef = { name: 'consul-bootstrap-acl-token', key: 'token' }
  const env = [
    { name: 'LOAD_HOST', value: 'consul-ui.consul.svc' },
    { name: 'LOAD_DATACENTER', value: 'dc1' },
    { name: 'LOAD_OTHER', value: 'dc2' },
    { name: 'LOAD_TOKEN', valueFrom: { secretKeyRef } },
  ]
  const volumeMounts = [
    { name: 'program', mountPath: '/load/program' },
    { name: 'ca', mountPath: '/load/ca' },
  ]
  const volumes = [
    { name: 'program', configMap: { name: 'load' } },
    { name: 'ca', secret: { secretName: 'consul-ca-cert' } },
  ]
  const container = {
    name: 'load',
    image: IMAGE,
    command: ['node', '/load/program/load.ts'],
    // Without a request, a busy node starves the client for longer than the servers wait for its TLS handshake.
    resources: { requests: { cpu: '100m' } },
    env,
    volumeMounts,
  }
  const spec = { restartPolicy: 'Never', terminationGracePeriodSeconds: 0, containers: [container], volumes }
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'load' }, spec }
}

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
})
after(() => clusters?.end())

test('a rolling upgrade of servers and gateways fails no request', { timeout: 1_200_000 }, async (t) => {
  dc1.apply(primaryValues(SEVERAL))
  await dc1.giveSecretTo(dc2)
  dc2.apply(secondaryValues('dc2', dc2.apiUrl, { global }))
  await federated(clusters, [dc1, dc2], t, 'installation')
  clusters.sh(dc1.kubectl(`rollout status statefulset/consul-server --timeout=300s`))

  clusters.sh(dc1.kubectl(`create configmap load --from-file=${LOAD}`))
  clusters.write('load.json', loadPod())
  clusters.sh(dc1.kubectl('apply --filename load.json'))
  const begun = dc1.consulAsManager('kv get "load/new connections"')
  await clusters.until('requests are made', begun)

  const startedMs = performance.now()
  const annotations = 'example.com/version: "2"'
  dc1.apply(primaryValues({ global, server: { replicas: 3, annotations }, meshGateway: { replicas: 2, annotations } }))
  for (const workload of ['statefulset/consul-server', 'deployment/consul-mesh-gateway']) {
    clusters.sh(dc1.kubectl(`rollout status ${workload} --timeout=500s`))
  }
  t.diagnostic(`upgrade of three servers and two gateways: ${seconds(performance.now() - startedMs)}`)

  clusters.sh(dc1.consulAsManager('kv put load/end now'))
  clusters.sh(dc1.kubectl("wait pod/load --for=jsonpath='{.status.phase}'=Succeeded --timeout=120s"))
  const seen: Record<string, { requests: number; slowestMs: number; failures: string[] }> = JSON.parse(
    clusters.sh(dc1.kubectl('logs load')),
  )
  for (const [what, { requests, slowestMs, failures }] of Object.entries(seen)) {
    t.diagnostic(`${what}: ${requests} requests, the slowest ${slowestMs} ms, ${failures.length} failed`)
  }
  const failures = Object.entries(seen).flatMap(([what, { failures }]) => failures.map((one) => `${what}: ${one}`))
  assert.deepEqual(failures, [])
})
