/**
 * Tests calls between pods in two clusters during rolling restarts, failures and partitions.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { LONG } from '../support/long.ts'
import { configure, deploy, endsOfCalls } from './applications.ts'
import { Clusters } from './clusters.ts'
import { FEDERATE_FLAT, Installation } from './installation.ts'
import { testTrafficManagement } from './traffic-management.ts'

let clusters: Clusters
let dc1: Installation
let dc2: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
  clusters.write('small.json', { server: { replicas: 1 }, meshGateway: { replicas: 1 } })
  const values = '-primary-values small.json -secondary-values small.json'
  clusters.sh(`${FEDERATE_FLAT} ${values}`)
})
after(() => clusters?.end())

const restart = (context: string, namespace: string, what: string): string =>
  `kubectl --context ${context} --namespace ${namespace} rollout restart ${what} && kubectl --context ${context} --namespace ${namespace} rollout status ${what}`

/** `rollout status` returns while old pods are still draining, and the only server must stay up to announce that. */
const OLD_PODS_GONE =
  'while kubectl --context dc2 get pods --selector app=api --no-headers | grep -q Terminating; do sleep 0.2; done'

/**
 * How long the primary is partitioned before new pods start. In a long run, this is enough for all caches to expire.
 */
const AWAY_SECONDS = LONG ? 300 : 10
const UPSTREAM = 'http://127.0.0.1:5000'
const ANSWER = `kubectl --context dc1 exec deployment/web --container main -- node -e "fetch('${UPSTREAM}').then(async (r) => console.log(r.ok ? r.status + ' ' + await r.text() : 'refused'), () => console.log('refused'))"`

test('a pod without transparent proxy calls a service in the other cluster through an explicit upstream', async () => {
  deploy(clusters, 'dc2', 'api', { replicas: 2 })
  const annotations = {
    'consul.hashicorp.com/transparent-proxy': 'false',
    'consul.hashicorp.com/connect-service-upstreams': 'api:5000:dc2',
  }
  deploy(clusters, 'dc1', 'web', { annotations })
  await configure(clusters, 'ServiceDefaults', 'api', { protocol: 'http' })
  await configure(clusters, 'ServiceIntentions', 'api', {
    destination: { name: 'api' },
    sources: [{ name: 'web', action: 'allow' }],
  })
  const call = `kubectl --context dc1 exec deployment/web --container main -- node -e "fetch('${UPSTREAM}').then(async (r) => console.log(r.status, await r.text()))"`
  await clusters.until('the call is answered', call, (text) => text === '200 api in dc2\n')
  for (const context of ['dc1', 'dc2']) {
    await clusters.until('all pods are well', `hanse k8s check -context ${context}`, (text) =>
      /^ok +pods in the mesh: /m.test(text),
    )
  }
})

test('no call fails while the called pods, the servers, the controller and the gateways are replaced', () => {
  for (const [context, namespace, what] of [
    ['dc2', 'default', 'deployment/api'],
    ['dc2', dc2.namespace, 'statefulset/consul-server'],
    ['dc1', dc1.namespace, 'statefulset/consul-server'],
    ['dc2', dc2.namespace, 'deployment/consul-controller'],
    ['dc2', dc2.namespace, 'deployment/consul-mesh-gateway'],
    ['dc1', dc1.namespace, 'deployment/consul-mesh-gateway'],
  ] as const) {
    const ends = endsOfCalls(clusters, 'web', UPSTREAM, 15, restart(context, namespace, what))
    assert.deepEqual(Object.keys(ends), ['api in dc2'], `${what} in ${context}: ${JSON.stringify(ends)}`)
    clusters.sh(OLD_PODS_GONE)
  }
})

// Runs here to reuse this file's federation.
test('the examples of docs/reference/traffic-management.md', (t) => testTrafficManagement(t, clusters))

test('a pod receives no requests until it is ready', async () => {
  const delayed = (initialDelaySeconds: number) => {
    const container = { name: 'main', readinessProbe: { initialDelaySeconds } }
    clusters.write('patch.json', { spec: { template: { spec: { containers: [container] } } } })
    clusters.sh('kubectl --context dc2 patch deployment api --patch-file patch.json')
  }
  clusters.sh('kubectl --context dc2 scale deployment/api --replicas 0')
  delayed(15)
  clusters.sh('kubectl --context dc2 wait --for=delete pods --selector app=api --timeout 90s')
  await clusters.until('nobody answers', ANSWER, (text) => text === 'refused\n')
  const ends = endsOfCalls(clusters, 'web', UPSTREAM, 10, 'kubectl --context dc2 scale deployment/api --replicas 1')
  assert.equal(ends['api in dc2'], undefined, JSON.stringify(ends))
  await clusters.until('it answers', ANSWER, (text) => text === '200 api in dc2\n')
  delayed(0)
  clusters.sh('kubectl --context dc2 rollout status deployment/api')
})

test('a ServiceResolver fails over to the other cluster when the last instance is gone', async () => {
  deploy(clusters, 'dc1', 'api')
  await configure(clusters, 'ServiceResolver', 'api', { failover: { '*': { datacenters: ['dc2', 'dc1'] } } })
  clusters.sh('kubectl --context dc1 rollout status deployment/api')
  clusters.sh('kubectl --context dc2 scale deployment/api --replicas 0')
  const call = `kubectl --context dc1 exec deployment/web --container main -- node -e "fetch('${UPSTREAM}').then(async (r) => console.log(r.status, await r.text()))"`
  await clusters.until('dc1 answers', call, (text) => text === '200 api in dc1\n')
})

test("during a partition of the primary's cluster, new pods in a secondary start and call each other", async () => {
  clusters.sh('kubectl --context dc2 scale deployment/api --replicas 1')
  const link = clusters.linkOf('dc1')
  clusters.sh(`ip link set ${link} down`)
  try {
    const annotations = {
      'consul.hashicorp.com/transparent-proxy': 'false',
      'consul.hashicorp.com/connect-service-upstreams': 'api:5000',
    }
    deploy(clusters, 'dc2', 'web', { annotations })
    clusters.sh(`sleep ${AWAY_SECONDS}; kubectl --context dc2 rollout restart deployment/api`)
    clusters.sh(
      'kubectl --context dc2 rollout status deployment/api && kubectl --context dc2 rollout status deployment/web',
    )
    const call = `kubectl --context dc2 exec deployment/web --container main -- node -e "fetch('${UPSTREAM}').then(async (r) => console.log(r.status, await r.text()))"`
    await clusters.until('the call is answered', call, (text) => text === '200 api in dc2\n')
  } finally {
    clusters.sh(`ip link set ${link} up`)
  }
})

test('hanse k8s check reports a pod whose Envoy has lost its servers, with a hint', async () => {
  // Simulates a change of the servers' ports: the address in the pod's bootstrap config no longer works.
  clusters.sh(`kubectl --context dc1 --namespace ${dc1.namespace} delete service consul-server`)
  clusters.sh(`kubectl --context dc1 --namespace ${dc1.namespace} delete pod consul-server-0`)
  const check = 'hanse k8s check -context dc1 || true'
  await clusters.until('it is named', check, (text) =>
    /pod default\/web-\S+.*: Envoy is not connected to any server: [^\n]*\n.*hint: .*rollout restart/.test(text),
  )
})
