/**
 * Tests that the primary pushes its gateway addresses to Hanse servers, and not to Consul servers, which lack that RPC.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogSink, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import { Node, NodeService } from '#codec'
import { State } from '#state'
import { openMemoryStore } from '#store'
import { eventually } from '../../../test/support/eventually.ts'
import { buildServerGossipTags, parseServerMember, type ServerMember } from '../wan/servers.ts'
import { PrimaryGatewaysPusher } from './primary-gateways.ts'

function server(datacenter: string, node: string, tags: Readonly<Record<string, string>> = {}): ServerMember {
  const own = { datacenter, nodeId: node, rpcPort: 8300, bootstrap: false, useTls: true, acls: false }
  const found = parseServerMember({
    ...{ name: `${node}.${datacenter}`, address: '192.0.2.1', port: 8302, status: 'alive' },
    tags: { ...buildServerGossipTags({ ...own, grpcPort: -1, grpcTlsPort: -1 }), ...tags },
    ...{ protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 },
  })
  assert.ok(found)
  return found
}

test('gateways are pushed to Hanse servers in all datacenters, and never to Consul servers', async (context) => {
  const engine = await openMemoryStore()
  const base = { clock: systemClock, log: silentLogger }
  const state = await State.open({ ...base, engine, metrics: new Metrics(), datacenter: 'dc1' })
  await state.write((tx) => {
    tx.putNode(Node.of({ Node: 's1', Address: '127.0.0.1' }))
    tx.putService('s1', NodeService.of({ Kind: 'mesh-gateway', ID: 'gw', Service: 'mesh-gateway', Port: 8443 }))
  })
  const consul = { build: '1.21.0:4e96098f' }
  const servers = [server('dc2', 'c1', consul), server('dc3', 'c2', consul), server('dc3', 'h1'), server('dc4', 'h2')]
  const told: string[] = []
  const router = {
    datacenters: () => ['dc1', 'dc2', 'dc3', 'dc4'],
    servers: (datacenter?: string) => servers.filter((each) => each.datacenter === datacenter),
    forward: async ({ node = '' }) => {
      told.push(node)
      return Buffer.of(0x80)
    },
  }
  const pusher = new PrimaryGatewaysPusher('dc1', { ...base, state, router, random: seededRandom(1) })
  context.after(async () => {
    pusher.stop()
    await state.close()
    await engine.close()
  })
  pusher.start()
  await eventually('all pushes are sent', () => told.length >= 2)
  assert.deepEqual(told.toSorted(), ['h1', 'h2'])
})

test('a push that cannot read the state logs the reason', async (context) => {
  const lines: string[] = []
  const log = new LogSink({ level: 'warn', write: (line) => lines.push(line) }).logger('federation')
  const state = { read: () => assert.fail('unreadable state') } as unknown as State
  const router = { datacenters: () => ['dc2'], servers: () => [], forward: async () => Buffer.of(0x80) }
  const pusher = new PrimaryGatewaysPusher('dc1', { clock: systemClock, log, state, router, random: seededRandom(1) })
  context.after(() => pusher.stop())
  pusher.pushTo('dc2')
  await eventually('the failure is logged', () => lines.some((line) => line.includes('unreadable state')))
})
