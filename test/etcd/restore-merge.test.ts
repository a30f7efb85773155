/**
 * A restore on etcd keeps trust that another server writes or deletes while the restore is being stored.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { DirEntry } from '#codec'
import { State, type WriteTx } from '#state'
import type { KeyValueRecord } from '#store'
import { EtcdCluster } from '../support/etcd.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

test('a restore merges again after a concurrent change of trust, but not of data', async (t) => {
  const cluster = await EtcdCluster.start(1)
  const closers: (() => Promise<unknown>)[] = [() => cluster.stop()]
  t.after(async () => {
    for (const close of closers) await close()
  })
  await leaderOf(cluster)
  const open = async (name: string) => {
    const engine = await openEngine(cluster.endpoints, 'merge/', name)
    const state = await State.open({
      engine,
      clock: systemClock,
      log: silentLogger,
      metrics: new Metrics(),
      datacenter: 'dc1',
    })
    closers.unshift(() => state.close().then(() => engine.close()))
    return state
  }
  const [restorer, other] = [await open('s1'), await open('s2')]
  await other.write((tx) => tx.putTrustSecret('invitation', 'unused'))
  const records: KeyValueRecord[] = []
  const { index } = await restorer.dump((batch) => records.push(...batch))
  const races = [
    (tx: WriteTx) => tx.putTrustSecret('credential', 'new'),
    (tx: WriteTx) => tx.deleteTrustSecret('invitation'),
    (tx: WriteTx) => tx.putKv(DirEntry.of({ Key: 'lost' })),
  ]
  let merges = 0
  async function* dump() {
    const race = races[merges - 1]
    if (race) await other.write(race)
    yield records
  }
  const restore = () =>
    restorer.restoreMerged(dump, index, (draft) => {
      draft.relyOn('trustSecrets')
      draft.keep('trustSecrets')
      return ++merges
    })
  assert.equal(await restore(), 3)
  assert.equal(await restore(), 4)
  await other.consistent()
  const { value } = other.read((tx) => [tx.trustSecrets.withPrefix('').map(({ Name }) => Name), tx.kv.get('lost')])
  assert.deepEqual(value, [['credential'], undefined])
})
