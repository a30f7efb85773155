/**
 * Tests the mesh gateway with a config source that fails, recovers and hangs.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { after, test } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { ManualClock } from '#base'
import { MeshGatewayProxyConfig } from '#mesh'
import { MeshGateway } from './mesh-gateway.ts'

const server = createServer((socket: Socket) => socket.on('error', () => {}).on('data', () => socket.destroy()))
server.listen(0, '127.0.0.1')
await once(server, 'listening')
after(() => server.close())

const proxyConfig = MeshGatewayProxyConfig.of({
  Datacenter: 'dc1',
  Domain: 'consul',
  Servers: [{ Node: 's1', Address: '127.0.0.1', Port: (server.address() as AddressInfo).port }],
})

async function knock(gateway: MeshGateway): Promise<void> {
  const socket = connectTls({ ...gateway.gateway.address, servername: 's1.server.dc1.consul' })
  socket.on('error', () => {})
  await once(socket, 'close').catch(() => {})
}

const never = () => ({ next: () => new Promise<never>(() => {}) })
const turn = () => new Promise((resolve) => setImmediate(resolve))

test('MeshGateway listens once it has routes, keeps the last good routes while its source fails, and retries', async () => {
  const clock = new ManualClock()
  let asked = 0
  const gateway = new MeshGateway({
    host: '127.0.0.1',
    port: 0,
    clock,
    source: async function* () {
      asked++
      if (asked === 1) throw new Error('server is starting')
      yield proxyConfig
      if (asked === 2) throw new Error('server went away')
      await new Promise(() => {})
    },
  })
  const started = gateway.start()
  await turn()
  assert.deepEqual(gateway.status, { ready: false, sourceError: 'server is starting', updates: 0 })
  assert.equal(gateway.gateway.address.port, 0, 'it listens without routes')
  clock.advance(250)
  await started
  assert.deepEqual(gateway.status, { ready: true, sourceError: 'server went away', updates: 1 })
  await knock(gateway)
  assert.equal(gateway.gateway.counters.get('s1.server.dc1.consul')?.connections, 1)
  clock.advance(10_000)
  await turn()
  assert.deepEqual(gateway.status, { ready: true, sourceError: undefined, updates: 2 })
  assert.equal(asked, 3)
  await gateway.close()
})

test('MeshGateway.close() cancels a start that is waiting for routes', async () => {
  const waiting = new MeshGateway({ host: '127.0.0.1', port: 0, source: () => ({ [Symbol.asyncIterator]: never }) })
  const started = waiting.start()
  await waiting.close()
  await started
  assert.equal(waiting.status.ready, false)
})

test('MeshGateway.close() stops the watch and the listener', async () => {
  const signals: AbortSignal[] = []
  const gateway = new MeshGateway({
    host: '127.0.0.1',
    port: 0,
    source: async function* (signal) {
      signals.push(signal)
      yield proxyConfig
      await once(signal, 'abort')
    },
  })
  await gateway.start()
  await turn()
  assert.equal(gateway.status.ready, true)
  await gateway.close()
  assert.equal(signals[0]?.aborted, true)
})
