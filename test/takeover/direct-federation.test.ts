/**
 * Federation without gateways between Hanse and real Consul servers, each in the role of the primary.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import type { FederationStatus } from '#federation'
import { ConsulDatacenter, type DatacenterNode, type Product } from '../support/consul.ts'
import { eventually } from '../support/eventually.ts'
import { longTest } from '../support/long.ts'

const AGENT_RULES = 'node_prefix "" { policy = "write" } service_prefix "" { policy = "read" }'

interface Roots {
  readonly ActiveRootID: string
  readonly TrustDomain: string
}

/** Starts one server in each of two datacenters. The certificates have no node names. */
async function startPair(t: TestContext, primaryProduct: Product, secure: boolean) {
  const dc1 = await ConsulDatacenter.make(t, { secure })
  const dc2 = await ConsulDatacenter.make(t, { name: 'dc2', secure, primary: dc1 })
  const [primary] = await (primaryProduct === 'consul' ? dc1.startServers() : dc1.startHanseServers())
  if (primaryProduct === 'hanse' && secure) {
    await eventually('the policy exists', () =>
      primary.api('PUT', 'acl/policy', { Name: 'agents', Rules: AGENT_RULES }),
    )
    await primary.api('PUT', 'acl/token', { SecretID: dc1.agentToken, Policies: [{ Name: 'agents' }] })
  }
  const join = { retry_join_wan: [primary.wanAddress] }
  const [secondary] = await (primaryProduct === 'consul' ? dc2.startHanseServers(1, join) : dc2.startServers(1, join))
  const hanse = primaryProduct === 'hanse' ? primary : secondary
  return { primary, secondary, hanse }
}

async function assertForwarding(from: DatacenterNode, to: DatacenterNode, dc: string): Promise<void> {
  await eventually(`${from.name} writes to ${dc}`, () => from.api('PUT', `kv/from/${from.name}?dc=${dc}`, 'hello'))
  assert.equal((await to.request('GET', `kv/from/${from.name}?raw`)).text, 'hello')
  await to.api('PUT', 'agent/service/register', { Name: `only-${dc}`, Port: 80 })
  const query = { Name: `to-${dc}`, Service: { Service: `only-${dc}`, Failover: { Datacenters: [dc] } } }
  const { ID } = await from.api<{ ID: string }>('POST', 'query', query)
  await eventually('a prepared query fails over', async () => {
    const result = await from.api<{ Datacenter: string; Nodes: unknown[] }>('GET', `query/${ID}/execute`)
    assert.deepEqual([result.Datacenter, result.Nodes.length], [dc, 1])
  })
  const snapshot = await from.request('GET', `snapshot?dc=${dc}`)
  assert.equal(snapshot.status, 200, snapshot.text.slice(0, 200))
  assert.ok(snapshot.text.length > 100)
}

/** Consul reads a service-defaults without Protocol as tcp, and would stop replicating at a router for that service. */
async function assertNoInheritedProtocol(hanse: DatacenterNode, consul: DatacenterNode): Promise<void> {
  const defaults = { Kind: 'service-defaults', Name: 'api' }
  const router = { Kind: 'service-router', Name: 'api', Routes: [{ Match: { HTTP: { PathPrefix: '/a' } } }] }
  const rejection = /"consul-1\\?" in \\?"dc2.* without Protocol/
  await hanse.api('PUT', 'config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await hanse.api('PUT', 'config', defaults)
  assert.match((await hanse.request('PUT', 'config', router)).text, rejection)
  assert.match((await consul.request('PUT', 'config', router)).text, rejection)
  await hanse.api('PUT', 'config', { ...defaults, Protocol: 'http' })
  await hanse.api('PUT', 'config', router)
  assert.match((await hanse.request('PUT', 'config', defaults)).text, rejection)
  await eventually('Consul has the router', () => consul.api('GET', 'config/service-router/api'))
}

for (const [product, secure] of [
  ['consul', true],
  ['hanse', true],
  ['consul', false],
] as const) {
  const declare = secure ? test : longTest
  declare(
    `a ${product} primary federates without gateways, ${secure ? 'with' : 'without'} ACLs, TLS and a gossip key`,
    async (t) => {
      const { primary, secondary, hanse } = await startPair(t, product, secure)
      await assertForwarding(secondary, primary, 'dc1')
      await assertForwarding(primary, secondary, 'dc2')

      await primary.api('PUT', 'config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http' })
      if (hanse === primary) await assertNoInheritedProtocol(primary, secondary)
      await eventually('the secondary has the primary’s CA, and signs with it', async () => {
        const [here, there] = [
          await secondary.api<Roots>('GET', 'connect/ca/roots'),
          await primary.api<Roots>('GET', 'connect/ca/roots'),
        ]
        assert.deepEqual([here.ActiveRootID, here.TrustDomain], [there.ActiveRootID, there.TrustDomain])
        const leaf = await secondary.api<{ ServiceURI: string }>('GET', 'agent/connect/ca/leaf/web')
        assert.equal(leaf.ServiceURI, `spiffe://${there.TrustDomain}/ns/default/dc/dc2/svc/web`)
      })
      await primary.api('POST', 'connect/intentions', {
        SourceName: 'web',
        DestinationName: 'db',
        Action: secure ? 'allow' : 'deny',
      })
      await eventually('the secondary has the intention', async () => {
        const { Allowed } = await secondary.api<{ Allowed: boolean }>(
          'GET',
          'connect/intentions/check?source=web&destination=db',
        )
        assert.equal(Allowed, secure)
      })
      const token = randomUUID()
      if (secure) {
        await primary.api('PUT', 'acl/policy', { Name: 'kv', Rules: 'key_prefix "from/" { policy = "read" }' })
        await primary.api('PUT', 'acl/token', { SecretID: token, Policies: [{ Name: 'kv' }] })
        await eventually('the token works in the secondary', () =>
          secondary.api('GET', `kv/from/${primary.name}`, undefined, token),
        )
        assert.equal((await secondary.request('PUT', 'kv/other?dc=dc1', 'x', token)).status, 403)
        const invited = await primary.request('PUT', 'federation/invitation', { Datacenter: 'dc3' })
        if (hanse === primary)
          assert.match(invited.text, /would cut off datacenter "dc2", because server "consul-1" runs Consul/)
      }
      await eventually('the status has no problems', async () => {
        const status = await hanse.api<FederationStatus>('GET', 'internal/federation-status')
        assert.deepEqual(
          [status, ...status.Datacenters].flatMap(({ Problems }) => Problems),
          [],
        )
        assert.deepEqual(
          status.Datacenters.map(({ State }) => State),
          ['ok', 'ok'],
        )
      })

      // The restarted server finds the other datacenter in its data directory.
      await hanse.stop('SIGKILL')
      hanse.settings = { ...hanse.settings, retry_join_wan: [] }
      hanse.start('hanse')
      await eventually('the datacenters reach each other again', async () => {
        await primary.api('GET', 'catalog/nodes?dc=dc2')
        await secondary.api('GET', 'catalog/nodes?dc=dc1')
      })

      await primary.stop('SIGKILL')
      await secondary.api('GET', 'config/service-defaults/web?stale')
    },
  )
}
