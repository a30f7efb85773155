/**
 * Tests the times in a resource's status, which Argo Rollouts' Consul plugin compares, and the record of its publication.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { silentLogger, systemClock } from '#base'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { CUSTOM_RESOURCE_KINDS, type CustomResourceObject } from '../../definitions/custom-resources.ts'
import { MessageDeduplicator } from '../repeat-filter.ts'
import { failed, ResourceStatusWriter, succeeded, type Verdicts, wasPublished } from './resource-status.ts'

const TRUE = succeeded([])
const [EARLIER, LATER] = ['2026-01-01T00:00:00Z', '2026-01-01T00:00:09Z']

/** @returns a function that reports verdicts on a generation, ten seconds after the previous ones */
async function startWriter(context: TestContext, name: string, { status = {}, hasOlderCrd = false } = {}) {
  const kind = CUSTOM_RESOURCE_KINDS.find((each) => each.kind === name) ?? assert.fail()
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  context.after(() => api.close())
  let wallMs = Date.UTC(2027, 0)
  let object: CustomResourceObject = { metadata: { name: 'api', namespace: 'shop' }, status }
  kube.onPatch = (_, patch: CustomResourceObject) => {
    const { neverPublished: _pruned, ...older } = patch.status ?? {}
    object = { ...object, status: hasOlderCrd ? older : { ...patch.status } }
    return object
  }
  const clock = Object.create(systemClock, { wallMs: { value: () => wallMs } })
  const repeatFilter = new MessageDeduplicator(systemClock)
  const writer = new ResourceStatusWriter(kind, { api, clock, log: silentLogger, repeatFilter })
  return async (generation: number, verdicts: Verdicts) => {
    wallMs += 10_000
    object = { ...object, metadata: { ...object.metadata, generation } }
    writer.track([object])
    writer.note(object, verdicts)
    await writer.write(object)
    return object
  }
}

/** @returns the time of the last sync */
function assertSatisfiesPlugin({ status }: CustomResourceObject): string {
  const synced = status?.conditions?.find(({ type }) => type === 'Synced') ?? assert.fail()
  assert.deepEqual([synced.status, status?.lastSyncedTime], ['True', synced.lastTransitionTime])
  return synced.lastTransitionTime
}

test('the times advance together with each edit, however late the primary responds', async (context) => {
  const report = await startWriter(context, 'ServiceSplitter')
  const first = assertSatisfiesPlugin(await report(1, { Synced: TRUE }))
  assert.equal(assertSatisfiesPlugin(await report(1, { Published: TRUE })), first)
  const edited = await report(2, { Synced: TRUE })
  assert.ok(assertSatisfiesPlugin(edited) > first)
  assert.ok(wasPublished(edited))
})

test('a resource that stays in its cluster has both times, and may adopt no entry', async (context) => {
  for (const reason of ['NotGrantedError', 'ClusterScope', 'ExternallyManagedConfigError'] as const) {
    const report = await startWriter(context, 'ServiceResolver')
    for (const generation of [1, 2]) {
      const object = await report(generation, { Synced: TRUE, Published: failed('no', reason) })
      assertSatisfiesPlugin(object)
      assert.ok(!wasPublished(object))
    }
  }
})

test("an earlier controller's status is corrected without an edit, and still shows the publication", async (context) => {
  const conditions = ['Synced', 'Published'].map((type) => ({
    type,
    ...TRUE,
    lastTransitionTime: EARLIER,
    observedGeneration: 2,
  }))
  const report = await startWriter(context, 'ServiceSplitter', { status: { conditions, lastSyncedTime: LATER } })
  assertSatisfiesPlugin(await report(2, { Synced: TRUE }))
  assert.ok(wasPublished(await report(3, { Synced: TRUE, Published: failed('down', 'PrimaryUnreachable') })))
})

test('unpublished intentions may adopt no entry, even if the CRD lacks the mark', async (context) => {
  const older = await startWriter(context, 'ServiceIntentions', { hasOlderCrd: true })
  assert.ok(!wasPublished(await older(1, { Synced: TRUE })))
  const report = await startWriter(context, 'ServiceIntentions')
  await report(1, { Synced: TRUE })
  assert.ok(!wasPublished(await report(1, { Published: failed('differs', 'ExternallyManagedConfigError') })))
})
