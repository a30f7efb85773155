/**
 * Tests the stream against the recording of two Consul servers, in both roles, and against itself.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  ConnectProxyConfig,
  encodePeerStreamMessage,
  HealthCheck,
  Node,
  type NodeService,
  PEER_RESOURCE_TYPE,
  type PeerInstance,
  PeerStreamMessage,
  PeerStreamRequest,
  PeerTrustBundle,
} from '#codec'
import { PEERING_HEARTBEAT_MS } from '#mesh'
import type { ReadTx, WriteTx } from '#state'
import { check, node, service } from '../../state/testing/test-state.ts'
import { toPeerInstance } from './instances.ts'
import { StreamProtocol } from './protocol.ts'
import {
  CLUSTER_IDS,
  instancesIn,
  openSide,
  putEntry,
  putExports,
  putRoots,
  recorded,
  requestsOf,
  valuesOf,
} from './testing/stream-fixture.ts'

const HEARTBEAT = encodePeerStreamMessage({ Heartbeat: {} })
const sidecar = (name: string, more: Partial<NodeService> = {}) =>
  service(`${name}-sidecar-proxy`, {
    Kind: 'connect-proxy',
    Port: 20000,
    Proxy: ConnectProxyConfig.of({ DestinationServiceName: name, Config: { secret: 'x' } }),
    ...more,
  })
const statusOf = (tx: ReadTx) => tx.peerings.streamOf('id')

function register(tx: WriteTx, { Node: host, Service }: PeerInstance, more: Partial<NodeService> = {}): void {
  const { ID, Tags, Address, Port, Meta, TaggedAddresses } = Service
  tx.putNode(Node.of(host))
  tx.putService(host.Node, service(ID, { Tags, Address, Port, Meta, TaggedAddresses, ...more }))
  tx.putCheck(HealthCheck.of({ Node: host.Node, CheckID: 'serfHealth', Status: 'passing', Output: 'private' }))
}

for (const [role, other, name] of [
  ['acceptor', 'dialer', 'web'],
  ['dialer', 'acceptor', 'api'],
] as const) {
  test(`as the ${role}, Hanse answers Consul's messages byte for byte as Consul did, and imports them`, async (t) => {
    const side = await openSide(t, role)
    const stream = side.connect()
    for (const bytes of recorded(other)) if (!PeerStreamMessage.decode(bytes).Terminated) stream.incoming.write(bytes)
    const requests = (all: readonly Buffer[]) => all.filter((bytes) => PeerStreamMessage.decode(bytes).Request)
    const expected = requests(recorded(role))
    await stream.untilSent(() => requests(stream.sent).length === expected.length)
    assert.deepEqual(requests(stream.sent), expected)
    const last = instancesIn(valuesOf(recorded(other), `${name}-sidecar-proxy`).at(-1))
    await side.until((tx) => {
      const [only, ...rest] = tx.importedServices.ofPeer(side.peer)
      const passing = only?.Gateways?.filter(({ Checks }) => Checks?.[0]?.Status === 'passing')
      return rest.length === 0 && only?.Instances && passing?.length === last.length
    })
    const imported = side.read(side.imported(name))
    const meta = last[0]?.Service.Connect?.PeerMeta
    assert.deepEqual(
      [[imported?.SNI], imported?.SpiffeIDs, imported?.Protocol],
      [meta?.SNI, meta?.SpiffeID, meta?.Protocol],
    )
    const [instance] = imported?.Instances ?? []
    assert.deepEqual([instance?.Service?.PeerName, instance?.Service?.Tags], [side.peer, ['blue']])
    const peering = side.read((tx) => tx.peerings.get(side.peer))
    assert.equal(peering?.PeerTrustDomain, `${CLUSTER_IDS[other]}.consul`)
    assert.equal(peering?.PeerCAPems?.length, role === 'acceptor' ? 2 : 1)
    if (role === 'dialer') assert.deepEqual(peering?.PeerServerAddresses, ['10.1.0.5:8444', '10.1.0.5:8443'])
    stream.incoming.write(recorded('dialer').at(-1))
    await stream.done
    assert.deepEqual(
      side.read((tx) => [tx.peerings.get(side.peer)?.IsTerminated, statusOf(tx)?.IsOpen, statusOf(tx)?.LastError]),
      [true, false, ''],
    )
  })

  test(`as the ${other}, Hanse exports what Consul did, field by field, except the gateway's identity`, async (t) => {
    const side = await openSide(t, other)
    const first = (id: string) => valuesOf(recorded(other), id)[0]
    const [[real], [gateway]] = [instancesIn(first(name)), instancesIn(first(`${name}-sidecar-proxy`))]
    const meta = gateway?.Service.Connect?.PeerMeta
    assert.ok(real && gateway && meta)
    await side.state.write((tx) => {
      putRoots(tx, other, PeerTrustBundle.decode(first('roots') ?? Buffer.alloc(0)).RootPEMs ?? [])
      register(tx, real, { Meta: { ...real.Service.Meta, 'hanse-cluster': 'private' } })
      register(tx, gateway, { Kind: 'mesh-gateway', Service: 'mesh-gateway', Meta: { private: '1' } })
      tx.putService(real.Node.Node, sidecar(name))
      tx.putService(real.Node.Node, service('unexported'))
      putEntry(tx, { Kind: 'service-defaults', Name: name, Protocol: meta.Protocol })
      putExports(tx, side.peer, [name])
    })
    const stream = side.connect()
    for (const bytes of recorded(role).slice(0, role === 'dialer' ? 4 : 3)) stream.incoming.write(bytes)
    const sent = async (id: string) => stream.untilSent(() => valuesOf(stream.sent, id)[0])
    assert.deepEqual(instancesIn(await sent(name)), [real])
    const Connect = { PeerMeta: { ...meta, SpiffeID: meta.SpiffeID?.slice(0, 1) } }
    assert.deepEqual(instancesIn(await sent(`${name}-sidecar-proxy`)), [
      { ...gateway, Service: { ...gateway.Service, Connect } },
    ])
    assert.deepEqual(await sent('roots'), first('roots'))
    assert.deepEqual(await sent('exported-service-list'), valuesOf(recorded(other), 'exported-service-list').at(-1))
    if (other === 'acceptor') assert.deepEqual(await sent('server-addrs'), first('server-addrs'))
    const resources = stream.sent.flatMap((bytes) => PeerStreamMessage.decode(bytes).Resource ?? [])
    assert.deepEqual(
      resources.map(({ Nonce }) => Nonce),
      resources.map((_, at) => `0000000${at + 1}`),
    )
    assert.ok(!/private|unexported|secret/.test(Buffer.concat(stream.sent).toString()))
    await side.state.write((tx) => tx.deletePeering({ ID: 'id', Name: side.peer }))
    await stream.done
    assert.deepEqual(stream.sent.at(-1), recorded('dialer').at(-1))
    assert.equal(side.read(statusOf), undefined)
  })
}

const rootsOf = (role: 'acceptor' | 'dialer') =>
  PeerTrustBundle.decode(valuesOf(recorded(role), 'roots').at(-1) ?? Buffer.alloc(0)).RootPEMs ?? []

/** Peers two states. The acceptor has a mesh gateway. */
async function openPair(t: Parameters<typeof openSide>[0]) {
  const [exporter, importer] = [await openSide(t, 'acceptor'), await openSide(t, 'dialer')]
  await exporter.state.write((tx) => {
    putRoots(tx, 'acceptor', rootsOf('acceptor'))
    tx.putNode(node('n'))
    tx.putService('n', service('gateway', { Kind: 'mesh-gateway', Port: 8443 }))
  })
  const connect = () => {
    const one = exporter.connect((message) => two.incoming.write(message))
    const two = importer.connect((message) => one.incoming.write(message))
    return [one, two] as const
  }
  const gatewayIs = (name: string, status: string) =>
    importer.until((tx) => importer.imported(name)(tx)?.Gateways?.[0]?.Checks?.[0]?.Status === status)
  return { exporter, importer, connect, gatewayIs }
}

