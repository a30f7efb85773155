/**
 * Fuzzes agent responses, which are untrusted input: a command must print them or fail with its own error prefix.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, type Random, seededRandom } from '#base'
import { AGENT_MEMBERS_RESOURCE, AGENT_SELF_RESOURCE, type ApiResource, FEDERATION_STATUS_RESOURCE } from '#client'
import { runCommand } from './testing/run-command.ts'

const ROUNDS = 4_000
const MAX_DEPTH = 5
const KEYS = [
  'Name',
  'Addr',
  'Port',
  'Tags',
  'Status',
  'Config',
  'Stats',
  'Datacenters',
  'Gateways',
  'RPC',
  '__proto__',
]
const LEAVES = [null, true, 0, -1, 1.5, 1e308, '', 'alive', '\u0000', 'x'.repeat(300), '🙂']

function anything(random: Random, depth: number): unknown {
  const kind = depth === MAX_DEPTH ? 2 : random.int(4)
  if (kind === 0) return Array.from({ length: random.int(4) }, () => anything(random, depth + 1))
  if (kind > 1) return LEAVES[random.int(LEAVES.length)]
  const entries = Array.from({ length: random.int(5) }, () => [
    KEYS[random.int(KEYS.length)] ?? '',
    anything(random, depth + 1),
  ])
  return Object.fromEntries(entries)
}

test('response schemas only throw JSON_TYPE, for any JSON', () => {
  const random = seededRandom(11)
  const questions: readonly ApiResource<unknown>[] = [
    AGENT_MEMBERS_RESOURCE,
    AGENT_SELF_RESOURCE,
    FEDERATION_STATUS_RESOURCE,
  ]
  for (let round = 0; round < ROUNDS; round++) {
    const json = anything(random, 0)
    for (const { kind } of questions) {
      try {
        kind.fromJson(json, '', { unknownKeys: 'skip' })
      } catch (error) {
        assert.ok(error instanceof HanseError && error.code === 'JSON_TYPE', String(error))
      }
    }
  }
})

test('a command exits with a valid status and a prefixed error for any response', async () => {
  const random = seededRandom(12)
  for (let round = 0; round < 60; round++) {
    const body = random.int(5) === 0 ? random.bytes(40) : JSON.stringify(anything(random, 0))
    for (const [words, line, frame] of [
      [['members'], 'GET /v1/agent/members?segment=_all', 'Error retrieving members: '],
      [['federation', 'status'], 'GET /v1/internal/federation-status', 'Error querying federation status: '],
      [['kv', 'get', '-recurse', 'a'], 'GET /v1/kv/a?recurse', 'Error querying Consul agent: '],
    ] as const) {
      const { status, stderr } = await runCommand(words, { answers: { [line]: { body } } })
      assert.ok([0, 1, 2].includes(status))
      assert.ok(stderr === '' || stderr.startsWith(frame), stderr)
    }
  }
})
