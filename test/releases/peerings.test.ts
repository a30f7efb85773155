/**
 * This release opens the peerings that a release has stored, from its data directory and from its snapshot.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { generateToken, type Mesh, peer, peeringOf, startMesh } from '../support/peered-meshes.ts'
import { HANSE } from '../support/programs.ts'
import { defaultsOf, releasedProgram, SINCE_0_6 } from './released.ts'
import { missing } from './whole.ts'

async function exportService({ datacenter: { client }, peerName: Peer }: Mesh): Promise<void> {
  const Service = { Service: 'api', Port: 80, Tags: ['v1'], Meta: { version: '1' } }
  await client.expect('PUT', '/v1/catalog/register', { body: { Node: 'n1', Address: '127.0.0.1', Service } })
  const Services = [{ Name: 'api', Consumers: [{ Peer }] }]
  await client.expect('PUT', '/v1/config', { body: { Kind: 'exported-services', Name: 'default', Services } })
}

/** Leaves out the state and the times of the stream. */
async function shown(mesh: Mesh): Promise<Map<string, unknown>> {
  const { State: _, StreamStatus: __, ...peering } = await peeringOf(mesh)
  const imports = await mesh.datacenter.client.json('GET', '/v1/health/service/api', { query: { peer: mesh.peerName } })
  assert.notDeepEqual(imports, [])
  return new Map(Object.entries({ peering, imports }))
}

for (const release of SINCE_0_6) {
  test(`the peerings, imports and unused tokens of ${release} survive an upgrade and a restore`, async (context) => {
    const bed = new TestBed({ defaults: defaultsOf(release) })
    context.after(() => bed.stop())
    const options = { serverProgram: releasedProgram(release) }
    const meshes = await Promise.all([startMesh(bed, 'dc1', 'front', options), startMesh(bed, 'dc2', 'shop', options)])
    const [acceptor, dialer] = meshes
    await Promise.all(meshes.map(exportService))
    await peer(acceptor, dialer)
    await eventually('both have the imports', () => Promise.all(meshes.map(shown)))
    const PeeringToken = await generateToken(acceptor)
    const saved = await Promise.all(
      meshes.map(async (mesh) => {
        const { body } = await mesh.datacenter.client.expect('GET', '/v1/snapshot')
        return { mesh, before: await shown(mesh), body }
      }),
    )
    const stop = () => Promise.all(meshes.map(({ datacenter }) => datacenter.server?.stop()))

    for (const isLost of [false, true]) {
      await stop()
      // One at a time, because a peer would send its exports again.
      for (const { mesh, before, body } of saved) {
        const { datacenter } = mesh
        if (isLost) rmSync(join(bed.root, datacenter.name, 'data', 'store'), { recursive: true })
        await datacenter.startServer(HANSE).says('serving: ')
        if (isLost) await datacenter.client.expect('PUT', '/v1/snapshot', { body })
        assert.deepEqual(missing(before, await shown(mesh)), [])
        if (mesh === acceptor) await stop()
      }
      await acceptor.datacenter.startServer(HANSE).says('serving: ')
      await eventually('the stream is open', async () => assert.equal((await peeringOf(dialer)).State, 'ACTIVE'))
    }
    const body = { PeerName: dialer.peerName, PeeringToken }
    await dialer.datacenter.client.expect('POST', '/v1/peering/establish', { body })
  })
}
