/**
 * The peerings of a datacenter that joins a federation with its secret, and is later rebuilt.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { IndexedCARoots } from '#codec'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { generateToken, type Mesh, peer, peeringOf, startMesh } from '../support/peered-meshes.ts'

const bed = new TestBed()
let primary: Mesh
let member: Mesh
let outsider: Mesh

before(async () => {
  const secret = { ca: bed.ca, gossipKey: bed.gossipKey }
  ;[primary, member, outsider] = await Promise.all([
    startMesh(bed, 'dc1', '', secret),
    startMesh(bed, 'dc2', 'partner', secret),
    startMesh(bed, 'other', 'home'),
  ])
  await peer(member, outsider)
})
after(() => bed.stop())

const trustDomainOf = async ({ datacenter }: Mesh) =>
  (await datacenter.client.get({ path: '/v1/connect/ca/roots', kind: IndexedCARoots })).TrustDomain

async function untilJoined(): Promise<void> {
  await eventually('the primary’s CA signs', async () => {
    assert.equal(await trustDomainOf(member), await trustDomainOf(primary))
    await member.datacenter.client.expect('GET', '/v1/agent/connect/ca/leaf/web')
    assert.notDeepEqual(await member.datacenter.client.json('GET', '/v1/catalog/service/consul'), [])
  })
}

test('a join with the federation secret waits until the peerings are deleted', async () => {
  const { datacenter } = member
  const own = await trustDomainOf(member)
  await datacenter.server?.stop()
  datacenter.reconfigure({
    primary_datacenter: 'dc1',
    retry_join_wan: [`127.0.0.1:${primary.datacenter.ports.serf_wan}`],
    acl: {
      enabled: true,
      default_policy: 'deny',
      enable_token_replication: true,
      tokens: { replication: primary.token, agent: primary.token },
    },
  })
  datacenter.startServer()
  await eventually('the status names the peering', async () => {
    assert.match((await datacenter.problems()).find(({ Code }) => Code === 'OWN_DATA')?.Message ?? '', /1 peering/)
    assert.equal((await peeringOf(member)).State, 'ACTIVE')
  })
  const query = { cluster: (await trustDomainOf(primary)).split('.')[0]! }
  const { body } = await datacenter.client.request('PUT', '/v1/internal/federation-primary', { query })
  assert.match(String(body), /cluster peers \(partner\) would reject/)
  assert.equal(await trustDomainOf(member), own)

  await datacenter.client.expect('DELETE', '/v1/peering/partner')
  // The join replaces the datacenter's own management token.
  datacenter.client.close()
  Object.assign(datacenter, { client: datacenter.as(primary.token) })
  await untilJoined()
})

test('a rebuilt secondary gets its peerings from a snapshot, although it has already issued a token', async () => {
  const { datacenter } = member
  await outsider.datacenter.client.expect('DELETE', '/v1/peering/home')
  await peer(member, outsider)
  const { ID } = await peeringOf(member)
  const { body } = await datacenter.client.expect('GET', '/v1/snapshot')
  await datacenter.server?.stop()
  rmSync(join(bed.root, 'dc2', 'data', 'store'), { recursive: true })
  datacenter.startServer()
  await untilJoined()
  await generateToken(member)
  await datacenter.client.expect('PUT', '/v1/snapshot', { body })
  assert.equal((await peeringOf(member)).ID, ID)
  await eventually('the peer is back', async () => assert.equal((await peeringOf(outsider)).State, 'ACTIVE'))
})
