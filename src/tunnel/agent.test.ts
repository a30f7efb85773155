/**
 * Tests tunnel agents with each other on real sockets: streams, rollouts, dead paths, and who gets a tunnel.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { seededRandom, systemRandom } from '#base'
import { eventually } from '../../test/support/eventually.ts'
import { HEARTBEAT_MS, MAX_SILENT_HEARTBEATS } from './control.ts'
import { PROBE_INTERVAL_MS } from './forwarder.ts'
import { MAX_TUNNELS_PER_MEMBER } from './hub-member.ts'
import { HubTunnel } from './hub-tunnel.ts'
import { EARLY_BYTES, MOVE_AFTER } from './stream.ts'
import { ca, echo, hasTunnels, type TestAgent, TunnelLab } from './testing/agents-fixture.ts'
import { TestMeshCa } from './testing/certificates-fixture.ts'

const fails = ({ agent }: TestAgent, reason: RegExp) =>
  eventually('the agent names the cause', () => assert.match(JSON.stringify(agent.status.Failures), reason))
const ends = (socket: Socket) => eventually('the connection ends', () => !socket.resume().readable)

test('streams of every size arrive whole at each hub gateway, also half-closed, and leave nothing open', async (t) => {
  const lab = await TunnelLab.start(t, 2)
  const [shop, farm] = [await lab.member('shop'), await lab.member('farm')]
  const random = seededRandom(1)
  const sizes = [
    0,
    1,
    MOVE_AFTER.bytes,
    EARLY_BYTES,
    1_000_000,
    ...Array.from({ length: 5 }, () => random.int(2 * EARLY_BYTES)),
  ]
  const check = async (from: TestAgent, size: number) => {
    const [{ socket, name }, bytes] = [await lab.open(from, 'shop'), systemRandom.bytes(size)]
    assert.equal(name, 'shop')
    assert.ok((await echo(socket, bytes)).equals(bytes), `${size} bytes`)
  }
  for (const from of [...lab.backends, farm]) await Promise.all(sizes.map((size) => check(from, size)))
  await eventually('only the four control connections are left', () => {
    for (const { agent } of [shop, ...lab.backends])
      assert.deepEqual(
        agent.status.Tunnels.filter(({ Streams }) => Streams),
        [],
      )
    assert.equal(lab.flows.size, 2 * 4)
  })
})

test('a stream that is not read holds up no other, and loses nothing', async (t) => {
  const lab = await TunnelLab.start(t)
  await lab.member('shop')
  const [hub, bytes] = [lab.backends[0]!, systemRandom.bytes(12_000_000)]
  const { socket } = await lab.open(hub, 'shop')
  socket.write(bytes)
  await eventually('the stream has its own connection', () => lab.flows.size === 4)
  assert.equal(String(await echo((await lab.open(hub, 'shop')).socket, 'small')), 'small')
  assert.ok((await echo(socket, '')).equals(bytes))
})

test("a stream's last bytes outlive the control connection of a gateway that has drained", async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, hub] = [await lab.member('shop'), lab.backends[0]!]
  const control = [...lab.flows]
  const { socket } = await lab.open(hub, 'shop')
  socket.write(Buffer.alloc(2 * EARLY_BYTES))
  await eventually('the stream has moved', () => socket.read(2 * EARLY_BYTES) !== null)
  await shop.agent.drain(0)
  await hasTunnels(hub, 0)
  control[0]!.unpipe()
  control[1]!.unpipe().end()
  await fails(hub, /the connection closed/)
  assert.equal(String(await echo(socket, 'tail')), 'tail')
})

test('a client that aborts a stream with unread data leaves nothing open', async (t) => {
  const lab = await TunnelLab.start(t)
  const agents = [await lab.member('shop'), lab.backends[0]!]
  const { socket } = await lab.open(lab.backends[0]!, 'shop')
  await eventually('the stream is stalled', () => {
    if (socket.writableLength < 8_000_000) socket.write(Buffer.alloc(2_000_000))
    return lab.flows.size === 4 && [...lab.flows].some((flow) => flow.writableLength > 0)
  })
  socket.destroy()
  await eventually('both ends have closed it', () => {
    lab.clock.advance(HEARTBEAT_MS / 6)
    return agents.every(({ agent }) => agent.status.Tunnels[0]?.Streams === 0)
  })
})

test('new certificates on both sides replace the control connection, and keep the streams', async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, hub] = [await lab.member('shop'), lab.backends[0]!]
  const [firstControl] = lab.flows
  const { socket } = await lab.open(hub, 'shop')
  await eventually('the stream has moved', () => lab.flows.size === 4)
  const adopted = t.mock.method(HubTunnel.prototype, 'adopt').mock
  shop.change({ Leaf: ca.leaf('shop') })
  await eventually('the member has renewed', () => adopted.callCount() === 1)
  hub.change({ Leaf: ca.leaf('hub') })
  await eventually('the member has renewed again', () => adopted.callCount() === 2)
  await eventually('the first control connection is retired', () => {
    lab.clock.advance(HEARTBEAT_MS / 6)
    return firstControl!.destroyed
  })
  assert.equal(adopted.callCount(), 2)
  assert.equal(String(await echo(socket, 'still open')), 'still open')
})

test('tunnels follow a rollout of the hub without a new config, and the hub leaves a draining member', async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, old] = [await lab.member('shop', 'old'), lab.backends[0]!]
  const fresh = await lab.agent('hub', { Role: 'accept' })
  lab.setHub([old, fresh])
  lab.backends = [old]
  await hasTunnels(fresh, 1)
  const adopted = t.mock.method(HubTunnel.prototype, 'adopt').mock
  lab.backends = [fresh]
  await old.agent.drain(0)
  await eventually('the member has found another path', () => adopted.callCount() >= 2)
  // The load balancer still sends some connections to the draining gateway.
  lab.backends = [old, old, fresh]
  const { socket } = await lab.open(fresh, 'shop')
  const bytes = systemRandom.bytes(2 * EARLY_BYTES)
  socket.write(bytes)
  await eventually('the stream is in use', () => socket.read(bytes.length) !== null)
  old.agent.close()
  lab.setHub([fresh])
  await eventually('the old tunnel has closed', () => shop.agent.status.Tunnels.length === 1)
  assert.equal(String(await echo(socket, 'kept')), 'kept')

  await lab.member('shop', 'new')
  await shop.agent.drain(0)
  await hasTunnels(fresh, 1)
  for (let call = 0; call < 8; call++) assert.equal((await lab.open(fresh, 'shop')).name, 'new')
})

test('a tunnel that a NAT has forgotten is bypassed, closes its streams, and is replaced', async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, hub] = [await lab.member('shop', 'forgotten'), lab.backends[0]!]
  const { socket } = await lab.open(hub, 'shop')
  await eventually('the stream has moved', () => lab.flows.size === 4)
  for (const flow of lab.flows) flow.unpipe().resume()
  const other = await lab.member('shop', 'other')
  for (let call = 0; call < 4; call++) assert.equal((await lab.open(hub, 'shop')).name, 'other')
  other.agent.close()
  lab.clock.advance((MAX_SILENT_HEARTBEATS + 1) * HEARTBEAT_MS)
  await ends(socket)
  await hasTunnels(shop, 1)
  assert.equal((await lab.open(hub, 'shop')).name, 'forgotten')
})

test("neither another member's CA nor an ordinary service gets a datacenter's traffic", async (t) => {
  const lab = await TunnelLab.start(t)
  await fails(await lab.agent('shop', { Leaf: ca.leaf('shop', 'mesh-gateway', 'farm') }), /not an accepted issuer/)
  await fails(await lab.agent('shop', { Leaf: ca.leaf('shop', 'web') }), /has published no mesh gateway/)
  await hasTunnels(await lab.agent('shop', { Leaf: ca.leaf('farm') }), 1)
  await assert.rejects(lab.open(lab.backends[0]!, 'shop'))
  await assert.rejects(lab.open(lab.backends[0]!, 'farm'), "a member accepts only its own datacenter's names")
})

test('a member opens no tunnel to a datacenter that poses as its hub', async (t) => {
  const lab = await TunnelLab.start(t)
  lab.backends[0]!.change({ Leaf: ca.leaf('farm') })
  await fails(await lab.agent('shop'), /another datacenter responded/)
})

test("an eviction closes that member's tunnel and streams, and no others", async (t) => {
  const lab = await TunnelLab.start(t)
  const [shop, , hub] = [await lab.member('shop'), await lab.member('farm'), lab.backends[0]!]
  const [evicted, kept] = [await lab.open(hub, 'shop'), await lab.open(hub, 'farm')]
  await eventually('the streams have moved', () => lab.flows.size === 8)
  hub.change({ IssuerPolicy: { ...ca.trust.IssuerPolicy!, RevokedDatacenters: ['shop'] } })
  await ends(evicted.socket)
  await fails(shop, /is revoked/)
  assert.equal(String(await echo(kept.socket, 'kept')), 'kept')
})

test("one member's limit of tunnels leaves room for another", async (t) => {
  const lab = await TunnelLab.start(t)
  for (let count = 0; count < MAX_TUNNELS_PER_MEMBER; count++) await lab.member('shop')
  await fails(await lab.agent('shop'), /already has 16 tunnels/)
  await lab.member('farm')
})

test('a member calls through the hub while the direct path is blocked, and then directly again', async (t) => {
  const lab = await TunnelLab.start(t)
  await lab.member('cloud', 'relayed')
  const gateway = lab.echoServer('direct')
  let isBlocked = true
  const cloud = await lab.listen(
    createServer((socket) =>
      isBlocked ? socket.end('HTTP/1.1 403 Forbidden\r\n\r\n') : gateway.emit('connection', socket),
    ),
  )
  const shop = await lab.agent('shop', { Datacenters: lab.datacenters('shop', { cloud }) })
  assert.equal((await lab.open(shop, 'cloud')).name, 'relayed')
  assert.deepEqual(shop.agent.status.Relayed, ['cloud'])
  isBlocked = false
  await eventually('the probe has succeeded', async () => {
    lab.clock.advance(PROBE_INTERVAL_MS / 10)
    return (await lab.open(shop, 'cloud')).name === 'direct'
  })
  assert.deepEqual(shop.agent.status.Relayed, [])
})

test('two hubs that each take the other for the primary do not forward in a circle', async (t) => {
  const lab = await TunnelLab.start(t)
  const [hub, standby] = [lab.backends[0]!, await lab.agent('cloud', { Role: 'accept', Hubs: ['hub', 'cloud'] })]
  hub.change({
    Hubs: ['cloud', 'hub'],
    Datacenters: lab.datacenters('hub', { cloud: standby.agent.config!.Gateway.Lan }),
  })
  lab.clock.advance(PROBE_INTERVAL_MS)
  const flows = t.mock.method(lab.flows, 'add')
  await assert.rejects(lab.open(hub, 'shop'))
  assert.equal(flows.mock.callCount(), 2)
})

test('a member remembers a hub that publishes no gateway for a while', async (t) => {
  const lab = await TunnelLab.start(t)
  const shop = await lab.member('shop')
  shop.change({ Hubs: [], Datacenters: [{ Name: 'hub', GatewayServices: [], Addresses: [] }] })
  const [old, [flow]] = [lab.backends[0]!, lab.flows]
  lab.setHub([await lab.agent('hub', { Role: 'accept' })])
  old.agent.close()
  await once(flow!, 'close')
  await hasTunnels(lab.backends[0]!, 1)
})

test('an agent trusts new roots that arrive without a certificate', async (t) => {
  const lab = await TunnelLab.start(t)
  const shop = await lab.agent('shop', { Roots: new TestMeshCa([]).trust.Roots })
  await fails(shop, /CA/)
  shop.change({ Leaf: null, Roots: ca.trust.Roots })
  await hasTunnels(shop, 1)
})

test("tunnels survive a move to a company's intermediate as the mesh root, and new ones open", async (t) => {
  const lab = await TunnelLab.start(t)
  const [hub, shop] = [lab.backends[0]!, await lab.member('shop')]
  const { socket } = await lab.open(hub, 'shop')
  const company = new TestMeshCa(['hub', 'shop', 'farm'], { isIntermediate: true })
  const Roots = [...ca.trust.Roots, ...company.trust.Roots]
  const Issuers = [ca, company].flatMap(({ trust }) => trust.IssuerPolicy!.Issuers)
  const IssuerPolicy = { ...ca.trust.IssuerPolicy!, Issuers }
  hub.change({ Roots, IssuerPolicy, Leaf: company.leaf('hub') })
  shop.change({ Roots, IssuerPolicy, Leaf: company.leaf('shop') })
  await hasTunnels(await lab.agent('farm', { ...company.trust, Leaf: company.leaf('farm') }), 1)
  assert.equal(String(await echo(socket, 'still open')), 'still open')
})

test('a stopping agent waits while Envoy listens, and then only for its timeout', async (t) => {
  const lab = await TunnelLab.start(t)
  const envoy = lab.echoServer('shop')
  const Gateway = { Lan: await lab.listen(envoy), Wan: lab.wan, Healthy: true }
  const shop = await lab.agent('shop', { Gateway })
  await hasTunnels(shop, 1)
  const { socket } = await lab.open(lab.backends[0]!, 'shop')
  let hasDrained = false
  void shop.agent.drain(10_000, 86_400_000).then(() => {
    hasDrained = true
  })
  const laterMs = lab.clock.nowMs() + 20_000
  await lab.hurry('the timeout has passed twice', () => lab.clock.nowMs() > laterMs)
  assert.equal(hasDrained, false)
  assert.equal(String(await echo(socket, 'open')), 'open')
  envoy.close()
  await lab.hurry('the agent has drained', () => hasDrained)
})
