/**
 * Tests the order in which the endpoints of a Service change when its selector moves between ready pods.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACK_TIMEOUT_MS, CALLER_CATCH_UP_MS, EndpointHandover } from './endpoint-handover.ts'
import { TestCluster, testPod, testService } from './testing/cluster-fixture.ts'

/** Returns a Service whose selector has just moved from blue to green. */
function switched() {
  const cluster = new TestCluster({ qualifiedNames: true }).put(testPod('a/blue'), testPod('a/green'))
  const { model } = cluster
  const handover = new EndpointHandover()
  const select = (app: string) => cluster.put(testService('a/api', undefined, { selector: { app } }))
  const uids = ['uid-a-blue', 'uid-a-green']
  /** Returns the state of both pods' instances after one run of the controller. */
  function run(nowMs: number, unwritten: readonly string[] = []): string {
    cluster.sync()
    for (const uid of uids) handover.observe(uid, model.planOf(uid), nowMs)
    handover.advance(nowMs, new Set(unwritten), (key) => model.isPlanned(key))
    return uids
      .map((uid) => handover.adjust(model.planOf(uid)!).instances.find(({ name }) => name === 'a_api'))
      .map((instance) => (instance ? (instance.problem ? 'served' : 'published') : 'absent'))
      .join(' ')
  }
  select('blue')
  assert.equal(run(0), 'published absent')
  select('green')
  assert.equal(run(0), 'published served')
  return { cluster, handover, select, run }
}

test('the old pod is withdrawn after the new one is acknowledged and written, and serves a while longer', () => {
  const { handover, run } = switched()
  handover.acknowledge(handover.waiting[0]!)
  assert.equal(run(1), 'published published')
  assert.equal(run(2, ['uid-a-green']), 'published published')
  assert.ok(handover.hasJoiningPods('a/api'))
  assert.equal(run(3), 'served published')
  assert.equal(run(3 + CALLER_CATCH_UP_MS), 'absent published')
  assert.ok(handover.isIdle)
})

test('a sidecar that never acknowledges delays the switch only until the timeout', () => {
  const { run } = switched()
  assert.equal(run(ACK_TIMEOUT_MS - 1), 'published served')
  assert.equal(run(ACK_TIMEOUT_MS), 'published published')
  assert.equal(run(ACK_TIMEOUT_MS), 'served published')
})

test('switching back leaves no gap, and voids an acknowledgement that was on its way', () => {
  const { handover, select, run } = switched()
  const [outdated] = handover.waiting
  select('blue')
  assert.equal(run(1), 'published absent')
  select('green')
  run(2)
  handover.acknowledge(outdated!)
  assert.equal(run(3), 'published served')
})

test('a leaving pod is not kept once it is unready, or its Service is deleted', () => {
  const { cluster, run } = switched()
  cluster.put(testPod('a/blue', { isReady: false }))
  assert.equal(run(1), 'served served')
  cluster.deleteService('a/api')
  assert.equal(run(2), 'absent absent')
})

test('a new Service is usable with its first endpoint, while another sidecar is still slow', () => {
  const cluster = new TestCluster({ qualifiedNames: true })
  for (const pod of [testPod('a/fast'), testPod('a/slow')])
    cluster.put({ ...pod, metadata: { ...pod.metadata, labels: { ...pod.metadata.labels, app: 'api' } } })
  const handover = new EndpointHandover()
  function run(): boolean[] {
    cluster.sync()
    for (const uid of ['uid-a-fast', 'uid-a-slow']) handover.observe(uid, cluster.model.planOf(uid), 0)
    handover.advance(0, new Set(), () => true)
    return [handover.hasJoiningPods('a/api'), handover.awaitsFirstEndpoint('a/api')]
  }
  run()
  cluster.put(testService('a/api', undefined, { selector: { app: 'api' } }))
  assert.deepEqual(run(), [true, true])
  handover.acknowledge(handover.waiting[0]!)
  assert.deepEqual(run(), [true, true])
  assert.deepEqual(run(), [true, false])
})
