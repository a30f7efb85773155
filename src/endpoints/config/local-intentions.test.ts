/**
 * Tests the limits of local intentions, and which upstreams they give to callers here and in other datacenters.
 */

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { FederationState, LocalEntry, LocalIntentionsRequest, ServiceIntentions, SourceIntention } from '#codec'
import { federation } from '../testing/fixture.ts'
import { callableDestinationPredicate, summarizeLocalAllows } from './callable-destinations.ts'
import { applyLocalIntentions } from './local-intentions.ts'

const entry = (Name: string, Action: string, source = 'web') =>
  ServiceIntentions.of({ Name, Sources: [SourceIntention.of({ Name: source, Action })] })

async function datacenter(t: TestContext) {
  const all = await federation(['dc1'])
  t.after(() => all.close())
  const { state, endpoints } = all.of('dc1')
  const query = { source: 'web', datacenter: 'dc1', defaultAllow: false }
  return {
    state,
    put: (Entry: ServiceIntentions) =>
      endpoints.call(applyLocalIntentions, LocalIntentionsRequest.of({ Op: 'upsert', Entry })),
    callable: (...names: string[]) => state.read((tx) => names.filter(callableDestinationPredicate(tx, query))).value,
  }
}

test('a local allow adds an upstream, and a local deny leaves it for calls to other datacenters', async (t) => {
  const { state, put, callable } = await datacenter(t)
  await state.write((tx) => tx.putConfigEntry(entry('api', 'allow')))
  await put(entry('api', 'deny'))
  await put(entry('db', 'allow'))
  assert.deepEqual(callable('api', 'db', 'other'), ['api', 'db'])
})

test("another datacenter's allows count only for services that it offers and that the primary does not deny", async (t) => {
  const { state, callable } = await datacenter(t)
  await state.write((tx) => {
    tx.putFederationState(FederationState.of({ Datacenter: 'dc2', Services: ['api', 'db'], LocalAllows: ['* *'] }))
    tx.putConfigEntry(entry('db', 'deny', '*'))
  })
  assert.deepEqual(callable('api', 'db', 'other'), ['api'])
})

test('a full namespace displaces no other, in the store or in the federation state', async (t) => {
  const { state, put } = await datacenter(t)
  for (let batch = 0; batch < 16; batch++) {
    await state.write((tx) => {
      for (let at = 0; at < 32; at++)
        tx.putLocalEntry(
          LocalEntry.of({ Entry: entry(`big_s${batch}-${at}`, 'allow', 'w'.repeat(40)), IsOverlay: true }),
        )
    })
  }
  await assert.rejects(put(entry('big_more', 'allow')), /namespace "big" has reached the limit of 512 entries/)
  await put(entry('big_s0-0', 'deny'))
  await put(entry('small_api', 'allow'))
  assert.deepEqual(state.read(summarizeLocalAllows).value, ['big_* *', 'small_api web'])
})
