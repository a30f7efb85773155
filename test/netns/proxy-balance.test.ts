/**
 * Real Envoys behind one load balancer address spread over three servers, without a failed call or closed connection.
 * The test runs on loopback; it is in this suite because it needs both etcd and Envoy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { findFreePorts } from '#local'
import { startEnvoy } from '../support/envoy.ts'
import { EtcdDatacenter } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'

const LOOPBACK = '127.0.0.1'
const PROXIES = 9

async function listen(context: TestContext, serve: (socket: Socket) => void): Promise<number> {
  const server = createServer(serve)
  context.after(() => server.close())
  await once(server.listen(0, LOOPBACK), 'listening')
  return (server.address() as AddressInfo).port
}

/** Sends a byte, and returns the connection once the byte has come back. */
async function echo(socket: Socket): Promise<Socket> {
  socket.write('x')
  await once(socket, 'data', { signal: AbortSignal.timeout(5_000) })
  return socket
}

test('Envoys that all use one server move to the others, and keep their connections', {
  timeout: 240_000,
}, async (context) => {
  const datacenter = await EtcdDatacenter.make(context, ['a', 'b', 'c'], { connect: { enabled: true } })
  const ports = [...(await findFreePorts(3 + 2 * PROXIES))]
  const [grpc, sidecars, upstreams] = [ports.splice(0, 3), ports.splice(0, PROXIES), ports]
  for (const [at, server] of datacenter.servers.entries()) {
    server.settings = {
      ...server.settings,
      ports: { ...(server.settings['ports'] as object), grpc: grpc[at] },
    }
  }
  await datacenter.start()
  let [reachable, turn] = [1, 0]
  const balancer = await listen(context, (socket) =>
    pipeline(socket, connect(grpc[turn++ % reachable]!, LOOPBACK), socket, () => {}),
  )
  const application = await listen(context, (socket) => pipeline(socket, socket, () => {}))
  const { http } = datacenter.server('a')
  for (const [at, Port] of sidecars.entries()) {
    const id = `app${at}-sidecar-proxy`
    const Upstreams = [{ DestinationName: `app${(at + 1) % PROXIES}`, LocalBindPort: upstreams[at] }]
    const proxy = { DestinationServiceName: `app${at}`, LocalServicePort: application, Upstreams }
    const Service = { Kind: 'connect-proxy', Service: id, Port, Proxy: proxy }
    await http.expect('PUT', '/v1/catalog/register', { body: { Node: 'worker', Address: LOOPBACK, Service } })
    const xds = { name: 'dc1', ports: { grpc: balancer }, client: http }
    // With an earlier bootstrap, Envoy would open its next stream on the same connection.
    const options = { id, node: 'worker', earlierBootstrap: at === 0, flags: ['--drain-time-s', '1'] }
    await startEnvoy(datacenter.programs, { folder: datacenter.root, datacenter: xds, ...options })
  }
  const call = (port: number) => echo(connect(port, LOOPBACK).on('error', () => {}))
  const held: Socket[] = []
  for (const port of upstreams) await eventually('the upstream responds', async () => held.push(await call(port)))

  reachable = 3
  const failures: unknown[] = []
  const isBalanced = async () => {
    const calls = [...held.map(echo), ...upstreams.map(async (port) => (await call(port)).end())]
    await Promise.all(calls).catch((error: unknown) => failures.push(error))
    const { Proxies } = (await http.json('GET', '/v1/internal/proxies')) as { Proxies: { Server: string }[] }
    assert.equal(Proxies.length, PROXIES)
    assert.equal(Proxies.filter(({ Server }) => Server === 'a').length, PROXIES / 3)
  }
  await eventually('the first server has only its share', isBalanced, { timeoutMs: 150_000, pollMs: 500 })
  assert.deepEqual(failures, [])
})
