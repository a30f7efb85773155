/**
 * Tests cross-datacenter RPC over real TLS: gateway selection, errors and the circuit breaker.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import type { Duplex } from 'node:stream'
import { after, before, test } from 'node:test'
import { errorCodeOf, ManualClock, Metrics, seededRandom, silentLogger, systemClock } from '#base'
import {
  CheckServiceNode,
  createCertificate,
  createCertificateAuthority,
  encode,
  FederationState,
  NodeService,
  type PemCertAndKey,
  string,
} from '#codec'
import { endpointError } from '#endpoints'
import type { GossipPool, Member } from '#gossip'
import { isBusyTimeout, netError, RpcConnectionPool, ServerPort, serveRpcStream, type TlsIdentity } from '#net'
import { SERVER_REBALANCE_INTERVAL_MS, WanRouter } from './router.ts'
import { buildServerGossipTags } from './servers.ts'
import { createWanLink } from './wan-link.ts'

const ca = createCertificateAuthority()

function identityOf(authority: PemCertAndKey, datacenter: string, trusted: PemCertAndKey = authority): TlsIdentity {
  const dnsNames = [`server.${datacenter}.consul`, `*.server.${datacenter}.consul`]
  const { certPem, keyPem } = createCertificate({ ca: authority, commonName: dnsNames[0] ?? '', dnsNames })
  return { caPem: trusted.certPem, certPem, keyPem }
}

/** Starts an RPC server of dc1. Gateways only pass bytes through, so it also acts as the gateway. */
async function serverOfDc1(identity: TlsIdentity): Promise<ServerPort> {
  const port = new ServerPort({
    admits: () => true,
    refusal: () => undefined,
    host: '127.0.0.1',
    port: 0,
    identity: () => identity,
    verifyIncoming: () => true,
    accepting: () => refusals-- <= 0,
    handlers: {
      rpc: (stream: Duplex, { remote }) =>
        serveRpcStream(
          stream,
          async ({ method }) => {
            if (method === 'Test.Fail') throw new Error('ACL not found')
            if (method === 'Test.Outdated' && outdated-- > 0) throw endpointError('SERVER_OUTDATED', { server: 's1' })
            if (method === 'Test.Wait') {
              waiting.emit('wait')
              await new Promise(() => {})
            }
            if (method === 'Test.Cut' && ++cuts % 2 === 1) stream.destroy()
            return encode(string, `answer to ${method}`)
          },
          { remote },
        ),
    },
  })
  await port.listen()
  return port
}

/** Number of upcoming calls to reject unread, as a starting server does. */
let refusals = 0
/** Emits an event for each call of Test.Wait, which never returns. */
const waiting = new EventEmitter()
/** Number of Test.Cut calls so far. Every other call loses its connection. */
let cuts = 0
/** Number of upcoming Test.Outdated calls to reject, as a server without its store does. */
let outdated = 0

let server: ServerPort
before(async () => {
  server = await serverOfDc1(identityOf(ca, 'dc1'))
})
after(() => server.close())

function member(status: Member['status']): Member {
  return {
    name: 's1.dc1',
    address: '192.0.2.1',
    port: 8302,
    status,
    tags: buildServerGossipTags({
      datacenter: 'dc1',
      nodeId: 'n',
      rpcPort: 8300,
      bootstrap: true,
      useTls: true,
      acls: false,
      grpcPort: -1,
      grpcTlsPort: -1,
    }),
    protocolMin: 1,
    protocolMax: 5,
    protocolCur: 2,
    delegateMin: 2,
    delegateMax: 5,
    delegateCur: 4,
  }
}

type WanMembers = Pick<GossipPool, 'members' | 'coordinate' | 'coordinateOf'>

