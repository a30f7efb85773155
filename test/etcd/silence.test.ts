/**
 * etcd acknowledges a write and dies before it sends the watch event: the writer does not block until etcd is back.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { hasErrorCode, loaded } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { leaderOf } from './admin.ts'
import { FatalWay } from './answer-and-die.ts'
import { openEngine } from './storm.ts'

let cluster: EtcdCluster
before(async () => {
  cluster = await EtcdCluster.start(1)
})
after(() => cluster.stop())

test('an acknowledged write without a watch event times out with STORE_UNREACHABLE, and is visible later', async () => {
  const { leader } = await leaderOf(cluster)
  const way = new FatalWay(leader.endpoint, 'the last words')
  await way.open()
  const engine = await openEngine([way.endpoint], 'silence/', 's1')
  try {
    const write = (key: string, text: string) => engine.commit({ writes: [{ key, value: Buffer.from(text) }] })
    await write('kv/a', 'one')
    await assert.rejects(write('kv/a', 'the last words'), hasErrorCode('STORE_UNREACHABLE'))
    assert.ok(way.broken, 'etcd has acknowledged the write')
    await way.open()
    await eventually('writes resume', () => write('kv/b', 'two'), { timeoutMs: 30_000 })
    const { records } = await loaded(engine)
    assert.deepEqual(
      records.map(({ key, value }) => [key, Buffer.from(value).toString()]),
      [
        ['kv/a', 'the last words'],
        ['kv/b', 'two'],
      ],
    )
  } finally {
    await engine.close()
    way.close()
  }
})
