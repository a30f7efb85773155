/**
 * Two real meshes call each other through Envoy sidecars and mesh gateways, with ACLs that deny by default.
 */
import assert from 'node:assert/strict'
import type { Duplex } from 'node:stream'
import { after, before, test } from 'node:test'
import { findFreePorts } from '#local'
import { ENVOY, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { assertEchoes, hasEnded, STREAM_PROTOCOLS } from '../support/held-stream.ts'
import { longTest } from '../support/long.ts'
import {
  callOnce,
  exportServices,
  hanse,
  openStream,
  type PeerRoute,
  type PeerServices,
  startPeerServices,
  untilCallsWork,
  writeProtocols,
} from '../support/peer-services.ts'
import { type Mesh, peeringOf, startPeeredMeshes } from '../support/peered-meshes.ts'

const bed = new TestBed()
let acceptor: Mesh & PeerServices
let dialer: Mesh & PeerServices

async function withServices(mesh: Mesh) {
  await writeProtocols(mesh)
  return { ...mesh, ...(await startPeerServices(bed, mesh)) }
}

before(async () => {
  const meshes = await startPeeredMeshes(bed, { gateways: true })
  ;[acceptor, dialer] = await Promise.all([withServices(meshes.acceptor), withServices(meshes.dialer), meshes.peer()])
})
after(() => bed.stop())

const allRoutes = () => [...acceptor.routes, ...dialer.routes]
const hold = (routes: readonly PeerRoute[]) => Promise.all(routes.map(async (each) => (await openStream(each)).stream))
const assertOpen = (streams: readonly Duplex[]) => Promise.all(streams.map(assertEchoes))
const assertRefused = (routes: readonly PeerRoute[]) =>
  Promise.all(routes.map((each) => assert.rejects(callOnce(each), each.name)))
const assertEnd = (streams: readonly Duplex[]) =>
  eventually('the streams end', () => assert.deepEqual(streams.map(hasEnded), Array(streams.length).fill(true)), {
    timeoutMs: 20_000,
  })

test('HTTP, gRPC and TCP calls pass in both directions and modes, once an intention names the peer', async () => {
  for (const mesh of [acceptor, dialer]) {
    await exportServices(mesh, [...STREAM_PROTOCOLS, 'alias'])
    await hanse(mesh, 'intention create -wait web *')
  }
  for (const { datacenter, peerName: peer } of [acceptor, dialer]) {
    await eventually('the services are imported', async () =>
      assert.notDeepEqual(await datacenter.client.json('GET', '/v1/health/connect/tcp', { query: { peer } }), []),
    )
  }
  await assertRefused(allRoutes())
  for (const mesh of [acceptor, dialer]) await hanse(mesh, `intention create -wait peer:${mesh.peerName}/web *`)
  await untilCallsWork(allRoutes())
  for (const { gateway, peerName, datacenter } of [acceptor, dialer]) {
    const clusters = String((await gateway?.admin.expect('GET', '/clusters'))?.body)
    const relayed = new RegExp(`^tcp\\.default\\.default\\.(?!${peerName}\\.).*::cx_total::[1-9]`, 'm')
    assert.match(clusters, relayed, `the gateway of ${datacenter.name} relays`)
  }
})

for (const Service of ['http', 'alias']) {
  test(`failover to the peer's "${Service}" follows the health of its sidecar`, async () => {
    const setHealth = ({ datacenter }: Mesh, status: 'pass' | 'fail') =>
      datacenter.client.expect('PUT', `/v1/agent/check/${status}/http`)
    const reaches = (what: string, port: number | undefined) =>
      eventually(
        `calls reach ${what}`,
        async () => {
          const response = await fetch(`http://127.0.0.1:${dialer.ownHttp}`)
          assert.match(await response.text(), new RegExp(`"port":${port}}`))
        },
        { timeoutMs: 15_000 },
      )
    await hanse(acceptor, 'config write -', { Kind: 'service-defaults', Name: 'alias', Protocol: 'http' })
    await hanse(acceptor, 'config write -', { Kind: 'service-resolver', Name: 'alias', Redirect: { Service: 'http' } })
    const Failover = { '*': { Targets: [{ Peer: dialer.peerName, Service }, { Service: 'spare' }] } }
    await hanse(dialer, 'config write -wait -', { Kind: 'service-resolver', Name: 'http', Failover })
    await setHealth(dialer, 'fail')
    await reaches('the peer', acceptor.ports.get('http'))
    await setHealth(acceptor, 'fail')
    await reaches('the last target', dialer.ports.get('spare'))
    await setHealth(acceptor, 'pass')
    await reaches('the peer again', acceptor.ports.get('http'))
    await setHealth(dialer, 'pass')
    await reaches('the local instance', dialer.ports.get('http'))
  })
}

longTest('the peer sees a service as critical while its only sidecar is the built-in one, or Envoy 1.36', async () => {
  const { datacenter } = acceptor
  const [Port = 0] = await findFreePorts(1)
  const id = 'old-sidecar-proxy'
  const proxy = { DestinationServiceName: 'old', DestinationServiceID: 'old', LocalServicePort: 1 }
  const body = { Kind: 'connect-proxy', Name: id, Address: '127.0.0.1', Port, Proxy: proxy }
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body: { Name: 'old', Port: 1 } })
  await datacenter.client.expect('PUT', '/v1/agent/service/register', { body })
  const Services = [...STREAM_PROTOCOLS, 'alias', 'old'].map((Name) => ({ Name, Consumers: [{ Peer: 'front' }] }))
  await hanse(acceptor, 'config write -', { Kind: 'exported-services', Name: 'default', Services })
  const hasStatus = (status: string) =>
    eventually(`the import is ${status}`, async () => {
      const found = await dialer.datacenter.client.json('GET', '/v1/health/connect/old', { query: { peer: 'shop' } })
      assert.partialDeepStrictEqual(found, [{ Checks: [{ Status: status }] }])
    })
  const envoy = async (binary: string) =>
    (await startEnvoy(bed.programs, { folder: bed.root, datacenter, id, token: acceptor.token, binary })).program
  for (const [start, status] of [
    [() => datacenter.startSidecar('old'), 'critical'],
    [() => envoy(ENVOY), 'passing'],
    [() => envoy(OLD_ENVOY), 'critical'],
  ] as const) {
    const sidecar = await start()
    await hasStatus(status)
    await sidecar.stop('SIGKILL')
  }
  await datacenter.client.expect('PUT', `/v1/agent/service/deregister/${id}`)
})

