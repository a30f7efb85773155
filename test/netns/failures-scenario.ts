/**
 * A short form of the events and sequences of the benchmark `failures`, with real pods and gateways. It asserts
 * counts of calls, and no times. failures.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { EVENTS } from '../../bench/failures/events.ts'
import { KINDS } from '../../bench/failures/kinds.ts'
import { play } from '../../bench/failures/play.ts'
import { playSequences } from '../../bench/failures/play-sequences.ts'
import { resultsOf, tableOf } from '../../bench/failures/report.ts'
import type { Sequence } from '../../bench/failures/sequence.ts'
import { isViolation, reportOf } from '../../bench/failures/sequence-report.ts'
import { World } from '../../bench/failures/world.ts'
import { isReached } from '../../bench/support/result.ts'
import { HANSE } from '../support/programs.ts'

const world = new World({ program: HANSE })
before(() => world.start(['local', 'remote', 'failover']))
after(() => world.stop())

for (const [name, event] of Object.entries(EVENTS).filter(([, { goal }]) => goal !== undefined)) {
  test(event.title, async (context) => {
    const counts = await play(world, name, event, { kinds: KINDS, rate: 6, clients: 6, seconds: event.seconds[1] })
    const table = tableOf(event, counts)
    context.diagnostic(table)
    assert.ok(
      counts.every(({ calls }) => calls > 0) && counts.some(({ path, failed }) => path === 'plain' && failed > 0),
      `every kind of call has run, and the event fails calls without the mesh${table}`,
    )
    const missed = resultsOf(event, counts).filter((result) => isReached(result) === false)
    const errors = counts
      .filter(({ path }) => path !== 'plain')
      .flatMap(({ path, kind, errors }) => errors.slice(0, 3).map((error) => `${path} ${kind.name} at ${error}`))
    assert.ok(missed.length === 0, [...missed.map(({ question }) => question), table, ...errors].join('\n'))
  })
}

const kinds = KINDS.filter(({ name }) => name === 'post-new' || name === 'grpc-pooled')

const restartsInTurn = (target: Sequence['target']): Sequence => ({
  name: `${target}-restarts`,
  target,
  instances: 2,
  kinds,
  steps: [
    { atMs: 500, action: 'restart', instance: 0, forMs: 3_000 },
    { atMs: 9_000, action: 'crash', instance: 1, forMs: 6_000 },
  ],
  specialCalls: kinds.flatMap((kind) => [
    { atMs: 5_000, entry: 'sidecar', kind, options: { hasMarks: true } },
    { atMs: 6_000, entry: 'gateway', kind, options: { downloadBytes: 3_000_000 } },
  ]),
})

const slowUpload: Sequence = {
  name: 'slow-upload',
  target: 'remote',
  instances: 2,
  kinds,
  megabits: 1,
  steps: [{ atMs: 0, action: 'unready', instance: 1, forMs: 15_000 }],
  specialCalls: [{ atMs: 1_000, entry: 'sidecar', kind: kinds[1]!, options: { uploadBytes: 1_500_000 } }],
}

test('restarts in turn and an upload on a slow link fail no call, and an unready pod gets none', async (context) => {
  const sequences = [restartsInTurn('local'), restartsInTurn('remote'), slowUpload]
  for (const history of await playSequences(world, sequences, { seconds: 16, rate: 4 })) {
    const report = reportOf(history, true)
    context.diagnostic(report)
    assert.ok(history.calls.some(({ verdict }) => verdict === 'ok') && !history.calls.some(isViolation), report)
  }
})