test("gateways follow the health and the identity of the exporter's resolver target", async (t) => {
  const { exporter, importer, connect, gatewayIs } = await openPair(t)
  const write = (work: (tx: WriteTx) => unknown) => exporter.state.write(work)
  await write((tx) => [tx.putService('n', sidecar('api')), putExports(tx, 'front', ['api', 'legacy'])])
  connect()
  await gatewayIs('api', 'passing')
  await write((tx) => tx.putCheck(check('n', 'c', { ServiceID: 'api-sidecar-proxy', Status: 'critical' })))
  await gatewayIs('api', 'critical')
  const resolver = (more: object) => (tx: WriteTx) => putEntry(tx, { Kind: 'service-resolver', Name: 'api', ...more })
  await write((tx) => [tx.putService('n', sidecar('next')), resolver({ Redirect: { Service: 'next' } })(tx)])
  await gatewayIs('api', 'passing')
  assert.match(importer.read(importer.imported('api'))?.SpiffeIDs?.join() ?? '', /\/svc\/next$/)
  await write(resolver({ Redirect: { Datacenter: 'dc9' } }))
  await importer.until((tx) => importer.imported('api')(tx)?.SNI === '')
  await write((tx) => [
    tx.putService('n', sidecar('api', { ID: 'v1', Meta: { v: '1' } })),
    resolver({ DefaultSubset: 'two', Subsets: { two: { Filter: 'Service.Meta.v == 2' } } })(tx),
  ])
  await gatewayIs('api', 'critical')
  await write((tx) => [
    tx.putService('n', service('legacy', { Port: 80 })),
    tx.putService('n', service('egress', { Kind: 'terminating-gateway', Port: 8444 })),
    putEntry(tx, { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'legacy' }] }),
  ])
  await gatewayIs('legacy', 'critical')
})

