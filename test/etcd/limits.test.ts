/**
 * etcd at its quota: writes fail with STORE_FULL, reads continue, and writes resume once there is space.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCodeOf } from '#base'
import {
  committed,
  content,
  follow,
  hasErrorCode,
  inBatches,
  loaded,
} from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { leaderOf, makeRoom } from './admin.ts'
import { openEngine } from './storm.ts'

const QUOTA_BYTES = 8 * 1024 * 1024
const VALUE_BYTES = 256 * 1024
const KEYS = 4
const SMALL_RECORDS = 20
const LARGE_RECORDS = 100
const LARGE_BYTES = 10_000
/** Fits 16 large records, but not all of them. */
const REPLY_BYTES = 200_000
const MAX_WRITES = 200

test('an engine loads large records after small ones, even if together they exceed the response size limit', async () => {
  const cluster = await EtcdCluster.start(1)
  try {
    const engine = await openEngine(cluster.endpoints, 'large/', 's1', { maxReplyBytes: REPLY_BYTES })
    const number = (at: number) => String(at).padStart(3, '0')
    const small = Array.from({ length: SMALL_RECORDS }, (_, at) => content(`a/${number(at)}`, 'small'))
    const large = Array.from({ length: LARGE_RECORDS }, (_, at) => ({
      key: `k/${number(at)}`,
      value: Buffer.alloc(LARGE_BYTES, at),
    }))
    await engine.replaceAll(inBatches(small, large))
    const { records } = await loaded(engine)
    assert.deepEqual(
      records.map(({ key, value }) => ({ key, value: Buffer.from(value) })),
      [...small, ...large].map(({ key, value }) => ({ key, value: Buffer.from(value) })),
    )
    await engine.close()
  } finally {
    await cluster.stop()
  }
})

test("at etcd's quota an engine rejects writes with STORE_FULL, still reads, and resumes writes when there is space", async () => {
  const cluster = await EtcdCluster.start(3, { args: ['--quota-backend-bytes', String(QUOTA_BYTES)] })
  try {
    await leaderOf(cluster)
    const [one, two] = [
      await openEngine(cluster.endpoints, 'full/', 's1'),
      await openEngine(cluster.endpoints, 'full/', 's2'),
    ]
    const lease = one.lease('duty', { ttlMs: 2_000, holder: 's1' })
    await lease.acquire()
    const { follower } = follow(two, (await loaded(two)).revision)
    const fill = async (): Promise<unknown> => {
      for (let at = 0; at < MAX_WRITES; at++) {
        const value = Buffer.alloc(VALUE_BYTES, at)
        // Reuse the same keys, so that history fills etcd.
        const tried = await one.commit({ writes: [{ key: `k/${at % KEYS}`, value }] }).catch((error: unknown) => error)
        if (errorCodeOf(tried) !== undefined) return tried
      }
      return undefined
    }
    assert.partialDeepStrictEqual(await two.usage?.(), { limitBytes: QUOTA_BYTES, isFull: false })
    assert.equal(errorCodeOf(await fill()), 'STORE_FULL')
    await eventually('the alarm is reported', async () => assert.equal((await two.usage?.())?.isFull, true))
    const before = await loaded(two)
    assert.equal(before.records.length, KEYS)
    await assert.rejects(two.commit({ writes: [{ key: 'k/0', value: Buffer.alloc(1) }] }), hasErrorCode('STORE_FULL'))
    assert.equal(await one.barrier(), await two.barrier())
    await eventually('reads are fresh', () => assert.ok(two.staleMs() < 2_000))
    assert.deepEqual((await loaded(two)).records, before.records)

    await makeRoom(cluster)
    await eventually('the alarm is gone', async () => assert.equal((await two.usage?.())?.isFull, false))
    await eventually('there is room again', () =>
      committed(two, { writes: [{ key: 'after', value: Buffer.alloc(1) }] }),
    )
    await committed(one, { writes: [{ key: 'after', value: Buffer.alloc(2) }] })
    await two.barrier()
    assert.deepEqual(follower.sorted(), (await loaded(one)).records)
    await lease.acquire()
    assert.equal(await two.lease('duty', { ttlMs: 2_000, holder: 's2' }).holder(), 's1')
    await Promise.all([one.close(), two.close()])
  } finally {
    await cluster.stop()
  }
})
