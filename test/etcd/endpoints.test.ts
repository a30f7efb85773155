/**
 * Unresponsive endpoints and members without a leader: the engine tries other endpoints, and reports a specific error
 * if none works.
 */
import assert from 'node:assert/strict'
import { createServer, type Server, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import { committed, follow, hasErrorCode, loaded, put } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { leaderOf } from './admin.ts'
import { openEngine } from './storm.ts'

let cluster: EtcdCluster
let silent: Server
const sockets = new Set<Socket>()
let refused = ''

before(async () => {
  const [silentPort, refusedPort] = await findFreePorts(2)
  refused = `http://127.0.0.1:${refusedPort}`
  silent = createServer((socket) => {
    sockets.add(socket)
    socket.on('error', () => {})
  }).listen(silentPort, '127.0.0.1')
  cluster = await EtcdCluster.start(3)
  await leaderOf(cluster)
})
after(async () => {
  for (const socket of sockets) socket.destroy()
  silent.close()
  await cluster.stop()
})

function silentEndpoint(): string {
  const address = silent.address()
  return `http://127.0.0.1:${typeof address === 'object' ? address?.port : 0}`
}

for (const first of ['refused', 'silent', 'both'] as const) {
  test(`an engine opens and writes when its first endpoints are ${first}`, async () => {
    const broken = { refused: [refused], silent: [silentEndpoint()], both: [refused, silentEndpoint()] }[first]
    const engine = await openEngine([...broken, ...cluster.endpoints], `first/${first}/`, 's1')
    const { follower } = follow(engine, (await loaded(engine)).revision)
    for (let at = 0; at < 20; at++) await committed(engine, { writes: [put('a', String(at))] })
    assert.equal(follower.batches.length, 20)
    await engine.close()
  })
}

test('an engine whose member has no leader fails writes with STORE_UNREACHABLE, becomes stale, and recovers', async () => {
  const [first, ...others] = cluster.members
  assert.ok(first)
  const engine = await openEngine([first.endpoint], 'leaderless/', 's1')
  const { follower } = follow(engine, (await loaded(engine)).revision)
  await committed(engine, { writes: [put('a', '1')] })
  for (const member of others) await member.signal('SIGKILL')
  await assert.rejects(engine.commit({ writes: [put('a', '2')] }), hasErrorCode('STORE_UNREACHABLE'))
  await assert.rejects(engine.barrier(), hasErrorCode('STORE_UNREACHABLE'))
  assert.ok(engine.staleMs() > 5_000, `the engine reports a staleness of ${engine.staleMs()} ms`)
  assert.equal(follower.lost, undefined)
  for (const member of others) member.start()
  await eventually('the engine recovers', () => engine.barrier())
  await committed(engine, { writes: [put('b', '3')] })
  assert.deepEqual(follower.sorted(), (await loaded(engine)).records)
  await engine.close()
})
