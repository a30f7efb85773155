/**
 * Tests that a secondary replicates the rollback when its primary imports a Consul snapshot again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { expectedOf, recordedSnapshot, send } from '../support/consul-snapshots.ts'
import { eventually } from '../support/eventually.ts'
import { type TestServer, testServers } from '../support/servers.ts'

test('an import into a primary rolls back the replicas of its secondary, although no switch is recorded', async (t) => {
  const { management_token: token } = expectedOf('primary')
  const api = async ({ agent }: TestServer, path: string, body?: Uint8Array | string) => {
    const response = await send(agent.ports.http[0] ?? '', token, `/v1/${path}`, body ? 'PUT' : 'GET', body)
    assert.equal(response.status, 200, String(response.bytes))
    return response.body
  }
  const acl = { enabled: true, default_policy: 'deny' }
  const shared = { bootstrap_expect: 1, primary_datacenter: 'dc1', gossip_wan: {} }
  const primary = await (await testServers(t, shared)).start('s1', {
    acl: { ...acl, tokens: { initial_management: token } },
  })
  const restore = () => api(primary, 'snapshot?drop-peerings', recordedSnapshot('primary'))
  await eventually('the first import succeeds', restore)
  const secondary = await (await testServers(t, shared)).start('s2', {
    datacenter: 'dc2',
    retry_join_wan: [`127.0.0.1:${primary.agent.core.gossip.wan?.port}`],
    acl: { ...acl, enable_token_replication: true, tokens: { replication: token } },
  })
  const [entry] = await api(primary, 'config/service-defaults')
  const isEdited = () =>
    secondary.agent.core.state.read((tx) => tx.federationEntries.get('service-defaults', entry.Name)).value?.Meta?.[
      'edited'
    ]
  const { Kind, Name, Protocol } = entry
  await api(primary, 'config', JSON.stringify({ Kind, Name, Protocol, Meta: { edited: 'yes' } }))
  await eventually('the secondary has the edit', () => isEdited() === 'yes')
  await restore()
  await eventually('the secondary has the rollback', () => isEdited() === undefined, { timeoutMs: 30_000 })
})
