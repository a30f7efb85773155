/**
 * A real Envoy moves to a Hanse server with a listener that has the name which Consul 1.17 gives it. A stand-in sends
 * that listener, because Consul 1.7 cannot configure a current Envoy.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { findFreePorts } from '#local'
import { serveGrpc } from '#net'
import { DELTA_ADS_METHOD_PATH } from '#xds'
import { buildEnvoyAddress, FedStream } from '../../src/xds/delta/testing/fed-stream-fixture.ts'
import { ConsulDatacenter } from '../support/consul.ts'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'

const LOOPBACK = '127.0.0.1'

/** Starts an Envoy with one listener, and then frees the xDS port. */
async function startWithListener(t: TestContext, dc: ConsulDatacenter, id: string, prefix: string, Port: number) {
  const name = `${prefix}:${LOOPBACK}:${Port}`
  const fed = await FedStream.load()
  fed.feed([{ name, address: buildEnvoyAddress({ Address: LOOPBACK, Port }), filter_chains: [{ name: 'old' }] }], [])
  const sockets: Socket[] = []
  const options = { remote: { address: LOOPBACK, port: 0 }, streamed: new Set([DELTA_ADS_METHOD_PATH]) }
  const server = createServer((socket) => {
    sockets.push(socket)
    serveGrpc(socket, (call) => fed.serve(call), options)
  })
  await once(server.listen(dc.ports.grpc, LOOPBACK), 'listening')
  try {
    const datacenter = { name: dc.name, ports: dc.ports, client: undefined }
    const { admin } = await startEnvoy(dc.programs, { folder: dc.root, datacenter, id, startedByConsul: true })
    t.after(() => admin.close())
    return { name, get: async (path: string) => String((await admin.request('GET', path)).body) }
  } finally {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
}

for (const [kind, prefix] of [
  ['connect-proxy', 'db?dc=dc1'],
  ['ingress-gateway', 'db'],
] as const) {
  test(`the listener of a running ${kind} keeps Consul's name`, async (t) => {
    const dc = await ConsulDatacenter.make(t, { secure: false })
    const [Port = 0, own] = await findFreePorts(2)
    const { name, get } = await startWithListener(t, dc, 'proxy', prefix, Port)
    const [server] = await dc.startHanseServers(1, { addresses: { grpc: LOOPBACK } })
    await server.serves()
    const Listeners = [{ Port, Protocol: 'tcp', Services: [{ Name: 'db' }] }]
    await server.api('PUT', 'config', { Kind: 'ingress-gateway', Name: 'proxy', Listeners })
    const Upstreams = [{ DestinationName: 'db', Datacenter: 'dc1', LocalBindPort: Port }]
    const sidecar = kind === 'connect-proxy' && {
      Proxy: { DestinationServiceName: 'web', LocalServicePort: 1, Upstreams },
    }
    await server.api('PUT', 'agent/service/register', {
      Kind: kind,
      Name: 'proxy',
      Address: LOOPBACK,
      Port: own,
      ...sidecar,
    })
    const assertKept = async (cluster: RegExp) => {
      await eventually('Envoy has the listener', async () =>
        cluster.test(await get('/config_dump?resource=dynamic_listeners')),
      )
      assert.ok((await get('/listeners')).includes(`${name}::`))
      assert.match(await get('/stats?filter=listener_removed'), /: 0\n/)
    }
    await assertKept(/db\.default\.dc1\.internal/)

    // On the next stream, the listener has a version from Hanse.
    await server.stop()
    await server.start('hanse').serves()
    await server.api('PUT', 'config', { Kind: 'service-resolver', Name: 'db', Redirect: { Service: 'other' } })
    await assertKept(/other\.default\.dc1\.internal/)
  })
}
