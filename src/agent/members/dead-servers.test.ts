/**
 * Tests when autopilot removes a dead server and when it keeps it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AutopilotConfig } from '#codec'
import type { DatacenterServer } from '#endpoints'
import { findRemovableDeadServers, MISSING_SERVER_TIMEOUT_MS, MissingServerTracker } from './dead-servers.ts'

/** Consul's defaults. */
const DEFAULTS = AutopilotConfig.of({ CleanupDeadServers: true, ServerStabilizationTime: 10_000_000_000 })
const NOW = 1_000_000

/** "alive:20" is a server that has been alive for 20 seconds. */
function servers(...texts: readonly string[]): DatacenterServer[] {
  return texts.map((text, index) => {
    const [status, seconds] = text.split(':')
    return {
      id: `id${index}`,
      name: `s${index}`,
      address: `10.0.0.${index}:8300`,
      status: status === 'alive' ? 'alive' : 'failed',
      version: '1.21.0',
      leader: index === 0,
      voter: true,
      meta: {},
      sinceWallMs: NOW - Number(seconds) * 1000,
    }
  })
}

const cases: readonly [
  what: string,
  expected: number,
  config: Partial<AutopilotConfig>,
  all: string[],
  gone: string[],
][] = [
  ['one of three servers is kept while it restarts', 3, {}, ['alive:99', 'alive:99', 'failed:60'], []],
  [
    'a failed server is removed once it has a replacement',
    3,
    {},
    ['alive:99', 'alive:99', 'failed:60', 'alive:20'],
    ['s2'],
  ],
  ['a failed server is kept while its replacement is new', 3, {}, ['alive:99', 'alive:99', 'failed:60', 'alive:9'], []],
  ['a server that failed only recently is kept', 3, {}, ['alive:99', 'alive:99', 'alive:99', 'failed:9'], []],
  [
    'without an expected count, a live majority is enough for removal',
    0,
    {},
    ['alive:99', 'alive:99', 'failed:60'],
    ['s2'],
  ],
  ['half is not a majority', 0, {}, ['alive:99', 'failed:60'], []],
  ['MinQuorum prevents removal', 0, { MinQuorum: 3 }, ['alive:99', 'alive:99', 'failed:60'], []],
  ['cleanup can be disabled', 0, { CleanupDeadServers: false }, ['alive:99', 'alive:99', 'failed:60'], []],
  [
    'a longer stabilization time delays removal',
    0,
    { ServerStabilizationTime: 120e9 },
    ['alive:999', 'alive:999', 'failed:60'],
    [],
  ],
]

for (const [what, expected, config, all, gone] of cases) {
  test(`dead servers: ${what}`, () => {
    const found = findRemovableDeadServers(
      servers(...all),
      AutopilotConfig.of({ ...DEFAULTS, ...config }),
      expected,
      NOW,
    )
    assert.deepEqual(
      found.map(({ name }) => name),
      gone,
    )
  })
}

test('an etcd member is missing once no server has had its name for MISSING_SERVER_TIMEOUT_MS without interruption', () => {
  const missing = new MissingServerTracker()
  const both = servers('alive:99', 'failed:99')
  const look = (nowMs: number, there = both.slice(0, 1)) => missing.look(['s0', 's1'], there, nowMs)
  assert.deepEqual(look(0), [])
  assert.deepEqual(look(MISSING_SERVER_TIMEOUT_MS - 1), [])
  assert.deepEqual(look(MISSING_SERVER_TIMEOUT_MS), ['s1'])
  assert.deepEqual(
    look(MISSING_SERVER_TIMEOUT_MS + 1, both),
    [],
    'gossip knows the server, so it is failed rather than missing',
  )
  assert.deepEqual(look(MISSING_SERVER_TIMEOUT_MS + 2), [])
})
