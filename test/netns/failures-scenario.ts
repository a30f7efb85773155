/**
 * A short form of the events of the benchmark `failures`, with real pods, mesh gateways and an API gateway. It asserts
 * counts of calls, and no times. failures.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { EVENTS } from '../../bench/failures/events.ts'
import { KINDS } from '../../bench/failures/kinds.ts'
import { play } from '../../bench/failures/play.ts'
import { resultsOf, tableOf } from '../../bench/failures/report.ts'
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
