/**
 * Tests how a built-in proxy reports its reached limits.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LimitCounters } from './limit-counters.ts'

test('counts are sent once, and a server that rejects them still gets the rest of the report', async () => {
  const counters = new LimitCounters()
  const sent: object[] = []
  const oldServer = async (body: object) => {
    sent.push(body)
    return { status: 'Limits' in body ? 400 : 200 }
  }
  counters.reached('MaxConnections', 'api')
  counters.reached('MaxConnections', 'api')
  assert.deepEqual(await counters.sendWith({}, oldServer), { status: 200 })
  await counters.sendWith({}, oldServer)
  assert.deepEqual(sent, [{ Limits: [{ Limit: 'MaxConnections', Upstream: 'api', Count: 2 }] }, {}, {}])
})
