/**
 * Tests what a server without its store does with proxies and RPCs, depending on what the other servers report.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { ManualClock, Metrics, silentLogger } from '#base'
import { RaftStats } from '#codec'
import type { DatacenterServer } from '#endpoints'
import { STANDING_CHECK_MS, StoreStanding } from './core/store-standing.ts'
import { MAX_ABSENCE_MS, PATIENCE_MS, ProxyHandover } from './proxy-handover.ts'

const INDEX = 100
const WITH_STORE = RaftStats.of({ LastContact: '1s', LastIndex: INDEX })
const WITHOUT_STORE = RaftStats.of({ LastContact: '6s', LastIndex: INDEX })
const SILENT = undefined
const OUTDATED = { code: 'SERVER_OUTDATED' }

/** A server that has just lost its store. */
function server(...peers: (RaftStats | undefined)[]) {
  const shared = { clock: new ManualClock(), metrics: new Metrics(), log: silentLogger }
  const { clock } = shared
  const store = { lostMs: undefined as number | undefined }
  const standing = new StoreStanding('own', {
    ...shared,
    servers: {
      now: () => peers.map((_, at) => ({ name: String(at), status: 'alive' }) as DatacenterServer),
      isOwn: () => false,
      stats: async ({ name }) => peers[Number(name)],
    },
    state: {
      index: INDEX,
      consistent: () => (store.lostMs === undefined ? Promise.resolve(INDEX) : new Promise(() => {})),
    },
    freshness: { knownLeader: () => true, lastContactMs: () => clock.nowMs() - (store.lostMs ?? clock.nowMs()) },
  })
  standing.start({ finishAll() {} })
  const handover = new ProxyHandover('own', { ...shared, standing })
  const ended: string[] = []
  const connect = (client: string, { hasConfig = true, isLocal = false } = {}) =>
    handover.admit({
      client: () => client,
      inspect: async () => ({ hasConfig, isLocal }),
      end: () => ended.push(client),
      signal: new AbortController().signal,
    })
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= STANDING_CHECK_MS) {
      clock.advance(STANDING_CHECK_MS)
      await setImmediate()
    }
  }
  /** Reconnects like Envoy. @returns whether the server gave in */
  const insist = async (...request: Parameters<typeof connect>) => {
    for (let ms = 0; ms <= 2 * PATIENCE_MS; ms += 2_000) {
      if (
        await connect(...request).then(
          () => true,
          () => false,
        )
      )
        return true
      await pass(2_000)
    }
    return false
  }
  const loseStore = (forMs = 7_000) => {
    store.lostMs = clock.nowMs()
    return pass(forMs)
  }
  return { standing, store, peers, ended, connect, pass, insist, loseStore }
}

test('proxies leave for a server with the store, and only those of this server’s own agent return', async () => {
  const { standing, ended, connect, insist, loseStore } = server(WITH_STORE, SILENT)
  await connect('a')
  await loseStore()
  assert.deepEqual(ended, ['a'])
  assert.equal(await insist('a'), false)
  assert.equal(await insist('restarted', { hasConfig: false }), false)
  await connect('registered here', { isLocal: true })
  const connection = {}
  for (const _ of [1, 2]) assert.throws(() => standing.admitCall(connection), OUTDATED)
})

test('a proxy that connects before the loss is noticed gets no older configuration', async () => {
  const { connect, pass, loseStore } = server(WITH_STORE)
  await loseStore(0)
  const refused = assert.rejects(connect('a'), OUTDATED)
  await pass(7_000)
  await refused
})

test('no client moves while no server has the store, nor when the servers regain it one by one', async () => {
  for (const others of [[], [WITHOUT_STORE, WITHOUT_STORE], [WITHOUT_STORE, SILENT]]) {
    const { standing, store, peers, ended, connect, pass, loseStore } = server(...others)
    await connect('a')
    await loseStore(60_000)
    await connect('b')
    standing.admitCall({})
    assert.equal(standing.ownProblems()[0]?.Code, 'SERVER_OUTDATED')
    peers.fill(WITH_STORE)
    await pass(4_000)
    store.lostMs = undefined
    await pass(10_000)
    assert.deepEqual([ended, standing.ownProblems()], [[], []])
  }
})

test('a pause of the process moves no client', async () => {
  const { standing, store, ended, connect, pass } = server(WITH_STORE)
  await connect('a')
  store.lostMs = -60_000
  await pass(STANDING_CHECK_MS)
  assert.deepEqual(standing.ownProblems(), [])
  store.lostMs = undefined
  await pass(10_000)
  assert.deepEqual(ended, [])
})

test('an isolated server sends all clients away, and takes back those that found no other server', async () => {
  const { standing, ended, connect, insist, pass, loseStore } = server(SILENT, SILENT)
  await Promise.all([connect('stays'), connect('moves')])
  await loseStore()
  assert.deepEqual(ended, ['stays', 'moves'])
  await assert.rejects(connect('stays'), OUTDATED)
  assert.equal(await insist('stays'), true)
  await pass(MAX_ABSENCE_MS)
  assert.equal(await insist('moves'), false)
  await assert.rejects(connect('new', { hasConfig: false }), OUTDATED)
  assert.equal(await insist('new', { hasConfig: false }), true)
  assert.deepEqual(ended, ['stays', 'moves'])
  const connection = {}
  assert.throws(() => standing.admitCall(connection), OUTDATED)
  standing.admitCall(connection)
})

test('a server that has seen newer data takes no proxy back when the other server dies', async () => {
  const { peers, insist, pass, loseStore } = server({ ...WITHOUT_STORE, LastIndex: INDEX + 1 }, WITHOUT_STORE)
  await loseStore()
  peers[0] = SILENT
  await pass(STANDING_CHECK_MS)
  assert.equal(await insist('a'), false)
  assert.equal(await insist('restarted', { hasConfig: false }), false)
})
