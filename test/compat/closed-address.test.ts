/**
 * A load balancer before an Envoy mesh gateway keeps its open connections, but resets new ones. Another datacenter and a
 * peer report the address, although their RPC connection and stream still work.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { FEDERATION_STATUS_RESOURCE } from '#client'
import { findFreePorts } from '#local'
import { readEachOther } from '../support/datacenter.ts'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { generateToken, newPorts, startMesh } from '../support/peered-meshes.ts'

const WITHIN_ROUNDS = { timeoutMs: 120_000, pollMs: 1_000 }

async function startBalancer(backendPort: number) {
  const state = { isOpen: true }
  const server = createServer({ allowHalfOpen: true }, (client) => {
    if (!state.isOpen) return void client.resetAndDestroy()
    const backend = connect({ host: '127.0.0.1', port: backendPort, allowHalfOpen: true })
    client.on('error', () => backend.destroy()).pipe(backend)
    backend.on('error', () => client.destroy()).pipe(client)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return { state, server, port: (server.address() as AddressInfo).port }
}

test('an address that resets new connections is a problem in another datacenter and in a peer', async (t) => {
  const bed = new TestBed()
  const [port = 0] = await findFreePorts(1)
  const balancer = await startBalancer(port)
  t.after(async () => {
    await bed.stop()
    balancer.server.close()
  })
  const address = `127.0.0.1:${balancer.port}`
  const gateway = await bed.address()
  const dc1 = await bed.make({ name: 'dc1' })
  const dc2 = await bed.make({ name: 'dc2', primaryGateways: [gateway], ports: await newPorts() })
  for (const each of [dc1, dc2]) each.startServer()
  const [{ datacenter: east }] = await Promise.all([startMesh(bed, 'east', 'shop'), dc1.ready(), dc2.ready()])
  dc1.startGateway(gateway)
  const lan = { Address: '127.0.0.1', Port: port }
  const TaggedAddresses = { lan, wan: { ...lan, Port: balancer.port } }
  const Meta = { 'consul-wan-federation': '1' }
  await dc2.client.expect('PUT', '/v1/agent/service/register', {
    body: { Kind: 'mesh-gateway', Name: 'mesh-gateway', ...lan, TaggedAddresses, Meta },
  })
  const envoy = await startEnvoy(bed.programs, { folder: bed.root, datacenter: dc2, id: 'mesh-gateway' })
  await readEachOther([dc1, dc2])
  await dc1.client.expect('PUT', '/v1/config', { body: { Kind: 'mesh', Peering: { PeerThroughMeshGateways: true } } })
  await eventually('the peer has established a peering with dc2', async () => {
    await dc2.client.expect('GET', '/v1/config/mesh/mesh')
    const PeeringToken = await generateToken({ datacenter: dc2, peerName: 'east', token: '', gateway: undefined })
    await east.client.expect('POST', '/v1/peering/establish', { body: { PeerName: 'shop', PeeringToken } })
  })

  const observe = async () => {
    const { State, RPC, Gateways, Problems } = await dc1.statusOf('dc2')
    const peer = await east.client.get(FEDERATION_STATUS_RESOURCE)
    const [peering] = peer.Peerings ?? []
    return {
      states: [State, RPC.OK, peering?.State],
      health: [...Gateways, ...(peering?.Addresses ?? [])].map(({ Address, Healthy }) => `${Address} ${Healthy}`),
      problems: [...Problems, ...peer.Problems].map(({ Code, Address }) => `${Code} ${Address}`),
    }
  }
  const healthy = { states: ['ok', true, 'ACTIVE'], health: [`${address} true`, `${address} true`], problems: [] }
  await eventually('the address is healthy', async () => assert.deepEqual(await observe(), healthy), WITHIN_ROUNDS)
  const programs = [dc1.server, dc2.server, envoy.program]
  const logged = programs.map((program) => program?.output.length)

  balancer.state.isOpen = false
  const closed = {
    states: ['degraded', true, 'ACTIVE'],
    health: [`${address} false`, `${address} false`],
    problems: [`GATEWAY_UNREACHABLE ${address}`, `PEERING_ADDRESS_CLOSED ${address}`],
  }
  await eventually('both report the address', async () => assert.deepEqual(await observe(), closed), WITHIN_ROUNDS)
  await eventually("the peering's gauge agrees", async () =>
    assert.match(JSON.stringify(await east.client.json('GET', '/v1/agent/metrics')), /peering.healthy","Value":0/),
  )

  balancer.state.isOpen = true
  await eventually('the address has recovered', async () => assert.deepEqual(await observe(), healthy), WITHIN_ROUNDS)
  for (const [index, program] of programs.entries())
    assert.doesNotMatch(program?.output.slice(logged[index]) ?? '', /connection refused|\[warning\]/)
})
