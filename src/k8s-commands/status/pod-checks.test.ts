/**
 * Tests which pods `hanse k8s check` reports, and what `hanse k8s uninstall` says about them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CONNECT_INJECT_KEY, type MeshPod } from '#kubernetes'
import { testService } from '../../kubernetes/registration/testing/cluster-fixture.ts'
import { ClusterConnection } from '../cluster/cluster-connection.ts'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { uninstallRelease } from '../uninstall/uninstall.ts'
import { checkMeshPods } from './pod-checks.ts'

const NOW = '2026-01-01T00:00:00Z'

async function check(cluster: FakeCluster): Promise<string> {
  const findings = await checkMeshPods(new ClusterConnection(cluster), Date.parse(NOW))
  return findings
    .map(({ level, what, text, hint }) => `${level} ${what}: ${text}${hint ? ` => ${hint}` : ''}`)
    .join('\n')
}

const changed = (pod: MeshPod, metadata: object): MeshPod => ({ ...pod, metadata: { ...pod.metadata, ...metadata } })

test('pods with one name in two namespaces each need their own Envoy, and finished pods need none', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.pods = [
    ...[podIn('Running', 'a/redis-0'), podIn('Running', 'b/redis-0'), podIn('Succeeded', 'a/job-1')],
    changed(podIn('Running', 'a/redis-1'), { deletionTimestamp: NOW }),
    changed(podIn('Pending', 'a/redis-2'), { creationTimestamp: NOW }),
  ]
  cluster.objects['services'] = ['a/redis', 'a/redis-headless', 'b/redis'].map((key) => testService(key))
  cluster.proxies = [{ ID: 'redis-0-redis-sidecar-proxy', Service: 'a_redis' }]
  assert.match(await check(cluster), /^problem pod b\/redis-0: Envoy is not connected[^\n]*$/)
  cluster.proxies.push({ ID: 'redis-0.b.redis-sidecar-proxy', Service: 'b_redis' })
  assert.equal(await check(cluster), 'ok pods in the mesh: all 2 are connected to a server')

  cluster.pods.push(podIn('Running', 'a/old-1', { isFlat: true }))
  cluster.proxies.push({ ID: 'old-1-main-sidecar-proxy', Service: 'main' })
  assert.match(await check(cluster), /^problem pod a\/old-1: has a flat name.* => recreate the pod.*$/)
})

test("a stuck pod is explained by the controller's Event, the controller's rules or its log", async () => {
  const cluster = new FakeCluster()
  const stuck = (key: string, annotations = {}) => podIn('Pending', key, { isFlat: true, annotations })
  cluster.pods = [stuck('a/denied'), stuck('a/reserved', { 'connect-service': 'consul' }), stuck('a/waiting')]
  const event = {
    ...{ metadata: { name: 'event' }, source: { component: 'hanse-controller' } },
    ...{ involvedObject: { uid: 'uid-a-denied' }, message: 'service registration: no permission; remedy: rename it' },
  }
  cluster.objects['events'] = [event]
  cluster.log = 'waiting: connection refused\n'
  const [denied, reserved = '', waiting = ''] = (await check(cluster)).split('\n')
  assert.equal(denied, 'problem pod a/denied: stuck in Init: no permission => rename it')
  assert.match(reserved, /^problem pod a\/reserved: stuck in Init: .*"consul" is reserved.* => rename/)
  assert.match(waiting, /reports: connection refused => .*kubectl --context dc1 logs waiting --namespace a --container/)
})

test("API gateways in other namespaces are checked, unless they belong to another release's servers", async () => {
  const cluster = new FakeCluster()
  const gateway = (key: string, servers: string) =>
    podIn('Running', key, { spec: { initContainers: [{ name: 'init', command: [`consul-server.${servers}.svc`] }] } })
  cluster.apiGatewayPods = [gateway('a/edge-1', 'consul'), gateway('b/edge-2', 'other')]
  assert.match(await check(cluster), /^problem pod a\/edge-1: Envoy is not connected[^\n]*$/)
})

test('a LoadBalancer in front of injected pods is one warning', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  cluster.pods = [1, 2].map((at) => podIn('Running', `a/web-${at}`, { owner: { kind: 'StatefulSet', name: 'web' } }))
  cluster.objects['services'] = [testService('a/web', undefined, { type: 'LoadBalancer' })]
  cluster.proxies = [1, 2].map((at) => ({ ID: `web-${at}-web-sidecar-proxy`, Service: 'a_web' }))
  assert.match(
    await check(cluster),
    /^ok .*\nwarning Service a\/web: .*port 8080 of StatefulSet a\/web .*LoadBalancer[^\n]*$/,
  )
})

test('a flat name that namespaces share is one warning', async () => {
  const cluster = new FakeCluster()
  cluster.pods = ['staging/orders-1', 'prod/orders-2'].map((key) => podIn('Running', key, { isFlat: true }))
  cluster.objects['services'] = [testService('staging/orders'), testService('prod/orders')]
  cluster.proxies = [1, 2].map((at) => ({ ID: `orders-${at}-orders-sidecar-proxy`, Service: 'orders' }))
  assert.match(await check(cluster), /^ok .*\nwarning service orders: .* namespaces prod, staging; .*$/)
})

test('a restart is advised only for the pods that the webhook would inject', async () => {
  const cluster = new FakeCluster({ namespaceLabel: true, denyNamespaces: ['denied'] })
  const plain = (key: string, inject?: string, hostNetwork = false) =>
    changed(podIn('Running', key, { spec: { hostNetwork } }), {
      ...{ labels: undefined, annotations: inject && { [CONNECT_INJECT_KEY]: inject } },
    })
  cluster.objects['namespaces'] = [{ metadata: { name: 'shop', labels: { [CONNECT_INJECT_KEY]: 'true' } } }]
  cluster.pods = [
    ...[plain('shop/old'), plain('shop/agent', undefined, true), plain('a/late', 'True'), plain('denied/web', 'true')],
    ...[plain('shop/out', 'false'), plain('a/other'), changed(plain('shop/ending'), { deletionTimestamp: NOW })],
  ]
  const lines = (await check(cluster)).split('\n')
  const expected = [
    /^problem pod shop\/old: .*namespace is labeled.* => recreate/,
    /^warning pod shop\/agent: .*hostNetwork[^>]*$/,
    /^problem pod a\/late: .* => recreate/,
    /^problem pod denied\/web: .*k8sDenyNamespaces$/,
  ]
  assert.equal(lines.length, expected.length, lines.join('\n'))
  for (const [at, pattern] of expected.entries()) assert.match(lines[at] ?? '', pattern)
})

test('uninstall names pods and secondaries, and changes nothing before it has the answer', async () => {
  const cluster = new FakeCluster()
  const run = async (answer: boolean) => {
    const lines: string[] = []
    const print = (line: string) => void lines.push(line)
    const isDone = await uninstallRelease(
      { release: 'consul', deleteData: false, print, confirm: async () => answer },
      cluster,
    )
    return { isDone, text: lines.join('\n') }
  }
  cluster.api = async () => ({ Datacenters: [{ Name: 'dc1' }, { Name: 'dc2' }] })
  cluster.pods = Array.from({ length: 25 }, (_, at) => podIn(at === 0 ? 'Failed' : 'Running', `shop/web-${at}`))
  const declined = await run(false)
  assert.match(declined.text, /^24 pods have a sidecar.*\n( {2}shop\/web-\d+\n){20} {2}and 4 more\n.*rollout restart/)
  assert.match(declined.text, /^dc1 is the primary of dc2\./m)
  assert.deepEqual([declined.isDone, cluster.changes.length], [false, 0])
  assert.equal((await run(true)).isDone, true)
  assert.ok(cluster.changes.includes('uninstall'))

  cluster.pods = []
  cluster.api = async () => ({ Datacenters: [{ Name: 'dc1' }] })
  assert.equal((await run(false)).isDone, true)
})

test('a sidecar that was killed for lack of memory is reported with its limit, until it is ready again', async () => {
  const cluster = new FakeCluster({ qualifiedNames: true })
  const sidecar = { name: 'envoy-sidecar', restartPolicy: 'Always', resources: { limits: { memory: '12Mi' } } }
  const killed = (phase: string, ready: boolean): MeshPod => {
    const pod = podIn(phase, 'a/web-1', { spec: { initContainers: [sidecar] } })
    const lastState = { terminated: { exitCode: 137, reason: 'OOMKilled' } }
    const initContainerStatuses = [{ name: sidecar.name, ready, started: ready, lastState }]
    return { ...pod, status: { ...pod.status, initContainerStatuses } }
  }
  cluster.objects['services'] = [testService('a/web')]
  cluster.log = 'HTTP header map info:\n'
  for (const phase of ['Pending', 'Running']) {
    cluster.pods = [killed(phase, false)]
    assert.match(
      await check(cluster),
      /^problem pod a\/web-1: .*OOMKilled.* memory limit of 12Mi => .*sidecarProxy\.resources.*sidecar-proxy-memory-limit[^\n]*$/,
    )
  }
  cluster.pods = [killed('Running', true)]
  cluster.proxies = [{ ID: 'web-1-web-sidecar-proxy', Service: 'a_web' }]
  assert.match(await check(cluster), /^ok [^\n]*$/)
})