/** Creates dc2's router to dc1 through the given gateways. */
function wayToDc1(options: {
  readonly gateways: readonly number[]
  readonly members?: readonly Member[]
  readonly identity?: TlsIdentity
  readonly clock?: ManualClock
  readonly isOnly?: boolean
  readonly limits?: ConstructorParameters<typeof RpcConnectionPool>[0]['limits']
}) {
  const clock = options.clock ?? systemClock
  const dependencies = { clock, random: seededRandom(3), log: silentLogger, metrics: new Metrics() }
  const identity = options.identity ?? identityOf(ca, 'dc2')
  const link = createWanLink(
    {
      datacenter: 'dc2',
      primaryDatacenter: 'dc1',
      domain: 'consul',
      primaryGateways: options.gateways.map((port) => ({ host: '127.0.0.1', port })),
    },
    { ...dependencies, admit: () => undefined, identity: () => identity },
  )
  const dialled: string[] = []
  const pool = new RpcConnectionPool({
    clock,
    ...(options.limits && { limits: options.limits }),
    dial: ({ datacenter, node }, alpn, signal) => {
      dialled.push(node)
      return link.dialer.dial({ datacenter, node }, alpn, signal)
    },
  })
  link.dialer.connect({
    isOnly: () => options.isOnly ?? true,
    isConnected: (datacenter) => pool.isConnected(datacenter),
  })
  const origin = { Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1.5, Adjustment: 0, Height: 1e-5 }
  const wan: WanMembers = {
    members: () => options.members ?? [member('alive')],
    coordinate: () => origin,
    coordinateOf: () => origin,
  }
  const router = new WanRouter({ datacenter: 'dc2', primaryDatacenter: 'dc1' }, { ...dependencies, ...link, pool, wan })
  const call = (method: string, datacenter = 'dc1', probe = false, repeatable = false) =>
    router.forward({ datacenter, method, body: encode(string, ''), timeoutMs: 5_000, probe, repeatable })
  return { router, pool, link, dialled, call, close: () => pool.close() }
}

const closedPort = 9

test('forward() reaches a server of the other datacenter through the gateway that responds', async () => {
  const way = wayToDc1({ gateways: [closedPort, server.address.port] })
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  assert.equal(way.link.reachability.path('dc1')?.reachable, true)
  way.close()
})

test('forward() leaves a server that has lost its store, and asks it again only as the last resort', async (t) => {
  const gateways = [server.address.port]
  const two = wayToDc1({ gateways, members: [member('alive'), { ...member('alive'), name: 's2.dc1' }] })
  const one = wayToDc1({ gateways })
  for (const way of [one, two]) {
    t.after(way.close)
    outdated = 1
    await way.call('Test.Outdated')
  }
  assert.deepEqual(two.dialled.toSorted(), ['s1', 's2'])
  outdated = 5
  await assert.rejects(two.call('Test.Outdated'), /has lost its store/)
  assert.deepEqual([outdated, two.link.reachability.path('dc1')?.reachable], [1, true])
})

test('forward() passes on a remote error unchanged', async () => {
  const way = wayToDc1({ gateways: [server.address.port] })
  await assert.rejects(
    way.call('Test.Fail'),
    (error) => netError.is(error, 'RPC_REMOTE') && error.message === 'ACL not found',
  )
  assert.equal(way.link.reachability.path('dc1')?.reachable, true)
  way.close()
})

test('forward() retries a read once when the connection breaks, and never sends a write twice', async () => {
  const way = wayToDc1({ gateways: [server.address.port] })
  cuts = 0
  assert.deepEqual(await way.call('Test.Cut', 'dc1', false, true), encode(string, 'answer to Test.Cut'))
  assert.equal(cuts, 2)
  await assert.rejects(way.call('Test.Cut'), /Remote DC has no server currently reachable.*connection closed/)
  assert.equal(cuts, 3)
  way.close()
})

test('forward() reports a local limit as such, and does not mark the datacenter unreachable', async () => {
  const limits = { connectionsPerTarget: 1, callsPerConnection: 1 }
  const way = wayToDc1({ gateways: [server.address.port], limits })
  const gone = new AbortController()
  const wait = { datacenter: 'dc1', method: 'Test.Wait', body: encode(string, ''), timeoutMs: 60_000 }
  const ended = assert.rejects(way.router.forward({ ...wait, signal: gone.signal }), { code: 'RPC_ABORTED' })
  await once(waiting, 'wait')
  await assert.rejects(way.call('Test.Ask'), { code: 'RPC_CALLS_FULL', status: 429 })
  assert.equal(way.link.reachability.path('dc1')?.lastError ?? '', '')
  assert.equal(way.link.reachability.circuitOpen('dc1'), false)
  const ping = { datacenter: 'dc1', method: 'Status.Ping', body: encode(string, ''), timeoutMs: 5_000 }
  await way.router.forward({ ...ping, own: true })
  gone.abort()
  await ended
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  way.close()
})

