/**
 * Maintenance of managed etcd: full members are compacted and defragmented automatically, without data loss.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Clock, type Logger, silentLogger, systemClock, systemRandom } from '#base'
import { EtcdMaintenance, type KeyValueRecord, type StoreEngine } from '#store'
import { committed, loaded, put } from '../../src/store/testing/contract-fixture.ts'
import { EtcdCluster, oldEtcd } from '../support/etcd.ts'
import { eventually } from '../support/eventually.ts'
import { ask, leaderOf, statusOf } from './admin.ts'
import { openEngine } from './storm.ts'

const QUOTA_BYTES = 16 * 1024 * 1024
const VALUE_BYTES = 256 * 1024
const LOOK_MS = 200
/** Share of the quota that triggers compaction but does not fill etcd. */
const LARGE_SHARE = 0.7
/** Amount to write after recovery, as a multiple of the quota. */
const QUOTAS = 2

async function start(t: TestContext, size: number, binary?: string): Promise<EtcdCluster> {
  const args = ['--quota-backend-bytes', String(QUOTA_BYTES)]
  const cluster = await EtcdCluster.start(size, { args, ...(binary === undefined ? {} : { binary }) })
  t.after(() => cluster.stop())
  await leaderOf(cluster)
  return cluster
}

/** Maintenance callbacks: for each check by the responsible server, and for each member that is defragmented. */
interface Heard {
  readonly onLook?: () => void
  readonly onDefragment?: (endpoint: string) => void
}

/**
 * Starts maintenance for each member, as its server would.
 * @returns the logged warnings
 */
async function lookAfter(t: TestContext, cluster: EtcdCluster, heard: Heard = {}): Promise<readonly string[]> {
  const warnings: string[] = []
  const log: Logger = {
    ...silentLogger,
    warn: (message) => void warnings.push(message),
    info: (_, facts) => heard.onDefragment?.(String(facts?.['member'])),
  }
  const started = cluster.members.map(({ endpoint }, at) => {
    const upkeep = new EtcdMaintenance({
      endpoints: () => [endpoint, ...cluster.endpoints.filter((other) => other !== endpoint)],
      isResponsible: () => {
        if (at === 0) heard.onLook?.()
        return at === 0
      },
      identity: () => undefined,
      clock: systemClock,
      random: systemRandom,
      log,
      quotaBytes: QUOTA_BYTES,
      checkIntervalMs: LOOK_MS,
    })
    t.after(() => upkeep.stop())
    return upkeep.start()
  })
  await Promise.all(started)
  return warnings
}

/** Reuses the same four keys, so that only the history grows. */
const large = (at: number) => ({ key: `k/${at % 4}`, value: Buffer.alloc(VALUE_BYTES, at) })

async function fill(engine: StoreEngine): Promise<void> {
  const write = async () => {
    for (let at = 0; ; at++) await committed(engine, { writes: [large(at)] })
  }
  await assert.rejects(write(), { code: 'STORE_FULL' })
}

for (const [what, size, binary] of [
  ['one member', 1, undefined],
  ['three members', 3, undefined],
  ...Object.entries(oldEtcd()).map(([name, path]) => [name, 3, path] as const),
] as const) {
  test(`a full etcd accepts writes again automatically, and its files shrink: ${what}`, async (t) => {
    const cluster = await start(t, size, binary)
    const engine = await openEngine(cluster.endpoints, 'upkeep/', 's1')
    t.after(() => engine.close())
    await committed(engine, { writes: [put('kept', 'from the beginning')] })
    await fill(engine)
    const warnings = await lookAfter(t, cluster)
    assert.ok(warnings.some((message) => message.startsWith('etcd was full')))
    for (let at = 0; at < (QUOTAS * QUOTA_BYTES) / VALUE_BYTES; at++) {
      await eventually('etcd accepts a write', () => committed(engine, { writes: [large(at)] }))
    }
    const { records } = await loaded(engine)
    assert.deepEqual(
      records.map(({ key }) => key),
      ['k/0', 'k/1', 'k/2', 'k/3', 'kept'],
    )
    await eventually('all files are smaller than the quota', async () => {
      for (const member of cluster.members) assert.ok(Number((await statusOf(member)).dbSize) < QUOTA_BYTES)
    })
  })
}