test('a change reads and sends one service, a reconnect writes none, and the list deletes', async (t) => {
  const { exporter, importer, connect } = await openPair(t)
  const names = Array.from({ length: 100 }, (_, at) => `s${at}`)
  await Promise.all(names.map((name) => exporter.state.write((tx) => tx.putService('n', service(name, { Port: 1 })))))
  await exporter.state.write((tx) => putExports(tx, 'front', ['*']))
  const first = connect()
  const all = (tx: ReadTx) => tx.importedServices.ofPeer('shop')
  await importer.until((tx) => all(tx).filter(({ Instances }) => Instances).length === names.length)
  await exporter.until((tx) => statusOf(tx)?.AcknowledgedRootIDs)
  const reads = t.mock.method(exporter.state, 'read')
  await exporter.state.write((tx) => tx.putCheck(check('n', 'c', { ServiceID: 's7', Status: 'warning' })))
  await importer.until((tx) => importer.imported('s7')(tx)?.Instances?.[0]?.Checks?.[0]?.Status === 'warning')
  assert.ok(reads.mock.callCount() <= 2, `${reads.mock.callCount()} reads`)
  for (const { incoming } of first) incoming.end()
  await Promise.all(first.map(({ done }) => done))
  const before = importer.read(all).filter(({ Name }) => Name !== 's0' && Name !== 's99')
  await exporter.state.write((tx) => [tx.deleteService('n', 's0'), tx.putService('n', service('s99', { Port: 2 }))])
  connect()
  await importer.until((tx) => importer.imported('s99')(tx)?.Instances?.[0]?.Service?.Port === 2)
  assert.deepEqual(
    importer.read(all).filter(({ Name }) => Name !== 's99'),
    before,
  )
})

test('a new root counts as acknowledged once the peer has stored it, and not if it was rejected', async (t) => {
  const { exporter, importer, connect } = await openPair(t)
  connect()
  await exporter.state.write((tx) => putRoots(tx, 'acceptor', rootsOf('dialer')))
  await exporter.until((tx) => statusOf(tx)?.AcknowledgedRootIDs?.length === 2)
  assert.equal(importer.read((tx) => tx.peerings.get('shop'))?.PeerCAPems?.length, 2)
  await exporter.state.write((tx) => putRoots(tx, 'acceptor', [...rootsOf('dialer'), 'no PEM']))
  await exporter.until((tx) => statusOf(tx)?.LastError.startsWith('The peer rejected the trust bundle'))
  assert.deepEqual(exporter.read(statusOf)?.AcknowledgedRootIDs, ['root-0', 'root-1'])
})

