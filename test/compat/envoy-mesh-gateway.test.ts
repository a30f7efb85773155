/**
 * Real Envoy mesh gateways as the only path between the servers of two datacenters.
 */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { findFreePorts } from '#local'
import { type Datacenter, readEachOther } from '../support/datacenter.ts'
import { type Envoy, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'

const bed = new TestBed()
after(() => bed.stop())

async function datacenterAt(name: string, primaryGateways?: readonly string[]): Promise<Datacenter> {
  const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0] = await findFreePorts(6)
  const ports = { http, dns, server, serf_lan, serf_wan, grpc }
  return bed.make({ name, ports, ...(primaryGateways ? { primaryGateways } : {}) })
}

/** Registers and starts a mesh gateway that carries server traffic. */
async function startGateway(datacenter: Datacenter, port: number): Promise<Envoy> {
  const address = { Address: '127.0.0.1', Port: port }
  const body = {
    ...{ Kind: 'mesh-gateway', ID: 'gateway', Name: 'mesh-gateway', ...address },
    Meta: { 'consul-wan-federation': '1' },
    // A host name, as load balancers have.
    TaggedAddresses: { lan: address, wan: { Address: 'localhost', Port: port } },
  }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  return startEnvoy(bed.programs, { folder: bed.root, datacenter, id: 'gateway', reports: 'often' })
}

test('servers federate through Envoy gateways, which get their configuration before the federation exists', async () => {
  const [first = 0, second = 0] = await findFreePorts(2)
  const dc1 = await datacenterAt('dc1')
  const dc2 = await datacenterAt('dc2', [`127.0.0.1:${first}`])
  for (const datacenter of [dc1, dc2]) datacenter.startServer()
  await Promise.all([dc1.ready(), dc2.ready()])
  // The secondary has no CA yet, and cannot initialize it until its servers reach the primary.
  const envoys = [await startGateway(dc2, second), await startGateway(dc1, first)]
  await readEachOther([dc1, dc2])
  await dc1.put('greeting', 'hello')
  assert.equal(await dc2.get('greeting', { dc: 'dc1' }), 'hello')
  await eventually('the status has the traffic of the gateways', async () => {
    await dc1.reads('dc2')
    const { Traffic } = await dc1.status()
    const { Connections = 0, SentPerSecond = 0, ReceivedPerSecond = 0 } = Traffic['dc2'] ?? {}
    assert.ok(Connections > 0 && SentPerSecond > 0 && ReceivedPerSecond > 0, JSON.stringify(Traffic))
  })
  for (const { program } of envoys) assert.doesNotMatch(program.output, /deprecated|rejected/i)
})
