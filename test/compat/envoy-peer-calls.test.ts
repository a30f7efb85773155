/**
 * A real Envoy calls an imported service: directly, through its own mesh gateway, and by failover, also from an ingress
 * gateway. A TLS server with another CA stands for the peer.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect } from 'node:net'
import { test } from 'node:test'
import { createServer } from 'node:tls'
import {
  CheckServiceNode,
  createCertificateAuthority,
  ImportedService,
  Node,
  NodeService,
  Peering,
  signerFromPem,
} from '#codec'
import { findFreePorts } from '#local'
import { serviceSpiffeId } from '#mesh'
import { startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { greetAndEcho, HeldConnection, worksOnce } from '../support/held-connection.ts'
import { intermediateOf, leafOf, type TestIssuer } from '../support/mesh-issuers.ts'
import { testServers } from '../support/servers.ts'

const LOOPBACK = '127.0.0.1'
const [OWN_ID, PEER_ID] = ['11111111-2222-3333-4444-555555555555', '21a84ea6-6cf2-bfbf-78ec-409c19737023']
const PEER_DOMAIN = `${PEER_ID}.consul`
const SNI = `db.default.default.front.external.${PEER_DOMAIN}`

function newRoot(clusterId: string) {
  const { certPem, keyPem } = createCertificateAuthority({ days: 3_650, clusterId })
  return { certPem, keyPem, signer: signerFromPem(certPem, keyPem, 'root'), chain: '' }
}

test('a sidecar calls a peer with the announced names, and trusts only its roots', async (t) => {
  const bed = new TestBed()
  t.after(() => bed.stop())
  const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, ...free] = await findFreePorts(11)
  const [Port = 0, gateway = 0, direct = 0, relayed = 0, failover = 0, ingress = 0] = free
  const ports = { http, server, serf_lan, serf_wan, grpc, dns: -1, grpc_tls: -1 }
  const [own, first, second] = [newRoot(OWN_ID), newRoot(PEER_ID), newRoot(PEER_ID)]
  const ca_config = { cluster_id: OWN_ID, private_key: own.keyPem, root_cert: own.certPem }
  const servers = await testServers(t, { bootstrap_expect: 1, ports, connect: { enabled: true, ca_config } })
  const { agent, client } = await servers.start('server')
  const put = (path: string, body: object) => client.expect('PUT', `/v1/${path}`, { body })

  const names = new Set<unknown>()
  const peer = createServer({ requestCert: true }, (socket) => {
    names.add(socket.servername)
    greetAndEcho(socket)
  })
  const present = (root: TestIssuer, service = 'db') => {
    const { certPem: cert, keyPem: key } = leafOf(root, [serviceSpiffeId(PEER_DOMAIN, 'dc1', service)])
    peer.setSecureContext({ cert, key, ca: own.certPem })
  }
  present(first)
  await once(peer.listen(0, LOOPBACK).unref(), 'listening')
  t.after(() => peer.close())

  const peering = Peering.of({
    ID: 'p1',
    Name: 'shop',
    PeerTrustDomain: PEER_DOMAIN,
    PeerCAPems: [first.certPem],
    Meta: { 'hanse/relay': 'true' },
  })
  const Service = NodeService.of({ Address: LOOPBACK, Port: (peer.address() as AddressInfo).port })
  const Instances = [CheckServiceNode.of({ Node: Node.of({ Node: 'far' }), Service })]
  const SpiffeIDs = [serviceSpiffeId(PEER_DOMAIN, 'dc1', 'db')]
  const db = ImportedService.of({ PeeringID: 'p1', Name: 'db', SNI, SpiffeIDs, Instances, Gateways: Instances })
  const { state } = agent.core
  await state.write((tx) => tx.putPeering(peering))

  await put('config', { Kind: 'service-resolver', Name: 'db', Failover: { '*': { Targets: [{ Peer: 'shop' }] } } })
  const Upstreams = [
    { DestinationName: 'db', DestinationPeer: 'shop', LocalBindPort: direct },
    { DestinationName: 'db', DestinationPeer: 'shop', LocalBindPort: relayed, MeshGateway: { Mode: 'local' } },
    { DestinationName: 'db', LocalBindPort: failover },
  ]
  const proxy = { DestinationServiceName: 'web', LocalServicePort: 1, Upstreams }
  await put('agent/service/register', {
    Kind: 'connect-proxy',
    Name: 'web-proxy',
    Address: LOOPBACK,
    Port,
    Proxy: proxy,
  })
  await put('agent/service/register', { Kind: 'mesh-gateway', Name: 'gateway', Address: LOOPBACK, Port: gateway })
  const Listeners = [{ Port: ingress, Protocol: 'tcp', Services: [{ Name: 'db' }] }]
  await put('config', { Kind: 'ingress-gateway', Name: 'edge', Listeners })
  await put('agent/service/register', { Kind: 'ingress-gateway', Name: 'edge', Address: LOOPBACK })
  const datacenter = { name: 'dc1', ports, client }
  for (const id of ['web-proxy', 'gateway', 'edge'])
    await startEnvoy(bed.programs, { folder: bed.root, datacenter, id })

  const dial = (port: number) => new HeldConnection(connect(port, LOOPBACK), 'tcp')
  const expectCalls = (what: string, expected: boolean) =>
    eventually(what, async () => {
      for (const port of [direct, relayed, failover, ingress])
        assert.equal(await worksOnce(dial(port)), expected, `${port}`)
    })
  await expectCalls('calls fail without an import', false)
  await state.write((tx) => tx.putImportedService(db))
  await expectCalls('calls reach the peer', true)
  assert.deepEqual([...names], [SNI])

  const held = dial(direct)
  t.after(() => held.socket.destroy())
  assert.ok(await held.works())
  present(own)
  await expectCalls("this mesh's root does not verify the peer", false)
  present(first, 'other')
  await expectCalls('another identity is refused', false)
  present(second)
  await state.write((tx) => tx.putPeering({ ...peering, PeerCAPems: [second.certPem] }))
  await expectCalls('the new root verifies the peer', true)
  assert.ok(await held.works())

  const company = { ...first, chain: first.certPem }
  const subordinate = intermediateOf(company, 'mesh', PEER_DOMAIN)
  const PeerCAPems = [subordinate.chain.replace(company.chain, '')]
  await state.write((tx) => tx.putPeering({ ...peering, PeerCAPems }))
  for (const other of [company, intermediateOf(company, 'sibling', PEER_DOMAIN)]) {
    present(subordinate)
    await expectCalls('a subordinate root verifies the peer', true)
    present(other)
    await expectCalls("that root's parent and sibling do not", false)
  }
  present(subordinate)
  await expectCalls('the calls work again', true)

  await state.write((tx) => tx.deletePeering(peering))
  await expectCalls('calls fail without the peering', false)
})
