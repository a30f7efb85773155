/**
 * No call between two peered meshes fails through a change of leader, a gateway's new address, a root rotation or the
 * loss of the primary. The acceptor has three servers with etcd, and the dialer is an invited secondary.
 */
import assert from 'node:assert/strict'
import { randomUUID, X509Certificate } from 'node:crypto'
import { after, before, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { IndexedCARoots } from '#codec'
import { findFreePorts } from '#local'
import { type Datacenter, newCa, newGossipKey } from '../support/datacenter.ts'
import { etcdBinary } from '../support/etcd.ts'
import { killAll } from '../support/etcd-datacenter.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { STREAM_PROTOCOLS } from '../support/held-stream.ts'
import { callContinuously, invite, joined, localManagementToken, makeInvited } from '../support/invited.ts'
import {
  callOnce,
  exportServices,
  hanse,
  type PeerRoute,
  startPeerServices,
  untilCallsWork,
  writeProtocols,
} from '../support/peer-services.ts'
import {
  aclSettings,
  type Mesh,
  newPorts,
  peer,
  peeringOf,
  prepareGateways,
  startGateway,
  startMesh,
} from '../support/peered-meshes.ts'

const ROOTS = { path: '/v1/connect/ca/roots', kind: IndexedCARoots }
const CALL_PAUSE_MS = 150
const fingerprintOf = (pem: string) => new X509Certificate(pem).fingerprint256
const bed = new TestBed()
const servers: Datacenter[] = []
let acceptor: Mesh
let primary: Mesh
let dialer: Mesh
let routes: readonly PeerRoute[]

async function findLeader({ client }: Datacenter): Promise<Datacenter> {
  const address = await client.json('GET', '/v1/status/leader')
  return servers.find(({ host, ports }) => address === `${host}:${ports.server}`) ?? assert.fail('there is no leader')
}

/** The services are registered with a follower, so that they outlive the leader. */
async function startAcceptor(): Promise<Mesh> {
  const [token, ca, gossipKey] = [randomUUID(), newCa(), newGossipKey()]
  const allPorts = [await newPorts(), await newPorts(), await newPorts()]
  for (const [at, ports] of allPorts.entries()) {
    const [client_port, peer_port] = await findFreePorts(2)
    const settings = {
      acl: aclSettings(token),
      bootstrap_expect: allPorts.length,
      retry_join: allPorts.map(({ serf_lan }) => `127.0.0.1:${serf_lan}`),
      store: { etcd: { binary: etcdBinary(), client_port, peer_port } },
    }
    const node = `server-${at}`
    servers.push(await bed.make({ name: 'dc1', node, label: node, ca, gossipKey, ports, token, settings }))
  }
  for (const each of servers) each.startServer()
  for (const { client } of servers) await eventually('a server is ready', () => client.get(ROOTS))
  const leader = await findLeader(servers[0]!)
  const datacenter = servers.find((each) => each !== leader)!
  await eventually('the token works', () => datacenter.client.expect('GET', '/v1/acl/token/self'))
  await prepareGateways(datacenter)
  return { datacenter, token, peerName: 'front', gateway: await startGateway(bed, datacenter) }
}

async function startDialer(): Promise<Mesh> {
  const connect = { enabled: true, enable_mesh_gateway_wan_federation: true }
  primary = await startMesh(bed, 'dc2', 'shop', { gateways: true, settings: { connect } })
  const invitation = await invite(primary.datacenter, 'dc3')
  const { datacenter } = await makeInvited(bed, invitation, { name: 'dc3', ports: await newPorts() })
  datacenter.startServer()
  await datacenter.ready()
  await joined(datacenter, primary.datacenter)
  const gateway = await startGateway(bed, datacenter)
  await eventually('the primary reads the secondary', () => primary.datacenter.reads('dc3'))
  return { datacenter, token: localManagementToken('dc3'), peerName: 'shop', gateway }
}

before(async () => {
  ;[acceptor, dialer] = await Promise.all([startAcceptor(), startDialer()])
  for (const mesh of [acceptor, primary]) {
    await writeProtocols(mesh)
    await hanse(mesh, `intention create peer:${mesh.peerName}/web *`)
  }
  const services = await Promise.all([acceptor, dialer].map((mesh) => startPeerServices(bed, mesh)))
  routes = services.flatMap((each) => each.routes)
  await peer(acceptor, dialer)
  for (const mesh of [acceptor, dialer]) await exportServices(mesh, STREAM_PROTOCOLS)
  await eventually('issuers are checked', async () => {
    const members = await dialer.datacenter.client.json('GET', '/v1/federation/members')
    assert.equal(Object(members).IssuerBinding, 'enforced')
  })
  await untilCallsWork(routes)
})
after(async () => {
  // etcd outlives a server that is killed.
  await eventually('all processes have exited', () => {
    killAll(bed.programs)
    assert.deepEqual(bed.programs.running(), [])
  })
  await bed.stop()
})

/** Shows that the stream works in both directions: an export appears at the peer, and disappears. */
async function assertStreamWorks(): Promise<void> {
  for (const [from, to] of [
    [acceptor, dialer],
    [dialer, acceptor],
  ] as const) {
    for (const extra of [['spare'], []]) {
      const Services = [...STREAM_PROTOCOLS, ...extra].map((Name) => ({ Name, Consumers: [{ Peer: from.peerName }] }))
      const body = { Kind: 'exported-services', Name: 'default', Services }
      await eventually('the export is written', () => from.datacenter.client.expect('PUT', '/v1/config', { body }))
      await eventually(`${to.datacenter.name} follows the exports`, async () => {
        const query = { peer: to.peerName }
        const found = await to.datacenter.client.json('GET', '/v1/health/service/spare', { query })
        assert.equal(Object(found).length, extra.length, (await peeringOf(to)).StreamStatus.LastError)
      })
    }
  }
}

/** Every call has a new connection, so that it needs a handshake. */
function survives(what: string, change: () => Promise<unknown>): void {
  test(`no call fails through ${what}`, async () => {
    const stop = callContinuously(
      routes.map((route) => async () => {
        await callOnce(route)
        await delay(CALL_PAUSE_MS)
      }),
    )
    try {
      await change()
      await assertStreamWorks()
    } catch (error) {
      await stop()
      throw error
    }
    assert.deepEqual(await stop(), [])
    await Promise.all(routes.map(callOnce))
  })
}

async function replaceGateway(mesh: Mesh, other: Mesh): Promise<void> {
  const { port } = await startGateway(bed, mesh.datacenter, 'moved')
  await mesh.datacenter.client.expect('PUT', '/v1/agent/service/deregister/mesh-gateway')
  await eventually('the peer has only the new address', async () => {
    for (const service of STREAM_PROTOCOLS) {
      const query = { peer: other.peerName }
      const found = await other.datacenter.client.json('GET', `/v1/health/connect/${service}`, { query })
      assert.deepEqual(
        (found as { Service: { Port: number } }[]).map(({ Service }) => Service.Port),
        [port],
      )
    }
  })
  for (const each of [mesh, other]) await hanse(each, 'connect status -wait -local')
  // Calls that are under way finish, as they do when a pod drains.
  // A stopping gateway waits about as long for its connections.
  const isIdle = async () =>
    assert.doesNotMatch(
      String((await mesh.gateway?.admin.expect('GET', '/clusters'))?.body),
      /\.external\..*::cx_active::[1-9]/,
    )
  await eventually('no call passes the old gateway', isIdle, { timeoutMs: 30_000, pollMs: 250 })
  await mesh.gateway?.program.stop()
}

/** Returns the fingerprints of the roots that a mesh trusts for its peer. */
const trustedRoots = async (mesh: Mesh) => ((await peeringOf(mesh)).PeerCAPems ?? []).map(fingerprintOf)

async function activeRoot({ datacenter }: Mesh): Promise<string> {
  const { Roots } = await datacenter.client.get(ROOTS)
  return fingerprintOf(Roots?.find(({ Active }) => Active)?.RootCert ?? assert.fail('no root is active'))
}

async function rotateRoot(mesh: Mesh, other: Mesh): Promise<void> {
  const old = await activeRoot(mesh)
  await hanse(mesh, 'federation rotate mesh-root')
  const active = await activeRoot(mesh)
  assert.notEqual(active, old)
  assert.ok((await trustedRoots(other)).includes(active))
}

survives("a crash of the acceptor's leader", async () => {
  const leader = await findLeader(acceptor.datacenter)
  assert.notEqual(leader, acceptor.datacenter)
  await leader.server?.stop('SIGKILL')
  await assertStreamWorks()
  leader.startServer()
  await leader.ready()
})
survives("a new address of the acceptor's gateway", () => replaceGateway(acceptor, dialer))
survives("a new address of the dialer's gateway", () => replaceGateway(dialer, acceptor))
survives("a rotation of the acceptor's root", () => rotateRoot(acceptor, dialer))
survives("a rotation of the root of the dialer's federation", () => rotateRoot(primary, acceptor))
survives("the loss of the dialer's primary, and a restart of the dialer", async () => {
  await Promise.all([primary.datacenter.server?.stop('SIGKILL'), primary.gateway?.program.stop('SIGKILL')])
  await assertStreamWorks()
  await dialer.datacenter.server?.stop()
  dialer.datacenter.startServer()
  await dialer.datacenter.ready()
})

test('the peer stops trusting a compromised root, and calls work with the new one', async () => {
  await hanse(acceptor, 'federation rotate -compromised -auto-approve mesh-root')
  const active = await activeRoot(acceptor)
  await eventually('the peer has only the new root', async () => assert.deepEqual(await trustedRoots(dialer), [active]))
  await untilCallsWork(routes)
})
