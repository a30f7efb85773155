/**
 * Tests that the federation status reports intentions that some servers cannot enforce.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Metrics, silentLogger, systemClock } from '#base'
import { ServiceIntentions, SourceIntention } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { findDatacenterIntentionProblems } from './callers.ts'

test('findDatacenterIntentionProblems() lists the servers once an intention has a source datacenter', async () => {
  const engine = await openMemoryStore()
  const base = { clock: systemClock, log: silentLogger, metrics: new Metrics() }
  const state = await State.open({ ...base, engine, datacenter: 'dc1' })
  const write = (Name: string, Datacenter: string) =>
    state.write((tx) =>
      tx.putConfigEntry(ServiceIntentions.of({ Name, Sources: [SourceIntention.of({ Name: 'web', Datacenter })] })),
    )
  const unaware = Array.from({ length: 9 }, (_, at) => ({ node: `s${at}`, datacenter: 'dc3' }))
  await write('db', '')
  assert.deepEqual(findDatacenterIntentionProblems(state, unaware), [])
  await write('api', 'dc2')
  assert.deepEqual(findDatacenterIntentionProblems(state, []), [])
  const [problem] = findDatacenterIntentionProblems(state, unaware)
  assert.equal(problem?.Code, 'CALLERS_DENIED')
  assert.match(problem.Message, /those of "api", .*: "s0" in "dc3", .* and 1 more$/)
  await state.close()
  await engine.close()
})
