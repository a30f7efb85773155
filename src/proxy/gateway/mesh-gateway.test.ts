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

test('a replaced gateway waits for calls, but not for servers, without permission, or long without an answer', async (t) => {
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1')
  await once(silent, 'listening')
  const at = { Address: '127.0.0.1', Port: (silent.address() as AddressInfo).port }
  const SNI = 'db.default.dc1.internal.trust.consul'
  const clock = new ManualClock()
  const gateway = new MeshGateway({
    host: '127.0.0.1',
    port: 0,
    clock,
    limits: { handshakeTimeoutMs: Infinity },
    source: async function* () {
      yield MeshGatewayProxyConfig.of({
        ...proxyConfig,
        TrustDomain: 'trust.consul',
        Servers: [{ Node: 's1', ...at }],
        Services: [{ SNI, Endpoints: [{ ...at, Healthy: true, Weight: 1 }] }],
      })
      await new Promise(() => {})
    },
  })
  t.after(() => Promise.all([gateway.close(), silent.close()]))
  await gateway.start()
  const open = async (servername: string) => {
    const accepted = once(silent, 'connection')
    connectTls({ ...gateway.gateway.address, servername }).on('error', () => {})
    const [upstream] = await accepted
    await once(upstream, 'data')
  }
  const secondsWaited = async (mayWait: () => Promise<boolean>) => {
    let [seconds, hasEnded] = [0, false]
    void gateway.waitForCalls(100_000, mayWait).then(() => {
      hasEnded = true
    })
    for (await turn(); !hasEnded; await turn(), seconds++) clock.advance(1_000)
    return seconds
  }
  await open('s1.server.dc1.consul')
  assert.equal(await secondsWaited(async () => true), 0)
  await open(SNI)
  assert.equal(await secondsWaited(async () => true), 100)
  assert.equal(await secondsWaited(async () => false), 0)
  assert.equal(await secondsWaited(() => Promise.reject(new Error('no server'))), 60)
})
