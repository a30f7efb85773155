/**
 * `session_ttl_min` on a real server: the shortest accepted TTL, and the error text for a shorter one.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ServerProcess } from './server-process.ts'

test('session_ttl_min sets the shortest accepted TTL', async (context) => {
  const server = await ServerProcess.start({ session_ttl_min: '30s' })
  context.after(() => server.stop())
  const create = (TTL: string) =>
    server.ask('PUT', '/v1/session/create', { body: JSON.stringify({ TTL, NodeChecks: [] }) })
  const short = await create('29s')
  assert.equal(short.status, 500)
  assert.equal(short.text, "Invalid Session TTL '29000000000', must be between [30s=24h0m0s]")
  let taken = await create('30s')
  // Sessions cannot be created until the node has registered itself.
  while (taken.text.includes('Missing node registration')) taken = await create('30s')
  assert.equal(taken.status, 200, taken.text)
  assert.match(server.output, /serving/)
  assert.doesNotMatch(server.output, /session_ttl_min/, 'no warning that it has no effect')
})