test('a rejection carries its reason in the field of Consul, and in that of Hanse 0.6', () => {
  const protocol = new StreamProtocol('dialer', '', 0)
  const TypeURL = PEER_RESOURCE_TYPE.service
  const ack = PeerStreamRequest.encode({ PeerID: '', Nonce: '1', TypeURL, Error: null, Rejection: '' })
  // Field 5 with the code 13 and the text "no", and field 100 with that text.
  const fields = ['2a06080d12026e6f', 'a206026e6f'].map((hex) => Buffer.from(hex, 'hex'))
  const answer = (...more: Buffer[]) => encodePeerStreamMessage({ Request: Buffer.concat([ack, ...more]) })
  const accepted = { kind: 'answer', type: 'service', nonce: '1' }
  assert.deepEqual(protocol.receive(answer(), 0), accepted)
  for (const field of fields) assert.deepEqual(protocol.receive(answer(field), 0), { ...accepted, rejection: 'no' })
  protocol.answer({ type: 'service', id: 'web', nonce: '1', value: ack }, 'no')
  assert.deepEqual(protocol.takeControlMessages().at(-1), answer(...fields))
})

test('metadata for which Consul would reject a service is not exported', () => {
  const valid = Object.fromEntries(Array.from({ length: 65 }, (_, at) => [`key-${at}`, 'v']))
  const Meta = { 'consul-x': 'v', 'a.b': 'v', long: 'é'.repeat(257), ...valid }
  const [exported] = toPeerInstance({ Node: node('n'), Service: service('api', { Meta }), Checks: [] })
  assert.deepEqual(Object.keys(exported?.Service.Meta ?? {}), Object.keys(valid).slice(0, 64))
})

test('while the peer does not read, changes coalesce and its resources are still imported', async (t) => {
  const side = await openSide(t, 'acceptor')
  await side.state.write((tx) => [tx.putNode(node('n')), putExports(tx, 'front', ['api'])])
  let gate: PromiseWithResolvers<void> | undefined
  const stream = side.connect(() => gate?.promise)
  stream.subscribe()
  await stream.untilSent(() => valuesOf(stream.sent, 'api').length === 1)
  gate = Promise.withResolvers()
  for (let Port = 1; Port <= 20; Port++) await side.state.write((tx) => tx.putService('n', service('api', { Port })))
  for (const bytes of recorded('dialer').slice(4, -1)) stream.incoming.write(bytes)
  await side.until(side.imported('web'))
  gate.resolve()
  const ports = () => valuesOf(stream.sent, 'api').map((value) => instancesIn(value)[0]?.Service.Port)
  await stream.untilSent(() => ports().includes(20))
  assert.ok(ports().length <= 3, ports().join())
})

test('heartbeats keep a stream open, and silence ends it without deleting imports', async (t) => {
  const side = await openSide(t, 'acceptor')
  const stream = side.connect()
  for (const bytes of recorded('dialer').slice(0, -1)) stream.incoming.write(bytes)
  await side.until(side.imported('web'))
  for (let beats = 1; beats <= 5; beats++) {
    stream.incoming.write(HEARTBEAT)
    await stream.list(['web'])
    const heardMs = side.clock.wallMs()
    side.clock.advance(PEERING_HEARTBEAT_MS)
    await stream.untilSent(() => stream.sent.filter((bytes) => bytes.equals(HEARTBEAT)).length === beats)
    await side.until((tx) => Date.parse(statusOf(tx)?.LastHeartbeat ?? '') === heardMs)
  }
  side.clock.advance(2 * PEERING_HEARTBEAT_MS)
  await stream.done
  assert.deepEqual(
    [side.read(statusOf)?.IsOpen, side.read(statusOf)?.LastError],
    [false, 'The peer has sent nothing for 45 s'],
  )
  assert.ok(side.read(side.imported('web')))
  assert.ok(!requestsOf(stream.sent).some(({ TypeURL }) => TypeURL === PEER_RESOURCE_TYPE.serverAddresses))
})

