/**
 * Writes go to the etcd leader, whichever member a server reads from and watches, and to the new leader after an
 * election.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import type { EtcdEngine } from '#store'
import { EtcdCluster, type EtcdProcess } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

const WRITES = 40

let cluster: EtcdCluster
before(async () => {
  cluster = await EtcdCluster.start(3)
})
after(() => cluster.stop())

/** Returns the number of Txn requests that a member has received, from its metrics. */
async function asked(member: EtcdProcess): Promise<number> {
  const response = await fetch(`${member.endpoint}/metrics`)
  const line = /^grpc_server_started_total\{grpc_method="Txn",.*\} (\S+)$/m.exec(await response.text())
  return Number(line?.[1] ?? 0)
}

async function write(engine: EtcdEngine): Promise<void> {
  for (let count = 0; count < WRITES; count++) {
    const { ok } = await engine.commit({ writes: [{ key: 'kv/a', value: Buffer.from(String(count)) }] })
    assert.ok(ok)
  }
}

async function assertLeaderIsAsked(engine: EtcdEngine, members: readonly EtcdProcess[]): Promise<void> {
  await eventually(
    'all writes go to the leader',
    async () => {
      const { leader } = await leaderOf(cluster, members)
      const counts = new Map(await Promise.all(members.map(async (each) => [each.name, await asked(each)] as const)))
      await write(engine)
      for (const member of members) {
        const more = (await asked(member)) - (counts.get(member.name) ?? 0)
        if (member === leader) assert.ok(more >= WRITES, `the leader received ${more} requests`)
        else assert.equal(more, 0, 'a follower received requests')
      }
    },
    { timeoutMs: 30_000 },
  )
}

test('writes go to the etcd leader, and to the new leader after a failover', async () => {
  const { leader, followers } = await leaderOf(cluster)
  const endpoints = [...followers, leader].map(({ endpoint }) => endpoint)
  const engine = await openEngine(endpoints, 'writes/', 's1')
  try {
    await assertLeaderIsAsked(engine, cluster.members)
    await leader.signal('SIGKILL')
    await write(engine)
    await assertLeaderIsAsked(engine, followers)
  } finally {
    await engine.close()
  }
})
