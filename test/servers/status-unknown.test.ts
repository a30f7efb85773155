/**
 * Tests what the status and its gauges report after a change of leader and a restart, while the primary is down.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

async function primaryAt({ client }: TestServer) {
  const [primary] = (await client.get(FEDERATION_STATUS_RESOURCE)).Datacenters
  assert.ok(primary)
  return primary
}

const metricsOf = async ({ client }: TestServer) => JSON.stringify(await client.json('GET', '/v1/agent/metrics'))

test('no server repeats or invents what only an earlier leader or process has observed', async (t) => {
  const shared = { primary_datacenter: 'dc1', bootstrap_expect: 1 }
  const primary = await (await testServers(t, shared)).start('p1')
  const retry_join_wan = [`127.0.0.1:${primary.agent.core.gossip.wan?.port}`]
  const dc2 = await testServers(t, { ...shared, datacenter: 'dc2', bootstrap_expect: 2, retry_join_wan })
  const [first, second] = [await dc2.start('s1'), await dc2.start('s2')]
  await eventually('everything is observed', async () => {
    for (const { State, Unknown } of [await primaryAt(first), await primaryAt(second)])
      assert.deepEqual([State, Unknown], ['ok', []])
  })
  const ofLeader = /leader\.replication\.config-entries\.status|autopilot\.healthy|replication\.unreadable/
  const [leader, follower] = ofLeader.test(await metricsOf(first)) ? [first, second] : [second, first]
  await eventually('autopilot has run', async () => assert.match(await metricsOf(leader), /autopilot\.healthy/))

  await primary.agent.shutdown()
  const transferredMs = Date.now()
  await leader.client.expect('POST', '/v1/operator/raft/transfer-leader')
  for (const server of [leader, follower]) {
    const { State, Unknown, Replication } = await primaryAt(server)
    assert.notEqual(State, 'ok')
    assert.ok(Unknown.includes('Replication'))
    for (const { LagSeconds } of Object.values(Replication ?? {}))
      assert.ok(LagSeconds <= Math.round((Date.now() - transferredMs) / 1_000), 'the uptime is no lag')
  }
  assert.doesNotMatch(await metricsOf(leader), ofLeader)

  for (const { agent } of [leader, follower]) await agent.shutdown()
  const restarted = await dc2.start('s1')
  await dc2.start('s2')
  const { State, Unknown } = await primaryAt(restarted)
  assert.deepEqual([State, Unknown], ['unreachable', ['Replication', 'Since']])
  await eventually('the gauges exist', async () =>
    assert.match(await metricsOf(restarted), /federation\.unknown","Value":1/),
  )
  assert.match(await metricsOf(restarted), /federation\.degraded","Value":1/)
  assert.doesNotMatch(await metricsOf(restarted), /lag_seconds","Value":0/)
})