test('a timeout in forward() does not mark the datacenter unreachable if other calls succeed meanwhile', async () => {
  const clock = new ManualClock()
  const way = wayToDc1({ gateways: [server.address.port], clock })
  const slow = async (meanwhile: () => Promise<unknown>) => {
    const call = { datacenter: 'dc1', method: 'Test.Wait', body: encode(string, ''), timeoutMs: 200 }
    const taken = once(waiting, 'wait')
    const late = assert.rejects(way.router.forward(call), {
      code: 'REMOTE_DC_UNREACHABLE',
      message: /no reply in 200 ms/,
    })
    await taken
    clock.advance(1)
    await meanwhile()
    clock.advance(200)
    await late
  }
  await slow(() => way.call('Test.Ask'))
  assert.equal(way.link.reachability.path('dc1')?.reachable, true)
  await slow(async () => {})
  assert.equal(way.link.reachability.path('dc1')?.reachable, false, 'no other call has succeeded')
  way.close()
})

for (const isBusy of [true, false]) {
  test(`a probe that times out ${isBusy ? 'keeps a busy' : 'drops a silent'} connection`, async (t) => {
    const clock = new ManualClock()
    const way = wayToDc1({ gateways: [server.address.port], clock })
    t.after(way.close)
    // This call bypasses the router, which sees no success, as during a large transfer.
    const receiveData = () =>
      way.pool.call({ target: { datacenter: 'dc1', node: 's1' }, method: 'Test.Ask', body: encode(string, '') })
    const late = assert.rejects(way.call('Test.Wait', 'dc1', true), (error) => isBusyTimeout(error) === isBusy)
    await once(waiting, 'wait')
    clock.advance(4_000)
    if (isBusy) await receiveData()
    clock.advance(1_000)
    await late
    assert.equal(way.pool.isConnected('dc1'), isBusy)
    assert.equal(way.link.reachability.circuitOpen('dc1'), !isBusy)
  })
}

const two = [member('alive'), { ...member('alive'), name: 's2.dc1' }]

test('a write that loses its server fails, without opening the circuit of a multi-server datacenter', async () => {
  const way = wayToDc1({ gateways: [server.address.port], members: two })
  await way.call('Test.Ask')
  cuts = 0
  await assert.rejects(way.call('Test.Cut'), /Remote DC has no server currently reachable.*connection closed/)
  assert.equal(way.link.reachability.circuitOpen('dc1'), false)
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  way.close()
})

test('forward() sends a write to another server if the first did not accept it', async () => {
  const way = wayToDc1({ gateways: [server.address.port], members: two })
  refusals = 1
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  assert.deepEqual(way.dialled.toSorted(), ['s1', 's2'])
  assert.equal(way.link.reachability.path('dc1')?.reachable, true)
  way.close()
})

test('losing one server in gossip does not mark its datacenter unreachable', async () => {
  const clock = new ManualClock()
  const lost = [{ ...member('failed'), name: 's3.dc1' }]
  const way = wayToDc1({ gateways: [closedPort], members: lost, clock, isOnly: false })
  way.link.reachability.succeeded('dc1')
  await way.router.handleFailedServer({ datacenter: 'dc1', node: 's3' })
  assert.equal(way.link.reachability.path('dc1')?.reachable, true)
  way.close()
})

test('forward() sticks to the server that responded until the rebalance interval has passed', async () => {
  const clock = new ManualClock()
  const way = wayToDc1({ gateways: [server.address.port], members: two, clock })
  const asked: string[] = []
  const ask = async () => {
    await way.call('Test.Ask')
    asked.push(way.dialled.at(-1) ?? '')
  }
  for (let turn = 0; turn < 8; turn++) await ask()
  assert.equal(way.dialled.length, 1, 'all calls share one connection')
  for (let turn = 0; turn < 12 && way.dialled.length === 1; turn++) {
    clock.advance(SERVER_REBALANCE_INTERVAL_MS)
    await ask()
  }
  assert.equal(way.dialled.length, 2, 'the other server was used')
  way.close()
})