test('calls continue while the stream is down', async () => {
  await untilCallsWork(allRoutes())
  const streams = await hold(allRoutes())
  await acceptor.datacenter.server?.stop('SIGKILL')
  await eventually('the stream is down', async () => (await peeringOf(dialer)).State === 'FAILING')
  await Promise.all(allRoutes().map(callOnce))
  acceptor.datacenter.startServer()
  await eventually('the stream is back', async () => {
    assert.equal((await peeringOf(dialer)).State, 'ACTIVE')
    await hanse(acceptor, 'connect status -wait')
  })
  await assertOpen(streams)
  await Promise.all(allRoutes().map(callOnce))
})

test('ending an export closes its connections, and no others', async () => {
  const [kept, ended] = await Promise.all([hold(acceptor.routes), hold(dialer.routes)])
  assert.match(await exportServices(acceptor, ['spare']), /Acknowledged/)
  await assertRefused(dialer.routes)
  await assertEnd(ended)
  await assertOpen(kept)
  await exportServices(acceptor, STREAM_PROTOCOLS)
  await untilCallsWork(dialer.routes)
})

test("a block closes the peer's connections", async () => {
  const [ended, kept] = await Promise.all([hold(acceptor.routes), hold(dialer.routes)])
  assert.match(await hanse(dialer, 'intention block -wait peer:shop/*'), /Acknowledged/)
  await assertRefused(acceptor.routes)
  await assertEnd(ended)
  await assertOpen(kept)
  await hanse(dialer, 'intention unblock -wait peer:shop/*')
  await untilCallsWork(acceptor.routes)
})

test('deleting the peering closes the connections in both directions', async () => {
  const streams = await hold(allRoutes())
  assert.match(await hanse(acceptor, 'peering delete -name front -wait'), /Acknowledged/)
  await assertRefused(allRoutes())
  await assertEnd(streams)
})
