/**
 * A registration on a lagging server is applied in full, including parts that looked unchanged in its stale state.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HealthCheck } from '#codec'
import { openMemoryStore } from '#store'
import { lagging } from '../../store/testing/lagging-fixture.ts'
import { catalog } from '../index.ts'
import { type Federation, federation } from '../testing/fixture.ts'

function register(server: Federation, statuses: Readonly<Record<string, string>>): Promise<unknown> {
  const Checks = Object.entries(statuses).map(([CheckID, Status]) => HealthCheck.of({ CheckID, Status }))
  const args = catalog.register.args.of({ Node: 'n1', Address: '192.0.2.1', Checks })
  return server.of('dc1').endpoints.call(catalog.register, args)
}

test('a check that another server just changed is written, although it looks unchanged locally', async (t) => {
  const inner = await openMemoryStore()
  const first = await federation(['dc1'], { engine: inner })
  await register(first, { disk: 'critical', load: 'passing' })
  const { engine, committing, resume: letGo } = lagging(inner)
  const late = await federation(['dc1'], { engine })
  t.after(async () => {
    await Promise.all([first.close(), late.close()])
    await inner.close()
  })
  await register(first, { disk: 'passing' })
  const registering = register(late, { disk: 'critical', load: 'warning' })
  await committing
  letGo()
  await registering
  const { value: checks } = first.of('dc1').state.read((tx) => tx.checks.ofNode('n1'))
  assert.deepEqual(
    checks.map(({ Status }) => Status),
    ['critical', 'warning'],
  )
})
