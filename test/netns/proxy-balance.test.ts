/**
 * Real Envoys behind one load balancer address spread over three servers, and leave one that stops, without a failed call
 * or closed connection. The tests run on loopback; they are in this suite because they need both etcd and Envoy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { type TestContext, test } from 'node:test'
import { findFreePorts } from '#local'
import { startEnvoy } from '../support/envoy.ts'
import { EtcdDatacenter, GOSSIP_KEY } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { HANSE } from '../support/programs.ts'

const LOOPBACK = '127.0.0.1'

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

/** Starts three servers behind a load balancer, and registers sidecars that call each other in a ring. */
async function startMesh(context: TestContext, count: number) {
  const datacenter = await EtcdDatacenter.make(context, ['a', 'b', 'c'], { connect: { enabled: true } })
  const ports = [...(await findFreePorts(3 + 2 * count))]
  const [grpc, sidecars, upstreams] = [ports.splice(0, 3), ports.splice(0, count), ports]
  for (const [at, server] of datacenter.servers.entries()) {
    server.settings = {
      ...server.settings,
      ports: { ...(server.settings['ports'] as object), grpc: grpc[at] },
    }
  }
  await datacenter.start()
  let [reachable, turn] = [[0], 0]
  const balancer = await listen(context, (socket) =>
    pipeline(socket, connect(grpc[reachable[turn++ % reachable.length]!]!, LOOPBACK), socket, () => {}),
  )
  const application = await listen(context, (socket) => pipeline(socket, socket, () => {}))
  const { http } = datacenter.server('a')
  const register = (Service: object) =>
    http.expect('PUT', '/v1/catalog/register', { body: { Node: 'worker', Address: LOOPBACK, Service } })
  for (const [at, Port] of sidecars.entries()) {
    const Upstreams = [{ DestinationName: `app${(at + 1) % count}`, LocalBindPort: upstreams[at] }]
    const proxy = { DestinationServiceName: `app${at}`, LocalServicePort: application, Upstreams }
    await register({ Kind: 'connect-proxy', Service: sidecar(at), Port, Proxy: proxy })
  }
  const call = (port: number) => echo(connect(port, LOOPBACK).on('error', () => {}))
  const held: Socket[] = []
  return {
    datacenter,
    register,
    /** Selects the servers that the load balancer uses. */
    reach(...servers: number[]) {
      reachable = servers
    },
    startEnvoy: (id: string, { port = balancer, startedByConsul = false } = {}) =>
      startEnvoy(datacenter.programs, {
        folder: datacenter.root,
        datacenter: { name: 'dc1', ports: { grpc: port }, client: http },
        ...{ id, node: 'worker', startedByConsul, flags: ['--drain-time-s', '1'] },
      }),
    async holdConnections() {
      for (const port of upstreams) await eventually('the upstream responds', async () => held.push(await call(port)))
    },
    /** Uses each held connection, and a new one. */
    callAll: () => Promise.all([...held.map(echo), ...upstreams.map(async (port) => (await call(port)).end())]),
    /** Returns the server of each connected proxy. */
    async serversOfProxies(asked = http) {
      const { Proxies } = (await asked.json('GET', '/v1/internal/proxies')) as { Proxies: { Server: string }[] }
      return Proxies.map(({ Server }) => Server)
    },
  }
}

const sidecar = (at: number) => `app${at}-sidecar-proxy`

/** Starts a client agent. @returns its gRPC port */
async function startAgent({ root, programs, servers }: EtcdDatacenter): Promise<number> {
  const [grpc = 0, serf_lan] = await findFreePorts(2)
  const { tls, retry_join, gossip_lan } = servers[0]!.settings
  const settings = {
    ...{ node_name: 'machine', data_dir: join(root, 'machine'), bind_addr: LOOPBACK, encrypt: GOSSIP_KEY },
    ...{ tls, retry_join, gossip_lan, ports: { http: 0, dns: -1, grpc, serf_lan } },
  }
  const file = join(root, 'machine.json')
  writeFileSync(file, JSON.stringify(settings))
  await programs.start('machine', [HANSE, 'agent', '-config-file', file]).says(/(adding a server.*){3}/s)
  return grpc
}

test('Envoys that all use one server move to the others, and keep their connections', {
  timeout: 240_000,
}, async (context) => {
  const count = 9
  const mesh = await startMesh(context, count)
  // With an earlier bootstrap, Envoy would open its next stream on the same connection.
  for (let at = 0; at < count; at++) await mesh.startEnvoy(sidecar(at), { startedByConsul: at === 0 })
  await mesh.holdConnections()

  mesh.reach(0, 1, 2)
  const failures: unknown[] = []
  const isBalanced = async () => {
    await mesh.callAll().catch((error: unknown) => failures.push(error))
    const servers = await mesh.serversOfProxies()
    assert.equal(servers.length, count)
    assert.equal(servers.filter((name) => name === 'a').length, count / 3)
  }
  await eventually('the first server has only its share', isBalanced, { timeoutMs: 150_000, pollMs: 500 })
  assert.deepEqual(failures, [])
})

test('a stopping server hands over sidecars, a gateway and a relayed stream', { timeout: 240_000 }, async (context) => {
  const count = 30
  const mesh = await startMesh(context, count)
  const { servers } = mesh.datacenter
  // The agent chooses the server. The oldest streams move first, so these move while that server still runs.
  await mesh.startEnvoy(sidecar(0), { port: await startAgent(mesh.datacenter) })
  const [name = ''] = await mesh.serversOfProxies()
  const stopping = mesh.datacenter.server(name)
  mesh.reach(servers.indexOf(stopping))
  await mesh.register({ Kind: 'mesh-gateway', Service: 'gateway', Port: (await findFreePorts(1))[0] })
  await mesh.startEnvoy('gateway')
  for (let at = 1; at < count; at++) await mesh.startEnvoy(sidecar(at), { startedByConsul: at === 1 })
  await mesh.holdConnections()

  mesh.reach(0, 1, 2)
  const stopped = stopping.program.stop()
  while (stopping.program.running) await mesh.callAll()
  await stopped
  const { output } = stopping.program
  assert.match(output, new RegExp(`handing proxies over.*proxies=${count + 1}`))
  assert.ok(Number(/handover has ended.*outcome=done remaining=(\d+)/.exec(output)?.[1]) < count)
  const { http } = servers.find((server) => server !== stopping)!
  await eventually('every proxy has a server', async () =>
    assert.equal((await mesh.serversOfProxies(http)).length, count + 1),
  )
  await mesh.callAll()
})
