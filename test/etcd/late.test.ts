/**
 * A request that reaches etcd long after it timed out and was retried elsewhere does not undo later acknowledged
 * writes.
 */
import assert from 'node:assert/strict'
import { connect, createServer, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import type { EtcdEngine, KeyValueRecord } from '#store'
import { committed, loaded, put } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

/** Number of commits after the late request arrives, to be sure that etcd has processed it. */
const LATER_COMMITS = 20

let cluster: EtcdCluster

before(async () => {
  cluster = await EtcdCluster.start(3)
})
after(() => cluster.stop())

/** Starts a proxy to a member that can delay requests. */
async function slowWay(endpoint: string) {
  const port = Number(new URL(endpoint).port)
  const callers = new Set<Socket>()
  let isHeld = false
  let received = 0
  const server = createServer((caller) => {
    const member = connect(port, '127.0.0.1')
    callers.add(caller)
    caller.on('error', () => {}).on('close', () => member.destroy())
    member.on('error', () => {}).on('close', () => caller.destroy())
    member.on('data', (data) => {
      received += data.length
    })
    caller.pipe(member).pipe(caller)
    if (isHeld) caller.pause()
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  return {
    endpoint: `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`,
    received: () => received,
    hold(hold: boolean) {
      isHeld = hold
      for (const caller of callers) hold ? caller.pause() : caller.resume()
    },
    stop() {
      for (const caller of callers) caller.destroy()
      server.close()
    },
  }
}

async function textAt(engine: EtcdEngine, key: string): Promise<string | undefined> {
  const found = (await loaded(engine)).records.find((record) => record.key === key)
  return found && Buffer.from(found.value).toString()
}

test('a restore whose last batch arrives late undoes no write acknowledged after the restore', async () => {
  const { leader, followers } = await leaderOf(cluster)
  const way = await slowWay(leader.endpoint)
  const other = await openEngine(cluster.endpoints, 'late/', 's1')
  const restorer = await openEngine([...followers.map(({ endpoint }) => endpoint), way.endpoint], 'late/', 's2')
  await eventually('writes go to the leader', async () => {
    const before = way.received()
    await committed(restorer, { writes: [put('k', 'before')] })
    assert.ok(way.received() > before)
  })
  async function* snapshot(): AsyncGenerator<readonly KeyValueRecord[]> {
    yield [{ key: 'k', value: Buffer.from('of the snapshot') }]
    way.hold(true)
  }
  await restorer.replaceAll(snapshot())
  await eventually('the other server writes again', () => committed(other, { writes: [put('k', 'after')] }))
  const before = way.received()
  way.hold(false)
  await eventually('the leader has received the delayed batch', () => assert.ok(way.received() > before))
  for (let at = 0; at < LATER_COMMITS; at++) await committed(other, { writes: [put('later', String(at))] })
  assert.equal(await textAt(other, 'k'), 'after')
  await Promise.all([other.close(), restorer.close()])
  way.stop()
})
