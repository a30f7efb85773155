/**
 * Tests when a server retries joining the LAN pool, and when it stops.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as turn } from 'node:timers/promises'
import { LogSink, ManualClock } from '#base'
import type { Member } from '#gossip'
import { joinLan } from './lan-join.ts'

type Settings = Partial<Parameters<typeof joinLan>[1]>
type Seconds = Readonly<Record<string, number>>

const NAMES = ['s1', 's2', 's3']
const SERVER_TAGS: Member['tags'] = { role: 'consul' }
/** Disables jitter. */
const random = { float: () => 0, int: () => 0, bytes: (length: number) => Buffer.alloc(length) }

/**
 * Runs s1 for five minutes.
 *
 * @param since - the second from which each name resolves
 * @param until - the second at which each member leaves
 * @param joiners - the servers that have joined s1
 * @returns the times of the join attempts in seconds, and the levels of the log lines
 */
async function tries(since: Seconds, settings: Settings = {}, until: Seconds = {}, joiners: readonly string[] = []) {
  const clock = new ManualClock()
  const members = new Set(['s1', ...joiners])
  const tried: number[] = []
  const said: string[] = []
  const lan = {
    localName: 's1',
    members: () => [...members].map((name) => ({ name, status: 'alive', tags: SERVER_TAGS }) as Member),
    join: async (addresses: readonly string[]) => {
      tried.push(clock.nowMs() / 1_000)
      const second = clock.nowMs() / 1_000
      const known = addresses.filter((name) => second >= (since[name] ?? 0) && second < (until[name] ?? Infinity))
      for (const name of known) members.add(name)
      return { joined: known.length, errors: addresses.filter((name) => !known.includes(name)) }
    },
  }
  const write = (line: string) => said.push(/\[(\w+)\]/.exec(line)?.[1] ?? '')
  const log = new LogSink({ level: 'info', json: false, write }).logger('agent')
  const cloudJoin = { lan: [], wan: [], gateways: [], hasOnlyUnusable: false }
  const config = {
    cloudJoin,
    bootstrap: false,
    bootstrapExpect: 3,
    startJoin: [],
    retryJoin: NAMES,
    retryJoinIntervalMs: 30_000,
    retryJoinMaxAttempts: 0,
    ...settings,
  }
  const joining = joinLan(lan, config, { clock, random, log })
  for (let second = 0; second < 300; second += 0.5) {
    for (const name of members) if (until[name] === second) members.delete(name)
    await turn()
    clock.advance(500)
  }
  joining.stop()
  return { tried, said }
}

test('joinLan() retries quickly while names do not resolve yet, as with pods that start together', async () => {
  assert.deepEqual((await tries({})).tried, [0])
  assert.deepEqual((await tries({ s1: 1, s2: 1, s3: 1 })).tried, [0, 0.5, 1.5])
  const late = await tries({ s1: 70, s2: 70, s3: 70 })
  assert.deepEqual(late.tried, [0, 0.5, 1.5, 3.5, 7.5, 15.5, 31.5, 61.5, 91.5])
  // Failures are normal while a datacenter starts, so they only become warnings after a while.
  assert.deepEqual(late.said, [...Array(6).fill('INFO'), 'WARN', 'WARN'])
})

test('joinLan() keeps retrying while it has only found itself', async () => {
  assert.deepEqual((await tries({ s2: 3, s3: 60 })).tried, [0, 0.5, 1.5, 3.5])
  assert.deepEqual((await tries({}, { retryJoin: ['s1'] })).tried, [0])
})

test('joinLan() gives up after retry_max full intervals, and start_join tries once', async () => {
  const never = { s1: 1_000, s2: 1_000, s3: 1_000 }
  assert.equal((await tries(never, { retryJoinMaxAttempts: 3 })).tried.at(-1), 61.5)
  assert.deepEqual((await tries(never, { retryJoinMaxAttempts: 1 })).tried, [0])
  assert.deepEqual((await tries(never, { startJoin: ['s2'], retryJoin: [] })).tried, [0])
})

test('joinLan() resumes if the only member that it found leaves soon, but not if that member leaves later', async () => {
  assert.deepEqual((await tries({ s3: 35 }, {}, { s2: 10 })).tried, [0, 30.5, 31.5, 33.5, 37.5])
  assert.deepEqual((await tries({ s3: 100 }, {}, { s2: 40 })).tried, [0])
  assert.deepEqual((await tries({ s3: 100 }, { retryJoinMaxAttempts: 1 }, { s2: 10 })).tried, [0])
})

test('joinLan() waits for a late first server although another has joined, unless all expected servers are there', async () => {
  const settings = { retryJoin: ['s0'] }
  assert.deepEqual((await tries({ s0: 2 }, settings, {}, ['s2'])).tried, [0, 0.5, 1.5, 3.5])
  assert.deepEqual((await tries({ s0: 1e9 }, settings, {}, ['s2', 's3'])).tried, [0])
})
