/**
 * Tests the objects and the advice of `hanse k8s verify` for clusters that share a datacenter.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { TestCallResult } from '#client'
import { ControllerSettings } from '#kubernetes'
import { FakeCluster, podIn } from '../testing/fake-cluster.ts'
import { remoteCallCheck } from './checks.ts'
import { assertNamespaceHasNoServices } from './test-namespace.ts'
import { denyIntentions, routingResources } from './test-objects.ts'
import { siteOf, type TestRun } from './test-run.ts'

const tools = new FakeCluster()
const clusters = [{ datacenter: 'dc1' }, { datacenter: 'dc1', cluster: 'b' }, { datacenter: 'dc2', cluster: 'c' }]
  .map((each) => ControllerSettings.of(each))
  .map((settings, at, all) => ({
    tools,
    settings,
    site: siteOf(settings, all),
    client: podIn('Running', 'test/client'),
    server: podIn('Running', 'test/server', { podIP: `192.0.2.${at}` }),
  }))
const run: TestRun = {
  clock: systemClock,
  random: systemRandom,
  signal: tools.signal,
  print: assert.fail,
  report: () => assert.fail(),
  id: 'id',
  namespace: 'test',
  labels: {},
  sites: clusters.map(({ site }) => site),
  startMs: 0,
  retryMs: 0,
  idleMs: 0,
  lifetimeMs: 0,
}

test('a call to another cluster can reach only its server, and no resource occurs twice', () => {
  assert.deepEqual(
    run.sites.map(({ name }) => name),
    ['dc1', 'dc1/b', 'dc2'],
  )
  const resources = [...routingResources(run), ...denyIntentions(run)]
  assert.equal(new Set(resources.map(({ kind, metadata }) => `${kind}/${metadata.name}`)).size, resources.length)
  assert.deepEqual(
    resources.flatMap(({ spec }) => ('redirect' in spec ? [spec.redirect] : [])),
    [
      { service: 'server', datacenter: 'dc1' },
      { service: 'server2', datacenter: 'dc1' },
      { service: 'server', datacenter: 'dc2' },
    ],
  )
})

test('the pod network is blamed only if a direct connection fails too', async () => {
  const causeAfter = async (Step: string) => {
    tools.exec = async () => ({ Results: [{ Step, Text: 'no route to host' }] })
    return (
      (await remoteCallCheck(clusters[0]!, run, clusters[1]!).judge(TestCallResult.of({ Text: '503' }))).cause ?? ''
    )
  }
  assert.match(await causeAfter('connect'), /cannot reach the pod IP 192.0.2.1 in dc1\/b.*no route to host/)
  assert.doesNotMatch(await causeAfter('response'), /pod IP/)
})

test('a namespace that has services in another cluster is refused', async () => {
  tools.api = () => ({ consul: [], 'test-2_server': [] })
  const cluster = clusters[0]!
  await assertNamespaceHasNoServices(cluster, run)
  await assert.rejects(
    assertNamespaceHasNoServices(cluster, { ...run, namespace: 'test-2' }),
    /already has services in dc1/,
  )
})
