/**
 * Tests that `hanse k8s verify` goes on with a cluster's own resources while the primary is unreachable.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock, systemRandom } from '#base'
import { ControllerSettings } from '#kubernetes'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { applyConfig } from './test-config.ts'
import { RESOURCE_KINDS } from './test-namespace.ts'
import { siteOf, type TestRun } from './test-run.ts'

async function outcomeIn(count: number, ...conditions: readonly object[]) {
  const tools = new FakeCluster()
  const resource = { kind: 'ServiceSplitter', metadata: { name: 'split', namespace: 'test' }, status: { conditions } }
  tools.objects[RESOURCE_KINDS] = [resource]
  const settings = ControllerSettings.of({ datacenter: 'dc2' })
  const site = siteOf(settings, [settings])
  const levels: string[] = []
  const run: TestRun = {
    ...{ id: 'a', namespace: 'test', labels: {}, sites: [site], startMs: 1, retryMs: 1, idleMs: 0, lifetimeMs: 1 },
    ...{ clock: systemClock, random: systemRandom, signal: tools.signal, print: () => {} },
    report: ({ level }) => void levels.push(level),
  }
  const { holders, hasRouting } = await applyConfig(
    Array.from({ length: count }, () => ({ tools, settings, site })),
    run,
  )
  return [holders.length, hasRouting, levels]
}

const outcomeWith = (...conditions: readonly object[]) => outcomeIn(1, ...conditions)

test("the next cluster gets no resources while the primary's publication is pending", async () => {
  const conditions = [
    { type: 'Synced', status: 'True' },
    { type: 'Published', status: 'Unknown', reason: 'Pending', message: 'pending' },
  ]
  assert.deepEqual(await outcomeIn(1, ...conditions), [1, true, []])
  assert.deepEqual(await outcomeIn(2, ...conditions), [0, false, ['problem']])
})

test('resources that are synced but not published are enough for one cluster', async () => {
  const synced = { type: 'Synced', status: 'True' }
  const unpublished = (reason: string) => ({ type: 'Published', status: 'False', reason, message: reason })
  assert.deepEqual(await outcomeWith(synced, unpublished('PrimaryUnreachable')), [1, true, ['warning']])
  assert.deepEqual(await outcomeWith(synced, unpublished('NotGrantedError')), [1, true, []])
  assert.deepEqual(await outcomeWith({ ...unpublished('NotGrantedError'), type: 'Synced' }), [1, false, []])
})
