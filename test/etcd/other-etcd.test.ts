/**
 * A different etcd appears behind the same endpoint: the engine rejects it with STORE_OTHER_ETCD and never trusts its
 * data.
 */
import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { errorCodeOf } from '#base'
import type { EtcdEngine } from '#store'
import { committed, follow, hasErrorCode, loaded, put, textOf } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster, type EtcdProcess } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { ask, leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

const PREFIX = 'other/'

/** Writes unrelated keys until the revision exceeds the revision that the engine has seen. */
async function overtake(member: EtcdProcess, revision: number): Promise<void> {
  for (let at = 0; at <= revision + 20; at++) await ask(member, 'kv/put', { key: 'eA==', value: 'eA==' })
}

/** Replacements for the killed etcd. `copy` is a directory with an older state of the original. */
const OTHERS: Readonly<Record<string, (member: EtcdProcess, copy: string, revision: number) => Promise<void>>> = {
  'an empty etcd': async (member) => member.start(),
  'an empty etcd with a higher revision': async (member, _, revision) => {
    member.start()
    await eventually('etcd responds', () => overtake(member, revision))
  },
  'an etcd that another server has initialized': async (member, _, revision) => {
    member.start()
    await eventually('etcd responds', () => overtake(member, revision))
    const other = await openEngine([member.endpoint], PREFIX, 's2')
    await committed(other, { writes: [put('a', 'of another'), put('b', 'of another')] })
    await other.close()
  },
  'another cluster': async (member) => member.start(['--initial-cluster-token', 'another']),
  'an older copy of the data': async (member, copy) => {
    cpSync(copy, member.dataDir, { recursive: true })
    member.start()
  },
}

async function stop(member: EtcdProcess): Promise<void> {
  await member.signal('SIGKILL')
}

for (const [what, replace] of Object.entries(OTHERS)) {
  test(`an engine rejects ${what} in place of its etcd, keeps serving, and resumes when the original is back`, async () => {
    const cluster = await EtcdCluster.start(1)
    let engine: EtcdEngine | undefined
    try {
      const { leader: member } = await leaderOf(cluster)
      const copy = `${member.dataDir}-old`
      const own = `${member.dataDir}-own`
      engine = await openEngine(cluster.endpoints, PREFIX, 's1')
      await committed(engine, { writes: [put('a', 'old')] })
      await stop(member)
      cpSync(member.dataDir, copy, { recursive: true })
      member.start()
      const held = engine
      await eventually('the engine writes again', () => committed(held, { writes: [put('a', 'new')] }))
      const { follower } = follow(engine, (await loaded(engine)).revision)
      const revision = await committed(engine, { writes: [put('b', 'new')] })

      await stop(member)
      cpSync(member.dataDir, own, { recursive: true })
      rmSync(member.dataDir, { recursive: true })
      await replace(member, copy, revision)
      await leaderOf(cluster)
      await assert.rejects(engine.commit({ writes: [put('a', 'astray')] }), hasErrorCode('STORE_OTHER_ETCD'))
      await assert.rejects(engine.barrier(), hasErrorCode('STORE_OTHER_ETCD'))
      await assert.rejects(
        engine.load(() => {}),
        hasErrorCode('STORE_OTHER_ETCD'),
      )
      await delay(2_500)
      await assert.rejects(engine.barrier(), hasErrorCode('STORE_OTHER_ETCD'))
      assert.ok(engine.staleMs() > 2_000, `the engine reports a staleness of ${engine.staleMs()} ms`)
      assert.equal(errorCodeOf(follower.lost), undefined, 'subscribers were told to reload from the wrong etcd')
      assert.equal(follower.batches.length, 1, 'subscribers received foreign data')

      await member.signal('SIGKILL')
      rmSync(member.dataDir, { recursive: true })
      cpSync(own, member.dataDir, { recursive: true })
      member.start()
      await eventually('the engine resumes', () => held.barrier())
      assert.ok((await committed(engine, { writes: [put('c', 'new')] })) > revision)
      assert.deepEqual(
        follower.batches.flatMap(({ changes }) => changes.map(({ key, value }) => [key, textOf(value)])),
        [
          ['b', 'new'],
          ['c', 'new'],
        ],
      )
      assert.ok(engine.staleMs() < 2_000)
    } finally {
      await engine?.close()
      await cluster.stop()
    }
  })
}

test('an engine skips an endpoint that belongs to another etcd cluster', async () => {
  const [cluster, foreign] = [await EtcdCluster.start(1), await EtcdCluster.start(1)]
  try {
    await Promise.all([leaderOf(cluster), leaderOf(foreign)])
    const engine = await openEngine([...cluster.endpoints, ...foreign.endpoints], PREFIX, 's1')
    await committed(engine, { writes: [put('a', '1')] })
    await cluster.members[0]?.signal('SIGKILL')
    await assert.rejects(engine.commit({ writes: [put('a', 'astray')] }), (error) =>
      ['STORE_OTHER_ETCD', 'STORE_UNREACHABLE'].includes(errorCodeOf(error) ?? ''),
    )
    cluster.members[0]?.start()
    await eventually('the engine resumes', () => committed(engine, { writes: [put('a', '2')] }))
    await engine.close()
  } finally {
    await Promise.all([cluster.stop(), foreign.stop()])
  }
})