test('a datacenter without gateways stays reachable while an RPC connection is open', async () => {
  const way = wayToDc1({ gateways: [server.address.port] })
  await way.call('Test.Ask')
  const changes: string[] = []
  way.link.reachability.onChange((datacenter, reachable) => changes.push(`${datacenter} ${reachable}`))
  way.link.locator.setConfigured([])
  const unreachable = { code: 'REMOTE_DC_UNREACHABLE' }
  await assert.rejects(way.link.carrier.exchange('s1', 'dc1'), unreachable, 'gossip has no route')
  await assert.rejects(way.router.open({ datacenter: 'dc1', protocol: 'consul/rpc-snapshot' }), unreachable)
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  assert.deepEqual(changes, [])
  way.close()
  await assert.rejects(way.link.carrier.exchange('s1', 'dc1'), unreachable)
  assert.deepEqual(changes, ['dc1 false'], 'without the connection it is not reachable')
})

test('forward() to an unknown datacenter fails with "No path to datacenter"', async () => {
  const way = wayToDc1({ gateways: [server.address.port] })
  await assert.rejects(way.call('Test.Ask', 'dc9'), { message: 'No path to datacenter' })
  way.close()
})

test('forward() with no responding gateway names the primary, the gateways tried and the last contact', async () => {
  const way = wayToDc1({ gateways: [closedPort] })
  await assert.rejects(way.call('Test.Ask'), {
    message:
      /^Remote DC has no server currently reachable: primary datacenter "dc1", mesh gateways tried: 127\.0\.0\.1:9, never reached \(cannot connect to "127\.0\.0\.1:9" .*refused\)$/,
  })
  way.close()
})

test('forward() fails fast while the circuit breaker is open, but a probe is still sent', async () => {
  const clock = new ManualClock()
  const gateways = [closedPort]
  const way = wayToDc1({ gateways, clock })
  await assert.rejects(way.call('Test.Ask'), (error) => errorCodeOf(error) === 'REMOTE_DC_UNREACHABLE')
  // The gateway is available now, but ordinary calls are not sent until a probe has succeeded.
  way.link.locator.setPushed([
    CheckServiceNode.of({
      Service: NodeService.of({
        Meta: { 'consul-wan-federation': '1' },
        Address: '127.0.0.1',
        Port: server.address.port,
      }),
    }),
  ])
  await assert.rejects(way.call('Test.Ask'), (error) => errorCodeOf(error) === 'REMOTE_DC_UNREACHABLE')
  await way.call('Status.Ping', 'dc1', true)
  assert.deepEqual(await way.call('Test.Ask'), encode(string, 'answer to Test.Ask'))
  way.close()
})

test('forward() with a certificate of another CA is diagnosed as such', async () => {
  const foreign = createCertificateAuthority()
  const way = wayToDc1({ gateways: [server.address.port], identity: identityOf(foreign, 'dc2') })
  await assert.rejects(way.call('Test.Ask'), /signed by another CA/)
  assert.equal(way.link.reachability.path('dc1')?.lastErrorCode, 'DIAL_UNKNOWN_CA')
  way.close()
})

test('datacenters() lists the local datacenter first, and omits datacenters whose servers all left', () => {
  const left = wayToDc1({ gateways: [], members: [member('left')] })
  assert.deepEqual(left.router.datacenters(), ['dc2'])
  const failed = wayToDc1({ gateways: [], members: [member('failed')] })
  assert.deepEqual(failed.router.datacenters(), ['dc2', 'dc1'])
  left.close()
  failed.close()
})

test('a gateway from the federation state is used once it is stored', async () => {
  const way = wayToDc1({ gateways: [] })
  await assert.rejects(way.call('Test.Ask'), /no mesh gateway known/)
  const gateway = CheckServiceNode.of({
    Service: NodeService.of({
      Kind: 'mesh-gateway',
      Meta: { 'consul-wan-federation': '1' },
      TaggedAddresses: { wan: { Address: '127.0.0.1', Port: server.address.port } },
    }),
  })
  way.link.locator.setStates([FederationState.of({ Datacenter: 'dc1', MeshGateways: [gateway] })])
  await way.call('Test.Ask', 'dc1', true)
  way.close()
})
