/**
 * Tests the import with real programs: on three servers with etcd, and under a running Consul agent.
 */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { ConsulDatacenter, type DatacenterNode } from '../support/consul.ts'
import { compareWithRecording, expectedOf, recordedSnapshot, send } from '../support/consul-snapshots.ts'
import { eventually } from '../support/eventually.ts'

test('three servers with etcd give the recorded responses, also after a restart and a restore', async (t) => {
  const datacenter = await ConsulDatacenter.make(t)
  const servers = await datacenter.startHanseServers(3)
  const [first] = servers
  const { management_token: token } = expectedOf('primary')
  const compare = async (ownIndexes: boolean) => {
    for (const { name, httpAddress } of servers) {
      await eventually(`${name} has the data`, async () =>
        assert.deepEqual(await compareWithRecording(httpAddress, 'primary', ownIndexes), []),
      )
    }
  }
  await first.serves()
  await first.api('PUT', 'snapshot?drop-peerings', recordedSnapshot('primary'))
  await compare(true)
  await Promise.all(servers.map((server) => server.stop('SIGKILL')))
  await Promise.all(servers.map((server) => server.start('hanse').program.says('serving: ', { timeoutMs: 120_000 })))
  await compare(true)
  const saved = await send(first.httpAddress, token, '/v1/snapshot')
  await first.api('PUT', 'snapshot', saved.bytes, token)
  await compare(false)
})

const QUESTION = { Target: 'db', ClientCertURI: 'spiffe://x.consul/ns/default/dc/dc1/svc/web', ClientCertSerial: '01' }
const isAuthorized = async (agent: DatacenterNode) =>
  (await agent.api<{ Authorized: boolean }>('POST', 'agent/connect/authorize', QUESTION)).Authorized
const addIntention = (server: DatacenterNode, SourceName: string, Action: string) =>
  eventually('the intention is written', () =>
    server.api('POST', 'connect/intentions', { SourceName, DestinationName: 'db', SourceType: 'consul', Action }),
  )

/** Starts a Consul server with a high index, and an agent that has cached its intentions. */
async function runningConsul(datacenter: ConsulDatacenter, settings = {}) {
  const [consul] = await datacenter.startServers(1, settings)
  for (let at = 0; at < 100; at++) await consul.api('PUT', 'kv/history', String(at))
  await addIntention(consul, 'other', 'allow')
  const agent = await datacenter.startAgent('agent-1')
  assert.equal(await isAuthorized(agent), true)
  return { consul, agent }
}

async function expectNewDeny(hanse: DatacenterNode, agent: DatacenterNode) {
  await eventually('the agent is joined', () => hanse.api('PUT', `agent/join/${agent.lanAddress}`))
  await addIntention(hanse, 'web', 'deny')
  await eventually('the agent enforces the deny', async () => !(await isAuthorized(agent)), { timeoutMs: 90_000 })
}

test("after the import of an RSA CA, Consul's agent gets leaves and enforces a new deny", async (t) => {
  const datacenter = await ConsulDatacenter.make(t, { secure: false })
  const ca_config = { private_key_type: 'rsa', private_key_bits: 2048 }
  const { consul, agent } = await runningConsul(datacenter, { connect: { enabled: true, ca_config } })
  const [root] = (await consul.api<{ Roots: { RootCert: string }[] }>('GET', 'connect/ca/roots')).Roots
  const { publicKey } = new X509Certificate(root?.RootCert ?? '')
  assert.equal(publicKey.asymmetricKeyType, 'rsa')
  const [hanse] = await datacenter.startHanseServers()
  await hanse.api('PUT', 'snapshot', (await send(consul.httpAddress, '', '/v1/snapshot')).bytes)
  await consul.stop()
  await expectNewDeny(hanse, agent)
  const leaf = await agent.api<{ CertPEM: string }>('GET', 'agent/connect/ca/leaf/new')
  assert.ok(new X509Certificate(leaf.CertPEM).verify(publicKey))
})

test("an empty store starts above Consul's index, so the agent enforces a new deny", async (t) => {
  const datacenter = await ConsulDatacenter.make(t, { secure: false })
  const { consul, agent } = await runningConsul(datacenter)
  await consul.stop()
  const [hanse] = await datacenter.startHanseServers()
  await expectNewDeny(hanse, agent)
})
