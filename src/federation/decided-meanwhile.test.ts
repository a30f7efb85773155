/**
 * Tests `follow-primary -keep` during a replication round: kept data must never disappear from the secondary.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { FollowPrimaryRequest } from '#codec'
import { configEntry, followPrimary } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import { StoredRoots } from '#state'
import { eventually } from '../../test/support/eventually.ts'
import { federation } from '../endpoints/testing/datacenters-fixture.ts'
import { PrimaryIdentityGuard } from './replication/primary-identity.ts'
import { createReplicators } from './replication/testing/replication-fixture.ts'

const [FORMER, PRIMARY] = ['11111111-1111-1111-1111-111111111111', '22222222-2222-2222-2222-222222222222']
const denial = normalizeAndHashEntry(
  decodeEntryValue({ Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'deny' }] }),
)

test('a kept deny intention stays in effect even if a stale list from the primary arrives after follow-primary', async () => {
  const both = await federation(['dc1', 'dc2'])
  const [dc1, dc2] = [both.of('dc1'), both.of('dc2')]
  const dependencies = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics() }
  await dc1.state.write((tx) => [tx.putCaRoots(StoredRoots.of({ ClusterID: FORMER })), tx.putConfigEntry(denial)])
  const isThere = () => dc2.state.read((tx) => tx.federationEntries.get('service-intentions', 'db')).value !== undefined
  const identity = new PrimaryIdentityGuard({ primaryDatacenter: 'dc1' }, { ...dependencies, state: dc2.state })
  const copies = createReplicators(dc2.state, dependencies)
  // The primary gets another cluster's data, and one list response is delayed until after follow-primary.
  let isOther = false
  const decided = Promise.withResolvers<void>()
  const held = Promise.withResolvers<void>()
  const handle = dc1.endpoints.handle.bind(dc1.endpoints)
  dc1.endpoints.handle = async (method, ...rest) => {
    const answer = await handle(method, ...rest)
    if (method !== configEntry.listAll.name || !isOther) return answer
    held.resolve()
    await decided.promise
    return answer
  }
  copies.start(dc2.endpoints)
  try {
    await eventually('the deny intention is replicated', isThere)
    isOther = true
    await dc1.state.write((tx) => {
      tx.deleteConfigEntry('service-intentions', 'db')
      tx.putCaRoots(StoredRoots.of({ ClusterID: PRIMARY }))
    })
    await held.promise
    const copiedMs = copies.status['config-entries']?.lastSuccessWallMs ?? 0
    await assert.rejects(identity.confirm(dc2.endpoints, new AbortController().signal), { code: 'PRIMARY_REPLACED' })
    await dc2.endpoints.call(followPrimary, FollowPrimaryRequest.of({ ClusterID: PRIMARY, Keep: true }))
    let wasAway = false
    const watch = () => {
      const { value, watch: next } = dc2.state.read((tx) => tx.federationEntries.all().length)
      wasAway ||= value === 0
      next.onFire(watch)
    }
    watch()
    decided.resolve()
    await eventually('the primary is replicated', () => {
      assert.ok((copies.status['config-entries']?.lastSuccessWallMs ?? 0) > copiedMs)
    })
    assert.ok(isThere() && !wasAway)
  } finally {
    copies.stop()
    await both.close()
  }
})
