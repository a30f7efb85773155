/**
 * Tests `hanse services export` on a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testServers } from '../../../test/support/servers.ts'
import { terminalOf } from '../troubleshoot/testing/mesh-fixture.ts'

test('services export adds peers, and keeps the other exports', async (context) => {
  const server = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  for (const flags of ['-name api -consumer-peers a', '-name db -consumer-peers a', '-name api -consumer-peers a,b']) {
    const { status, stderr } = await terminalOf(server)(`services export ${flags}`)
    assert.equal(status, 0, stderr)
  }
  assert.deepEqual(Object(await server.client.json('GET', '/v1/config/exported-services/default')).Services, [
    { Name: 'api', Consumers: [{ Peer: 'a' }, { Peer: 'b' }] },
    { Name: 'db', Consumers: [{ Peer: 'a' }] },
  ])
})
