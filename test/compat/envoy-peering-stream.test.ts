/**
 * A peering's stream through the Envoy mesh gateways of both meshes.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { peeringOf, startPeeredMeshes } from '../support/peered-meshes.ts'

const bed = new TestBed()
after(() => bed.stop())

test('the stream and its end pass through both gateways', async () => {
  const { acceptor, dialer, peer } = await startPeeredMeshes(bed, { gateways: true })
  await peer()
  assert.deepEqual((await peeringOf(dialer)).PeerServerAddresses, [`127.0.0.1:${acceptor.gateway?.port}`])
  for (const { gateway } of [acceptor, dialer]) {
    const clusters = await gateway?.admin.expect('GET', '/clusters')
    assert.match(String(clusters?.body), /^server\.dc1\.peering\..*::cx_active::[1-9]/m)
  }
  await acceptor.datacenter.client.expect('DELETE', '/v1/peering/front')
  await eventually('the dialer is told', async () => (await peeringOf(dialer)).State === 'TERMINATED')
})
