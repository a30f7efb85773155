/**
 * Tests that all datacenters stay reachable in a federation of a thousand, with three servers each.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock, Metrics, seededRandom, silentLogger } from '#base'
import { EmptyReadRequest, encode, string } from '#codec'
import type { Member } from '#gossip'
import { RpcConnectionPool } from '#net'
import { dialledServer } from '../net/testing/server-fixture.ts'
import { SERVER_REBALANCE_INTERVAL_MS, WanRouter } from './wan/router.ts'
import { buildServerGossipTags } from './wan/servers.ts'
import { createWanLink } from './wan/wan-link.ts'

const DATACENTERS = Array.from({ length: 1_000 }, (_, n) => `dc${n}`)

const ORIGIN = { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1.5, Adjustment: 0, Height: 1e-5 }

const member = (datacenter: string, node: string): Member => ({
  name: `${node}.${datacenter}`,
  address: '192.0.2.1',
  port: 8302,
  status: 'alive',
  tags: buildServerGossipTags({
    datacenter,
    nodeId: `${node}-${datacenter}`,
    rpcPort: 8300,
    bootstrap: false,
    useTls: true,
    acls: false,
    grpcPort: -1,
    grpcTlsPort: -1,
  }),
  protocolMin: 1,
  protocolMax: 5,
  protocolCur: 2,
  delegateMin: 2,
  delegateMax: 5,
  delegateCur: 4,
})

test('each of a thousand datacenters responds, also after rebalancing to its other servers', async () => {
  const clock = new ManualClock()
  const dependencies = { clock, random: seededRandom(1), log: silentLogger, metrics: new Metrics() }
  const pool = new RpcConnectionPool({
    clock,
    dial: async ({ datacenter }) => dialledServer(async () => encode(string, datacenter), clock),
  })
  const link = createWanLink(
    { datacenter: 'here', primaryDatacenter: 'here', domain: 'consul', primaryGateways: [] },
    { ...dependencies, admit: () => undefined, identity: () => undefined },
  )
  const members = DATACENTERS.flatMap((name) => ['s1', 's2', 's3'].map((node) => member(name, node)))
  const wan = { members: () => members, coordinate: () => ORIGIN, coordinateOf: () => undefined }
  const options = { datacenter: 'here', primaryDatacenter: 'here' }
  const router = new WanRouter(options, { ...dependencies, ...link, pool, wan })
  const body = encode(EmptyReadRequest, EmptyReadRequest.of())
  for (let round = 0; round < 2; round++) {
    const answers = await Promise.all(
      DATACENTERS.map((datacenter) =>
        router.forward({ datacenter, method: 'Status.Ping', body, timeoutMs: 3_000, probe: true, own: true }),
      ),
    )
    assert.deepEqual(
      answers,
      DATACENTERS.map((name) => encode(string, name)),
    )
    clock.advance(SERVER_REBALANCE_INTERVAL_MS)
  }
  pool.close()
})
