/**
 * Tests pointing a secondary at a different primary datacenter. A primary of the same cluster is replicated
 * immediately. Any other needs follow-primary, because the secondary may hold the last copy of the former primary's
 * data.
 */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, test } from 'node:test'
import { FollowedPrimary, FollowPrimaryRequest, IndexedCARoots, ServiceDefaults } from '#codec'
import { followPrimary } from '#endpoints'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { dependencies, type ReplicatingPair, replicatingPair } from './replication/testing/replication-fixture.ts'

const [FORMER, OTHER] = ['11111111-1111-1111-1111-111111111111', '22222222-2222-2222-2222-222222222222']

let dc1: ReplicatingPair['dc1']
let dc2: ReplicatingPair['dc2']
let copies: ReplicatingPair['copies']
let close: ReplicatingPair['close']

beforeEach(async () => {
  ;({ dc1, dc2, copies, close } = await replicatingPair())
  await dc2.state.write((tx) => {
    tx.putCaRoots(StoredRoots.of({ ClusterID: FORMER }))
    tx.putFollowedPrimary(FollowedPrimary.of({ Datacenter: 'dc0', ClusterID: FORMER, EndIsNoted: true }))
    tx.putConfigEntry(ServiceDefaults.of({ Name: 'web', Protocol: 'http' }))
  })
})
afterEach(() => close())

const become = (ClusterID: string) => dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID })))
const entriesOf = ({ state }: ReplicatingPair['dc1']) => state.read((tx) => tx.federationEntries.all().length).value
const isCopied = () =>
  eventually('the primary is replicated', () => copies.status['config-entries']?.lastSuccessWallMs !== undefined)

test('a primary of the same cluster is replicated immediately', async () => {
  await become(FORMER)
  copies.start(dc2.endpoints)
  await isCopied()
  assert.equal(entriesOf(dc2), 0)
})

test('data replicated from another cluster stays until follow-primary, and can be kept', async () => {
  await become(OTHER)
  copies.start(dc2.endpoints)
  await eventually('replication is blocked', () => {
    const { lastError = '' } = copies.status['config-entries'] ?? {}
    assert.match(
      lastError,
      new RegExp(`it is cluster "${OTHER}", but the local data was replicated from cluster "${FORMER}"`),
    )
  })
  assert.equal(entriesOf(dc2), 1)
  // Returning to the former primary needs no confirmation.
  await new PrimaryIdentityGuard({ primaryDatacenter: 'dc0' }, { ...dependencies, state: dc2.state }).check(
    IndexedCARoots.of({ TrustDomain: `${FORMER}.consul` }),
  )
  copies.wake()
  await eventually('the primary is offered again', () => {
    assert.equal(dc2.state.read((tx) => tx.followedPrimary()?.Offered).value, OTHER)
  })
  await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: OTHER, Keep: true }))
  await isCopied()
  assert.deepEqual([entriesOf(dc1), entriesOf(dc2)], [1, 1])
})