test('a new service of an exported namespace is sent without waiting for a heartbeat', async (t) => {
  const { exporter, importer, connect } = await openPair(t)
  await exporter.state.write((tx) => [tx.putService('n', service('team_old')), putExports(tx, 'front', ['team_*'])])
  connect()
  await importer.until(importer.imported('team_old'))
  await exporter.state.write((tx) => [
    tx.putService('n', service('other_new')),
    tx.putService('n', service('team_new')),
  ])
  await importer.until(importer.imported('team_new'))
  assert.equal(importer.read(importer.imported('other_new')), undefined)
})

test("a subset's invalid filter fails only its own service", async (t) => {
  const { exporter, connect, gatewayIs } = await openPair(t)
  const subset = { DefaultSubset: 'one', Subsets: { one: { Filter: 'Service.Unknown == 1' } } }
  await exporter.state.write((tx) => {
    for (const name of ['api', 'web']) tx.putService('n', sidecar(name))
    putEntry(tx, { Kind: 'service-resolver', Name: 'api', ...subset })
    putExports(tx, 'front', ['api', 'web'])
  })
  connect()
  await Promise.all([gatewayIs('api', 'critical'), gatewayIs('web', 'passing')])
})

test('an oversized instance is left out, which the exporter reports until it is fixed or withdrawn', async (t) => {
  const { exporter, importer, connect } = await openPair(t)
  const Tags = Array.from({ length: 200 }, () => 'x'.repeat(500))
  await exporter.state.write((tx) => {
    tx.putService('n', service('api'))
    for (const name of ['api', 'web']) tx.putService('n', service(name, { ID: `${name}-large`, Tags }))
    putExports(tx, 'front', ['api', 'web'])
  })
  connect()
  await exporter.until((tx) => statusOf(tx)?.LastError.startsWith('The peer rejected the service "api"'))
  await importer.until((tx) => importer.imported('api')(tx)?.Instances?.length === 1)
  await exporter.state.write((tx) => [
    tx.putService('n', service('api', { ID: 'api-large' })),
    putExports(tx, 'front', ['api']),
  ])
  await importer.until((tx) => importer.imported('api')(tx)?.Instances?.length === 2)
  exporter.clock.advance(PEERING_HEARTBEAT_MS)
  await exporter.until((tx) => statusOf(tx)?.LastError === '')
})

test('an export that ends while answers wait for the peer is not sent again', async (t) => {
  const side = await openSide(t, 'acceptor')
  await side.state.write((tx) => [tx.putNode(node('n')), putExports(tx, 'front', ['api'])])
  let gate: PromiseWithResolvers<void> | undefined
  const stream = side.connect(() => gate?.promise)
  stream.subscribe()
  await stream.untilSent(() => valuesOf(stream.sent, 'api').length === 1)
  const held = Promise.withResolvers<void>()
  gate = held
  await stream.list([])
  await side.state.write((tx) => tx.putService('n', service('api')))
  side.clock.advance(PEERING_HEARTBEAT_MS)
  gate = Promise.withResolvers()
  held.resolve()
  await stream.untilSent(() => stream.sent.at(-1)?.equals(HEARTBEAT))
  await side.state.write((tx) => putExports(tx, 'front', []))
  gate.resolve()
  await stream.untilSent(() => valuesOf(stream.sent, 'exported-service-list').length === 2)
  assert.equal(valuesOf(stream.sent, 'api').length, 1)
})

test("a former leader's stream cannot bring back a service that its successor has seen withdrawn", async (t) => {
  const side = await openSide(t, 'dialer')
  const former = side.connect()
  await former.list(['api'])
  await side.until((tx) => statusOf(tx)?.IsOpen)
  await side.connect().list([])
  await side.until((tx) => statusOf(tx)?.Generation === 2)
  former.push('service', 'api', valuesOf(recorded('acceptor'), 'api')[0] ?? Buffer.alloc(0))
  await former.done
  assert.deepEqual([side.read(side.imported('api')), side.read(statusOf)?.IsOpen], [undefined, true])
})
