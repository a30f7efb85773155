/**
 * Tests a primary that responds before it has the CA that identifies it. A secondary's local data stays, even if it
 * never had a CA either, and a new datacenter replicates immediately.
 */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, test } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { FederationState, ServiceDefaults } from '#codec'
import { StoredRoots } from '#state'
import { eventually } from '../../../test/support/eventually.ts'
import { type Datacenter, type Federation, federation } from '../../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from './primary-identity.ts'
import type { ReplicationManager } from './replicators.ts'
import { createReplicators } from './testing/replication-fixture.ts'

const CLUSTER = '22222222-2222-2222-2222-222222222222'
let both: Federation
let dc1: Datacenter
let dc2: Datacenter
let identity: PrimaryIdentityGuard
let copies: ReplicationManager

beforeEach(async () => {
  both = await federation(['dc1', 'dc2'])
  dc1 = both.of('dc1')
  dc2 = both.of('dc2')
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }
  identity = new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...dependencies, state: dc2.state })
  copies = createReplicators(dc2.state, dependencies)
  await write(dc1, 'of-primary')
})
afterEach(async () => {
  copies.stop()
  await both.close()
})

const write = ({ state }: Datacenter, Name: string) =>
  state.write((tx) => void tx.putConfigEntry(ServiceDefaults.of({ Name, Protocol: 'http' })))
const getAuthority = () => dc1.state.write((tx) => void tx.putCaRoots(StoredRoots.of({ ClusterID: CLUSTER })))
const entries = () =>
  dc2.state.read((tx) =>
    tx.federationEntries
      .ofKind('service-defaults')
      .map(({ Name }) => Name)
      .sort(),
  ).value
const error = () => copies.status['config-entries']?.lastError ?? ''

test('local data of a datacenter without connect stays until follow-primary', async () => {
  await write(dc2, 'own')
  copies.start(dc2.endpoints)
  await eventually('replication is blocked', () =>
    assert.match(error(), /created in this datacenter: 1 other config entry$/),
  )
  assert.equal(identity.unacceptedPrimary, undefined, 'no primary is offered')
  await getAuthority()
  copies.wake()
  await eventually('the primary is offered', () => assert.equal(identity.unacceptedPrimary?.Offered, CLUSTER))
  assert.deepEqual(entries(), ['own'])
})

test('a new datacenter replicates immediately, and needs no confirmation once the CA exists', async () => {
  copies.start(dc2.endpoints)
  await eventually('the entry is replicated', () => assert.deepEqual(entries(), ['of-primary']))
  await write(dc1, 'second')
  await eventually('the second entry is replicated', () => assert.deepEqual(entries(), ['of-primary', 'second']))
  await getAuthority()
  await write(dc1, 'third')
  await eventually('the third entry is replicated', () =>
    assert.deepEqual(entries(), ['of-primary', 'second', 'third']),
  )
  assert.equal(dc2.state.read((tx) => tx.followedPrimary()?.ClusterID).value, CLUSTER)
  assert.equal(error(), '')
})

test('a datacenter that replicated from a primary without connect under an earlier release keeps replicating', async () => {
  await write(dc2, 'copied')
  const told = FederationState.of({ Datacenter: 'dc2' })
  for (const { state } of [dc1, dc2]) await state.write((tx) => void tx.putFederationState(told))
  copies.start(dc2.endpoints)
  await eventually('the entry is replicated', () => assert.deepEqual(entries(), ['of-primary']))
})