for (const [what, binary] of [['the newest etcd', undefined], ...Object.entries(oldEtcd())] as const) {
  test(`a file that is mostly history shrinks although no client writes: ${what}`, async (t) => {
    const cluster = await start(t, 1, binary)
    const { leader } = await leaderOf(cluster)
    const fileBytes = async () => Number((await statusOf(leader)).dbSize)
    const value = Buffer.alloc(VALUE_BYTES).toString('base64')
    for (let at = 0; at < (LARGE_SHARE * QUOTA_BYTES) / VALUE_BYTES; at++)
      await ask(leader, 'kv/put', { key: 'aw==', value })
    await eventually('the writes are in the file', async () => (await fileBytes()) >= LARGE_SHARE * QUOTA_BYTES)
    await lookAfter(t, cluster)
    await eventually('the file has shrunk', async () => (await fileBytes()) < QUOTA_BYTES / 4)
  })
}

test('no further member is defragmented while a member is down', async (t) => {
  const cluster = await start(t, 3)
  const engine = await openEngine(cluster.endpoints, 'upkeep/', 's1')
  t.after(() => engine.close())
  for (let at = 0; at < (LARGE_SHARE * QUOTA_BYTES) / VALUE_BYTES; at++)
    await committed(engine, { writes: [large(at)] })
  const { followers } = await leaderOf(cluster)
  const given: string[] = []
  let looks = 0
  await lookAfter(t, cluster, {
    onLook: () => void looks++,
    onDefragment: (endpoint) => {
      given.push(endpoint)
      if (given.length > 1) return
      void followers.find((each) => each.endpoint !== endpoint)?.signal('SIGKILL')
      looks = 0
    },
  })
  await eventually('the check that started the defragmentation has finished', () => given.length > 0 && looks > 0)
  assert.equal(given.length, 1)
  for (const member of followers) if (member.endpoint !== given[0]) member.start()
  await eventually('all members are defragmented', () => new Set(given).size === cluster.members.length)
})

test('repeated restores succeed although their history exceeds the quota', async (t) => {
  const cluster = await start(t, 1)
  const warnings = await lookAfter(t, cluster)
  const engine = await openEngine(cluster.endpoints, 'upkeep/', 's1')
  t.after(() => engine.close())
  async function* snapshot(number: number, records = 20): AsyncGenerator<readonly KeyValueRecord[]> {
    for (let at = 0; at < records; at++) {
      yield [{ key: `k/${String(at).padStart(2, '0')}`, value: Buffer.alloc(VALUE_BYTES, number) }]
    }
  }
  for (let number = 1; number <= 8; number++) {
    await eventually(`restore ${number} is done`, () => engine.replaceAll(snapshot(number)))
  }
  const { records } = await loaded(engine)
  assert.ok(records.length === 20 && records.every(({ value }) => value[0] === 8))
  await eventually('the data exceeds half of the quota', () => engine.replaceAll(snapshot(9, 36)))
  await eventually('the log warns', () => warnings.some((message) => message.startsWith('etcd is filling up')))
})

test('a full etcd still serves reads after a leftover watch retry from before a restore', async (t) => {
  const cluster = await start(t, 1)
  const { leader } = await leaderOf(cluster)
  const memberID = (await statusOf(leader)).header.member_id
  const setAlarm = (action: string) => ask(leader, 'maintenance/alarm', { action, memberID, alarm: 'NOSPACE' })
  // The timer set right after this warning schedules the retry. The test delays it.
  let isNextAttempt = false
  const attempt = Promise.withResolvers<() => void>()
  const log: Logger = {
    ...silentLogger,
    warn: (message) => {
      isNextAttempt = message.startsWith('failed to watch etcd')
    },
  }
  const after: Clock['after'] = (delayMs, task) => {
    if (!isNextAttempt) return systemClock.after(delayMs, task)
    isNextAttempt = false
    attempt.resolve(task)
    return { cancel: () => {} }
  }
  const engine = await openEngine(cluster.endpoints, 'upkeep/', 's1', { log, clock: { ...systemClock, after } })
  t.after(() => engine.close())
  async function* snapshot(instead?: () => Promise<unknown>): AsyncGenerator<readonly KeyValueRecord[]> {
    if (instead) await instead()
    else yield [{ key: 'restored', value: Buffer.from('yes') }]
  }
  await assert.rejects(engine.replaceAll(snapshot(() => setAlarm('ACTIVATE'))), { code: 'STORE_FULL' })
  const attemptAgain = await attempt.promise
  await setAlarm('DEACTIVATE')
  await engine.replaceAll(snapshot())
  await setAlarm('ACTIVATE')
  attemptAgain()
  const { records } = await loaded(engine)
  assert.deepEqual(
    records.map(({ key }) => key),
    ['restored'],
  )
})
