/**
 * Tests which gateway pods may wait for their connections, and that the decision reaches their registrations.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { serviceInstancesResource } from '#client'
import { podFactsIn } from '#mesh'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { KubeApi } from '../../api/kube-api.ts'
import type { Pod } from '../../api/resources.ts'
import { buildEdgeGatewayInstances, reconcileGatewayInstances } from './gateway-catalog.ts'
import { type GatewayDeployment, podsThatMayWait, WaitingGateways } from './waiting-gateways.ts'

const NOW = '2027-01-01T12:00:00Z'
const DEPLOYMENT = { metadata: { name: 'edge', namespace: 'consul' }, spec: { replicas: 2 } }

const running = (name: string, ...conditions: NonNullable<NonNullable<Pod['status']>['conditions']>): Pod => ({
  metadata: { name, creationTimestamp: NOW },
  spec: { nodeName: `node-${name}`, terminationGracePeriodSeconds: 86_402 },
  status: { podIP: '10.1.0.5', hostIP: '172.30.0.11', conditions },
})
const terminating = (pod: Pod, creationTimestamp = NOW): Pod => ({
  ...pod,
  metadata: { ...pod.metadata, creationTimestamp, deletionTimestamp: '2999-01-01T00:00:00Z' },
})
const PODS = [terminating(running('old')), running('new')]

const waiting = (pods: readonly Pod[], deployment: GatewayDeployment | undefined, leavingNode = '') =>
  podsThatMayWait(pods, deployment, (node) => node === leavingNode, Date.parse(NOW)).map(
    ({ metadata }) => metadata.name,
  )

test('a pod may wait unless it is evicted, its node is leaving, or its grace period is short', () => {
  assert.deepEqual(waiting(PODS, DEPLOYMENT), ['old', 'new'])
  assert.deepEqual(waiting(PODS, DEPLOYMENT, 'node-old'), ['new'])
  const disrupted = (status: string) => running(status, { type: 'DisruptionTarget', status })
  const short = { ...running('short'), spec: { terminationGracePeriodSeconds: 30 } }
  assert.deepEqual(waiting([disrupted('True'), disrupted('False'), short], DEPLOYMENT), ['False'])
})

test('a pod stops waiting when a shortened grace period has ended', () => {
  const overdue = { ...running('overdue'), metadata: { name: 'overdue', deletionTimestamp: NOW } }
  assert.deepEqual(waiting([overdue, ...PODS], DEPLOYMENT), ['old', 'new'])
})

test('no pod waits if its replacement would wait for it', () => {
  const withStrategy = (type: string) => ({ ...DEPLOYMENT, spec: { replicas: 2, strategy: { type } } })
  assert.deepEqual(waiting(PODS, withStrategy('Recreate')), [])
  assert.deepEqual(waiting(PODS, withStrategy('RollingUpdate')), ['old', 'new'])
})

test('no pod waits if its gateway is deleted or scaled to zero', () => {
  const deleted = { ...DEPLOYMENT, metadata: { name: 'edge', deletionTimestamp: NOW } }
  for (const deployment of [undefined, deleted, { ...DEPLOYMENT, spec: { replicas: 0 } }])
    assert.deepEqual(waiting(PODS, deployment), [])
})

test('no pod waits while a replacement exceeds a quota, or has found no node for a minute', () => {
  const failing = (message: string) => ({
    ...DEPLOYMENT,
    status: { conditions: [{ type: 'ReplicaFailure', message }] },
  })
  assert.deepEqual(waiting(PODS, failing('pods "edge-1" is forbidden: exceeded quota: pods')), [])
  assert.deepEqual(waiting(PODS, failing('failed calling webhook')), ['old', 'new'])
  const pendingSince = (lastTransitionTime: string) => [
    ...PODS,
    running('next', { type: 'PodScheduled', status: 'False', lastTransitionTime }),
  ]
  assert.deepEqual(waiting(pendingSince('2027-01-01T11:59:30Z'), DEPLOYMENT), ['old', 'new', 'next'])
  assert.deepEqual(waiting(pendingSince('2027-01-01T11:59:00Z'), DEPLOYMENT), [])
})

test('only the pods of two rollouts wait, and the oldest stop first', () => {
  const pods = [...'7654321'].map((day) => terminating(running(day), `2026-12-0${day}T00:00:00Z`))
  assert.deepEqual(waiting([...pods, running('new')], { ...DEPLOYMENT, spec: { replicas: 3 } }), [...'765432', 'new'])
  assert.deepEqual(waiting(pods, { ...DEPLOYMENT, spec: { replicas: 1 } }), [...'7654'])
})

test("a node's cordon or removal withdraws the permission from a pod's registration", async (context) => {
  const { client } = await (await testServers(context)).start('s1')
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  const gateways = new WaitingGateways({ namespace: 'consul', onChange: () => {} }, dependencies)
  const gateway = { kind: 'ingress-gateway', name: 'edge', ports: [8080] }
  const registered = async () => {
    const instances = buildEdgeGatewayInstances(gateway, PODS, undefined)
    await reconcileGatewayInstances(client, gateway, await gateways.mark(instances, PODS, DEPLOYMENT.metadata), '')
    const all = await client.get(serviceInstancesResource('edge'))
    assert.equal(all.length, PODS.length)
    return all.filter((each) => podFactsIn(each.ServiceProxy?.Config).waitsForConnections).map((each) => each.ServiceID)
  }
  kube.put('/apis/apps/v1/namespaces/consul/deployments/edge', DEPLOYMENT)
  assert.deepEqual(await registered(), ['new', 'old'])
  for (const [spec, expected] of [
    [{ unschedulable: true }, ['new']],
    [{ taints: [{ key: 'dedicated' }] }, ['new', 'old']],
    [{ taints: [{ key: 'karpenter.sh/disrupted' }] }, ['new']],
  ] as const) {
    const node = { metadata: { name: 'node-old' }, spec }
    kube.put('/api/v1/nodes/node-old', node)
    await eventually('the registrations follow', async () => assert.deepEqual(await registered(), expected))
  }
})
