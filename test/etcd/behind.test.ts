/**
 * A slow or paused server loads a complete state, whatever other servers write or restore in the meantime.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { committed, loaded, put, StreamMirror, textOf } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { openEngine } from './storm.ts'

const COUNTER = fileURLToPath(new URL('./counter.ts', import.meta.url))
const REPLACER = fileURLToPath(new URL('./replacer.ts', import.meta.url))
const PREFIX = 'behind/'
/** More batches than the engine retains for late subscribers. */
const COUNT = 1_500
/** Large enough that a page holds only a few values. */
const LARGE = 'x'.repeat(262_144)
const RECORDS = 160

let cluster: EtcdCluster

before(async () => {
  cluster = await EtcdCluster.start(1)
})
after(() => cluster.stop())

test("a subscription from a load's revision receives the writes made during the load", async () => {
  const engine = await openEngine(cluster.endpoints, PREFIX, 's1')
  for (let at = 0; at < RECORDS; at++) await committed(engine, { writes: [put(`k/${at}`, LARGE)] })
  const follower = new StreamMirror()
  let isFirst = true
  const { revision } = await engine.load(() => {
    if (isFirst) execFileSync(process.execPath, [COUNTER, PREFIX, String(COUNT), ...cluster.endpoints])
    isFirst = false
  })
  engine.subscribe(revision, follower.onBatch, follower.onLost)
  await eventually('the subscriber has all writes', () => {
    assert.equal(follower.lost, undefined)
    assert.equal(textOf(follower.records.get('count')?.value ?? null), String(COUNT))
  })
  await engine.close()
})

test('an engine that has not yet seen a restore loads the restored data, not an empty store', async () => {
  const engine = await openEngine(cluster.endpoints, 'replaced/', 's1')
  await committed(engine, { writes: [put('old', '1')] })
  const before = await loaded(engine)
  execFileSync(process.execPath, [REPLACER, 'replaced/', 'new', ...cluster.endpoints])
  const after = await loaded(engine)
  assert.deepEqual(
    after.records.map(({ key }) => key),
    ['new'],
  )
  assert.ok(after.revision > before.revision)
  await engine.close()
})
