/**
 * Tests which blocks replication copies and deletes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IntentionBlock } from '#codec'
import { configEntry, federationState } from '#endpoints'
import { eventually } from '../../../test/support/eventually.ts'
import { federation } from '../../endpoints/testing/fixture.ts'
import { blockReplicationSpec } from './intention-blocks.ts'
import { ReplicationFence } from './replication-term.ts'
import { createReplicators, dependencies } from './testing/replication-fixture.ts'

const block = (SourceName: string, Local = false) => IntentionBlock.of({ SourceName, DestinationName: '*', Local })

test("replication follows the primary's blocks, and keeps those that this datacenter has set", async (t) => {
  const world = await federation(['dc1', 'dc2'])
  t.after(() => world.close())
  const { state } = world.of('dc2')
  const spec = blockReplicationSpec(state, () => assert.fail())
  const round = {
    signal: new AbortController().signal,
    internal: true,
    since: await new ReplicationFence(state).begin(),
    confirmPrimary: async () => {},
    onUnreadable: () => assert.fail(),
  } as const
  const replicate = async (...remote: readonly IntentionBlock[]) => {
    await spec.apply(spec.compare(spec.local(), remote, 0), round)
    assert.deepEqual(spec.compare(spec.local(), remote, 0), { deletions: [], upserts: [] })
    const all = state.read((tx) => tx.intentionBlocks.all()).value
    return all.map(({ SourceName, Local }) => (Local ? `${SourceName} (local)` : SourceName))
  }
  await state.write((tx) => [block('own', true), block('alone'), block('shared')].map(tx.putIntentionBlock))

  assert.deepEqual(await replicate(block('shared'), block('new'), block('theirs', true)), [
    'alone (local)',
    'new',
    'own (local)',
    'shared',
  ])
  assert.deepEqual(await replicate(), ['alone (local)', 'own (local)'])
})

test('the rounds for a primary without blocks do not show that the gateways work', async (t) => {
  const world = await federation(['dc1', 'dc2'])
  const { state, endpoints } = world.of('dc2')
  const locator = { replicationSucceeded: t.mock.fn(), replicationFailed() {} }
  const copies = createReplicators(state, {
    ...dependencies,
    locator,
    primaryLacks: (each) => each === 'hanseExtensions',
  })
  t.after(() => {
    copies.stop()
    return world.close()
  })
  for (const { name } of [configEntry.listAll, federationState.list]) world.failing.set(name, 'not now')
  copies.start(endpoints)
  await eventually('a round of blocks ends', () => copies.status['blocks']?.lastSuccessWallMs !== undefined)
  assert.equal(locator.replicationSucceeded.mock.callCount(), 0)
})
